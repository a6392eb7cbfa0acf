"""Requests built by hand, for what no client would send."""

import socket
import struct

from kafka_wire import Fields


def pack(layout, *values):
    return struct.pack(">" + layout, *values)


def string(text):
    return pack("h", len(text)) + text.encode()


def blob(data):
    return pack("i", len(data)) + data


def array(items):
    items = list(items)
    return pack("i", len(items)) + b"".join(items)


def frame(key, version, body, client="raw"):
    return blob(pack("hhi", key, version, 7) + string(client) + body)


def of_topic(name, partitions):
    return array([string(name) + array(partitions)])


def produce(topic, batch, partition=0):
    return frame(
        0, 7, pack("hhi", -1, -1, 60_000) + of_topic(topic, [pack("i", partition) + blob(batch)])
    )


def fetch(topic, offset, partitions=(0,), wait_ms=0, min_bytes=0):
    """Version 4, for as many bytes as there are."""
    most = 2**31 - 1
    asked = (pack("iqi", partition, offset, most) for partition in partitions)
    return frame(1, 4, pack("iiiib", -1, wait_ms, min_bytes, most, 0) + of_topic(topic, asked))


class RawClient:
    def __init__(self, broker, receive_buffer=None):
        self.socket = socket.socket()
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.settimeout(120)
        self.socket.connect(("127.0.0.1", broker.port))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def exactly(self, count):
        data = bytearray()
        while len(data) < count:
            chunk = self.socket.recv(min(count - len(data), 1 << 20))
            if not chunk:
                raise ConnectionResetError
            data += chunk
        return bytes(data)

    def receive(self):
        """The next response's body."""
        (length,) = struct.unpack(">i", self.exactly(4))
        return Fields(self.exactly(length)[4:])

    def ask(self, request):
        """The response's body; `None` if the broker closes the connection instead."""
        try:
            self.socket.sendall(request)
            return self.receive()
        except ConnectionError:
            return None


def ask(broker, request):
    with RawClient(broker) as client:
        return client.ask(request)


def first_partition_error(response):
    """Of a response that begins with its topics; it is then read up to that error."""
    response.take("i"), response.text(), response.take("ii")
    return response.take("h")
