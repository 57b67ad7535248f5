"""Keys and certificates for one test, made by openssl."""

import os
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

KEYS = {"ec": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], "rsa": ["rsa:2048"]}


class Identity(NamedTuple):
    """Paths of a PEM certificate and of its PKCS#8 key."""

    certificate: str
    key: str


def openssl(*args: str) -> None:
    done = subprocess.run(["openssl", *args], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def _make(folder: str, name: str, signer: Identity | None, kind: str, *extensions: str) -> Identity:
    made = Identity(os.path.join(folder, name + ".pem"), os.path.join(folder, name + ".key"))
    signed = ["-CA", signer.certificate, "-CAkey", signer.key] if signer else []
    openssl(
        "req",
        "-x509",
        "-config",
        os.devnull,
        "-newkey",
        *KEYS[kind],
        "-nodes",
        "-days",
        "2",
        "-subj",
        "/CN=" + name,
        *(word for extension in extensions for word in ("-addext", extension)),
        *signed,
        "-keyout",
        made.key,
        "-out",
        made.certificate,
    )
    return made


def authority(folder: str, name: str = "ca", signer: Identity | None = None) -> Identity:
    """A root, or with a signer an intermediate."""
    return _make(
        folder, name, signer, "ec", "basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign"
    )


def issue(folder: str, name: str, signer: Identity, kind: str = "ec", subject: str = "IP:127.0.0.1") -> Identity:
    """Good for a client, and for a server at subject."""
    return _make(folder, name, signer, kind, "subjectAltName=" + subject)


def dated(identity: Identity, signer: Identity, begins: float, ends: float) -> str:
    """Signs it again, to be valid between so many seconds from now, and returns the PEM text."""
    with tempfile.TemporaryDirectory() as folder:
        index, config, request, out = (os.path.join(folder, name) for name in ("index", "config", "request", "out"))
        Path(index).touch()
        Path(config).write_text(
            f"[own]\ndatabase={index}\nserial={index}.serial\nnew_certs_dir={folder}\ndefault_md=sha256\n"
            "copy_extensions=copy\npolicy=names\n[names]\ncommonName=supplied\n"
        )
        start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in (begins, ends))
        own = "-in", identity.certificate, "-key", identity.key
        openssl("x509", "-x509toreq", "-copy_extensions", "copy", *own, "-out", request)
        signed = "-cert", signer.certificate, "-keyfile", signer.key, "-startdate", start, "-enddate", end
        flags = "-batch", "-notext", "-rand_serial", "-config", config, "-name", "own"
        openssl("ca", *flags, *signed, "-in", request, "-out", out)
        return Path(out).read_text()
