"""Work in the background reads only what it was created over, stops with its key, and goes on with another."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from .conftest import PATIENCE_SECONDS, wait
from .iceberg_tables import catalog_in
from .secure_mesh import Peer, attempt, send, start_mesh


@pytest.fixture(scope="module")
def peer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Peer]:
    with start_mesh(tmp_path_factory.mktemp("owners"), ["127.0.0.1"], "--allow-remote") as (started,):
        yield started


def ask(peer: Peer, key: str | None, method: str, path: str, body: Any = None) -> tuple[int, str]:
    headers = {"accept": "application/json", "x-shoal": "1"}
    status, answer = send(f"http://{peer.gateway}{path}", method, body, key=key, headers=headers)
    return status, answer.decode()


def sql(peer: Peer, key: str | None, text: str) -> str:
    status, answer = ask(peer, key, "POST", "/v1/sql", {"sql": text})
    assert status == 200, f"{text}: {answer}"
    return answer


def state(peer: Peer, name: str) -> Any:
    return json.loads(ask(peer, None, "GET", f"/v1/streams/{name}")[1])


def test_a_view_reads_no_bucket_that_it_was_not_created_over(
    peer: Peer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # An Iceberg table whose only file is an object of another bucket.
    monkeypatch.chdir(tmp_path)
    Path("vault").mkdir()
    rows = pa.table({"word": ["combination"]})
    pq.write_table(rows, "vault/words.parquet")
    catalog_in(tmp_path).create_table("shop.words", rows.schema).add_files(["vault/words.parquet"])
    assert ask(peer, None, "PUT", "/v1/objects/vault/words.parquet", Path("vault/words.parquet").read_bytes())[0] == 201

    query = "SELECT word FROM front.ticks CROSS JOIN front.words"
    sql(peer, None, "CREATE SOURCE front.ticks (n INT)")
    sql(peer, None, "CREATE TABLE front.words AS SELECT 'hello' AS word")
    sql(peer, None, f"CREATE MATERIALIZED VIEW front.earlier AS {query}")
    # This one reaches the other bucket, for a table whose rows are meant to be copied.
    sql(peer, None, "CREATE TABLE vault.rates AS SELECT 2 AS rate")
    sql(peer, None, f"CREATE MATERIALIZED VIEW front.both AS {query} CROSS JOIN vault.rates")
    sql(peer, None, "CREATE SINK front.out FROM front.both WITH (connector = 'delta', table = 'front.copy')")
    key = peer.new_key("front", "--bucket", "front")
    sql(peer, key, "DROP TABLE front.words")
    for file in Path("shop/words/metadata").iterdir():
        assert ask(peer, key, "PUT", f"/v1/objects/front/words/metadata/{file.name}", file.read_bytes())[0] == 201
    sql(peer, None, f"CREATE MATERIALIZED VIEW front.later AS {query}")
    sql(peer, key, "INSERT INTO front.ticks VALUES (1)")

    names = ["front/earlier", "front/both"]
    wait("the stop of the views", lambda: all("created over" in (state(peer, name)["error"] or "") for name in names))
    for name in names:
        assert state(peer, name)["rows"] == 0
        assert "created over" in ask(peer, None, "POST", "/v1/sql", {"sql": f"FROM '{name}'"})[1]
    assert state(peer, "front/out")["rows"] == 0
    # A view that was created over both buckets works, for those who reach both.
    wait("a step", lambda: state(peer, "front/later")["rows"])
    assert "combination" in sql(peer, None, "FROM front.later")
    assert ask(peer, key, "GET", "/v1/appends/front/later")[0] == 403


def test_a_log_cannot_give_a_view_of_another_bucket_as_its_file(peer: Peer) -> None:
    sql(peer, None, "CREATE SOURCE safe.words (word VARCHAR)")
    sql(peer, None, "CREATE MATERIALIZED VIEW 'hall/t/rows' AS FROM safe.words")
    key = peer.new_key("hall", "--bucket", "hall")
    schema = {"type": "struct", "fields": [{"name": "word", "type": "string", "nullable": True, "metadata": {}}]}
    table = {"id": "t", "format": {"provider": "parquet", "options": {}}, "partitionColumns": [], "configuration": {}}
    actions = [
        {"protocol": {"minReaderVersion": 1, "minWriterVersion": 2}},
        {"metaData": table | {"schemaString": json.dumps(schema)}},
        {"add": {"path": "rows", "size": 0, "partitionValues": {}, "modificationTime": 0, "dataChange": True}},
    ]
    log = "\n".join(map(json.dumps, actions)).encode()
    assert ask(peer, key, "PUT", f"/v1/objects/hall/t/_delta_log/{0:020}.json", log)[0] == 201
    assert "is a materialized view" in ask(peer, key, "POST", "/v1/sql", {"sql": "FROM hall.t"})[1]


def test_streams_stop_with_their_key_and_go_on_with_its_heir(peer: Peer) -> None:
    key = peer.new_key("etl", "--bucket", "flow,inbox")
    sql(peer, key, "CREATE SOURCE flow.pushed (n INT)")
    files = "connector = 'files', path = 'inbox/', interval = '100 ms'"
    sql(peer, key, f"CREATE SOURCE flow.files (n INT) WITH ({files})")
    sql(peer, key, "CREATE MATERIALIZED VIEW flow.doubled AS SELECT 2 * n AS n FROM flow.pushed")
    table = "connector = 'delta', table = 'flow.copy', interval = '100 ms'"
    sql(peer, key, f"CREATE SINK flow.out FROM flow.pushed WITH ({table})")
    names = ["flow/doubled", "flow/files", "flow/out"]

    def feed(n: int) -> None:
        sql(peer, None, f"INSERT INTO flow.pushed VALUES ({n})")
        peer.run("put", "-", f"inbox/{n}.csv", stdin=f"n\n{n}\n")

    def rows() -> list[int]:
        return [state(peer, name)["rows"] for name in names]

    feed(1)
    wait("the first rows", lambda: rows() == [1, 1, 1])
    assert "the key 'etl'" in peer.run("stat", "flow/out") and state(peer, "flow/pushed")["owner"] is None
    assert json.loads(peer.run("key", "rm", "etl", "--dry-run", "--json")) == {"streams": names, "jobs": []}
    assert "flow/out stops" in peer.run("key", "rm", "etl")
    feed(2)
    wait("the stop", lambda: all("'etl' was removed" in (state(peer, name)["error"] or "") for name in names))
    assert rows() == [1, 1, 1]

    peer.new_key("narrow", "--bucket", "flow")
    refused = attempt("key", "adopt", "narrow", "--from", "etl", SHOAL_DIR=str(peer.folder))
    assert "flow/files" in refused.stderr and {state(peer, name)["owner"] for name in names} == {"etl"}
    peer.new_key("etl", "--bucket", "flow,inbox")
    assert json.loads(peer.run("key", "adopt", "etl", "--json")) == {"streams": names}
    wait("the rows that have waited", lambda: rows() == [2, 2, 2])
    assert peer.run("sql", "--format", "csv", "SELECT n FROM flow.copy ORDER BY n").split() == ["n", "1", "2"]
    wait("the end of the errors", lambda: not any(state(peer, name)["error"] for name in names))


def test_a_transfer_stops_with_its_key(peer: Peer) -> None:
    has_begun, is_over = threading.Event(), threading.Event()

    class Stalling(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            has_begun.set()
            is_over.wait(PATIENCE_SECONDS)

        def do_GET(self) -> None:
            self.do_HEAD()

    key = peer.new_key("mover")
    with ThreadingHTTPServer(("127.0.0.1", 0), Stalling) as server, ThreadPoolExecutor() as pool:
        pool.submit(server.serve_forever)
        try:
            body = {"from": f"http://127.0.0.1:{server.server_port}/slow", "to": "moved/slow"}
            answer = pool.submit(ask, peer, key, "POST", "/v1/transfers", body)
            assert has_begun.wait(PATIENCE_SECONDS)
            peer.run("key", "rm", "mover")
            assert "'mover' was removed" in answer.result()[1]
        finally:
            is_over.set()
            server.shutdown()
