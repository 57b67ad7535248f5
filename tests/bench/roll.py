"""The longest append of a broker while `tenon bench send` takes its log over 20 roll-overs: bar 5 ms in every run, else exit code 1.

It is the broker's putMessageEntireTimeMax, whole milliseconds by the clock: waiting for the lock or for a core counts. So does
the time for which a virtual machine is stopped by its host, which is printed beside it. TMPDIR names the disk.
"""
import argparse
import json
import os
import subprocess
import sys
import tempfile

from tests.bench import flush
from tests.harness import alarms, cluster, remoting

ROLLS, BAR_MS = 20, 5
DELETE_AT_ONCE = f'[retention]\nfile_reserved_hours = 0\nkeep_unconsumed = false\ndelete_when = "{";".join(map(str, range(24)))}"\ndelete_files_max = 1000\nround_ms = 2000\n'


def stolen_ms():
    with open("/proc/stat") as f:
        return int(f.readline().split()[8]) * 1000 // os.sysconf("SC_CLK_TCK")


def longest_append_ms(a, folder):
    server = cluster.Tenon(folder, config=f'[storage.options]\ncommitlog_file = "{a.file_mib}MiB"\n{DELETE_AT_ONCE if a.delete else ""}').start()
    try:
        with remoting.Client(server.namesrv) as client:
            cluster.wait_for("registration of the broker", lambda: client.route("TBW102"))
        before = stolen_ms()
        load = [f"--size={a.size}", f"--count={(ROLLS * a.file_mib << 20) // a.size}", f"--rate={a.mb_per_s * 1_000_000 // a.size}"]
        sent = json.loads(subprocess.run([os.path.join(cluster.BIN, "tenon"), "--json", "--namesrv", server.namesrv, "bench", "send", *load], stdout=subprocess.PIPE).stdout)
        if "error" in sent:
            sys.exit(f"FAIL: {sent['error']}; {stolen_ms() - before} ms taken by the host")
        with remoting.Client(server.broker) as client:
            longest = int(json.loads(client.call(remoting.RUNTIME_INFO).body)["table"]["putMessageEntireTimeMax"])
        files = [int(name) // (a.file_mib << 20) for name in os.listdir(os.path.join(server.store, "commitlog"))]
        print(f"{sent['mb_per_s']:.0f} MB/s, {max(files) + 1} files, {min(files)} deleted: longest append below {longest + 1} ms; "
              f"sends p99 {sent['p99_us'] / 1000:.1f} ms; {stolen_ms() - before} ms taken by the host", flush=True)
        return longest
    finally:
        server.stop()


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--mb-per-s", type=int, default=200, help="of bodies; 0: as fast as they are answered (200)")
    p.add_argument("--size", type=int, default=4000, help="bytes of a body (4000)")
    p.add_argument("--file-mib", type=int, default=64, help="of a log file (64)")
    p.add_argument("--delete", action="store_true", help="retention deletes the full files every 2 s")
    p.add_argument("--runs", type=int, default=3, help="each on a new store (3)")
    a = p.parse_args()
    print(flush.write_and_describe())
    longest = 0
    for _ in range(a.runs):
        os.sync()
        with tempfile.TemporaryDirectory(prefix="tenon-roll-") as folder:
            longest = max(longest, longest_append_ms(a, folder))
    return 0 if longest < BAR_MS else 1


if __name__ == "__main__":
    sys.exit(alarms.in_program(main))
