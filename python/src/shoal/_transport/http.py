"""HTTP to a gateway: over TCP or TLS to a peer, over a Unix socket to a process of our own."""

from __future__ import annotations

import functools
import http.client
import io
import ipaddress
import json
import socket
import ssl
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import PurePath
from typing import IO, Any, cast
from urllib.parse import quote, urlencode, urlsplit

from .._error import Error, error_of
from .._worker.local_token import token_headers
from .idle_sockets import IdleSockets
from .liveness import Liveness, Silence
from .login import Login

#: How long a gateway on this machine may take to take a connection, in seconds.
CONNECT_SECONDS_MAX = 3.0
#: The same for a peer that speaks TLS, with the handshake.
HANDSHAKE_SECONDS_MAX = 10.0
#: After so many seconds of silence, and as often again, the kernel probes the machine of such a peer.
KEEPALIVE_SECONDS = 10
#: How long a small answer may take, in seconds. Peers give up on each other well before.
ANSWER_SECONDS_MAX = 60.0
#: How much of a body is sent at a time, in bytes.
PIECE_BYTES = 1 << 18
#: How often a request that waits calls back, in seconds.
TICK_SECONDS = 0.2

_HTTPS = "https://"

Body = bytes | IO[bytes] | Iterable[bytes]
Tick = Callable[[], None]


class PeerLost(Error):
    """The peer that was asked does not answer, or no more."""

    #: Whether the peer took no connection, and so never heard of the request.
    was_refused = False

    def count_in(self, losses: list[str]) -> None:
        """Adds this loss to those of its request, and raises :class:`PeersLost` if it is the second."""
        if not self.was_refused:
            losses.append(self.message)
        if len(losses) > 1:
            what = f"two peers were lost under this request, so no other is asked: {'; '.join(losses)}"
            hint = "the request may be what ends them: read their logs before you repeat it"
            raise PeersLost(what, hint, self.kind) from None


class PeersLost(Error):
    """Two peers were lost under one request. It may be what ends them, so it goes to no other."""


