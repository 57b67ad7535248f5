"""The examples of the last release run with this build's SDK: C++ from its source, and C with that release's header."""

import shutil
from pathlib import Path

from tests.compat.interfaces import output_of

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parent.parent
# For each example, the topics that it needs and its arguments; {} is the name server.
RUNS = {
    "sdk/examples/asio.cpp": ("Orders Shipments", ""),
    "sdk/examples/c_client.c": ("Orders", "Orders"),
    "sdk/examples/consume.cpp": ("Orders", "--namesrv {} Orders 3"),
    "sdk/examples/delay.cpp": ("Reminders", ""),
    "sdk/examples/monitor.cpp": ("Orders", ""),
    "sdk/examples/order.cpp": ("Orders", ""),
    "sdk/examples/pop.cpp": ("Invoices", ""),
    "sdk/examples/pull.cpp": ("Orders", ""),
    "sdk/examples/request_reply.cpp": ("Prices", ""),
    "sdk/examples/send.cpp": ("", "--namesrv {} Orders"),
    "sdk/examples/send_async.cpp": ("", "--namesrv {} Orders"),
    "sdk/examples/test_your_code.cpp": ("", ""),
    "sdk/examples/trace_context.cpp": ("Orders", ""),
    "sdk/examples/transact.cpp": ("Payments", ""),
    "own/broker_allocator.cpp": ("Assigned", ""),
    "documented_names.cpp": ("", ""),
}


def compiled(tree, source, output, *link_options):
    """Of a source below `tree`, with the headers there. Relative paths and a separate link let ccache serve every later
    run."""
    compiler = ["cc"] if source.endswith(".c") else ["c++", "-std=c++20"]
    if "-shared" in link_options:
        options = ["-fPIC", "-fvisibility=hidden", "-Iapi/include", "-Iapi/cpp/include"]
    else:
        options = ["-Isdk/include"] if source.endswith(".c") else ["-Inew/include", "-Inew/testing/include"]
    output_of(*filter(shutil.which, ["ccache"]), *compiler, *options, "-c", source, "-o", f"{output}.o", cwd=tree)
    output_of(*compiler, f"{output}.o", *link_options, "-pthread", "-o", output, cwd=tree)
    return tree / output


def check(build, old):
    """old: the unpacked sources of the release."""
    examples = {str(path.relative_to(old)) for path in (old / "sdk/examples").glob("*.c*")}
    assert examples <= RUNS.keys(), f"no run is listed for {examples - RUNS.keys()}"
    (old / "new").symlink_to(SOURCE / "sdk")
    for name in ("documented_names.cpp", "read_client_toml.cpp"):
        shutil.copy(HERE / name, old)
    libraries = f"-L{build}/lib", f"-Wl,-rpath,{build}/lib", "-Wl,--as-needed", "-ltenon_testing", "-ltenon"
    programs = {name: compiled(old, name, Path(name).stem, *libraries) for name in (*RUNS, "read_client_toml.cpp")}

    for name, (topics, arguments) in RUNS.items():
        command = f"{programs[name]} {arguments}"
        if name.endswith("/consume.cpp"):
            command = f"{programs['sdk/examples/send.cpp']} --namesrv {{}} Orders && {command} | grep '^3 messages'"
        flags = [word for topic in topics.split() for word in ("--topic", topic)]
        flags += ["--rough"] * name.endswith("/transact.cpp")  # for its check-backs
        script = command.replace("{}", "$NAMESRV_ADDR")
        output_of(build / "tests" / "with_broker", "--limit", 120, *flags, "sh", "-c", script)
    for path in (old / "sdk/examples/client.toml", HERE / "client_keys.toml"):
        assert output_of(programs["read_client_toml.cpp"], path) == "10.0.0.1:9876;10.0.0.2:9876 1000 /etc/app/ca.pem\n"
