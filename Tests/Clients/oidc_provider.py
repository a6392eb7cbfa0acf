"""An OpenID Connect provider on loopback: it publishes its keys and grants client credentials."""

import base64
import http.server
import json
import threading
import time

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

AUDIENCE = "chronik"


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class SigningKey:
    def __init__(self, key_id):
        self.id = key_id
        self.private = rsa.generate_private_key(public_exponent=65_537, key_size=2_048)

    @property
    def public(self):
        numbers = self.private.public_key().public_numbers()
        modulus, exponent = numbers.n.to_bytes(256), numbers.e.to_bytes(3)
        return {"kty": "RSA", "use": "sig", "kid": self.id, "n": encoded(modulus),
                "e": encoded(exponent)}

    def sign(self, claims):
        header = {"alg": "RS256", "typ": "JWT", "kid": self.id}
        text = ".".join(encoded(json.dumps(part).encode()) for part in (header, claims))
        signature = self.private.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256())
        return f"{text}.{encoded(signature)}"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.respond({"keys": [key.public for key in self.server.provider.keys]})

    def do_POST(self):
        """The client secret selects the token, so a test can have a bad one granted."""
        self.rfile.read(int(self.headers["Content-Length"]))
        credentials = base64.b64decode(self.headers["Authorization"].split()[1]).decode()
        token = self.server.provider.granted[credentials.partition(":")[2]]
        self.respond({"access_token": token, "token_type": "Bearer"})

    def respond(self, value):
        body = json.dumps(value).encode()
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Provider:
    def __init__(self):
        self.keys = [SigningKey("first")]
        self.granted = {}
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.provider = self
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    @property
    def settings(self):
        """What makes a broker trust this provider."""
        return [
            f"sasl.oauthbearer.jwks.endpoint.url={self.url}/keys",
            f"sasl.oauthbearer.expected.issuer={self.url}",
            f"sasl.oauthbearer.expected.audience={AUDIENCE}",
        ]

    def token(self, subject, key=None, **changed):
        now = int(time.time())
        claims = {"sub": subject, "iss": self.url, "aud": AUDIENCE, "iat": now, "exp": now + 3_600}
        return (key or self.keys[-1]).sign(claims | changed)

    def secret_for(self, token):
        """A client secret for which the token endpoint grants this token."""
        secret = f"secret-{len(self.granted)}"
        self.granted[secret] = token
        return secret

    def close(self):
        self.server.shutdown()
        self.server.server_close()
