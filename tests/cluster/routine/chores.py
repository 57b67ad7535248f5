"""An operator's ordinary work, done as the manual says. Nobody uses --force, unless messages are really lost."""

import collections
import os

from tests.cluster.routine.load import RUSH
from tests.harness import cluster, sized, tool
from tests.harness.findings import findings
from tests.harness.pair import log_min, succeeds
from tests.harness.workload import expect

Chore = collections.namedtuple("Chore", "do applies explains stops_members")
CHORES = {}
LONGEST_GRACE = 12  # seconds after which a member's finding is listed
# Segments expire here every second, so the one at which an empty replica begins may be gone when it connects.
# The master rejects it once, and it begins at the next.
EMPTY_REPLICA = ("and the log reaches from",)


def chore(applies=lambda site: True, explains=(), stops_members=True):
    """explains: the ids of critical findings and the words of errors, beside those of a member that is down."""

    def register(do):
        CHORES[do.__name__.replace("_", "-")] = Chore(do, applies, explains, stops_members)

    return register


def is_replicated(site):
    return site.is_replicated


def can_grow(site):
    return site.is_replicated and site.last_id < site.MAX_ID


def any_replica(year):
    return year.rng.choice(year.site.replicas() or year.site.members)


@chore()
def rolling_restart(year):
    """With a setting that needs it."""
    flush = year.rng.choice(("async", "sync"))
    year.site.roll(lambda member: member.config["storage"]["options"].update(flush=flush))


@chore(explains=("not_registered",))
def name_server_restart(year):
    year.site.namesrv.stop()
    year.site.namesrv.start()


@chore(stops_members=False)
def changed_retention(year):
    """Raised and lowered node by node, with a cleaning after each."""
    site = year.site
    order = [*site.replicas(), site.master()]
    for done, member in enumerate(order, 1):
        site.reload(member, {"retention": {"file_reserved_hours": 1}})
        if order[done:]:
            year.expect_expiry(order[done:])
        year.expect_new_groups_served()
    year.expect_sound()
    year.rng.shuffle(order)
    for done, member in enumerate(order, 1):
        site.reload(member, {"retention": {"file_reserved_hours": 0}})
        if order[done:]:
            year.expect_expiry(order[:done])
            year.expect_new_groups_served()


@chore(is_replicated)
def change_of_master(year):
    year.site.lead(any_replica(year))


@chore(explains=EMPTY_REPLICA)
def new_disk(year):
    """A replica starts empty. A standalone broker's store is copied."""
    site = year.site
    site.prepare_empty_disk()
    member = any_replica(year)
    site.stop(member)
    old, member.config["broker"]["store_root"] = member.store, os.path.join(year.ctx.temp("disk"), "store")
    if not site.is_replicated:
        cluster.copy_store(old, member.store)
    cluster.remove(old)
    site.start(member)


@chore()
def moved_member(year):
    year.site.move(year.rng.choice(year.site.members))


@chore(can_grow, EMPTY_REPLICA)
def added_and_retired_member(year):
    site = year.site
    site.add()
    year.expect_sound()
    member = any_replica(year)
    number = site.id_of(member)
    site.stop(member)
    site.forget(member)
    site.retire(number)
    cluster.remove(member.store)


@chore(can_grow, EMPTY_REPLICA)
def lost_machine(year):
    """The others go on without it, and their logs expire. Then it is replaced."""
    site = year.site
    member = year.rng.choice(site.members) if site.survives_master else any_replica(year)
    was_master, number = member is site.master(), site.id_of(member)
    member.kill()
    cluster.remove(member.store)
    site.forget(member)
    if was_master:
        site.take_over(site.members[0])
    if site.serves_without_one:
        year.expect_expiry()
    site.retire(number)
    site.add()


@chore(explains=("full",))
def full_disk(year):
    """Something else fills it, until it is enlarged."""
    member = year.rng.choice(year.site.members)
    member.switch("disk-full")
    year.persist("the full disk is found", lambda: expect("disk_full" in findings(member), findings(member)))
    year.let_pass(year.rng.uniform(0, 2))
    if others := [other for other in year.site.members if other is not member]:
        with year.ageing.paused():  # messages expire on a full disk too, and the others may be a round behind
            begin = log_min(member)
            alone = f"{member.address} alone has deleted the log up to {begin}"
            year.persist("the others delete as much", lambda: expect(begin <= max(map(log_min, others)), alone))
    member.switch("disk-full", False)


@chore()
def backup(year):
    site, member, copy = year.site, any_replica(year), os.path.join(year.ctx.temp("backup"), "store")
    site.stop(member)
    cluster.copy_store(member.store, copy)
    site.start(member)
    options = member.config["storage"]["options"]
    sizes = ("--index-slots", options["index_slots"], "--index-items", options["index_items"])
    succeeds(tool("store", "check", copy, "--delay-levels", member.config["send"]["message_delay_level"], *sizes))
    cluster.remove(copy)


@chore()
def killed_container(year):
    site = year.site
    member = year.rng.choice((site.master(), *site.members))
    member.kill()
    site.start(member)


@chore(stops_members=False)
def rush_hour(year):
    usual, year.bulk.pace = year.bulk.pace, RUSH
    year.let_pass(sized(8, full=20))
    year.bulk.pace = usual


@chore(stops_members=False)
def quiet_day(year):
    """What an earlier chore has left behind has the time to show."""
    year.let_pass(LONGEST_GRACE)
