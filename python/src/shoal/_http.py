"""HTTP to a gateway: over TCP to a peer, over a Unix socket to a process of our own."""

from __future__ import annotations

import http.client
import io
import json
import select
import socket
import time
from collections.abc import Iterable, Mapping
from typing import IO, Any, Callable, Union
from urllib.parse import quote, urlencode, urlsplit

from ._error import Error, error_of

#: How long a gateway on this machine may take to take a connection, in seconds.
CONNECT_SECONDS_MAX = 3.0
#: How long a small answer may take, in seconds. Peers give up on each other well before.
ANSWER_SECONDS_MAX = 60.0
#: How much of a body is sent at a time, in bytes.
PIECE_BYTES = 1 << 18
#: How often a request that waits calls back, in seconds.
TICK_SECONDS = 0.2

Body = Union[bytes, IO[bytes], Iterable[bytes]]
Tick = Callable[[], None]


class PeerLost(Error):
    """The peer that was asked does not answer, or no more."""

    @property
    def was_refused(self) -> bool:
        """Whether the peer took no connection, and so never heard of the request."""
        return isinstance(self.__cause__, (ConnectionRefusedError, FileNotFoundError))


class PeersLost(Error):
    """Two peers were lost under one request. It may be what ends them, so it goes to no other."""


class Gateway:
    """Where requests go: ``HOST:PORT``, or the path of a Unix socket."""

    def __init__(self, address: str, is_path: bool = False) -> None:
        self.address = address if is_path else _host_and_port(address)
        self._is_path = is_path

    def ask(
        self,
        method: str,
        path: str,
        parameters: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        body: Body | None = None,
        tick: Tick | None = None,
        seconds_max: float | None = None,
    ) -> http.client.HTTPResponse:
        """Sends a request and waits for the head of its answer.

        The answer's connection is its own, and closes with it. While it waits,
        ``tick`` is called several times a second.
        """
        url = f"/v1/{path}"
        if parameters:
            url += "?" + urlencode({name: value for name, value in parameters.items() if value is not None})
        connection = _Connection(self.address, self._is_path, tick, seconds_max)
        try:
            # A large body may break off because the peer has refused it: its answer says why.
            broken: OSError | None = None
            try:
                connection.request(method, url, body, {"x-shoal": "1", **(headers or {})})
            except (BrokenPipeError, ConnectionResetError) as error:
                broken = error
            try:
                response = connection.getresponse()
            except (http.client.HTTPException, OSError) as error:
                raise broken or error
        except (http.client.HTTPException, OSError) as error:
            connection.close()
            raise self.lost(error) from error
        except BaseException:
            connection.close()
            raise
        if response.status >= 400:
            with response:
                raise _refusal(response)
        return response

    def json(self, method: str, path: str, parameters: Mapping[str, object] | None = None, send: Any = None) -> Any:
        """Sends a request with a small answer, which is JSON; ``None`` where there is no body."""
        body = None if send is None else json.dumps(send).encode()
        with self.ask(method, path, parameters, body=body, seconds_max=ANSWER_SECONDS_MAX) as response:
            return self.json_of(response)

    def json_of(self, response: http.client.HTTPResponse) -> Any:
        """The body of a small answer."""
        try:
            text = response.read()
        except (http.client.HTTPException, OSError) as error:
            raise self.lost(error) from error
        return json.loads(text) if text else None

    def lost(self, error: Exception) -> PeerLost:
        """The error that a connection which failed is told as."""
        host = "localhost" if self._is_path else str(urlsplit(f"//{self.address}").hostname)
        if not (host in ("localhost", "::1") or host.startswith("127.")):
            hint = f"a peer answers its own machine only; go through SSH: ssh -L 7480:127.0.0.1:7480 {host}"
            return PeerLost(f"no answer from {self.address}: {error}", hint, "unreachable")
        if isinstance(error, (ConnectionRefusedError, FileNotFoundError)):
            return PeerLost(f"no peer answers at {self.address}", "start one with: shoal up", "unreachable")
        if isinstance(error, (TimeoutError, socket.timeout)):
            return PeerLost(f"the peer at {self.address} does not answer", "see: shoal doctor", "timeout")
        why = str(error) or type(error).__name__
        return PeerLost(f"the peer at {self.address} was lost: {why}", "ask again, or another peer", "unreachable")


def object_path(name: str) -> str:
    """The path of an object's route."""
    return "objects/" + quote(name)


def _host_and_port(address: str) -> str:
    bare = address.removeprefix("http://")
    bare = bare.rstrip("/")
    try:
        parts = urlsplit(f"//{bare}")
        is_address = bool(parts.hostname and parts.port) and parts.netloc == bare and "@" not in bare
    except ValueError:
        is_address = False
    if not is_address:
        raise Error(f"'{address}' is no address of a peer", "HOST:PORT is wanted, for example 127.0.0.1:7480")
    return bare


def _refusal(response: http.client.HTTPResponse) -> Error:
    try:
        text = response.read()
        return error_of(json.loads(text)["error"])
    except (http.client.HTTPException, OSError, ValueError, LookupError, TypeError):
        return Error(f"the answer was {response.status} {response.reason}", "is it a peer of Shoal?", "bad_frame")


class _Connection(http.client.HTTPConnection):
    """One request's connection."""

    def __init__(self, address: str, is_path: bool, tick: Tick | None, seconds_max: float | None) -> None:
        self._path = address if is_path else None
        super().__init__("localhost" if is_path else address, blocksize=PIECE_BYTES)
        self._tick = tick
        self._seconds_max = seconds_max

    def connect(self) -> None:
        if self._path is None:
            plain = socket.create_connection((self.host.strip("[]"), self.port), CONNECT_SECONDS_MAX)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        else:
            plain = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                plain.connect(self._path)
            except BaseException:
                plain.close()
                raise
        plain.settimeout(None)
        self.sock = _Socket(plain, self._tick, self._seconds_max)


class _Socket:
    """A socket whose reads call back while they wait, so that progress is drawn
    by the thread that asked, and Ctrl-C ends the wait."""

    def __init__(self, plain: socket.socket, tick: Tick | None, seconds_max: float | None) -> None:
        self._plain = plain
        self._tick = tick
        self._seconds_max = seconds_max
        self._has_reader = False

    def sendall(self, data: bytes) -> None:
        self._plain.sendall(data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        self._has_reader = True
        return io.BufferedReader(_Reader(self._plain, self._tick, self._seconds_max), 1 << 16)

    def close(self) -> None:
        # The answer is read after http.client has let go of the connection.
        if not self._has_reader:
            self._plain.close()


class _Reader(io.RawIOBase):
    def __init__(self, plain: socket.socket, tick: Tick | None, seconds_max: float | None) -> None:
        self._plain = plain
        self._tick = tick
        self._until = None if seconds_max is None else time.monotonic() + seconds_max
        self._poll = select.poll()
        self._poll.register(plain, select.POLLIN)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._poll.poll(TICK_SECONDS * 1000):
            if self._until is not None and time.monotonic() > self._until:
                raise TimeoutError("it took too long")
            if self._tick is not None:
                self._tick()
        return self._plain.recv_into(buffer)

    def close(self) -> None:
        if not self.closed:
            self._plain.close()
        super().close()
