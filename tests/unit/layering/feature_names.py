"""The kernel knows no topic, property, attribute or consumer group of a feature or of the tool, but those listed."""

import re
import unittest
from pathlib import Path

KERNEL = Path(__file__).resolve().parents[3] / "kernel"
TOKEN = re.compile(
    r"""(?P<comment>//[^\n]*|/\*.*?\*/) | R"(?P<tag>\w*)\(.*?\)(?P=tag)" | "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])' """,
    re.DOTALL | re.VERBOSE,
)
TIMES = "TIMER_DELAY_SEC TIMER_DELAY_MS TIMER_DELIVER_MS TIMER_OUT_MS"
ALLOWED = [  # file, names, reason
    ("log.cpp pull_engine.cpp", "SCHEDULE_TOPIC_XXXX", "store format: its queue entries carry the delivery time"),
    ("topics.cpp topics.h", "SCHEDULE_TOPIC_XXXX", "store format: it is in every topics.json"),
    ("send_header.cpp", "DELAY", "store format: a dead letter has DELAY=-1"),
    (
        "offset_check.cpp",
        "RMQ_SYS_TRANS_",
        "store format: consumerOffset.json has their positions, which are no consumer's",
    ),
    ("readers.cpp losses.cpp offsets.cpp", "tenon_cli_dlq", "pending dead letters stay, whichever features run"),
    ("readers.cpp", "tenon_bench_", "what a benchmark has read is consumed"),
    ("reserve.cpp", "SCHEDULE_TOPIC_XXXX", "a full disk takes retries, which wait there, and no other delayed send"),
    (
        "topics.cpp",
        "rmq_sys_wheel_timer RMQ_SYS_TRANS_HALF_TOPIC RMQ_SYS_TRANS_OP_HALF_TOPIC TRANS_CHECK_MAX_TIME_TOPIC",
        "nobody may forge their records while the feature is left out",
    ),
    ("deletions.cpp", "rmq_sys_wheel_timer", "its queue is kept while the feature is left out"),
    (
        "stranded_messages.cpp",
        "SCHEDULE_TOPIC_XXXX rmq_sys_wheel_timer RMQ_SYS_TRANS_HALF_TOPIC",
        "their waiting messages are reported while the feature is left out",
    ),
    ("bundled.cpp", f"TRAN_MSG DELAY {TIMES}", "such a send is rejected while the feature is left out"),
    (
        "send_wishes.cpp",
        "TRAN_MSG DELAY TIMER_DELAY_SEC TIMER_DELAY_MS TIMER_DELIVER_MS",
        "a batch with such a message is rejected, also while the feature is left out",
    ),
    ("send_answer.cpp stats_items.cpp", "SCHEDULE_TOPIC_XXXX", "RocketMQ's statistics count its sends by queue"),
    ("attributes.cpp", "DELAY", "a value of message.type, not the property"),
    (
        "declared_attributes.cpp",
        "cleanup.policy reserve.time lite.topic.expiration priority.factor lite.bind.topic request.mode pop.share",
        "RocketMQ's tools can set them while the feature is left out",
    ),
]
FAMILIES = (
    r"(?:SCHEDULE_TOPIC|TIMER_|TRAN_|TRANS_|TRANSACTION_|RMQ_SYS_TRANS|POP_|rmq_sys_\w|tenon_cli|"
    r"tenon_bench)\w*|DELAY|PGROUP|COMPACTION|stateTopic|"
    r"(?:reserve|lite)(?:\.[a-z]{2,})+|cleanup\.policy|queue\.choice|key\.queues|"
    r"priority\.factor|request\.mode|pop\.share"
)


def constants(*folders):
    """Pairs of a name and its text."""
    return [
        pair
        for folder in folders
        for path in (KERNEL.parent / folder).rglob("*")
        if path.suffix in (".h", ".cpp")
        for pair in re.findall(r'string_view (k\w+) =\s*"(\w+)";', path.read_text())
    ]


OWN = {
    text
    for _, text in constants(
        "plugins/feature", "plugins/lib/feature_common", "plugins/storage/archive", "plugins/lib/ops"
    )
    if text.isupper() and "_" in text
}
FOREIGN = re.compile(rf"\b(?:{FAMILIES}|{'|'.join(OWN)})\b")
SHARED = {name: text for name, text in constants("api/lib") if FOREIGN.fullmatch(text)}


def foreign_names(source):
    texts = " ".join(token[0] for token in TOKEN.finditer(source) if not token["comment"])
    return set(FOREIGN.findall(texts)) | {
        SHARED[word] for word in re.findall(r"\w+", TOKEN.sub(" ", source)) if word in SHARED
    }


class FeatureNames(unittest.TestCase):
    def test_texts_and_constants_count_and_comments_do_not(self):
        self.assertEqual(
            foreign_names(
                'f(proto::kTimerTopic, "tenon_cli_dlq", "x@TENON_POP_JOURNAL", "KEYS");  // kHalfTopic "POP_CK"'
            ),
            {"rmq_sys_wheel_timer", "tenon_cli_dlq", "TENON_POP_JOURNAL"},
        )

    def test_attributes_count(self):
        self.assertEqual(
            foreign_names('f("+key.queues", "reserve.size", "queue.type")'), {"key.queues", "reserve.size"}
        )

    def test_the_kernel_has_only_the_listed_ones(self):
        found = {
            (path.name, name)
            for part in ("broker", "cluster")
            for path in (KERNEL / part).rglob("*")
            if path.suffix in (".h", ".cpp")
            for name in foreign_names(path.read_text())
        }
        allowed = {(file, name) for files, names, _ in ALLOWED for file in files.split() for name in names.split()}
        self.assertEqual(found - allowed, set(), "this knowledge belongs into a plug-in")
        self.assertEqual(allowed - found, set(), "these have gone: take them off the list")


if __name__ == "__main__":
    unittest.main()