class Gateway:
    """Where requests go: ``HOST:PORT``, ``https://HOST:PORT``, or the path of a Unix socket.

    With a ``liveness``, requests end if the peer hangs.
    """

    def __init__(
        self, address: str, is_path: bool = False, login: Login | None = None, liveness: Liveness | None = None
    ) -> None:
        self.address = address if is_path else _checked_address(address)
        self.is_tls = not is_path and self.address.startswith(_HTTPS)
        self._path = address if is_path else None
        self._host = "localhost" if is_path else self.address.removeprefix(_HTTPS)
        self._login = login or Login()
        self._liveness = liveness
        self._idle = IdleSockets()
        self._headers = {"x-shoal": "1"}
        if self._login.key:
            if not self.is_tls and not _is_loopback(self._host):
                what = f"a key is sent to another machine only with TLS, so not to {self.address}"
                raise Error(what, "https://HOST:PORT is wanted")
            self._headers["authorization"] = f"Bearer {self._login.key}"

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
        return self._request(self._connection(tick, seconds_max), method, url, headers, body)

    def post(self, path: str, body: bytes) -> bytes:
        """Sends one of many small requests, and reads its answer. Their connections are used again."""
        connection = self._connection(None, None)
        connection.lend(self._idle.take())
        try:
            with self._request(connection, "POST", f"/v1/{path}", None, body) as response:
                try:
                    answer = response.read()
                except (http.client.HTTPException, OSError) as error:
                    raise self.lost(error) from error
            if connection.lent and not response.will_close:
                self._idle.keep(connection.lent)
                connection.lent = None
            return answer
        finally:
            if connection.lent:
                connection.lent.close()

    def _connection(self, tick: Tick | None, seconds_max: float | None) -> _Connection:
        trust = (self._login.trust or _system_trust()) if self.is_tls else None
        return _Connection(self._host, self._path, trust, _Waiter(self._liveness, tick, seconds_max))

    def _request(
        self, connection: _Connection, method: str, url: str, headers: Mapping[str, str] | None, body: Body | None
    ) -> http.client.HTTPResponse:
        token = {} if self.is_tls or self._path else token_headers(self._host)
        try:
            connection.connect()
        except OSError as error:
            # A peer that hangs never ends a TLS handshake.
            if self._liveness and isinstance(error, (TimeoutError, socket.timeout)):
                self._liveness.is_silent = True
            lost = self.lost(error)
            lost.was_refused = True
            raise lost from error
        try:
            # A large body may break off because the peer has refused it: its answer says why.
            broken: OSError | None = None
            try:
                connection.request(method, url, body, {**self._headers, **token, **(headers or {})})
            except (BrokenPipeError, ConnectionAbortedError, ConnectionResetError, ssl.SSLEOFError) as error:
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
        if self._liveness:
            self._liveness.hear()
        if response.status >= 400:
            with response:
                raise _refusal(response)
        return response

    def open_duplex(
        self, path: str, parameters: Mapping[str, object]
    ) -> tuple[http.client.HTTPResponse, socket.socket, bytes]:
        """Begins a request whose body is sent while its answer is read. The caller encodes and decodes the chunks.

        Returns the answer, which closes the connection; its socket, which does not block; and its first bytes.
        """
        response = self.ask("POST", path, parameters, {"transfer-encoding": "chunked"})
        try:
            first = response.fp.read1()
        except OSError as error:
            response.close()
            raise self.lost(error) from error
        plain = cast(_Reader, response.fp.raw)._plain
        plain.setblocking(False)
        return response, plain, first

    @property
    def liveness(self) -> Liveness | None:
        return self._liveness

    def json(
        self,
        method: str,
        path: str,
        parameters: Mapping[str, object] | None = None,
        send: Any = None,
        headers: Mapping[str, str] | None = None,
    ) -> Any:
        """Sends a request with a small answer, which is JSON; ``None`` where there is no body."""
        body = None if send is None else json.dumps(send).encode()
        with self.ask(method, path, parameters, headers, body, seconds_max=ANSWER_SECONDS_MAX) as response:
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
        if isinstance(error, ssl.SSLCertVerificationError):
            what = f"the certificate at {self.address} is not trusted here: {error.verify_message}"
            hint = f"give pin=, which 'shoal cert --pin' prints on a peer, or ca_file=; or: shoal login {self.address}"
            return PeerLost(what, hint, "unreachable")
        if self.is_tls or not _is_loopback(self._host):
            hint = "a peer serves other machines at https://HOST:7443 after: shoal up --https 0.0.0.0:7443"
            return PeerLost(f"no answer from {self.address}: {error}", hint, "unreachable")
        if isinstance(error, (ConnectionRefusedError, FileNotFoundError)):
            return PeerLost(f"no peer answers at {self.address}", "start one with: shoal up", "unreachable")
        if isinstance(error, (TimeoutError, socket.timeout)):
            return PeerLost(f"the peer at {self.address} does not answer", "see: shoal doctor", "timeout")
        why = str(error) or type(error).__name__
        return PeerLost(f"the peer at {self.address} was lost: {why}", "ask again, or another peer", "unreachable")


def plain_path(path: str) -> str:
    """A path without ``shoal://``, which every path of the mesh may begin with."""
    check_name(path)
    return path.removeprefix("shoal://")


def check_name(name: object) -> None:
    """Refuses a ``Path``, which would lose the final slash that marks a folder."""
    if isinstance(name, PurePath):
        raise Error("a name must be a string, not a Path", f"write '{name.as_posix()}'; a folder ends in a slash")


def object_path(name: str) -> str:
    """The path of an object's route."""
    return "objects/" + quote(plain_path(name))


def _checked_address(address: str) -> str:
    shown = address.removeprefix("http://").rstrip("/")
    bare = shown.removeprefix(_HTTPS)
    try:
        parts = urlsplit(f"//{bare}")
        is_address = bool(parts.hostname and (parts.port or bare != shown)) and parts.netloc == bare and "@" not in bare
    except ValueError:
        is_address = False
    if not is_address:
        hint = "HOST:PORT is wanted, for example 127.0.0.1:7480, or https://HOST:PORT"
        raise Error(f"'{address}' is no address of a peer", hint)
    return shown


def _is_loopback(host_and_port: str) -> bool:
    host = str(urlsplit(f"//{host_and_port}").hostname)
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


@functools.cache
def _system_trust() -> ssl.SSLContext:
    return ssl.create_default_context()


