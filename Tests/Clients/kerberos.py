"""A realm of MIT's KDC on loopback, and a GSSAPI client that sends whatever a test wants."""

import ctypes
import os
import socket
import subprocess
from unittest import mock

from ports import free_port
from waiting import eventually

PATH = f"{os.environ['PATH']}:/usr/sbin"


class Realm:
    """Nothing of the machine's own Kerberos configuration is read."""

    def __init__(self, folder, name="SHOP.EXAMPLE", padding=0):
        """The tickets of principals that need preauthentication grow by `padding` kB."""
        folder.mkdir()
        self.folder, self.name, self.port = folder, name, free_port()
        self.variables = {"KRB5_CONFIG": str(self.configure("krb5.conf"))}
        (folder / "kdc.conf").write_text(
            # The harness holds the UDP port of that number.
            f'[kdcdefaults]\nkdc_listen = ""\nkdc_tcp_listen = 127.0.0.1:{self.port}\n'
            f"[realms]\n{name} = {{\ndatabase_name = {folder}/principals\n"
            f"key_stash_file = {folder}/stash\nsupported_enctypes = aes256-cts:normal\n"
            + "".join(f"spake_preauth_indicator = {number:x<1000}\n" for number in range(padding))
            + f"}}\n[logging]\nkdc = FILE:{folder}/kdc.log\n"
        )
        self.own = self.variables | {"KRB5_KDC_PROFILE": str(folder / "kdc.conf"), "PATH": PATH}
        self.run("kdb5_util", "create", "-s", "-P", "master")
        self.kdc = subprocess.Popen(["krb5kdc", "-n"], env=self.own, stderr=subprocess.DEVNULL)
        eventually(self.is_up, "the KDC listens")

    def configure(self, file, *lines):
        (self.folder / file).write_text(
            f"[libdefaults]\ndefault_realm = {self.name}\ndns_canonicalize_hostname = false\n"
            'qualify_shortname = ""\ndns_lookup_kdc = false\ndns_uri_lookup = false\n'
            "udp_preference_limit = 1\nspake_preauth_groups = edwards25519\n"
            + "".join(f"{line}\n" for line in lines)
            + f"[realms]\n{self.name} = {{\nkdc = 127.0.0.1:{self.port}\n}}\n"
        )
        return self.folder / file

    def is_up(self):
        with socket.socket() as probe:
            assert self.kdc.poll() is None, (self.folder / "kdc.log").read_text()
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def close(self):
        self.kdc.kill()
        self.kdc.wait()

    def run(self, *words, **variables):
        words, variables = list(map(str, words)), self.own | variables
        subprocess.run(words, env=variables, check=True, capture_output=True, timeout=60)

    def add(self, principal, *options):
        """Returns the new principal's keytab."""
        keytab = self.folder / f"{principal.replace('/', '-')}.keytab"
        self.run("kadmin.local", "addprinc", "-randkey", *options, principal)
        self.run("kadmin.local", "ktadd", "-k", keytab, "-norandkey", principal)
        return keytab

    def write_keytab(self, principal, password, version):
        """Returns a keytab that is made by hand, without the KDC."""
        keytab = self.folder / f"by-hand-{version}.keytab"
        entry = f"addent -password -p {principal} -k {version} -e aes256-cts"
        script = f"{entry}\n{password}\nwkt {keytab}\n".encode()
        subprocess.run(["ktutil"], input=script, env=self.own, check=True, capture_output=True)
        return keytab

    def kinit(self, principal, keytab, *options):
        """The variables of a client that has a ticket."""
        client = self.variables | {"KRB5CCNAME": str(keytab.with_suffix(".tickets"))}
        self.run("kinit", *options, "-kt", keytab, principal, **client)
        return client


def jaas(keytab, principal):
    return (
        "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true"
        f' keyTab="{keytab}" principal="{principal}";'
    )


class Buffer(ctypes.Structure):
    _fields_ = [("length", ctypes.c_size_t), ("value", ctypes.c_void_p)]

    @classmethod
    def of(cls, data):
        return ctypes.byref(cls(len(data), ctypes.cast(data, ctypes.c_void_p)))

    def data(self):
        return ctypes.string_at(self.value, self.length)


class Initiator:
    """Like Java's client, it asks for no proof from the server, so its login could be replayed."""

    def __init__(self, variables, service="kafka"):
        self.library = ctypes.CDLL("libgssapi_krb5.so.2")
        self.context, name, token = ctypes.c_void_p(), ctypes.c_void_p(), Buffer()
        name_type = ctypes.c_void_p.in_dll(self.library, "GSS_C_NT_HOSTBASED_SERVICE")
        text = f"{service}@127.0.0.1".encode()
        with mock.patch.dict(os.environ, variables):
            self.call("import_name", Buffer.of(text), name_type, ctypes.byref(name))
            start = (None, ctypes.byref(self.context), name, None, 0, 0, None, None, None)
            self.call("init_sec_context", *start, ctypes.byref(token), None, None)
        self.ticket = token.data()

    def call(self, function, *arguments):
        minor = ctypes.c_uint32()
        assert getattr(self.library, f"gss_{function}")(ctypes.byref(minor), *arguments) == 0

    def wrap(self, message):
        token = Buffer()
        self.call("wrap", self.context, 0, 0, Buffer.of(message), None, ctypes.byref(token))
        return token.data()
