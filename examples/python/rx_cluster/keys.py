"""The keys of a node: CURVE, and the proofs of section 3 of docs/appendix/wire.md; needs nacl."""

import hashlib
import hmac
import struct
from typing import Any

import zmq
from nacl.bindings import crypto_scalarmult
from zmq.auth.thread import ThreadAuthenticator
from zmq.utils import z85

from .frames import Record, encode_text

PURPOSE = 'rx-cluster 2 proof'


class Keys:
    """The secret key of a node, and the public keys of its peers: each 40 characters of Z85.

    A peer has several keys while one is replaced.
    """

    def __init__(self, secret_key: str, public_keys: dict[int, list[str]]) -> None:
        self._secret_text = secret_key.encode()
        self._public_text = zmq.curve_public(self._secret_text)
        self._secret_key = z85.decode(self._secret_text)
        self.public_key = z85.decode(self._public_text)
        self._peers = {pid: [z85.decode(key) for key in keys] for pid, keys in public_keys.items()}

    def of(self, pid: int) -> list[bytes]:
        """Returns the public keys of a peer; none for an unknown pid."""
        return self._peers.get(pid, [])

    def secure_listener(self, context: zmq.Context, router: Any, domain: str) -> Any:
        """Lets only peers connect to a ROUTER; returns what must be stopped at the end."""
        authenticator = ThreadAuthenticator(context)
        authenticator.start()
        authenticator.configure_curve_callback(domain, self)
        router.curve_server = 1
        router.curve_secretkey = self._secret_text
        # Set and enforce a ZAP domain, or ZeroMQ would accept connections without authentication.
        router.zap_domain = domain.encode()
        router.setsockopt(zmq.ZAP_ENFORCE_DOMAIN, 1)
        return authenticator

    def secure_caller(self, dealer: Any, pid: int, attempt: int) -> bytes:
        """Makes a DEALER verify its peer; returns the peer's key that this attempt expects."""
        server_keys = self.of(pid)
        dealer.curve_publickey, dealer.curve_secretkey = self._public_text, self._secret_text
        server_key = server_keys[attempt % len(server_keys)]
        dealer.curve_serverkey = z85.encode(server_key)
        return server_key

    def callback(self, domain: str, key: bytes) -> bool:
        """Returns whether the holder of a public key may connect; ZAP calls this."""
        return any(z85.decode(key) in keys for keys in self._peers.values())

    def prove(self, offer: Record, cluster: str, challenge: Record) -> Record:
        """Returns an offer of this node with its proof for the sender of CHALLENGE."""
        mac = self._mac(challenge.public_key, offer, cluster, challenge)
        return Record(**vars(offer), public_key=self.public_key, mac=mac)

    def is_proven(self, offer: Record, cluster: str, challenge: Record) -> bool:
        """Returns whether the sender of an offer holds a key of its pid."""
        if offer.public_key not in self.of(offer.pid):
            return False
        return hmac.compare_digest(
            offer.mac, self._mac(offer.public_key, offer, cluster, challenge))

    def _mac(self, public_key: bytes, offer: Record, cluster: str, challenge: Record) -> bytes:
        message = b''.join([
            encode_text(PURPOSE), encode_text(cluster), challenge.challenge,
            struct.pack('>I8sI', offer.pid, offer.incarnation, offer.epoch),
            struct.pack('>I8s', challenge.pid, challenge.incarnation)])
        shared = crypto_scalarmult(self._secret_key, public_key)
        return hmac.new(shared, message, hashlib.sha256).digest()
