"""Every route by every kind of key: each gets what it may, and nothing else."""

from __future__ import annotations

import json
import os
import re
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from shoal._named_actors.parts import encode_parts

from .secure_mesh import Peer, attempt, send, start_mesh

ROUTER = Path(__file__).parents[2] / "node/servers/gateway/src/routes.rs"

#: The keys that are valid, with their options. The rows use the bucket `b`.
KEYS = {
    "read-only": ["--read-only"],
    "this-bucket": ["--bucket", "b"],
    "other-bucket": ["--bucket", "other"],
    "plain": [],
    "exec": ["--exec"],
    "admin": ["--admin"],
}
INVALID = {"none", "garbage", "wrong", "expired", "removed"}

ANY_KEY = set(KEYS)
PUBLIC = ANY_KEY | INVALID
READERS = ANY_KEY - {"other-bucket"}
WRITERS = READERS - {"read-only"}
ALL_BUCKETS = READERS - {"this-bucket"}
EXEC = {"exec", "admin"}
ADMIN = {"admin"}
#: The key `plain` has submitted the job.
SUBMITTER = {"plain", "admin"}


@dataclass(frozen=True)
class Row:
    #: The method and the route, as the router spells it.
    route: str
    allowed: set[str]
    #: What is asked for, if the route has parameters. `$NAME` is filled in.
    path: str | None = None
    body: Any = None
    #: What the allowed get, and what the other valid keys get.
    status: int = 200
    refusal: int = 403


CREDENTIAL = {"scope": "$URL", "settings": {"token": "t"}}

