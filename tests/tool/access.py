"""Accounts and TLS from flags, environment and files, against servers that demand both."""

from pathlib import Path

from tests import harness
from tests.harness.certificates import authority, issue, openssl
from tests.harness.secured import ADMIN, APPLICATION, Secured
from tests.tool.support import run

case = harness.case


def secured(ctx):
    return ctx.keep(Secured(ctx.temp("servers"), tls=True, acl=True)).start()


def written(ctx, text, encoding="utf-8"):
    path = Path(ctx.temp("file"), "settings")
    path.write_bytes(text.encode(encoding))
    return str(path)


@case("access-in-every-command")
def every_command(ctx):
    servers = secured(ctx)
    anonymous = {"NAMESRV_ADDR": servers.namesrv, "TENON_CLIENT_TLS_CA": servers.ca.certificate}
    admin = dict(anonymous, TENON_ACCESS_KEY=ADMIN[0], TENON_SECRET_KEY=ADMIN[1])
    for command in (
        "topic create T --queues 1",
        "send -t T -b x -k k",
        "consume -t T -g g -n 1",
        "peek -t T",
        "query key T k",
        "topic show T",
        "group set g --retries 1",
        "group show g",
        "group list",
        "group reset-offset g --topic T --to-start",
        "dlq resend g --all",
        "cluster status",
        f"broker status --broker {servers.broker}",
        "bench send -t T --count 5 --warmup 0",
        "bench send -t T --count 40 --warmup 0 --auto-batch --linger 20ms --end-to-end",
        "group delete g",
        "topic delete T",
    ):
        if not command.startswith("dlq"):  # without dead letters it asks the name server only
            run(*command.split(), env=anonymous, code=1)
        done = run("-v", *command.split(), env=admin)
        assert ADMIN[1] not in done.out + done.err
    assert "--credentials-file" in run("group", "list", env=anonymous, code=1).err


@case("access-sources")
def sources(ctx):
    """Flags come before the environment, and that before the file."""
    servers = secured(ctx)
    status = ["broker", "status", "--broker", servers.broker]
    ca = ["--tls-ca", servers.ca.certificate]
    tools_yml = f"\ufeffaccessKey:\u00a0 {ADMIN[0]}\r\nSECRET_KEY: '{ADMIN[1]}' \r\n"
    config = written(ctx, f'name_servers = "{servers.namesrv}"\n' + Path(servers.sdk_config(ADMIN)).read_text())
    application = {"TENON_ACCESS_KEY": APPLICATION[0], "TENON_SECRET_KEY": APPLICATION[1]}
    run("--client-config", config, "group", "list")
    run("group", "list", env={"TENON_CLIENT_CONFIG": config})
    run("--client-config", config, "group", "list", env=application, code=1)
    run("--client-config", config, "group", "list", "--access-key", ADMIN[0], "--secret-key", ADMIN[1], env=application)
    run(*status, *ca, "--access-key", ADMIN[0], env={"TENON_SECRET_KEY": ADMIN[1]})
    run(*status, *ca, "--credentials-file", written(ctx, tools_yml), env=application)
    run(*status, *ca, env={"TENON_CREDENTIALS_FILE": written(ctx, tools_yml)})
    assert "UTF-16" in run(*status, "--credentials-file", written(ctx, tools_yml, "utf-16-le"), code=2).err
    assert "add --tls" in run("--client-config", config, "topic", "list", env={"TENON_CLIENT_TLS": "off"}, code=1).err
    assert "not trusted" in run("--namesrv", servers.namesrv, "--tls", "topic", "list", code=1).err
    assert "without a secret key" in run(*status, "--access-key", "a", code=2).err
    assert "TENON_CLIENT_TLS must be true or false" in run(*status, env={"TENON_CLIENT_TLS": "maybe"}, code=2).err
    assert "namespace" in run(*status, "--client-config", written(ctx, 'namespace = "n"'), code=2).err
    run("config", "print", "broker", env={"TENON_CLIENT_CONFIG": ctx.folder + "/missing"})


@case("access-certificates")
def certificates(ctx):
    ca, stranger = authority(ctx.folder), authority(ctx.folder, "stranger")
    server, client = issue(ctx.folder, "server", ca), issue(ctx.folder, "client", ca)
    openssl("pkey", "-in", client.key, "-aes256", "-passout", "pass:sesame", "-out", client.key + ".locked")
    broker = harness.Broker(
        ctx,
        None,
        config={
            "tls": {
                "mode": "enforcing",
                "certificate": server.certificate,
                "key": server.key,
                "client_ca": ca.certificate,
            }
        },
    ).start()

    def status(*flags, key=client.key, **options):
        return run(
            "broker",
            "status",
            "--broker",
            broker.address,
            "--tls-certificate",
            client.certificate,
            "--tls-key",
            key,
            *flags,
            **options,
        )

    status("--tls-ca", ca.certificate)
    status("--tls-ca", ca.certificate, key=client.key + ".locked", env={"TENON_CLIENT_TLS_KEY_PASSWORD": "sesame"})
    assert "certificate" in status("--tls-ca", stranger.certificate, code=1).err
    status("--tls-ca", stranger.certificate, env={"TENON_CLIENT_TLS_INSECURE": "1"}, code=1)
    status("--tls-insecure")
    status("--tls-ca", ca.certificate, "--tls-server-name", "other.example", code=1)
    status("--tls-ca", ca.certificate, "--tls-server-name", "other.example", "--tls-any-name")
    run("broker", "status", "--broker", broker.address, "--tls-ca", ca.certificate, code=1)


@case("access-secrets-unprinted")
def secrets_unprinted(ctx):
    """Not by a mistake on the command line or in a file either."""
    secret = "4815162342"
    files = [
        f"[credentials]\nsecret_key = {secret}\n",
        f"[credentials]\nsecret_key = {secret}x\n",
        f'[credentials]\nsecret_key = "{secret}\n',
        f"[tls]\nkey_password = {secret}\n",
        f'[credentials]\nsecret_kye = "{secret}"\n',
    ]
    lines = [
        ["--secret-key", secret, "topci", "list"],
        ["--secret-kye", secret, "topic", "list"],
        ["topic", "list", f"--secret={secret}"],
        ["topic", "list", "--secret-key", secret],
        ["topic", "list", "--secret-key", secret, "--secret-key", secret],
        ["topic", "list", "--credentials-file", written(ctx, f"secretKey: {secret}")],
        *(["topic", "list", "--client-config", written(ctx, text)] for text in files),
    ]
    for line in lines:
        done = run("--json", *line, code=2)
        assert done.err and secret not in done.out + done.err, done.err
    assert secret not in run("--secret-key", secret, "--help", env={"TENON_SECRET_KEY": secret}).out
