"""A standalone node with logins, ACLs and the HTTP port, for the tests of tables."""

import pathlib

import tables
from command import Chronik
from console_api import Caller
from http_api import HTTPBroker, Port
from waiting import eventually

PASSWORD = "a-password"


class TableNode(HTTPBroker):
    """`admin` is its super user."""

    def __init__(self, folder, *settings):
        user = pathlib.Path(folder) / "user"
        user.write_text(f"admin:{PASSWORD}\n")
        super().__init__(
            folder / "data",
            "listeners=SASL_PLAINTEXT://127.0.0.1:0",
            "authorization.enable=true",
            f"bootstrap.user.file={user}",
            "admin.console.writers=users",
            *settings,
        )

    @property
    def admin(self):
        return self.command("admin")

    def command(self, user):
        login = {"CHRONIK_SASL_USER": user, "CHRONIK_SASL_PASSWORD": PASSWORD}
        return Chronik(CHRONIK_BROKERS=self.address, **login)

    def http(self, user="admin"):
        return Port(self.http_address, password=f"{user}:{PASSWORD}")

    def console(self, user="admin"):
        return Caller(self.admin_address).log_in(user=user, password=PASSWORD)

    def kafka(self, user):
        return {
            "bootstrap.servers": self.address,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": PASSWORD,
        }

    def add_user(self, user):
        self.admin.run("user", "create", user, "--password-stdin", input=PASSWORD)
        return self.command(user)

    def grant(self, user, operation, *resource):
        self.admin.run("acl", "grant", "--principal", user, "--operation", operation, *resource)

    def create_table(self, topic, count=3, keys=tables.KEY_VALUE):
        """Returns the table's description, once it has `count` rows."""
        self.admin.run("topic", "create", topic, *(f"--config={k}={v}" for k, v in keys.items()))
        self.produce(topic, count)
        return self.wait_rows(topic, count)

    def produce(self, topic, count):
        self.admin.run("produce", topic, input="".join(f"value-{n}\n" for n in range(count)))

    def wait_rows(self, topic, count):
        def described():
            table = self.admin.json("table", "describe", topic)
            return table if table["rows"] == count else None

        return eventually(described, f"the table of {topic} has {count} rows")

    def audited(self, *parts):
        return any(all(part in line for part in parts) for line in self.read_log().splitlines())
