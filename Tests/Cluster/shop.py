"""Three secured nodes with a bucket and the traffic of a small shop, for the console to show.

Run as a program, it takes the README's picture of the console.
"""

import itertools
import json
import math
import pathlib
import random
import secrets
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewTopic

import s3_servers
from browser import Browser
from cluster import SECONDS
from ports import free_port
from secured import ADMIN, SecuredCluster
from tiering import as_options

LIMITED = "checkout"
# Topics with steady traffic: their partitions, configuration and share of the records.
TOPICS = {
    "page-views": (6, {"remote.storage.enable": "true"}, 12),
    "orders": (3, {}, 4),
    "payments": (3, {}, 3),
    "inventory": (3, {"cleanup.policy": "compact"}, 1),
}
# Groups that read, and their topics. The group `warehouse` has stopped at the start of `orders`.
GROUPS = {"analytics": ["page-views"], "billing": ["orders", "payments"]}
PICTURE_SECONDS = 240


def event(topic, number):
    """The key and the value of a record."""
    chance = random.Random(number)
    customer, item = f"customer-{chance.randrange(9000)}", f"SKU-{chance.randrange(100, 999)}"
    cents = chance.randrange(500, 20000)
    key, value = {
        "page-views": (customer, {"path": f"/products/{item}", "load_ms": chance.randrange(900),
                                  "session": chance.randbytes(16).hex()}),
        "orders": (f"order-{number}", {"order": number, "customer": customer, "paid": True,
                                       "items": [{"sku": item, "cents": cents}]}),
        "payments": (f"order-{number}", {"cents": cents, "currency": "EUR", "method": "card"}),
        "inventory": (item, {"in_stock": chance.randrange(400)}),
    }[topic]
    return key, json.dumps(value)


class Shop(SecuredCluster):
    def __init__(self, directory, bucket, records_per_second=100, period=0.1):
        """It sends records once in `period` seconds, and uploads them once in ten periods."""
        super().__init__(directory)
        self.token = secrets.token_hex(16)
        (directory / "token").write_text(self.token)
        self.options += ["--admin-token-file", str(directory / "token"), *bucket.options()]
        self.options += as_options([f"object.store.upload.interval.ms={int(period * 10_000)}"])
        self.records_per_second, self.period = records_per_second, period
        self.stopping = threading.Event()
        self.background = ThreadPoolExecutor(1)
        self.traffic = None
        self.consumers = []

    def client(self, kind, settings):
        login = self.login("SASL_PLAINTEXT", "PLAIN", ADMIN)
        return kind(login.librdkafka() | {"log_level": 0} | settings)

    def create(self, topic, partitions=1, configuration=None):
        new = NewTopic(topic, partitions, 3, config=configuration or {})
        self.admin.create_topics([new])[topic].result(SECONDS)

    def write(self, topic, *records):
        """Each record is the keyword arguments of `produce`."""
        failures = []
        for record in records:
            self.producer.produce(topic, **record, on_delivery=lambda e, _: failures.append(e))
        assert self.producer.flush(SECONDS) == 0 and not any(failures), failures

    def commit(self, group, topic, offsets):
        consumer = self.client(Consumer, {"group.id": group})
        places = [TopicPartition(topic, *place) for place in enumerate(offsets)]
        consumer.commit(offsets=places, asynchronous=False)
        consumer.close()

    def committed(self, group, topic, partitions):
        consumer = self.client(Consumer, {"group.id": group})
        found = consumer.committed([TopicPartition(topic, n) for n in range(partitions)], SECONDS)
        consumer.close()
        return [place.offset for place in found]

    def join(self, group, topics, client_id):
        consumer = self.client(Consumer, {
            "group.id": group, "client.id": client_id, "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 500,
        })
        consumer.subscribe(topics)
        self.consumers.append(consumer)

    def start(self):
        super().start()
        for topic, (partitions, configuration, _) in TOPICS.items():
            self.create(topic, partitions, configuration)
        self.create_user(LIMITED)
        self.allow(LIMITED, "orders")
        self.create_topics(["refunds"])
        self.producer = self.client(Producer, {"topic.metadata.refresh.fast.interval.ms": 20})
        self.commit("warehouse", "orders", [0, 0, 0])
        for group, topics in GROUPS.items():
            self.join(group, topics, f"{group}-1")
        self.traffic = self.background.submit(self.run_traffic)

        # A transaction that stays open.
        self.refunds = self.client(
            Producer, {"transactional.id": "refunds-1", "transaction.timeout.ms": 900_000})
        self.refunds.init_transactions(SECONDS)
        self.refunds.begin_transaction()
        self.refunds.produce("refunds", "not committed", partition=0)
        assert self.refunds.flush(SECONDS) == 0
        return self

    def run_traffic(self):
        producer = self.client(Producer, {"client.id": "storefront"})
        topics = [topic for topic, (_, _, share) in TOPICS.items() for _ in range(share)]
        numbers, last = itertools.count(1), time.monotonic()
        while not self.stopping.wait(self.period):
            now = time.monotonic()
            swell = 1 + 0.3 * math.sin(now / 23) + 0.12 * math.sin(now / 5)
            count, last = int(self.records_per_second * swell * min(now - last, 1)), now
            for number in itertools.islice(numbers, count):
                topic = topics[number % len(topics)]
                key, value = event(topic, number)
                producer.produce(topic, value, key, headers={"source": "storefront"})
            producer.poll(0)
            for consumer in self.consumers:
                consumer.consume(10_000, 0)

    def close(self):
        self.stopping.set()
        try:
            if self.traffic:
                self.traffic.result(SECONDS)
            for consumer in self.consumers:
                consumer.close()
        finally:
            self.producer = self.refunds = None
            is_clean = super().close()
        return is_clean


def take_picture(path):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        with s3_servers.running("moto", directory, free_port) as endpoint:
            shop = Shop(directory, s3_servers.Bucket(endpoint, "shop"), records_per_second=2000)
            try:
                shop.start()
                # The plots are to show some minutes.
                time.sleep(PICTURE_SECONDS)
                browser = Browser()
                try:
                    browser.resize((1280, 830))
                    browser.log_in(shop.node(1).admin_address, ADMIN, shop.passwords[ADMIN])
                    browser.wait("Healthy", "page-views", "warehouse")
                    browser.screenshot(path)
                finally:
                    browser.close()
            finally:
                shop.close()


if __name__ == "__main__":
    take_picture(pathlib.Path(sys.argv[1]))
