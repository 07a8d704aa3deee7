"""TLS and SASL in front of a mock broker, which has neither."""

from __future__ import annotations

import base64
import hashlib
import hmac
import socket
import socketserver
import ssl
import struct
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress

USER, PASSWORD = "ada", "correct-horse"
API_VERSIONS, HANDSHAKE, AUTHENTICATE = 18, 17, 36
AUTHENTICATION_FAILED = 58


def receive(stream: socket.socket) -> bytes:
    def exactly(count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (more := stream.recv(count - len(data))):
                raise ConnectionError
            data += more
        return data

    return exactly(int.from_bytes(exactly(4), "big"))


def send(stream: socket.socket, frame: bytes) -> None:
    stream.sendall(len(frame).to_bytes(4, "big") + frame)


def login(mechanism: str) -> Generator[bytes, bytes, bytes | None]:
    """Takes the client's messages. Returns the last answer, or `None` for a wrong password."""
    first = yield b""
    if mechanism == "PLAIN":
        return b"" if first == f"\0{USER}\0{PASSWORD}".encode() else None
    digest = "sha" + mechanism[-3:]
    challenge = b"r=" + first.split(b",r=")[1] + b"server,s=" + base64.b64encode(b"salt") + b",i=4096"
    unproved, proof = (yield challenge).split(b",p=")
    transcript = b",".join([first[3:], challenge, unproved])
    salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), b"salt", 4096)
    client_key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, client_key).digest(), transcript, digest)
    if base64.b64decode(proof) != bytes(a ^ b for a, b in zip(client_key, signature)):
        return None
    return b"v=" + base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), transcript, digest))


def converse(client: socket.socket, broker: socket.socket) -> None:
    is_in, exchange = False, login("PLAIN")
    while True:
        request = receive(client)
        key, _, correlation, id_length = struct.unpack_from(">hh4sh", request)
        body = request[10 + id_length :]
        if key == HANDSHAKE:
            exchange = login(body[2:].decode())
            next(exchange)
            send(client, correlation + struct.pack(">hi", 0, 0))
        elif key == AUTHENTICATE:
            try:
                said = exchange.send(body[4:])
            except StopIteration as end:
                said, is_in = end.value, end.value is not None
            code = AUTHENTICATION_FAILED if said is None else 0
            send(client, correlation + struct.pack(">hhi", code, -1, len(said or b"")) + (said or b""))
        elif key == API_VERSIONS or is_in:
            send(broker, request)
            answer = receive(broker)
            if key == API_VERSIONS:
                added = struct.pack(">6h", HANDSHAKE, 0, 1, AUTHENTICATE, 0, 0)
                answer = answer[:6] + struct.pack(">i", int.from_bytes(answer[6:10], "big") + 2) + answer[10:] + added
            send(client, answer)
        else:
            return


@contextmanager
def door(broker_port: int, tls: ssl.SSLContext) -> Iterator[int]:
    """Gives the port at which clients log in."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with (
                suppress(OSError),
                tls.wrap_socket(self.request, server_side=True) as client,
                socket.create_connection(("127.0.0.1", broker_port)) as broker,
            ):
                converse(client, broker)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
