"""The queues of keys in compacted topics."""

from tests.harness.archive_site import read


def by_hash(key, queues):
    """As Java's SelectMessageQueueByHash."""
    code = 0
    for letter in key:
        code = (31 * code + ord(letter)) % 2**32
    return min(code, 2**32 - code) % queues


def places(broker, queues):
    """{key: the queues that have it}"""
    found = {}
    for queue in range(queues):
        for record in read(broker, queue=queue):
            found.setdefault(record.props["KEYS"].strip(), set()).add(queue)
    return found
