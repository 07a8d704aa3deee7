"""Requests under which peers die. The peers are mocks that hang up."""

from __future__ import annotations

import json
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest

import shoal
from shoal._sql.read_only import only_reads
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh


class FragileMesh:
    """Five peers. The second refuses connections; the others tell a status, and hang up on any work."""

    def __init__(self, status: dict[str, Any], real_gateway: str) -> None:
        self.asked: list[int] = []
        self.paths: list[str] = []
        mesh = self

        class Peer(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                me = f"127.0.0.1:{self.connection.getsockname()[1]}"
                members = [{**status["members"][0], "gateway": its, "self": its == me} for its in mesh.gateways]
                body = json.dumps({**status, "members": members}).encode()
                code = 200
                if "b/a.txt" in unquote(self.path):
                    # A put first asks for what it would replace.
                    with closing(HTTPConnection(real_gateway)) as real:
                        real.request("GET", self.path)
                        answer = real.getresponse()
                        code, body = answer.status, answer.read()
                self.send_response(code)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def do_POST(self) -> None:
                mesh.asked.append(self.connection.getsockname()[1])
                mesh.paths.append(self.path)

            do_PUT = do_POST

            def log_message(self, *_: Any) -> None:
                pass

        self.servers = [ThreadingHTTPServer(("127.0.0.1", 0), Peer) for _ in range(5)]
        self.gateways = [f"127.0.0.1:{server.server_port}" for server in self.servers]
        self.servers.pop(1).server_close()
        for server in self.servers:
            threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()


@pytest.fixture
def fragile(peers: LocalMesh) -> Iterator[FragileMesh]:
    mesh = FragileMesh(shoal.Mesh(peers.gateways[0]).status().details, peers.gateways[0])
    yield mesh
    for server in mesh.servers:
        server.shutdown()
        server.server_close()


def test_a_query_is_given_up_after_two_peers(fragile: FragileMesh) -> None:
    with pytest.raises(shoal.Error, match="two peers") as caught:
        shoal.connect(fragile.gateways[0]).sql("SELECT 1")
    assert len(fragile.asked) == 2 and caught.value.kind == "unreachable"


def test_a_call_is_given_up_after_two_peers(fragile: FragileMesh) -> None:
    with pytest.raises(shoal.Error, match="two peers"):
        shoal.connect(fragile.gateways[0]).submit(abs, 1).result(PATIENCE_SECONDS)
    assert len(fragile.asked) == 2


def test_an_append_is_given_up_after_two_peers(fragile: FragileMesh) -> None:
    with pytest.raises(shoal.Error, match="two peers"):
        shoal.connect(fragile.gateways[0]).append("live.s", [{"n": 1}])
    assert len(fragile.asked) == 2


def test_a_put_of_the_command_is_given_up_after_two_peers(fragile: FragileMesh, folder: Path) -> None:
    (folder / "a.txt").write_text("a")
    line = [command(), "put", str(folder / "a.txt"), "b/a.txt", "--peer", fragile.gateways[0]]
    ended = subprocess.run(line, capture_output=True, text=True, check=False)
    # The mocks come back at once, so the command may try the same two again. It must not reach a third.
    assert (ended.returncode, len(set(fragile.asked))) == (3, 2), ended.stderr
    assert "put it again with --id" in ended.stderr


INSERT = "WITH a AS (SELECT 1) INSERT INTO t FROM a"


def test_a_write_is_sent_again_under_its_id(fragile: FragileMesh) -> None:
    with pytest.raises(shoal.Error, match="request_id="):
        shoal.connect(fragile.gateways[0]).sql(INSERT)
    first, again = fragile.paths
    assert "request_id=" in first and again == f"{first}&resent=true"


@pytest.mark.parametrize(
    ("arguments", "said", "asked"),
    [
        (["sql", "SELECT 1"], "two peers", 2),
        (["run", "--map", "cat", "--input", "a/"], "two peers", 2),
        (["sql", "INSERT INTO t VALUES (1)"], "--request-id", 2),
    ],
)
def test_the_command_does_alike(
    fragile: FragileMesh, folder: Path, arguments: list[str], said: str, asked: int
) -> None:
    line = [command(), *arguments, "--peer", fragile.gateways[0]]
    ended = subprocess.run(line, capture_output=True, text=True, check=False)
    assert (ended.returncode, len(fragile.asked)) == (3, asked) and said in ended.stderr, ended.stderr


def test_only_what_is_known_to_read_reads() -> None:
    assert only_reads("/* /* insert */ delete */ -- drop\n (select 'it''s')")
    assert only_reads("WITH RECURSIVE a(x) AS (SELECT (1)), \"insert\" AS (SELECT ')', E'\\')') SELECT * FROM a")
    assert not only_reads("/* /* */ select */ INSERT INTO t SELECT 1")
    assert not only_reads("WITH gone AS (DELETE FROM t RETURNING *) SELECT * FROM gone")
    assert not only_reads("CALL anything()")
