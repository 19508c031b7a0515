"""The client side of SCRAM-SHA-256, independent of the broker's code."""
import base64
import hashlib
import hmac


def prove(password, client_first, server_first):
    """The client-final-message of RFC 5802, and the server-final-message that must follow."""
    attributes = dict(part.split(b"=", 1) for part in server_first.split(b","))
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(attributes[b"s"]), int(attributes[b"i"]))
    client_key, server_key = (hmac.digest(salted, name, "sha256") for name in (b"Client Key", b"Server Key"))
    without_proof = b"c=biws,r=" + attributes[b"r"]
    auth_message = b",".join((client_first.removeprefix(b"n,,"), server_first, without_proof))
    proof = bytes(a ^ b for a, b in zip(client_key, hmac.digest(hashlib.sha256(client_key).digest(), auth_message, "sha256")))
    return without_proof + b",p=" + base64.b64encode(proof), b"v=" + base64.b64encode(hmac.digest(server_key, auth_message, "sha256"))
