"""S3 on loopback: SeaweedFS, and a mock that responds as it is told."""

import http.server
import json
import os
import ssl
import subprocess
import threading
import urllib.request
from pathlib import Path

from tests.harness import HANG, Server, clients, free_port, wait_for

KEYS = {"access_key": "test-key", "secret_key": "test-secret"}
BUCKET = "archive"


class Seaweed(Server):
    """TENON_WEED names the program, if it is not that of `tests/install_packages.sh s3`."""

    def __init__(self, ctx):
        cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
        self.program = os.environ.get("TENON_WEED", str(cache / "tenon/seaweedfs/bin/weed"))
        if not os.path.exists(self.program):
            raise clients.Missing("SeaweedFS: tests/install_packages.sh s3")
        super().__init__(ctx, "seaweed", free_port())
        self.endpoint = f"http://{self.address}"
        self.ports = {
            f"{part}.port{kind}": free_port() for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")
        }
        self.ports |= {"s3.port": self.port, "s3.port.iceberg": 0}

    def argv(self):
        accounts = Path(self.folder, "s3.json")
        accounts.write_text(
            json.dumps(
                {
                    "identities": [
                        {
                            "name": "test",
                            "actions": ["Admin", "Read", "Write", "List"],
                            "credentials": [{"accessKey": KEYS["access_key"], "secretKey": KEYS["secret_key"]}],
                        }
                    ]
                }
            )
        )
        return [
            "env",
            "-i",
            "-C",
            self.folder,
            f"HOME={self.folder}",
            self.program,
            "-logtostderr",
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-master.telemetry=false",
            "-master.volumeSizeLimitMB=256",
            "-volume.max=32",
            "-volume.minFreeSpace=0",
            "-filer.localSocket=filer.sock",
            "-s3",
            "-s3.ip.bind=127.0.0.1",
            "-s3.localSocket=s3.sock",
            f"-s3.config={accounts}",
            *(f"-{k}={v}" for k, v in self.ports.items()),
        ]

    def start(self):
        """A file makes the bucket, and shows that a volume takes writes."""
        super().start()
        put = urllib.request.Request(
            f"http://127.0.0.1:{self.ports['filer.port']}/buckets/{BUCKET}/ready", b"x" * 5000, method="PUT"
        )
        wait_for(
            "the bucket",
            lambda: urllib.request.build_opener(urllib.request.ProxyHandler({})).open(put, timeout=HANG).read(),
            every=0.5,
        )
        return self

    def stop(self):
        if self.process:
            self.kill()


def respond(status, body=b"", **headers):
    def step(handler):
        handler.take_body()
        handler.send_response(status)
        for name, value in {
            "Content_Length": len(body),
            "ETag": '"1"',
            "Last_Modified": handler.date_time_string(0),
            **headers,
        }.items():
            handler.send_header(name.replace("_", "-"), str(value))
        handler.end_headers()
        handler.wfile.write(body)

    return step


def error(status, code, more=""):
    return respond(status, f"<Error><Code>{code}</Code><Message>it went wrong</Message>{more}</Error>".encode())


def hang_up(handler):
    handler.take_body()


def freeze(handler):
    handler.server.stopping.wait()


class Handler(http.server.BaseHTTPRequestHandler):
    def take_body(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def do_GET(self):
        steps = self.server.steps
        step = steps.pop(0) if len(steps) > 1 else steps[0]
        self.server.seen.append(self)
        step(self)

    do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_):
        pass


class Mock(http.server.ThreadingHTTPServer):
    def __init__(self, ctx, tls=False):
        super().__init__(("127.0.0.1", 0), Handler)
        self.endpoint, self.stopping = f"http{'s' * tls}://127.0.0.1:{self.server_port}", threading.Event()
        self.will(respond(200))
        if tls:
            folder = ctx.temp("mock")
            self.certificate, key = f"{folder}/certificate.pem", f"{folder}/key.pem"
            subprocess.run(
                [
                    "openssl",
                    "req",
                    "-x509",
                    "-newkey",
                    "ec",
                    "-pkeyopt",
                    "ec_paramgen_curve:P-256",
                    "-nodes",
                    "-subj",
                    "/CN=mock",
                    "-keyout",
                    key,
                    "-addext",
                    "subjectAltName=IP:127.0.0.1",
                    "-addext",
                    "basicConstraints=critical,CA:FALSE",
                    "-out",
                    self.certificate,
                ],
                check=True,
                capture_output=True,
            )
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.certificate, key)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        ctx.keep(self)

    def will(self, *steps):
        """One step for each request; the last is repeated."""
        self.steps, self.seen = list(steps), []

    def stop(self):
        self.stopping.set()
        self.shutdown()
        self.server_close()
