"""Every face by every kind of key: each gets what it may, learns nothing of other buckets, and is audited.

It stands in this suite because only Spark's face needs a client of its own.
"""

from __future__ import annotations

import base64
import hmac
import http.client
import json
import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import urlencode, urlsplit

import pytest
from harness import PATIENCE_SECONDS, wait
from pyspark.errors import PySparkException
from pyspark.sql import SparkSession
from server import Server, dev, session

ANY, READ, WRITE, ALL_BUCKETS, ADMIN = "any", "read", "write", "all buckets", "admin"

#: The options of each kind of key, and what it may do. `READ` and `WRITE` are for the bucket `shop`.
KINDS = {
    "admin": (["--admin"], {ANY, READ, WRITE, ALL_BUCKETS, ADMIN}),
    "plain": ([], {ANY, READ, WRITE, ALL_BUCKETS}),
    "reader": (["--read-only"], {ANY, READ, ALL_BUCKETS}),
    "clerk": (["--bucket", "shop"], {ANY, READ, WRITE}),
    "visitor": (["--bucket", "shop", "--read-only"], {ANY, READ}),
    "stranger": (["--bucket", "other"], {ANY}),
}

#: The name of the other bucket, that of its source, and its only row.
SECRETS = ["vault", "ledger", "combination"]

SET_UP = """
    CREATE TABLE shop.orders AS SELECT 'pen' AS word;
    CREATE SOURCE shop.events (word VARCHAR);
    CREATE MATERIALIZED VIEW shop.counts AS SELECT count(*) AS n FROM shop.events;
    CREATE SOURCE vault.ledger (word VARCHAR);
    CREATE MATERIALIZED VIEW shop.mirror AS FROM vault.ledger;
    CREATE MATERIALIZED VIEW shop.failing AS SELECT word::INT AS n FROM vault.ledger;
    CREATE MATERIALIZED VIEW vault.failing AS SELECT word::INT AS n FROM vault.ledger;
    CREATE MATERIALIZED VIEW vault.reader AS FROM shop.events;
    CREATE SINK shop.out FROM shop.events WITH (connector = 'delta', table = 'vault.copy');
    INSERT INTO vault.ledger VALUES ('combination')
"""

#: Whether a request was allowed, and the answer.
Outcome = tuple[bool, str]


def send(url: str, method: str, body: str | None, headers: dict[str, str]) -> Outcome:
    connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, "/" + url.split("/", 3)[3], body, headers)
        answer = connection.getresponse()
        text = answer.read().decode()
    finally:
        connection.close()
    assert answer.status < 300 or answer.status in {401, 403} or "no job" in text, f"{url}: {answer.status} {text}"
    return answer.status < 300, text


@dataclass(frozen=True)
class Caller:
    """One key at every face."""

    mesh: Server
    key: dict[str, str]
    spark: Any = None

    def http(self, method: str, path: str, body: Any = None) -> Outcome:
        headers = {"authorization": f"Bearer {self.key['token']}", "accept": "application/json"}
        return send(f"http://{self.mesh.variables['SHOAL_PEER']}{path}", method, body and json.dumps(body), headers)

    def sql(self, text: str) -> Outcome:
        return self.http("POST", "/v1/sql", {"sql": text})

    def s3(self, method: str, path: str, extra: str = "") -> Outcome:
        """By a link with a V2 signature, which does not cover `extra`."""
        expires = int(time.time()) + 3600
        text = f"{method}\n\n\n{expires}\n{path}"
        signed = hmac.digest(self.key["secret_access_key"].encode(), text.encode(), "sha1")
        query = {"AWSAccessKeyId": self.key["access_key_id"], "Expires": expires, "Signature": base64.b64encode(signed)}
        link = f"{path}{'&' if '?' in path else '?'}{urlencode(query)}{extra}"
        return send(self.mesh.variables["AWS_ENDPOINT_URL"] + link, method, None, {})

    def webhdfs(self, method: str, path: str, operation: str) -> Outcome:
        host = urlsplit(self.mesh.variables["SHOAL_WEBHDFS"]).netloc
        return send(f"http://{host}/webhdfs/v1{path}?op={operation}&user.name={self.key['token']}", method, None, {})

    def spark_sql(self, text: str) -> Outcome:
        try:
            return True, str(self.spark.sql(text).collect())
        except PySparkException as error:
            assert "the key" in str(error), f"{text}: {error}"
            return False, str(error)