ROWS = [
    Row("GET /", PUBLIC),
    Row("GET /page/{name}", PUBLIC, "/page/main.js"),
    Row("GET /v1/authority", PUBLIC),
    Row("GET /v1/proof", PUBLIC, "/v1/proof?key=none&nonce=1"),
    Row("GET /metrics", ANY_KEY),
    Row("GET /v1/status", ANY_KEY),
    Row("GET /v1/time", ANY_KEY),
    Row("GET /v1/platforms", ANY_KEY),
    Row("GET /v1/key", ANY_KEY),
    # Objects
    Row("GET /v1/objects", READERS, "/v1/objects?prefix=b/"),
    Row("GET /v1/objects/{*name}", READERS, "/v1/objects/b/x.csv"),
    Row("HEAD /v1/objects/{*name}", READERS, "/v1/objects/b/x.csv"),
    Row("PUT /v1/objects/{*name}", WRITERS, "/v1/objects/b/put/$KEY", b"x", 201),
    Row("POST /v1/objects/{*name}", WRITERS, "/v1/objects/b/put/$KEY", b"x"),
    Row("DELETE /v1/objects/{*name}", WRITERS, "/v1/objects/b/put/$KEY", status=204),
    Row("GET /v1/survey", READERS, "/v1/survey?folder=b"),
    Row("GET /v1/manifests/{*name}", READERS, "/v1/manifests/b/x.csv"),
    Row("GET /v1/chunks/{hash}", ALL_BUCKETS, "/v1/chunks/$CHUNK"),
    Row("GET /v1/versions", READERS, "/v1/versions?prefix=b/"),
    Row("POST /v1/copy", WRITERS, body={"from": "b/x.csv", "to": "b/copy.csv"}, status=201),
    Row("POST /v1/copy", WRITERS - {"this-bucket"}, body={"from": "b/x.csv", "to": "other/x.csv"}, status=201),
    Row("POST /v1/transfers", WRITERS - {"this-bucket"}, body={"from": "$URL", "to": "b/fetched"}),
    Row("POST /v1/transfers/list", ALL_BUCKETS, body={"url": "$URL"}),
    Row("GET /v1/buckets", ANY_KEY),
    Row("GET /v1/buckets/{name}", READERS, "/v1/buckets/b"),
    # A change that is valid takes seconds.
    Row("PATCH /v1/buckets/{name}", ADMIN, "/v1/buckets/b", {"replicas": 99}, 400),
    Row("GET /v1/limits", ANY_KEY),
    Row("GET /v1/limits/{name}", READERS, "/v1/limits/b"),
    Row("PATCH /v1/limits/{name}", ADMIN, "/v1/limits/b", {"uploads_s": 86400}),
    # Jobs
    Row("POST /v1/sql", READERS, body={"sql": "SELECT count(*) FROM 'b/x.csv'"}),
    Row("POST /v1/sql", WRITERS, body={"sql": "CREATE OR REPLACE TABLE b.t AS SELECT 1 AS a"}),
    Row("POST /v1/sql/tables", ANY_KEY, body={"sql": "FROM 'b/x.csv'"}),
    Row("POST /v1/run", EXEC, body={"map": "wc -l", "input": "b/x.csv"}),
    Row("POST /v1/actors", EXEC, "/v1/actors?command=cat", b"x"),
    Row("GET /v1/actors", ANY_KEY),
    Row("DELETE /v1/actors/{id}", ANY_KEY, "/v1/actors/$JOB", status=404),
    Row("POST /v1/values/{owner}", EXEC, f"/v1/values/{'0' * 32}", [], 204),
    Row("DELETE /v1/values/{owner}", EXEC, f"/v1/values/{'0' * 32}", status=204),
    Row("GET /v1/values/{owner}/{value}/{holder}", EXEC, f"/v1/values/{'0' * 32}/{'0' * 32}/{'a' * 52}", status=502),
    Row("GET /v1/named-actors", READERS, "/v1/named-actors?prefix=b/"),
    Row("POST /v1/named-actors/{*name}", EXEC, "/v1/named-actors/b/x", encode_parts({"class": "C"}, []), 404),
    Row("DELETE /v1/named-actors/{*name}", EXEC, "/v1/named-actors/b/x", status=404),
    Row("DELETE /v1/unreadable-calls/{*name}", EXEC, "/v1/unreadable-calls/b/x?to=b/y", status=404),
    Row("GET /v1/dead-letters/{*name}", READERS, "/v1/dead-letters/b/x", status=404),
    Row("POST /v1/dead-letters/{*name}", EXEC, "/v1/dead-letters/b/x", {"action": "drop", "ids": [1]}, 404),
    Row("POST /v1/actor-holds", ADMIN, "/v1/actor-holds?format=2", {"resume": {"prefix": "b/"}}),
    Row("PUT /v1/actor-code/{bucket}/{id}", EXEC, "/v1/actor-code/b/1", b"x", 204),
    Row("GET /v1/jobs", ANY_KEY),
    Row("GET /v1/jobs/{id}/result", SUBMITTER, "/v1/jobs/$JOB/result", refusal=404),
    Row("GET /v1/jobs/{id}", SUBMITTER, "/v1/jobs/$JOB", refusal=404),
    Row("GET /v1/jobs/{id}/plan", SUBMITTER, "/v1/jobs/$JOB/plan", refusal=404),
    Row("GET /v1/jobs/{id}/logs", SUBMITTER, "/v1/jobs/$JOB/logs", refusal=404),
    Row("GET /v1/jobs/{id}/report", SUBMITTER, "/v1/jobs/$JOB/report", refusal=404),
    Row("DELETE /v1/jobs/{id}", SUBMITTER, "/v1/jobs/$JOB", status=204, refusal=404),
    Row("DELETE /v1/jobs/{id}/record", ADMIN, "/v1/jobs/$ENDED/record", status=204, refusal=404),
    # Streams
    Row("GET /v1/streams", ANY_KEY),
    Row("GET /v1/streams/{*name}", READERS, "/v1/streams/b/live"),
    Row("POST /v1/appends/{*name}", WRITERS, "/v1/appends/b/live", {"n": 1}),
    Row("GET /v1/appends/{*name}", READERS, "/v1/appends/b/live"),
    # It tells nothing of a name that the key may not read: that counts as changing each second.
    Row("POST /v1/sql/watch", ANY_KEY, body={"sql": "FROM b.live"}),
    Row("POST /v1/rename", WRITERS, body={"from": "b/none", "to": "b/renamed"}, status=404),
    # The mesh
    Row("GET /v1/health", ADMIN, "/v1/health?quick=true"),
    Row("GET /v1/examinations", ADMIN),
    Row("GET /v1/loops", ADMIN),
    Row("GET /v1/usage", ANY_KEY),
    Row("GET /v1/members/{who}/links", ANY_KEY, "/v1/members/self/links"),
    Row("POST /v1/scrub", ADMIN, body={"who": "self"}),
    # Only an admin is told a number.
    Row("GET /v1/gc", ANY_KEY),
    Row("POST /v1/gc", ADMIN, body={"dry_run": True}),
    Row("GET /v1/backup", ADMIN, "/v1/backup?kind=Bucket&format=2"),
    Row("POST /v1/backup", ADMIN, "/v1/backup?format=2", body={}, status=400),
    Row("POST /v1/recover", ADMIN, body={}),
    Row("POST /v1/members/{who}/role", ADMIN, "/v1/members/self/role", {"weight": 100}, 204),
    Row("DELETE /v1/members/{who}", ADMIN, "/v1/members/self", status=400),
    Row("GET /v1/placement", ADMIN),
    Row("PUT /v1/placement", ADMIN, body={"rule": "balanced"}),
    Row("GET /v1/settings", ADMIN),
    Row("PATCH /v1/settings", ADMIN, body={"repair_delay_s": 0}),
    Row("POST /v1/secret/rotate", ADMIN, status=204),
    Row("GET /v1/credentials", ADMIN),
    Row("PUT /v1/credentials/{name}", ADMIN, "/v1/credentials/c", CREDENTIAL, 204),
    Row("DELETE /v1/credentials/{name}", ADMIN, "/v1/credentials/c", status=204),
    Row("GET /v1/keys", ADMIN),
    Row("POST /v1/keys", ADMIN, body={"name": "made"}, status=201),
    Row("POST /v1/keys/{name}/adopt", ADMIN, "/v1/keys/made/adopt", {"from": "plain"}),
    Row("DELETE /v1/keys/{name}", ADMIN, "/v1/keys/made", status=204),
    # It comes last, since it removes the jobs that other rows ask for.
    Row("DELETE /v1/job-records", ADMIN),
]


