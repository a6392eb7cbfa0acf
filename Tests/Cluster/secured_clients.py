"""Four real clients behind one interface, each configured as its own documentation says."""

import asyncio
import dataclasses
import logging
import ssl
import subprocess
import time

import aiokafka
import aiokafka.abc
import confluent_kafka
import kafka
import kafka.net.sasl.oauth

from cluster import SECONDS, eventually
from oidc_provider import Provider


@dataclasses.dataclass(frozen=True)
class Login:
    """How a client connects, and what it proves its identity with."""

    bootstrap: str
    protocol: str
    mechanism: str | None = None
    user: str | None = None
    password: str | None = None
    token: str | None = None
    provider: Provider | None = None
    authority: str | None = None
    certificate: str | None = None
    key: str | None = None

    def librdkafka(self):
        config = {
            "bootstrap.servers": self.bootstrap,
            "security.protocol": self.protocol,
            "sasl.mechanism": self.mechanism,
            "sasl.username": self.user,
            "sasl.password": self.password,
            "ssl.ca.location": self.authority,
            "ssl.certificate.location": self.certificate,
            "ssl.key.location": self.key,
        }
        if self.token:
            config |= {
                "sasl.oauthbearer.method": "oidc",
                "sasl.oauthbearer.token.endpoint.url": f"{self.provider.url}/token",
                "sasl.oauthbearer.client.id": "application",
                "sasl.oauthbearer.client.secret": self.provider.secret_for(self.token),
            }
        return {key: str(value) for key, value in config.items() if value is not None}

    def python(self, token_provider):
        config = {
            "bootstrap_servers": self.bootstrap.split(","),
            "security_protocol": self.protocol,
            "sasl_mechanism": self.mechanism,
            "sasl_plain_username": self.user,
            "sasl_plain_password": self.password,
        }
        if self.token:
            config["sasl_oauth_token_provider"] = token_provider(self.token)
        if self.authority:
            config["ssl_context"] = ssl.create_default_context(cafile=self.authority)
            if self.certificate:
                config["ssl_context"].load_cert_chain(self.certificate, self.key)
        return {key: value for key, value in config.items() if value is not None}


class Kcat:
    def __init__(self, login):
        self.command = ["kcat"]
        config = dataclasses.replace(login, token=None).librdkafka()
        if login.token:
            # Debian's librdkafka cannot ask a provider; it can only make up an unsigned token.
            config["enable.sasl.oauthbearer.unsecure.jwt"] = "true"
            config["sasl.oauthbearer.config"] = "principal=admin"
        for key, value in config.items():
            self.command += ["-X", f"{key}={value}"]

    def run(self, *arguments, lines=()):
        done = subprocess.run([*self.command, *arguments], capture_output=True, timeout=SECONDS,
                              input=b"".join(line + b"\n" for line in lines))
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout.splitlines()

    def produce(self, topic, values):
        self.run("-P", "-t", topic, lines=values)

    def transact(self, topic, values):
        self.run("-P", "-t", topic, "-X", f"transactional.id={topic}", lines=values)

    def consume(self, topic, count):
        return self.run("-G", topic, "-X", "auto.offset.reset=earliest", "-c", str(count), topic)

    def failure(self, caplog):
        """It logs the cause, and retries until its timeout."""
        command = [*self.command, "-L", "-m", str(SECONDS)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                              text=True) as process:
            first = next((line for line in process.stderr if "|FAIL|" in line), "no failure")
            process.kill()
        return first


