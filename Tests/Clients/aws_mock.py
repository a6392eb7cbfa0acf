"""A loopback server that stands for S3's listings, STS, and the services of credentials."""

import contextlib
import datetime
import http.server
import json
import ssl
import threading

from s3_proxy import AUTHORIZATION, Handler, Response, check_signature, error_response

EMPTY_LISTING = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"


class Server(http.server.ThreadingHTTPServer):
    def handle_error(self, request, client_address):
        """Clients that refuse the certificate end the handshake."""


class Mock:
    """Answers with `respond(request)`, and keeps the requests."""

    def __init__(self, respond, certificate=None):
        self.handler, self.requests = respond, []
        self.server = Server(("127.0.0.1", 0), Handler)
        self.server.proxy = self
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.server.socket = context.wrap_socket(
                self.server.socket, server_side=True, do_handshake_on_connect=False
            )
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def respond(self, request):
        self.requests.append(request)
        return self.handler(request)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class Account:
    """Issues credentials, and lists an empty bucket for requests that are signed with them."""

    def __init__(self):
        self.issued = []
        # Access keys and regions of the requests that were accepted.
        self.accepted = []

    def issue(self):
        number = len(self.issued) + 1
        expiration = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)
        self.issued.append(
            {
                "AccessKeyId": f"ASIAHUNTER2KEY{number}",
                "SecretAccessKey": f"hunter2/secret+{number}",
                "Token": f"hunter2/{'token+' * 200}{number}==",
                "Expiration": expiration.strftime("%Y-%m-%dT%H:%M:%SZ"),
            }
        )
        return self.issued[-1]

    def as_json(self):
        return Response(200, {}, json.dumps({"Code": "Success", **self.issue()}).encode())

    def as_assumed_role(self):
        fields = "".join(
            f"<{name}>{value}</{name}>".replace("Token>", "SessionToken>")
            for name, value in self.issue().items()
        )
        result = "AssumeRoleWithWebIdentityResult"
        body = f"<{result}><Credentials>{fields}</Credentials></{result}>"
        root = "AssumeRoleWithWebIdentityResponse"
        return Response(200, {}, f"<{root}>{body}</{root}>".encode())

    def s3(self, request):
        secrets = {keys["AccessKeyId"]: keys["SecretAccessKey"] for keys in self.issued}
        if refusal := check_signature(request, secrets):
            return refusal
        access_key, region, *_ = AUTHORIZATION.fullmatch(request.headers["authorization"]).groups()
        [token] = [keys["Token"] for keys in self.issued if keys["AccessKeyId"] == access_key]
        if request.headers.get("x-amz-security-token") != token:
            return error_response(400, "InvalidToken", "The token is invalid.")
        self.accepted.append((access_key, region))
        return Response(200, {}, EMPTY_LISTING)


@contextlib.contextmanager
def mocks():
    """Yields a function that starts a Mock."""
    with contextlib.ExitStack() as stack:
        yield lambda *arguments: stack.enter_context(contextlib.closing(Mock(*arguments)))