class Site:
    """One peer with a key of each kind, an object, and a job."""

    def __init__(self, peer: Peer) -> None:
        self.peer = peer
        # As strict as Python's default becomes, and with the host name checked.
        self.trust = ssl.create_default_context(cadata=peer.run("cert"))
        self.trust.verify_flags |= ssl.VERIFY_X509_STRICT
        self.keys: dict[str, str | None] = {"none": None, "garbage": "garbage"}
        self.keys["expired"] = peer.new_key("expired", "--admin", "--expires", "1s")
        self.keys["removed"] = peer.new_key("removed", "--admin")
        assert self.ask("removed", "GET", "/v1/status")[0] == 200
        # This takes longer than the other key lasts.
        peer.run("key", "rm", "removed")
        self.keys |= {name: peer.new_key(name, *options) for name, options in KEYS.items()}
        self.keys["wrong"] = str(self.keys["admin"])[:-8] + "a" * 8
        peer.run("put", "-", "b/x.csv", stdin="n\n" + "".join(f"{n}\n" for n in range(2000)))
        peer.run("sql", "CREATE SOURCE b.live (n BIGINT)")
        chunk = json.loads(self.ask("admin", "GET", "/v1/manifests/b/x.csv")[1])["chunk_list"][0]["id"]
        job = json.loads(self.ask("plain", "POST", "/v1/sql?detach=true", {"sql": "SELECT 1"})[1])["id"]
        self.values = {"$CHUNK": chunk, "$JOB": job, "$URL": f"http://{peer.gateway}/page/icon.svg"}
        self.values["$ENDED"] = peer.run("sql", "--detach", "SELECT 2")
        assert self.ask("admin", "GET", f"/v1/jobs/{self.values['$ENDED']}/result")[0] == 200

    def ask(self, kind: str, method: str, path: str, body: Any = None) -> tuple[int, bytes]:
        accept = {"accept": "application/json"}
        return send(self.peer.https + path, method, body, key=self.keys[kind], trust=self.trust, headers=accept)

    def complaint(self, row: Row, kind: str) -> str | None:
        def filled(text: str) -> str:
            return re.sub(r"\$[A-Z]+", lambda name: self.values.get(name[0], kind), text)

        method, route = row.route.split()
        body = filled(json.dumps(row.body)).encode() if isinstance(row.body, dict) else row.body
        status, answer = self.ask(kind, method, filled(row.path or route), body)
        wanted = row.status if kind in row.allowed else 401 if kind in INVALID else row.refusal
        is_refused_later = status == 200 and b'"kind":"forbidden"' in answer and row.route != "GET /v1/jobs"
        if status == wanted and not is_refused_later:
            return None
        return f"{row.route} with the key '{kind}': {status} and not {wanted}: {answer[:300]!r}"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    options = ["--allow-exec", "--local-access", "owner", "--allow-remote"]
    with start_mesh(tmp_path_factory.mktemp("routes"), ["127.0.0.1"], *options) as (peer,):
        yield Site(peer)


