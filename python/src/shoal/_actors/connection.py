"""The request that an actor lives in: calls are its body, and replies are its answer."""

from __future__ import annotations

import json
import shlex
import socket
import ssl
import struct
import sys
import time
from collections import deque
from collections.abc import Iterator
from contextlib import suppress

from .._calls.python import Python
from .._calls.run import _MODULE, _worker_files
from .._calls.terms import Terms
from .._error import Error, error_of
from .._transport.http import PIECE_BYTES, TICK_SECONDS, Gateway
from .._transport.liveness import Silence
from .._transport.waiting import ready_sockets
from .._worker.control import HEARTBEAT, MESSAGE_HEAD
from .._worker.environment import Environment
from .frames import ChunkDecoder, FrameDecoder

#: A peer cuts a request whose body stalls, so something is sent after so many seconds.
HEARTBEAT_SECONDS = 5.0
#: The peer sends something each second. After so many without, the connection is given up even if the peer lives.
SILENCE_SECONDS_MAX = 60.0

_FRAME_HEAD = struct.Struct("<BI")
_PEER, _OUTPUT, _ERROR = b"POE"
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)

#: The command runs the first line of its input, which brings the worker. So an actor stores nothing in the mesh.
_FIRST_STAGE = 'import os; calls = os.fdopen(os.dup(0), "rb"); exec(calls.readline())'
_SECOND_STAGE = """
import pathlib, sys
os.mkdir({module!r})
for name, data in {files!r}.items():
    pathlib.Path(name).write_bytes(data)
sys.path[0] = os.getcwd()
from {module}.actor_process import main
main(calls, {version!r}, {threads}, {environment!r})
"""


class Connection:
    """Starts a process on a peer, and exchanges messages with it. Only one thread at a time may use it."""

    def __init__(self, gateway: Gateway, name: str, python: Python, terms: Terms, environment: Environment) -> None:
        command = f"export PYTHONHASHSEED=0; exec {shlex.quote(python.path)} -c {shlex.quote(_FIRST_STAGE)}"
        parameters = {"command": command, "name": name, "memory": python.memory, **terms.parameters()}
        self._response, self._socket, first = gateway.open_duplex("actors", parameters)
        #: The name of the peer that runs the process, once that is known.
        self.peer = ""
        self._gateway = gateway
        self._unread = first
        self._unsent: deque[memoryview] = deque()
        self._is_finished = False
        self._chunks = ChunkDecoder()
        self._frames, self._messages = FrameDecoder(_FRAME_HEAD), FrameDecoder(MESSAGE_HEAD)
        self._silence, self._silent_seconds = Silence(gateway.liveness), 0.0
        version = "{}.{}".format(*sys.version_info)
        source = _SECOND_STAGE.format(
            module=_MODULE, files=_worker_files(), version=version, threads=python.threads, environment=environment
        )
        self.send([f"exec({source!r})\n".encode()])

    def has_room(self) -> bool:
        return not self._unsent and not self._is_finished

    def send(self, parts: list[bytes]) -> None:
        """Queues the parts as one chunk. No parts end the input of the process."""
        self._unsent.append(memoryview(b"".join([b"%x\r\n" % sum(map(len, parts)), *parts, b"\r\n"])))
        self._sent_at, self._is_finished = time.monotonic(), not parts
        self._flush()

    def exchange(self, wakeup: socket.socket) -> Iterator[tuple[int, bytes]]:
        """Waits briefly for the peer or for ``wakeup``, and gives the messages that have come.

        Raises :class:`Error` once the process or the connection has ended.
        """
        try:
            piece, self._unread = self._unread or self._receive(wakeup), b""
            frames = self._frames.decode(self._chunks.decode(piece))
        except (OSError, ValueError) as error:
            raise self._gateway.lost(error) from None
        for kind, data in frames:
            if kind == _OUTPUT:
                yield from self._messages.decode(data)
            elif kind == _PEER:
                self.peer = data.decode()
            elif kind == _ERROR:
                raise error_of(json.loads(data))
        if self._chunks.has_ended:
            raise Error("its process has ended")

    def close(self) -> None:
        """Ends the process."""
        with suppress(OSError):
            # A fork of this program may hold the socket too.
            self._socket.shutdown(socket.SHUT_RDWR)
        self._response.close()

    def _receive(self, wakeup: socket.socket) -> bytes:
        began = time.monotonic()
        if began - self._sent_at > HEARTBEAT_SECONDS and self.has_room():
            self.send([MESSAGE_HEAD.pack(HEARTBEAT, 0)])
        ready = ready_sockets([wakeup, self._socket], TICK_SECONDS, self._socket if self._unsent else None)
        if wakeup.fileno() in ready:
            wakeup.recv(4096)
        if self._socket.fileno() in ready:
            self._flush()
            with suppress(*_WOULD_BLOCK):
                # More than a record of TLS, so that none of it stays where `poll` does not see it.
                piece = self._socket.recv(1 << 16)
                if not piece:
                    raise ConnectionResetError("it closed the connection")
                self._silent_seconds = 0.0
                if self._gateway.liveness:
                    self._gateway.liveness.hear()
                return piece
        # The time for which this program was stopped does not count.
        waited = min(time.monotonic() - began, TICK_SECONDS)
        self._silence.add(waited)
        self._silent_seconds += waited
        if self._silent_seconds > SILENCE_SECONDS_MAX:
            raise TimeoutError("it sends nothing")
        return b""

    def _flush(self) -> None:
        try:
            while self._unsent:
                sent = self._socket.send(self._unsent[0][:PIECE_BYTES])
                if rest := self._unsent.popleft()[sent:]:
                    self._unsent.appendleft(rest)
        except _WOULD_BLOCK:
            pass
        except OSError:
            # The rest of the answer says why.
            self._unsent.clear()
            self._is_finished = True
