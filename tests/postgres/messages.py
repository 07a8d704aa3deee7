"""A client that sends the protocol's messages one by one, and shows what comes back."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness import PATIENCE_SECONDS
from servers import Server


def message(kind: str, *parts: str | bytes) -> bytes:
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind.encode() + struct.pack("!i", len(body) + 4) + body


SYNC = message("S")


def parse(sql: str, name: str = "") -> bytes:
    return message("P", name, sql, bytes(2))


def bind(*values: str, statement: str = "", portal: str = "", binary: bool = False) -> bytes:
    fields = [struct.pack("!i", len(value.encode())) + value.encode() for value in values]
    return message("B", portal, statement, struct.pack("!hh", 0, len(values)), *fields, struct.pack("!hh", 1, binary))


def execute(portal: str = "", rows: int = 0) -> bytes:
    return message("E", portal, struct.pack("!i", rows))


def run(sql: str, *values: str, binary: bool = False) -> bytes:
    return parse(sql) + bind(*values, binary=binary) + message("D", "P") + execute()


class Client:
    def __init__(self, connection: socket.socket) -> None:
        self.connection, self.replies = connection, connection.makefile("rb")

    def ask(self, request: str | bytes) -> list[tuple[str, Any]]:
        """The replies up to ReadyForQuery or the end. Of errors it keeps the SQLSTATE, and of columns the types."""
        self.connection.sendall(message("Q", request) if isinstance(request, str) else request)
        replies: list[tuple[str, Any]] = []
        while head := self.replies.read(5):
            kind, body = chr(head[0]), self.replies.read(int.from_bytes(head[1:], "big") - 4)
            if kind in "EN":
                replies.append((kind, body.split(b"\0C")[1][:5].decode()))
            else:
                replies.append((kind, list(types_of(body[2:])) if kind == "T" else body))
            if kind == "Z":
                break
        # The servers find an error at different steps.
        return [it for it in replies if it[0] not in "12nT"] if "E" in dict(replies) else replies


def types_of(columns: bytes) -> Iterator[tuple[int, ...]]:
    while columns:
        columns = columns.split(b"\0", 1)[1]
        yield struct.unpack("!6xih4xh", columns[:18])
        columns = columns[18:]


@contextmanager
def connected(server: Server) -> Iterator[Client]:
    address = server.environment["PGHOST"], int(server.environment["PGPORT"])
    with socket.create_connection(address, PATIENCE_SECONDS) as connection:
        client = Client(connection)
        with client.replies:
            assert client.ask(message("", b"\0\3\0\0", "user", "shoal", ""))[-1] == ("Z", b"I")
            yield client


def compare(mesh: Server, oracle: Server, *requests: str | bytes) -> None:
    """Both servers must reply alike to each request."""
    with connected(mesh) as ours, connected(oracle) as theirs:
        replies = [(request, ours.ask(request), theirs.ask(request)) for request in requests]
    differences = [f"{request!r}\n  mesh:   {a}\n  oracle: {b}" for request, a, b in replies if a != b]
    assert not differences, "\n".join(differences)
