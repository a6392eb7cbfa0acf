"""Lets nodes in their namespaces reach the S3 server on the test's loopback, or cuts them off."""

import contextlib
import socket
import socketserver
import threading
from urllib.parse import urlsplit


class StoreRelay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, host, upstream):
        super().__init__((host, 0), Forwarder)
        self.upstream = urlsplit(upstream).hostname, urlsplit(upstream).port
        self.endpoint = f"http://{host}:{self.server_address[1]}"
        self.is_down = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class Forwarder(socketserver.BaseRequestHandler):
    def handle(self):
        with socket.create_connection(self.server.upstream) as upstream:
            ends = upstream, self.request
            responses = threading.Thread(target=self.copy, args=ends, daemon=True)
            responses.start()
            self.copy(self.request, upstream)
            responses.join()

    def copy(self, source, target):
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 18)) and not self.server.is_down:
                target.sendall(data)
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
