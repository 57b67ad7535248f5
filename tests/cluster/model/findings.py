"""How a sequence fails."""


class Finding(AssertionError):
    """The product differs from the model. Shrinking keeps the kind, so that it does not drift to another fault."""

    def __init__(self, kind, text):
        super().__init__(f"{kind}: {text}")
        self.kind = kind


class NotYet(Finding):
    """A finding only if it lasts."""


def require(condition, kind, text):
    if not condition:
        raise Finding(kind, text)


def expect(condition, kind, text):
    if not condition:
        raise NotYet(kind, text)


def accepted(response, what, codes=(0,)):
    expect(response.code in codes, "refused", f"{what} gets code {response.code}: {response.remark}")
    return response
