"""An OpenID provider on loopback that signs any claims, and fails on demand. It serves its discovery document, its keys, and `answers`.

    with MockProvider() as provider:
        do(f"auth provider add corp --issuer {provider.issuer} --audience {AUDIENCE} --role staff=readers")
        token = provider.token("ann", lifetime_s=10, groups=["staff"])
"""
import http.server
import itertools
import json
import ssl
import threading
import time
import urllib.parse

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa

AUDIENCE = "flotilla"
CURVES = {"ES256": ec.SECP256R1(), "ES384": ec.SECP384R1(), "ES512": ec.SECP521R1()}
KEY_NUMBERS = itertools.count(1)


class Key:
    def __init__(self, algorithm="RS256", bits=2048):
        self.algorithm, self.id = algorithm, f"key-{next(KEY_NUMBERS)}"
        curve = CURVES.get(algorithm)
        self.private = ec.generate_private_key(curve) if curve else rsa.generate_private_key(65537, bits)

    def jwk(self, **members):
        kind = jwt.algorithms.ECAlgorithm if self.algorithm in CURVES else jwt.algorithms.RSAAlgorithm
        return {**json.loads(kind.to_jwk(self.private.public_key())), "kid": self.id, **members}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        provider = self.server.provider
        provider.requests.append(self.path)
        documents = {"/.well-known/openid-configuration": provider.discovery, "/keys": {"keys": provider.published}}
        provider.responsive.wait()
        status = 503 if provider.down else 200 if self.path in documents else 404
        self.respond(status, documents[self.path] if status == 200 else None)

    def do_POST(self):
        provider = self.server.provider
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        provider.requests.append(self.path)
        provider.responsive.wait()
        self.respond(*provider.answers[self.path](form))

    def respond(self, status, document):
        body = b"" if document is None else json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class MockProvider:
    """`tls`: the files of a certificate and its key."""

    def __init__(self, tls=None, host="127.0.0.1"):
        self.server = http.server.ThreadingHTTPServer((host, 0), Handler)
        self.server.provider = self
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.issuer = f"{'https' if tls else 'http'}://{host}:{self.server.server_port}"
        self.discovery = {"issuer": self.issuer, "jwks_uri": self.issuer + "/keys", "token_endpoint": self.issuer + "/token",
                          "device_authorization_endpoint": self.issuer + "/device"}
        self.answers = {}  # by path: maps a posted form to a status and a JSON document
        self.requests, self.down = [], False
        self.responsive = threading.Event()  # requests hang while it is clear
        self.responsive.set()
        self.rotate()

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.responsive.set()
        self.server.shutdown()
        self.server.server_close()

    def rotate(self):
        """Replaces the key."""
        self.key = Key()
        self.published = [self.key.jwk()]

    def claims(self, subject, lifetime_s=600, **claims):
        """A claim that is None is left out."""
        now = int(time.time())
        claims = {"iss": self.issuer, "aud": AUDIENCE, "sub": subject, "iat": now, "exp": now + lifetime_s, **claims}
        return {name: value for name, value in claims.items() if value is not None}

    def token(self, subject, key=None, header=None, **claims):
        key = key or self.key
        return jwt.encode(self.claims(subject, **claims), key.private, key.algorithm, headers={"kid": key.id, **(header or {})})
