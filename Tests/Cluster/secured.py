"""Three nodes with a listener of each protocol, every SASL mechanism, and ACLs."""

import os
import secrets

from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from certificates import Authority
from cluster import SECONDS, Cluster, eventually
from oidc_provider import Provider
from ports import free_address
from secured_clients import Login

PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN", "OAUTHBEARER")
ADMIN = "admin"


class SecuredCluster(Cluster):
    def __init__(self, directory):
        self.authority, self.provider = Authority(directory), Provider()
        self.passwords = {ADMIN: secrets.token_hex(16)}
        self.raft_secret = secrets.token_hex(32)
        (directory / "admin.user").write_text(f"{ADMIN}:{self.passwords[ADMIN]}\n")
        (directory / "raft.secret").write_text(self.raft_secret)
        server = self.authority.server()
        settings = [
            f"ssl.cert.file={server.certificate}",
            f"ssl.key.file={server.key}",
            f"ssl.ca.file={self.authority.certificate}",
            "listener.name.ssl.ssl.client.auth=required",
            "ssl.principal.mapping.rules=RULE:^CN=([^,]+),O=Shop$/$1/,DEFAULT",
            f"sasl.enabled.mechanisms={','.join(MECHANISMS)}",
            f"bootstrap.user.file={directory / 'admin.user'}",
            f"raft.secret.file={directory / 'raft.secret'}",
            "authorization.enable=true",
            "offsets.topic.num.partitions=3",
            "transaction.state.log.num.partitions=3",
            *self.provider.settings,
        ]
        super().__init__(directory, options=[part for one in settings for part in ("--set", one)])
        for node in self.nodes:
            node.listeners = {protocol: free_address() for protocol in PROTOCOLS}
            # The harness passes this as --listen-addr, of which `listeners` is an alias.
            node.address = ",".join(f"{name}://{at}" for name, at in node.listeners.items())

    def start(self):
        super().start()
        self.admin = AdminClient(self.login("SASL_SSL", "SCRAM-SHA-512", ADMIN).librdkafka())
        return self

    def close(self):
        self.admin = None
        self.provider.close()
        return super().close()

    def login(self, protocol, mechanism, user, nodes=None):
        """The right credentials of a user for that protocol and mechanism."""
        parts = {"mechanism": mechanism}
        if protocol.endswith("SSL"):
            parts["authority"] = self.authority.certificate
        if protocol == "SSL":
            parts |= self.authority.client(f"/O=Shop/CN={user}")._asdict()
        elif mechanism == "OAUTHBEARER":
            parts |= {"token": self.provider.token(user), "provider": self.provider}
        elif mechanism:
            parts |= {"user": user, "password": self.passwords[user]}
        bootstrap = ",".join(node.listeners[protocol] for node in nodes or self.nodes)
        return Login(bootstrap, protocol, **parts)

    def create_user(self, user):
        self.passwords[user] = secrets.token_hex(16)
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            credential = UserScramCredentialUpsertion(
                user, ScramCredentialInfo(mechanism, 4_096), self.passwords[user].encode(),
                os.urandom(16))
            self.admin.alter_user_scram_credentials([credential])[user].result(SECONDS)

    def allow(self, user, prefix):
        """What an application needs of the topics, groups and transactional ids with a prefix."""
        needs = [("TOPIC", "READ"), ("TOPIC", "WRITE"), ("GROUP", "READ"),
                 ("TRANSACTIONAL_ID", "WRITE")]
        acls = [AclBinding(kind, prefix, "PREFIXED", f"User:{user}", "*", operation, "ALLOW")
                for kind, operation in needs]
        for result in self.admin.create_acls(acls).values():
            result.result(SECONDS)

    def create_topics(self, names):
        """Returns once every node has them, and so everything that was created before them."""
        for result in self.admin.create_topics([NewTopic(name, 3, 3) for name in names]).values():
            result.result(SECONDS)
        for node in self.nodes:
            login = self.login("SASL_PLAINTEXT", "PLAIN", ADMIN, [node])
            # Before it has any metadata, a client asks only the node that it was given.
            eventually(lambda login=login: set(names) <= set(
                AdminClient(login.librdkafka()).list_topics(timeout=SECONDS).topics),
                f"{node} has the topics")