class Row:
    """A request by a method of `Caller`.

    In its arguments `$KEY` is the key's name, `$OWN` a job of that key, and `$JOB` one of the peer's owner.
    """

    def __init__(self, needs: str, face: Callable[..., Outcome], *arguments: Any) -> None:
        self.needs, self.face, self.arguments = needs, face, arguments
        self.is_change = needs == WRITE or arguments[0] in {"PUT", "POST", "PATCH", "DELETE"}

    def ask(self, caller: Caller, own_job: str, other_job: str) -> Outcome:
        text = json.dumps(self.arguments).replace("$KEY", caller.key["name"])
        return self.face(caller, *json.loads(text.replace("$OWN", own_job).replace("$JOB", other_job)))

    def __repr__(self) -> str:
        return f"{self.face.__name__} {self.arguments}"


ROWS = [
    # Objects
    Row(READ, Caller.http, "GET", "/v1/objects/shop/a.csv"),
    Row(READ, Caller.s3, "GET", "/shop/a.csv"),
    Row(READ, Caller.webhdfs, "GET", "/shop/a.csv", "OPEN&data=true"),
    Row(READ, Caller.spark_sql, "SELECT * FROM shop.orders"),
    Row(WRITE, Caller.http, "PUT", "/v1/objects/shop/$KEY-http"),
    Row(WRITE, Caller.s3, "PUT", "/shop/$KEY-s3"),
    Row(WRITE, Caller.webhdfs, "PUT", "/shop/$KEY-webhdfs", "CREATE&data=true"),
    Row(WRITE, Caller.spark_sql, "INSERT INTO shop.orders VALUES ('$KEY')"),
    Row(WRITE, Caller.s3, "DELETE", "/shop/$KEY-s3"),
    Row("a signature", Caller.s3, "PUT", "/shop/unsigned", "&x-amz-tagging=a%3D1"),
    # Listings and the catalogue
    Row(ANY, Caller.http, "GET", "/v1/objects"),
    Row(READ, Caller.http, "GET", "/v1/objects?prefix=shop/"),
    Row(ANY, Caller.http, "GET", "/v1/buckets"),
    Row(ANY, Caller.s3, "GET", "/"),
    Row(READ, Caller.s3, "GET", "/shop"),
    Row(ANY, Caller.webhdfs, "GET", "/", "LISTSTATUS"),
    Row(READ, Caller.webhdfs, "GET", "/shop", "LISTSTATUS"),
    Row(ANY, Caller.sql, "SHOW TABLES"),
    Row(ANY, Caller.sql, "FROM information_schema.columns"),
    Row(ANY, Caller.sql, "FROM information_schema.views"),
    Row(READ, Caller.sql, "SHOW CREATE TABLE shop.out"),
    Row(ANY, Caller.spark_sql, "SHOW DATABASES"),
    Row(READ, Caller.spark_sql, "SHOW TABLES IN shop"),
    Row(READ, Caller.s3, "GET", "/shop?uploads"),
    Row(READ, Caller.s3, "GET", "/shop?versions"),
    Row(WRITE, Caller.s3, "DELETE", "/shop?cors"),
    # Quotas, expiry and garbage
    Row(ANY, Caller.http, "GET", "/v1/limits"),
    Row(READ, Caller.http, "GET", "/v1/limits/shop"),
    Row(READ, Caller.s3, "GET", "/shop?lifecycle"),
    Row(ADMIN, Caller.http, "PATCH", "/v1/limits/other", {"uploads_s": 86400}),
    Row(ADMIN, Caller.s3, "DELETE", "/other?lifecycle"),
    Row(ANY, Caller.http, "GET", "/v1/gc"),
    Row(ADMIN, Caller.http, "POST", "/v1/gc", {"dry_run": True}),
    # Streams and views
    Row(READ, Caller.sql, "FROM shop.counts"),
    Row(READ, Caller.spark_sql, "SELECT * FROM shop.counts"),
    Row(READ, Caller.http, "GET", "/v1/appends/shop/events"),
    Row(WRITE, Caller.http, "POST", "/v1/appends/shop/events", {"word": "ink"}),
    Row(WRITE, Caller.sql, "CREATE MATERIALIZED VIEW shop.of_$KEY AS FROM shop.events"),
    Row(WRITE, Caller.sql, "DROP MATERIALIZED VIEW shop.of_$KEY"),
    Row(ALL_BUCKETS, Caller.sql, "FROM shop.mirror"),
    Row(ALL_BUCKETS, Caller.spark_sql, "SELECT * FROM shop.mirror"),
    Row(ALL_BUCKETS, Caller.http, "GET", "/v1/appends/shop/mirror"),
    # Status
    Row(ANY, Caller.http, "GET", "/v1/status"),
    Row(ANY, Caller.http, "GET", "/metrics"),
    Row(ANY, Caller.http, "GET", "/v1/streams"),
    Row(READ, Caller.http, "GET", "/v1/streams/shop/failing"),
    Row(ADMIN, Caller.http, "GET", "/v1/keys"),
    Row(ADMIN, Caller.http, "POST", "/v1/keys/admin/adopt", {"from": "nobody"}),
    # Jobs and stored answers
    Row(ANY, Caller.http, "GET", "/v1/jobs"),
    Row(ADMIN, Caller.http, "GET", "/v1/jobs/$JOB"),
    Row(ADMIN, Caller.http, "GET", "/v1/jobs/$JOB/result"),
    Row(ADMIN, Caller.http, "DELETE", "/v1/jobs/$JOB/record"),
    Row(ANY, Caller.http, "GET", "/v1/jobs/$OWN/result"),
    Row(ANY, Caller.http, "DELETE", "/v1/jobs/$OWN/record"),
]


