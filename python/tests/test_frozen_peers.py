"""Requests whose peer hangs and keeps its sockets open, and servers that would like to take its place."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import shoal
from shoal._transport import liveness as _liveness
from shoal._transport import peers as _peers
from shoal._transport.login import Login
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, wait
from .secure_mesh import Peer, attempt, run, send, start_mesh

#: More than the buffers of a connection hold.
LARGE = b"0123456789abcde\n" * (1 << 20)


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Peer]]:
    with start_mesh(tmp_path_factory.mktemp("frozen"), ["127.0.0.1"] * 3) as peers:
        yield peers


@pytest.fixture(scope="module")
def key(three: list[Peer]) -> str:
    return three[0].new_key("ada")


@contextmanager
def serving(answer: Callable[[BaseHTTPRequestHandler], bytes]) -> Iterator[str]:
    """The address of a server that answers each GET so."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = answer(self)
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_a_peer_that_tells_its_status_is_waited_for(three: list[Peer], monkeypatch: pytest.MonkeyPatch) -> None:
    status, probes = send(f"http://{three[0].gateway}/v1/status")[1], threading.Semaphore(0)

    def answer(request: BaseHTTPRequestHandler) -> bytes:
        if request.path == "/v1/status":
            probes.release()
            return status
        for _ in range(5):
            probes.acquire(timeout=PATIENCE_SECONDS)
        return b"[]"

    monkeypatch.setattr(_liveness, "QUIET_SECONDS", 0.1)
    with serving(answer) as address:
        mesh = shoal.Mesh(address)
        assert not mesh.jobs() and address in repr(mesh)


