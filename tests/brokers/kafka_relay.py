"""A network between Shoal and Kafka that a test can cut, or have lose answers."""

from __future__ import annotations

import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from io import BufferedIOBase

from kafka_broker import Kafka
from streams import PATIENCE_SECONDS

PRODUCE, END_TRANSACTION = 0, 26


@dataclass
class Relay:
    #: The kinds of the next requests that the broker serves, and whose answers are lost.
    unanswered: list[int] = field(default_factory=list)
    is_cut: bool = False
    broken: threading.Event = field(default_factory=threading.Event)

    @contextmanager
    def cut(self) -> Iterator[None]:
        """Begins once a connection has broken."""
        self.broken.clear()
        self.is_cut = True
        assert self.broken.wait(PATIENCE_SECONDS)
        yield
        self.is_cut = False

    def passes_answer(self, kind: int) -> bool:
        if self.unanswered[:1] == [kind]:
            self.unanswered.pop(0)
            return False
        return not self.is_cut


def frame(stream: BufferedIOBase) -> bytes:
    if not (length := stream.read(4)):
        raise ConnectionError
    return length + stream.read(int.from_bytes(length, "big"))


@contextmanager
def kafka_relay(kafka: Kafka) -> Iterator[Relay]:
    """Serves the listener `relayed`."""
    relay = Relay()

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with (
                suppress(OSError),
                socket.create_connection(("127.0.0.1", kafka.ports["relayed"])) as broker,
                broker.makefile("rb") as answers,
            ):
                while not relay.is_cut:
                    broker.sendall(request := frame(self.rfile))
                    answer = frame(answers)
                    if not relay.passes_answer(int.from_bytes(request[4:6], "big")):
                        break
                    self.wfile.write(answer)
            relay.broken.set()

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    with Server(("127.0.0.1", kafka.ports["relay"]), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield relay
        finally:
            relay.is_cut = True
            server.shutdown()