class Confluent:
    def __init__(self, login):
        self.config = login.librdkafka() | {"log_level": 0}

    def produce(self, topic, values):
        producer, errors = confluent_kafka.Producer(self.config), []
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(SECONDS) == 0 and errors == [None] * len(values)

    def transact(self, topic, values):
        producer = confluent_kafka.Producer(self.config | {"transactional.id": topic})
        # Otherwise it looks for a connection, and then for the topic, only twice per second.
        producer.list_topics(topic, SECONDS)
        producer.init_transactions(SECONDS)
        for sent, end in (([b"aborted"], producer.abort_transaction),
                          (values, producer.commit_transaction)):
            producer.begin_transaction()
            for value in sent:
                producer.produce(topic, value)
            producer.flush(SECONDS)
            end(SECONDS)

    def consume(self, topic, count):
        consumer = confluent_kafka.Consumer(
            self.config | {"group.id": topic, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        messages = consumer.consume(count, SECONDS)
        assert [message.error() for message in messages] == [None] * count
        consumer.commit(asynchronous=False)
        consumer.close()
        return [message.value() for message in messages]

    def failure(self, caplog):
        errors = []
        producer = confluent_kafka.Producer(self.config | {"error_cb": errors.append})
        producer.produce("anything", b"")
        deadline = time.monotonic() + SECONDS
        while not errors and time.monotonic() < deadline:
            producer.poll(0.1)
        producer.purge()
        return f"{errors[0].name()}: {errors[0].str()}"


class KafkaPython:
    class Token(kafka.net.sasl.oauth.AbstractTokenProvider):
        def __init__(self, text):
            self.text = text

        def token(self):
            return self.text

    def __init__(self, login):
        self.config = login.python(self.Token)

    def produce(self, topic, values):
        producer = kafka.KafkaProducer(**self.config)
        for sent in [producer.send(topic, value) for value in values]:
            sent.get(SECONDS)
        producer.close()

    def transact(self, topic, values):
        producer = kafka.KafkaProducer(**self.config, transactional_id=topic)
        producer.init_transactions()
        for sent, end in (([b"aborted"], producer.abort_transaction),
                          (values, producer.commit_transaction)):
            producer.begin_transaction()
            for value in sent:
                producer.send(topic, value)
            producer.flush(SECONDS)
            end()
        producer.close()

    def consume(self, topic, count):
        consumer = kafka.KafkaConsumer(
            topic, **self.config, group_id=topic, auto_offset_reset="earliest",
            isolation_level="read_committed", consumer_timeout_ms=SECONDS * 1_000)
        values = [next(consumer).value for _ in range(count)]
        consumer.commit()
        consumer.close()
        return values

    def failure(self, caplog):
        """It logs the cause, and retries until its timeout."""
        consumer = kafka.KafkaConsumer("anything", **self.config, api_version=(3, 9))

        def failed():
            consumer.poll(100)
            return "Bootstrap connection" in caplog.text

        with caplog.at_level(logging.WARNING, "kafka"):
            eventually(failed, "the client logs a failure")
        consumer.close()
        return caplog.text


class AIOKafka:
    class Token(aiokafka.abc.AbstractTokenProvider):
        def __init__(self, text):
            self.text = text

        async def token(self):
            return self.text

    def __init__(self, login):
        self.config = login.python(self.Token)

    @staticmethod
    def run(work):
        return asyncio.run(asyncio.wait_for(work, SECONDS))

    def produce(self, topic, values):
        async def work():
            async with aiokafka.AIOKafkaProducer(**self.config) as producer:
                await asyncio.gather(*[await producer.send(topic, value) for value in values])

        self.run(work())

    def transact(self, topic, values):
        async def work():
            async with aiokafka.AIOKafkaProducer(**self.config, transactional_id=topic) as producer:
                for sent, end in (([b"aborted"], producer.abort_transaction),
                                  (values, producer.commit_transaction)):
                    await producer.begin_transaction()
                    await asyncio.gather(*[await producer.send(topic, value) for value in sent])
                    await end()

        self.run(work())

    def consume(self, topic, count):
        async def work():
            async with aiokafka.AIOKafkaConsumer(
                topic, **self.config, group_id=topic, auto_offset_reset="earliest",
                isolation_level="read_committed",
            ) as consumer:
                values = [(await consumer.getone()).value for _ in range(count)]
                await consumer.commit()
                return values

        return self.run(work())

    def failure(self, caplog):
        """It logs the cause, and raises an error that does not name it."""

        async def work():
            producer = aiokafka.AIOKafkaProducer(**self.config)
            try:
                await producer.start()
            finally:
                await producer.stop()

        with caplog.at_level(logging.WARNING, "aiokafka"):
            try:
                self.run(work())
            except aiokafka.errors.KafkaError as error:
                return f"{error!r} {caplog.text}"
        raise AssertionError("the client has connected")


CLIENTS = {"kcat": Kcat, "confluent-kafka": Confluent, "kafka-python": KafkaPython,
           "aiokafka": AIOKafka}