def _refusal(response: http.client.HTTPResponse) -> Error:
    try:
        text = response.read()
        return error_of(json.loads(text)["error"])
    except (http.client.HTTPException, OSError, ValueError, LookupError, TypeError):
        return Error(f"the answer was {response.status} {response.reason}", "is it a peer of Shoal?", "bad_frame")


class _Connection(http.client.HTTPConnection):
    """One request's connection."""

    def __init__(self, host: str, path: str | None, trust: ssl.SSLContext | None, waiter: _Waiter) -> None:
        self.default_port = http.client.HTTPS_PORT if trust else http.client.HTTP_PORT
        super().__init__(host, blocksize=PIECE_BYTES)
        self._path = path
        self._trust = trust
        self._waiter = waiter
        self._owns_socket = True
        #: The socket, if its caller closes it.
        self.lent: socket.socket | None = None

    def lend(self, plain: socket.socket | None) -> None:
        """Leaves the socket to the caller. Without one, a new one is opened."""
        self._owns_socket, self.lent = False, plain

    def connect(self) -> None:
        plain = self.lent or self._open()
        self.lent = None if self._owns_socket else plain
        self.sock = _Socket(plain, self._waiter, plain.close if self._owns_socket else lambda: None)

    def _open(self) -> socket.socket:
        if self._path is None:
            host = self.host.strip("[]")
            seconds_max = HANDSHAKE_SECONDS_MAX if self._trust else CONNECT_SECONDS_MAX
            plain = socket.create_connection((host, self.port), seconds_max)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._trust:
                _keep_alive(plain)
                plain = self._trust.wrap_socket(plain, server_hostname=host)
        elif sys.platform == "win32":
            raise OSError("Python on Windows has no Unix sockets")
        else:
            plain = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                plain.connect(self._path)
            except BaseException:
                plain.close()
                raise
        plain.settimeout(TICK_SECONDS)
        return plain


def _keep_alive(plain: socket.socket) -> None:
    """A machine that dies closes no connection, so a request would wait for ever."""
    plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    # Each system has some of them. Windows may reject one that Python knows.
    seconds = ("TCP_KEEPIDLE", "TCP_KEEPALIVE", "TCP_KEEPINTVL")
    for option, value in {**dict.fromkeys(seconds, KEEPALIVE_SECONDS), "TCP_KEEPCNT": 3}.items():
        with suppress(AttributeError, OSError):
            plain.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)


class _Waiter:
    """Waits for a socket in short steps, so that progress is drawn by the thread
    that asked, Ctrl-C ends the wait, and a peer that hangs is noticed."""

    def __init__(self, liveness: Liveness | None, tick: Tick | None, seconds_max: float | None) -> None:
        self._liveness = liveness
        self._tick = tick
        self._until = None if seconds_max is None else time.monotonic() + seconds_max

    def transfer(self, send_or_receive: Callable[[Any], int], buffer: Any) -> int:
        silence = Silence(self._liveness)
        while True:
            try:
                return send_or_receive(buffer)
            except TimeoutError as error:
                # With a number it is the kernel that has given the connection up.
                if error.errno is not None:
                    raise
            if self._until is not None and time.monotonic() > self._until:
                raise TimeoutError("it took too long")
            silence.add(TICK_SECONDS)
            if self._tick is not None:
                self._tick()


class _Socket:
    """A socket that waits by a :class:`_Waiter`."""

    def __init__(self, plain: socket.socket, waiter: _Waiter, release: Callable[[], None]) -> None:
        self._plain = plain
        self._waiter = waiter
        self._release = release
        self._has_reader = False

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data).cast("B")
        while rest:
            rest = rest[self._waiter.transfer(self._plain.send, rest[:PIECE_BYTES]) :]

    def makefile(self, _mode: str) -> io.BufferedReader:
        self._has_reader = True
        return io.BufferedReader(_Reader(self._plain, self._waiter, self._release), 1 << 16)

    def close(self) -> None:
        # The answer is read after http.client has let go of the connection.
        if not self._has_reader:
            self._release()


class _Reader(io.RawIOBase):
    def __init__(self, plain: socket.socket, waiter: _Waiter, release: Callable[[], None]) -> None:
        self._plain = plain
        self._waiter = waiter
        self._release = release

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._waiter.transfer(self._plain.recv_into, buffer)

    def close(self) -> None:
        if not self.closed:
            self._release()
        super().close()