def test_every_route_has_a_row() -> None:
    router = ROUTER.read_text()
    assert not re.search(r"\.(nest|merge|route_service)\w*\(|\b(any|on)\(", router), "routes that this test cannot see"
    routes = set()
    for text in router.split(".route(")[1:]:
        path = text.split('"')[1]
        routes |= {f"{method.upper()} {path}" for method in re.findall(r"\b(get|head|put|post|patch|delete)\(", text)}
    assert routes == {row.route for row in ROWS}


def test_without_a_valid_key_only_the_page_and_the_authority_are_served(site: Site) -> None:
    asked = [(row, kind) for row in [*ROWS, Row("GET /v1/no-such-route", set())] for kind in INVALID]
    # All at once, since each wrong key waits.
    with ThreadPoolExecutor(len(asked)) as pool:
        assert list(filter(None, pool.map(lambda both: site.complaint(*both), asked))) == []


def test_each_key_gets_what_it_may_and_nothing_else(site: Site) -> None:
    assert list(filter(None, [site.complaint(row, kind) for row in ROWS for kind in KEYS])) == []
    assert b"b/x.csv" not in site.ask("other-bucket", "GET", "/v1/objects")[1]
    assert site.values["$JOB"].encode() not in site.ask("exec", "GET", "/v1/jobs")[1]
    log = (site.peer.folder / "log").read_text()
    assert not [kind for kind, key in site.keys.items() if key and key[-32:] in log and kind != "garbage"]


def test_on_loopback_a_key_limits_the_owner_too(site: Site) -> None:
    url = f"http://{site.peer.gateway}/v1/objects/b/mine"
    assert send(url, "PUT", b"x", headers={"x-shoal": "1"})[0] == 201
    assert send(url, "PUT", b"x", key=site.keys["read-only"])[0] == 403
    assert send(url, key=site.keys["removed"])[0] == 401


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another account")
def test_another_account_of_the_machine_needs_a_key(site: Site) -> None:
    url = f"http://{site.peer.gateway}/v1/objects/b/x.csv"
    # A socket belongs to the account that has made it.
    os.seteuid(12345)
    try:
        statuses = [send(url, key=site.keys[kind])[0] for kind in ("none", "read-only")]
    finally:
        os.seteuid(0)
    assert statuses == [401, 200]
    assert "other accounts of the peer's machine need a key" in attempt("doctor", "--dir", str(site.peer.folder)).stdout


def test_a_query_does_not_reach_the_gateway_as_its_owner(site: Site) -> None:
    sql = f"FROM read_text('http://{site.peer.gateway}/v1/keys')"
    status, answer = site.ask("read-only", "POST", "/v1/sql", {"sql": sql})
    assert status >= 400 and b"401" in answer, answer