def test_a_lone_peer_that_hangs_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_liveness, "QUIET_SECONDS", 0.1)
    monkeypatch.setattr(_liveness, "ALONE_SECONDS", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as frozen, pytest.raises(shoal.Error, match="does not answer"):
        shoal.Mesh(f"127.0.0.1:{frozen.getsockname()[1]}").get("b/x")


def test_a_frozen_guest_that_its_mesh_lists_no_more_is_left(three: list[Peer], monkeypatch: pytest.MonkeyPatch) -> None:
    opinions: list[bool | None] = []
    is_dead = _peers.Peers._is_dead

    def noting(peers: _peers.Peers, address: str) -> bool | None:
        opinions.append(is_dead(peers, address))
        return opinions[-1]

    monkeypatch.setattr(_peers.Peers, "_is_dead", noting)
    monkeypatch.setattr(_liveness, "QUIET_SECONDS", 0.1)
    member = three[0].gateway
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        guest = f"127.0.0.1:{frozen.getsockname()[1]}"
        login = Login(
            (guest,), standbys=(guest, member), mesh=json.loads(send(f"http://{member}/v1/status")[1])["mesh"]
        )
        assert not shoal.Mesh(guest, login=login).ls("none/")
    assert opinions[0] is True


def test_a_server_that_passes_requests_on_gets_no_key(three: list[Peer], key: str, tmp_path: Path) -> None:
    heard: list[str] = []

    def relay(request: BaseHTTPRequestHandler) -> bytes:
        heard.append(f"{request.path} {request.headers}")
        return send(f"http://{three[1].gateway}{request.path}")[1]

    with socket.socket() as down, serving(relay) as impostor:
        down.bind(("127.0.0.1", 0))
        peers, file = [f"127.0.0.1:{down.getsockname()[1]}", impostor, three[1].gateway], tmp_path / "login.json"
        mesh = shoal.Mesh(peers[0], login=Login(tuple(peers), key))
        assert not mesh.ls("none/") and three[1].gateway in repr(mesh)
        file.write_text(json.dumps({"peers": peers, "key": key, "trust": "system"}))
        run("ls", SHOAL_LOGIN_FILE=str(file))
    assert heard and all(its.startswith("/v1/proof?") and key[-32:] not in its for its in heard)


@pytest.mark.slow
def test_a_client_with_a_key_goes_on_at_another_machine(three: list[Peer], key: str) -> None:
    # Python has learned the members when it has connected.
    told = threading.Semaphore(1)

    def as_if_alone(request: BaseHTTPRequestHandler) -> bytes:
        """A peer whose members are all on other machines. It dies under any work."""
        if request.path not in ("/v1/status", "/v1/authority"):
            # The command learns the members while it waits.
            told.acquire(timeout=PATIENCE_SECONDS)
            request.connection.shutdown(socket.SHUT_RDWR)
            raise ConnectionAbortedError
        body = send(f"http://{three[0].gateway}{request.path}")[1]
        if request.path == "/v1/status":
            status = json.loads(body)
            if has_told_authority.is_set():
                told.release()
            return json.dumps({**status, "members": [{**its, "pid": None} for its in status["members"]]}).encode()
        has_told_authority.set()
        return body

    has_told_authority = threading.Event()
    with serving(as_if_alone) as address:
        mesh = shoal.connect(address, key=key)
        assert not mesh.ls("none/") and "https://" in repr(mesh)
    told, has_told_authority = threading.Semaphore(0), threading.Event()
    with serving(as_if_alone) as address:
        assert "asking the one at https://" in attempt("ls", "--peer", address, SHOAL_KEY=key).stderr


def test_every_kind_of_request_goes_on_and_writes_once(
    three: list[Peer], key: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is the last test of this mesh."""
    victim, other, large = three[0], shoal.Mesh(three[1].gateway), tmp_path / "large"
    large.write_bytes(LARGE)
    other.put(large, "b/large")
    other.put(pa.table({"n": [1]}), "b/old.csv")
    other.sql("CREATE SOURCE b.s (n BIGINT)")
    other.sql("CREATE TABLE b.t (n BIGINT)")
    other.append("b/s", {"n": 0})
    listed = victim.folder / "neighbours.json"
    wait("the neighbours", lambda: listed.exists() and len(json.loads(listed.read_text())["gateways"]) == 3)

    def connected() -> Any:
        return shoal.connect(victim.gateway, key=key)

    monkeypatch.setenv("SHOAL_DIR", str(victim.folder))
    first, second, third, fourth = (connected() for _ in range(4))
    tail = connected().tail("b/s", follow=True)
    assert next(tail)["n"] == 0
    requests: list[Callable[[], Any]] = [
        lambda: first.append("b/s", {"n": 1}),
        lambda: second.sql("INSERT INTO b.t VALUES (1)"),
        lambda: third.put(large, "b/copy"),
        lambda: fourth.rm("b/old.csv"),
        lambda: next(tail),
        # These have never heard from their peer.
        lambda: shoal.connect().sql("INSERT INTO b.t VALUES (2)"),
        lambda: victim.run("append", "-", "b/s", "--format", "json", stdin='{"n": 2}\n'),
        lambda: victim.run("sql", "INSERT INTO b.t VALUES (3)"),
        lambda: victim.run("put", "-", "b/piped", stdin="piped"),
    ]
    line = [command(), "cat", "b/large", "--peer", victim.gateway, "--dir", str(victim.folder)]
    with subprocess.Popen(line, stdout=subprocess.PIPE) as cat, ThreadPoolExecutor(len(requests)) as pool:
        assert cat.stdout and cat.stdout.read(1) == LARGE[:1]
        os.kill(victim.process.pid, signal.SIGSTOP)
        try:
            futures = [pool.submit(request) for request in requests]
            is_whole = cat.stdout.read() == LARGE[1:]
            for future in futures:
                future.result(2 * PATIENCE_SECONDS)
        finally:
            os.kill(victim.process.pid, signal.SIGCONT)
    assert is_whole

    # The peer now reads the requests that were left in its sockets.
    wait("the peer to be back", lambda: all(its["state"] == "alive" for its in other.status().details["members"]))
    assert other.sql("SELECT n FROM b.s ORDER BY n").rows() == [(0,), (1,), (2,)]
    assert other.sql("SELECT n FROM b.t ORDER BY n").rows() == [(1,), (2,), (3,)]
    assert other.get("b/piped") == b"piped" and [its.bytes for its in other.ls("b/copy")] == [len(LARGE)]
    assert not other.ls("b/old.csv")


def test_streams_say_that_they_need_a_mesh(folder: Path) -> None:
    with pytest.raises(shoal.Error, match="need a mesh"):
        shoal.connect().streams()
    with pytest.raises(shoal.Error, match="need a mesh"):
        shoal.connect().append("b/s", {"n": 1})
    with pytest.raises(shoal.Error, match="need a mesh"):
        shoal.connect().tail("b/s")
