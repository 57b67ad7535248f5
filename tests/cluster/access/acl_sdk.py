"""What an application of the SDK sees of access control."""

import os
import subprocess

from tests.harness import HANG, case, cluster, guarded, servers, wait_for
from tests.harness.guarded import ADMIN, APP, OTHER


@case("acl-sdk-consumer")
def consumer(ctx):
    """The manual's consumer of Orders in group audit does not open without the secret, the topic or the group."""
    namesrv = servers.NameServer(ctx).start()
    guarded.Broker(ctx, config={"broker": {"namesrv": [namesrv.address]}}).with_topics()
    with namesrv.client() as c:
        wait_for("the route", lambda: c.route("Orders"))

    def run(account):
        env = dict(os.environ, NAMESRV_ADDR=namesrv.address, TENON_ACCESS_KEY=account[0], TENON_SECRET_KEY=account[1])
        program = os.path.join(cluster.BIN, "..", "examples", "example_monitor")
        return subprocess.run([program], env=env, capture_output=True, text=True, timeout=HANG, check=False)

    for account in ((ADMIN[0], "wrong-secret"), OTHER, APP):
        ran = run(account)
        assert ran.returncode == 1 and "AclException" in ran.stderr and "(group audit, topic " in ran.stderr, ran
        assert "alarm: access denied" in ran.stdout, ran
    ran = run(ADMIN)
    assert ran.returncode == 0 and "alarm" not in ran.stdout, ran
