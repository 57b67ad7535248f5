"""A source replaces messages that were collected."""

import contextlib
import shutil
from pathlib import Path

from tests.cluster.mirror.following import following
from tests.cluster.mirror.moving import scheduled
from tests.harness import case, remoting, wait_for
from tests.harness.mirrored import Site, mirror_of
from tests.harness.pair import inject_faults


def names(word, count):
    return [f"{word}-{n}" for n in range(count)]


def promoted(ctx, *followed):
    source = Site(ctx, {"send": {"message_delay_level": "5h"}}).start()
    source.create("T")
    source.send("T", *followed)
    copy = Site(ctx, mirror_of(source.namesrv, timeout="4s")).start()
    copy.mirror("start", "--topics", "T")
    copy.mirror("promote")
    return source, copy


@contextlib.contextmanager
def lost(ctx, source, copy, ahead=True, master_ends=None):
    """The source's clock may be an hour ahead meanwhile. Afterwards the copy is frozen or ends, and the source runs
    with the right time from a backup, like a replica that had lagged."""
    store, backup = source.master.store, ctx.temp("backup")
    source.master.stop()
    shutil.copytree(store, backup, dirs_exist_ok=True)
    switch = inject_faults(source.master)
    source.start()
    if ahead:
        switch("hour-ahead")
    yield
    getattr(copy.master, master_ends or "freeze")()
    source.master.stop()
    if ahead:
        switch("hour-ahead", False)
    shutil.rmtree(store)
    shutil.copytree(backup, store)
    source.start()


def collected_after(copy, count, last):
    """Lets the copy run, and returns what follows its first `count` messages."""
    copy.start().master.thaw()
    wait_for(f"{last} is collected", lambda: last in copy.texts("T"))
    return copy.texts("T")[count:]


def count_envelopes(copy):
    return sum(file.read_bytes().count(b"SOURCE_PHYS") for file in Path(copy.master.store).glob("commitlog/*"))


@case("rewind/created-again")
def created_again(ctx):
    source, copy = promoted(ctx, "first")
    with lost(ctx, source, copy):
        source.send("T", *names("old", 9))
        copy.wait_texts("T", ["first", *names("old", 9)])
    source.call(remoting.DELETE_TOPIC, {"topic": "T"})
    source.create("T")
    source.send("T", *names("new", 12))
    assert collected_after(copy, 10, "new-11") == names("new", 12)


def lost_tail(ctx, collected, local, new):
    """The source loses 20 messages and 3 delayed ones, and gets `new` others of each kind."""
    source, copy = promoted(ctx, *names("followed", 100))
    source.send("T", *names("kept", 2), DELAY=1)
    if collected:
        source.send("T", *names("collected", collected))
    with lost(ctx, source, copy):
        source.send("T", *names("lost-delayed", 3), DELAY=1)
        source.send("T", *names("lost", 20))
        wait_for("all is collected", lambda: "lost-19" in copy.texts("T") and count_envelopes(copy) == 5)
        copy.send("T", *names("local", local))
        count = len(copy.texts("T"))
    source.send("T", *names("delayed", new), DELAY=1)
    source.send("T", *names("new", new))

    got = collected_after(copy, count, f"new-{new - 1}")
    assert got[-new:] == names("new", new), got
    assert len(got) - new <= ((20 + local) // 4 if collected else 0), f"too many come twice: {got}"
    copy.mirror("end", "--quiet", "0s")
    assert scheduled(copy) == sorted(names("kept", 2) + names("lost-delayed", 3) + names("delayed", new)), scheduled(
        copy
    )


case("rewind/to-a-collected-message")(lambda ctx: lost_tail(ctx, collected=100, local=10, new=25))
case("rewind/to-a-followed-message")(lambda ctx: lost_tail(ctx, collected=0, local=200, new=25))
case("rewind/shorter-than-before")(lambda ctx: lost_tail(ctx, collected=100, local=1, new=2))


def stored_again(ctx, promotes, ahead=False, after=0, master_ends=None):
    """A transaction's message gets the same offset as before, behind another message."""
    source, copy = promoted(ctx, "first") if promotes else following(ctx, "first", timeout="4s")
    commit = source.send_half("T", "again")

    def send_around(word):
        source.send("T", word)
        commit()
        source.wait_texts("T", ["first", word, "again"])
        for name in names(word, after):
            source.send("T", name)

    with lost(ctx, source, copy, ahead, master_ends):
        send_around("lost")
        copy.wait_texts("T", source.texts("T"))
    send_around("new")
    source.send("T", "last")
    return source, copy


def collects_what_is_new(ctx, **how):
    source, copy = stored_again(ctx, promotes=True, **how)
    count = 3 + how.get("after", 0)
    assert collected_after(copy, count, "last") == source.texts("T")[1:], copy.texts("T")


case("rewind/past-a-message-stored-again")(lambda ctx: collects_what_is_new(ctx, after=1))
case("rewind/past-a-message-stored-earlier")(lambda ctx: collects_what_is_new(ctx, after=1, ahead=True))
case("rewind/last-message-stored-again")(collects_what_is_new)
case("rewind/at-a-killed-master")(lambda ctx: collects_what_is_new(ctx, master_ends="kill"))
case("rewind/at-a-stopped-master")(lambda ctx: collects_what_is_new(ctx, master_ends="stop"))


@case("rewind/of-followed-messages")
def of_followed_messages(ctx):
    source, copy = stored_again(ctx, promotes=False, ahead=True, master_ends="kill")
    copy.start().wait_row("T", "diverged", "differs at offset 2")
    copy.mirror("promote", "--force")
    assert collected_after(copy, 3, "last") == source.texts("T")[1:], copy.texts("T")
