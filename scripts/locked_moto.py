"""moto's S3 on the loopback port that is given, one request at a time.

moto's listing fails with status 500 if another request deletes a key meanwhile. Its own server
also closes each connection, which S3 does not, and takes milliseconds for each of the many reads
with which nodes check that they still own their prefix.
"""

import functools
import io
import sys
import threading
from typing import Any
from urllib.parse import parse_qs

from moto.core import serialize
from moto.moto_server.werkzeug_app import MotoRequestHandler, create_backend_app
from werkzeug.datastructures import Headers
from werkzeug.serving import make_server
from werkzeug.test import run_wsgi_app

Response = tuple[int, Headers, bytes]
APPLICATION = create_backend_app("s3")
LOCK = threading.Lock()
LARGEST_REMEMBERED = 1 << 16
# moto's responses to reads, by the beginning of the paths that they depend on, and their query.
remembered: dict[tuple[str, str], Response] = {}


def ask_moto(request: dict[str, Any]) -> Response:
    body, status, headers = run_wsgi_app(APPLICATION, request, buffered=True)
    return int(status[:3]), headers, b"".join(body)


def respond(request: dict[str, Any]) -> Response:
    """Repeats moto's response to a plain read until a write could have changed it."""
    method, path, query = (request[key] for key in ("REQUEST_METHOD", "PATH_INFO", "QUERY_STRING"))
    if method != "GET":
        is_one_object = method == "PUT" and "/" in path.strip("/")
        for read in [one for one in remembered if path.startswith(one[0]) or not is_one_object]:
            del remembered[read]
        return ask_moto(request)
    is_qualified = any(key.startswith(("HTTP_RANGE", "HTTP_IF_")) for key in request)
    if is_qualified or "HTTP_AUTHORIZATION" not in request:
        return ask_moto(request)
    if prefix := parse_qs(query, encoding="latin-1").get("prefix"):
        path = f"{path.rstrip('/')}/{prefix[0]}"
    response = remembered.get((path, query)) or ask_moto(request)
    if response[0] == 200 and len(response[2]) <= LARGEST_REMEMBERED:
        remembered[path, query] = response
    return response


class Handler(MotoRequestHandler):
    disable_nagle_algorithm = True

    def run_wsgi(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        sent = self.rfile.read(length)
        if len(sent) < length:
            raise ConnectionError("the client has gone in the middle of its request")
        with LOCK:
            status, headers, body = respond(self.make_environ() | {"wsgi.input": io.BytesIO(sent)})
        self.send_response_only(status)
        for name, value in [("Date", self.date_time_string()), *headers]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    # A third of a listing's time goes into parsing the times of its objects.
    vars(serialize)["parse_to_aware_datetime"] = functools.cache(
        vars(serialize)["parse_to_aware_datetime"]
    )
    # A failure inside moto is then a status 500.
    APPLICATION.debug = False
    port = int(sys.argv[1])
    server = make_server("127.0.0.1", port, APPLICATION, threaded=True, request_handler=Handler)
    server.serve_forever()
