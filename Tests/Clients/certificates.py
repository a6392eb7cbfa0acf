"""Authorities and the certificates they issue."""

import datetime
import ipaddress
import itertools
import pathlib
import subprocess
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

USAGES = {
    "serverAuth": ExtendedKeyUsageOID.SERVER_AUTH,
    "clientAuth": ExtendedKeyUsageOID.CLIENT_AUTH,
}
SIGNS_CERTIFICATES = x509.KeyUsage(False, False, False, False, False, True, False, False, False)


class Identity(NamedTuple):
    """The paths of a PEM certificate, with those of intermediates after it, and of its key."""

    certificate: str
    key: str


def openssl(*arguments: object) -> None:
    subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True)


def new_key(path: str, rsa_bits: int | None = None) -> Key:
    key: Key = (
        rsa.generate_private_key(65537, rsa_bits)
        if rsa_bits
        else ec.generate_private_key(ec.SECP256R1())
    )
    file = pathlib.Path(path)
    file.touch(0o600)
    file.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return key


def name_of(subject: str) -> x509.Name:
    parts = subject.replace(",", "\\,").split("/")[1:]
    return x509.Name.from_rfc4514_string(",".join(reversed(parts)))


def host_of(text: str) -> x509.GeneralName:
    kind, _, host = text.partition(":")
    return x509.IPAddress(ipaddress.ip_address(host)) if kind == "IP" else x509.DNSName(host)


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
        self.subject, self.private_key = name_of(f"/CN={name}"), new_key(self.key)
        text = (parent or self).certify(self, 90)
        pathlib.Path(self.certificate).write_text(text)
        self.chain: str = text + parent.chain if parent else ""

    def certify(self, other: "Authority", days: float, age: int = 0) -> str:
        """Another certificate for an authority's name and key: a renewal, or a cross-signing."""
        usage = x509.BasicConstraints(ca=True, path_length=None), SIGNS_CERTIFICATES
        return self.sign(other.subject, other.private_key, days, *usage, age=age)

    def sign(
        self,
        subject: x509.Name,
        key: Key,
        days: float,
        *extensions: x509.ExtensionType,
        age: int = 0,
    ) -> str:
        """Valid from `age` days ago until `days` from now."""
        now = datetime.datetime.now(datetime.UTC)
        end = now + datetime.timedelta(days)
        start = min(now - datetime.timedelta(age), end)
        builder = x509.CertificateBuilder(
            self.subject, subject, key.public_key(), x509.random_serial_number(), start, end
        )
        for one in (
            x509.SubjectKeyIdentifier.from_public_key(key.public_key()),
            x509.AuthorityKeyIdentifier.from_issuer_public_key(self.private_key.public_key()),
            *extensions,
        ):
            builder = builder.add_extension(one, critical=isinstance(one, x509.BasicConstraints))
        return builder.sign(self.private_key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()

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
        rsa_bits: int | None = None,
        digest: str = "sha256",
    ) -> Identity:
        """With `days` below 0 it has expired."""
        number = next(self.numbers)
        key, certificate = str(self.folder / f"{number}.key"), self.folder / f"{number}.pem"
        extensions: list[x509.ExtensionType] = [
            x509.ExtendedKeyUsage([USAGES[one] for one in usage.split(",")])
        ]
        if hosts:
            extensions.append(x509.SubjectAlternativeName(map(host_of, hosts.split(","))))
        certificate.write_text(
            self.sign(name_of(subject), new_key(key, rsa_bits), days, *extensions)
        )
        if digest != "sha256":
            # The library refuses to sign with SHA-1.
            request, keep = self.folder / f"{number}.csr", ("-copy_extensions", "copy")
            openssl("x509", "-x509toreq", "-in", certificate, "-key", key, *keep, "-out", request)
            openssl(
                *("x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self.key),
                *(f"-{digest}", "-days", days, *keep, "-out", certificate),
            )
        certificate.write_text(certificate.read_text() + self.chain)
        return Identity(str(certificate), key)