@dataclass(frozen=True)
class Site:
    mesh: Server

    def new_key(self, name: str, *options: str) -> dict[str, str]:
        return dict(json.loads(self.mesh.run("key", "new", name, "--json", *options)))

    def new_job(self) -> str:
        """A job of the peer's owner, whose stored answer has the row of the other bucket."""
        return self.mesh.run("sql", "--detach", "FROM vault.ledger").strip()

    def log(self) -> str:
        return (self.mesh.home / "mesh/peer-1/log").read_text()

    def has_audited(self, since: int, verdict: str, name: str) -> bool:
        return bool(re.search(rf"{verdict} key={name}\b", self.log()[since:]))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with dev(tmp_path_factory.mktemp("keys"), "--s3", "--webhdfs", peers=1) as mesh:
        mesh.run("put", "-", "shop/a.csv", stdin=b"word\npen\n")
        mesh.run("put", "-", "other/a.csv", stdin=b"word\npen\n")
        mesh.sql(SET_UP)
        for bucket in ["shop", "vault"]:
            mesh.run("bucket", "set", bucket, "--expire-uploads", "1d")
        wait("two views that fail", lambda: mesh.run("status", "--json").count("combination") >= 2)
        yield Site(mesh)


@pytest.mark.parametrize("kind", KINDS)
def test_a_key_gets_what_it_may_at_every_face(site: Site, kind: str) -> None:
    options, rights = KINDS[kind]
    key = site.new_key(kind, *options)
    with session(f"{site.mesh.remote}/;x-shoal={key['token']}") as spark:
        caller, other_job = Caller(site.mesh, key, spark), site.new_job()
        own_job = json.loads(caller.http("POST", "/v1/sql?detach=true", {"sql": "SELECT 1"})[1])["id"]
        for row in ROWS:
            since = len(site.log())
            is_allowed, answer = row.ask(caller, own_job, other_job)
            assert is_allowed == (row.needs in rights), f"{row}: {answer}"
            assert ALL_BUCKETS in rights or not [word for word in SECRETS if word in answer], f"{row}: {answer}"
            if not is_allowed or row.is_change:
                verdict = "allowed" if is_allowed else "refused"
                wait(f"the line '{verdict}' for {row}", partial(site.has_audited, since, verdict, kind))
    assert key["secret_access_key"] not in site.log()


def test_a_key_that_has_ended_is_refused_at_every_face(site: Site) -> None:
    keys = [site.new_key("expired", "--admin", "--expires", "1s"), site.new_key("removed", "--admin")]
    # This takes longer than the other key lasts.
    site.mesh.run("key", "rm", "removed")

    def is_let_in(key: dict[str, str], row: Row) -> bool:
        if row.face is not Caller.spark_sql:
            return row.ask(Caller(site.mesh, key), "", "")[0]
        # A session would be refused once more as it stops.
        spark = SparkSession.builder.remote(f"{site.mesh.remote}/;x-shoal={key['token']}").create()
        with pytest.raises(PySparkException, match="key"):
            spark.range(1).collect()
        spark.client.close()
        return False

    # A face checks the key before it looks at the request, so one row of each will do.
    rows = {row.face: row for row in reversed(ROWS)}.values()
    # All at once, since each wrong key waits.
    with ThreadPoolExecutor(len(keys) * len(rows)) as pool:
        assert not any(answer.result() for answer in [pool.submit(is_let_in, key, row) for key in keys for row in rows])
    wait("a line for each", lambda: site.log().count("refused key=expired") >= len(rows))


def test_a_refusal_names_no_other_bucket_and_logs_no_token(site: Site) -> None:
    caller = Caller(site.mesh, site.new_key("tidy", "--bucket", "shop"))
    is_allowed, answer = caller.sql("DROP SOURCE shop.events CASCADE")
    assert not is_allowed and "vault" not in answer, answer
    # Hadoop names folders after its user.
    assert not caller.webhdfs("PUT", f"/tmp/{caller.key['token']}", "MKDIRS")[0]
    wait("the audit log", lambda: "tmp/TOKEN" in site.log())
    assert caller.key["secret_access_key"] not in site.log()
