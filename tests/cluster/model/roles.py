"""Changes of master, as the manual describes them. The operator uses force only after a refusal."""

from tests.cluster.model.findings import expect
from tests.harness import remoting
from tests.harness.raft_group import details, raft


def may_be_unfit(site, node):
    lacks_old_log = any(other.first_segment() < node.first_segment() for other in site.members)
    return lacks_old_log or node.flaw or any(other.clock != node.clock for other in site.members)


def lead(w, node):
    """A planned change, which loses nothing. Returns False if the node is rightly refused."""
    w.site.bring_back()
    if w.losses.strays:
        w.gather()
    return w.site.persist(lambda: (_transfer if w.site.shape == "raft" else _swap)(w, node))


def _transfer(w, node):
    if w.site.master() is not node:
        response = w.site.head.call(remoting.COMMAND, {"verb": "transfer", "to": details(node)["node"]})
        if "force" in (response.remark or "") and may_be_unfit(w.site, node):
            return False
        expect(w.site.master() is node, "no-master", f"{node} does not take over: {response.remark}")
    return True


def _swap(w, node):
    """If the successor is refused, the former master goes on."""
    former = w.site.master()
    if former is node:
        return True
    former.order("demote")
    if (done := node.tool("promote")).returncode == 0:
        w.site.head = node
        return True
    if former.tool("promote").returncode:
        former.order("promote", "--force")
    w.gather()
    expect(may_be_unfit(w.site, node), "refused", f"promoting {node}: {done.stderr}")
    return False


def _promote(site, replicas):
    """The operator tries each replica, and then forces the one with the longest log. Returns True after force."""
    for node in (*replicas, *replicas[:-1]):
        if node.start().tool("promote").returncode == 0:
            site.head = node
            return False
    site.head = max(replicas, key=lambda node: (node.end(), not node.is_short))
    site.persist(lambda: site.head.order("promote", "--force"))
    return True


def fail_over(w, how):
    """A pair's master dies. A replica is promoted, or the only one gets id 0 if the master's disk is lost too."""
    site, by_id = w.site, how == "id" and len(w.site.members) == 2
    if by_id:
        w.wait_repaired()
    if set(site.others(site.head)) <= w.losses.strays:
        w.gather()  # the model follows one history, and these nodes still have another
    former = site.head
    replicas = [node for node in site.others(former) if node not in w.losses.strays]
    with site.unattended():
        w.halt(former, "kill")
        site.heal()
        if by_id:
            site.lose_disks(former)
            [site.head] = replicas
            site.head.stop()
            site.head.remove("config/role.json", "config/role.json.bak", "role.mark")
            site.namesrv.kill()
            site.configure()
        is_forced = by_id or _promote(site, replicas)
    w.losses.was_forced |= is_forced
    w.losses.accept(lambda message: is_forced or not message.is_replicated, former)


def force_alone(w, node):
    """The other members of a Raft group lose their disks, and come back empty."""

    def forced():
        done = raft(node, "force-alone", "--confirm")
        expect(done.returncode == 0, "refused", f"force-alone on {node}: {done.stderr}")

    w.wait_repaired()
    former = w.site.head
    with w.site.unattended():
        w.site.lose_disks(*w.site.others(node))
        w.site.heal()
        node.start()
        w.site.persist(forced)
    w.losses.accept(lambda message: True, former)
    w.gather()
