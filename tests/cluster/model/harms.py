"""What happens to the files of a stopped node."""

import functools
import os
import shutil
from pathlib import Path

from tests.harness.audit import segment_path
from tests.harness.pair import SEGMENT

TABLE_FILES = {"topics": "topics.json", "groups": "subscriptionGroup.json", "offsets": "consumerOffset.json"}
BODY = 88  # its place in a record


def flip(path, at):
    """Returns the former byte."""
    with open(path, "r+b") as f:
        right = os.pread(f.fileno(), 1, at)
        os.pwrite(f.fileno(), bytes([right[0] ^ 4]), at)
    return right


def harm_table(name, how, w, node):
    path, older = Path(node.store, "config", name), Path(node.store, "config", f"{name}.bak")
    if how == "missing":
        path.unlink(missing_ok=True)
    elif how == "flipped" and path.exists():
        flip(path, 0)  # a file that still parses would pass for an operator's edit
        node.damaged_table = None if older.exists() else path
    elif how == "older" and older.exists():
        shutil.copy(older, path)


def flip_log(w, node):
    """In the body of a message that all members have."""
    marks = [m.mark for m in w.model.messages.values() if m.mark and all(n.has(m.mark) for n in w.site.members)]
    if marks:
        at = marks[len(marks) // 2].begin + BODY
        node.flaw = at, flip(segment_path(node.store, at - at % SEGMENT), at % SEGMENT)
        node.options["scrub_interval"] = "500ms"  # in place of a day


def flip_unchecked_log(w, node):
    flip_log(w, node)
    node.remove("checksums")


def lose_queue_files(w, node):
    """The last of each queue."""
    for topic in w.model.topics:
        for queue in Path(node.store).glob(f"*consumequeue/{topic}/*"):
            for path in sorted(queue.iterdir())[-1:]:
                path.unlink()


def delete_oldest_segment(node):
    name = f"{node.first_segment():020d}"
    node.remove(f"commitlog/{name}", *Path(node.store).glob(f"checksums/{name}*"))


OF_DERIVED_FILES = {"queues-missing": lose_queue_files, "checksums-missing": lambda w, node: node.remove("checksums")}
HARMS = {
    **OF_DERIVED_FILES,
    "log-flipped": flip_log,
    "unchecked-log-flipped": flip_unchecked_log,
    **{
        f"{table}-{how}": functools.partial(harm_table, name, how)
        for table, name in TABLE_FILES.items()
        for how in ("flipped", "older", "missing")
    },
}
