"""Authorities and the certificates they issue, made by the `openssl` program."""

import itertools
import pathlib
import subprocess
from typing import NamedTuple

CURVE = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256")
RSA = ("-newkey", "rsa:2048")


class Identity(NamedTuple):
    """The paths of a PEM certificate, with those of intermediates after it, and of its key."""

    certificate: str
    key: str


def openssl(*arguments: object) -> None:
    subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True)


class Authority:
    """A root, or with `parent` an intermediate. `certificate` is the path of what trusts it."""

    def __init__(
        self, folder: pathlib.Path, name: str = "authority", parent: "Authority | None" = None
    ) -> None:
        self.folder = folder / name
        self.folder.mkdir(parents=True)
        self.numbers = itertools.count(1)
        self.certificate = str(self.folder / "ca.pem")
        self.key = str(self.folder / "ca.key")
        signer = ("-CA", parent.certificate, "-CAkey", parent.key) if parent else ()
        openssl(
            *("req", "-x509", *CURVE, "-noenc", "-days", 90, "-subj", f"/CN={name}", *signer),
            *("-addext", "keyUsage=keyCertSign", "-keyout", self.key, "-out", self.certificate),
        )
        self.chain: str = (
            pathlib.Path(self.certificate).read_text() + parent.chain if parent else ""
        )

    def server(self, hosts: str = "IP:127.0.0.1,DNS:localhost") -> Identity:
        """For a listener or a node."""
        return self.issue("/CN=server", hosts=hosts, usage="serverAuth,clientAuth")

    def client(self, subject: str) -> Identity:
        """`/O=Org/CN=alice` gives the principal `User:CN=alice,O=Org`."""
        return self.issue(subject, usage="clientAuth")

    def issue(
        self,
        subject: str,
        *,
        usage: str,
        hosts: str = "",
        days: int = 90,
        key_type: tuple[str, ...] = CURVE,
        digest: str = "sha256",
    ) -> Identity:
        """With `days` below 0 it has expired."""
        number = next(self.numbers)
        key, request, certificate, extensions = (
            self.folder / f"{number}.{kind}" for kind in ("key", "csr", "pem", "ext")
        )
        names = f"subjectAltName={hosts}\n" if hosts else ""
        extensions.write_text(f"extendedKeyUsage={usage}\n{names}")
        openssl(
            *("req", *key_type, "-noenc", "-utf8", "-subj", subject),
            *("-keyout", key, "-out", request),
        )
        openssl(
            *("x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self.key),
            *(f"-{digest}", "-days", days, "-extfile", extensions, "-out", certificate),
        )
        certificate.write_text(certificate.read_text() + self.chain)
        return Identity(str(certificate), str(key))
