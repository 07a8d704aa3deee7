"""Files on web servers: MinIO's public bucket sends ranges, and Python's `http.server` does not."""

from __future__ import annotations

import gzip
import ssl
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from faulty_proxy import FaultyProxy, Response, break_body, ignore_ranges, refuse, serving
from harness import Shoal
from servers import Minio
from trips import TOTALS, encode, numbered, totals, trips, union

TABLE = trips(0, 5_000)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[str]:
    """The address of a server without ranges, for the files of `tmp_path`."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(tmp_path)))
    with serving(server):
        yield f"http://127.0.0.1:{server.server_port}"


@pytest.fixture
def url(s3: Minio, proxy: FaultyProxy, folder: str) -> str:
    """The URL of `TABLE`, without the ending `.csv` or `.parquet`."""
    for ending in ("csv", "parquet"):
        s3.put(f"{folder}/a.{ending}", encode(TABLE, ending), bucket="public")
    return f"{proxy.endpoint}/public/{folder}/a"


def test_servers_with_and_without_ranges_give_all_rows(shoal: Shoal, site: str, url: str, proxy: FaultyProxy) -> None:
    for ending in ("csv", "parquet", "jsonl.gz"):
        (shoal.home / f"a b.{ending}").write_bytes(encode(TABLE, ending))
    urls = [f"{site}/a%20b.csv", f"{site}/a%20b.parquet?v=1", f"{site}/a%20b.jsonl.gz", f"{url}.csv", f"{url}.parquet"]
    assert shoal.rows(union([TOTALS.format(it) for it in urls])) == numbered([totals(TABLE)] * len(urls))
    assert not any("authorization" in request.headers for request in proxy.requests), "the keys of S3 were sent"


@pytest.mark.slow
def test_a_mesh_reads_from_a_server_without_ranges(mesh: Shoal, url: str, proxy: FaultyProxy) -> None:
    proxy.inject(ignore_ranges)
    queries = [TOTALS.format(f"{url}.{ending}") for ending in ("csv", "parquet")]
    assert mesh.rows(union(queries)) == numbered([totals(TABLE)] * 2)


@pytest.mark.slow
def test_a_download_that_breaks_is_repeated(shoal: Shoal, url: str, proxy: FaultyProxy) -> None:
    broken = proxy.inject(lambda request, forward: break_body(request.without("range"), forward), times=3)
    proxy.inject(ignore_ranges)
    assert shoal.rows(TOTALS.format(f"{url}.csv")) == totals(TABLE)
    assert broken.applied == 3


@pytest.mark.slow
def test_a_file_that_the_server_compresses_is_unpacked(shoal: Shoal, proxy: FaultyProxy) -> None:
    packed = Response(200, {"content-encoding": "gzip", "etag": '"1"'}, gzip.compress(encode(TABLE, "csv")))
    proxy.inject(lambda _request, _forward: packed)
    assert shoal.rows(TOTALS.format(f"{proxy.endpoint}/a.csv")) == totals(TABLE)


@pytest.mark.slow
def test_redirects_are_followed_but_not_for_ever(shoal: Shoal, url: str, proxy: FaultyProxy) -> None:
    proxy.inject(refuse(302, "Found", location=f"{url}.parquet"), lambda it: it.path == "/latest.parquet")
    proxy.inject(refuse(302, "Found", location="/loop.csv"), lambda it: it.path == "/loop.csv")
    assert shoal.rows(TOTALS.format(f"{proxy.endpoint}/latest.parquet")) == totals(TABLE)
    assert "redirects" in shoal.error(f"FROM '{proxy.endpoint}/loop.csv'")


@pytest.mark.slow
def test_a_signed_url_is_read_and_its_signature_is_not_shown(mesh: Shoal, s3: Minio, folder: str) -> None:
    s3.put(f"{folder}/a.parquet", encode(TABLE, "parquet"))
    signed = s3.client.presigned_get_object(bucket_name="lake", object_name=f"{folder}/a.parquet")
    signature = signed.rpartition("X-Amz-Signature=")[2]
    assert mesh.rows(TOTALS.format(signed)) == totals(TABLE)
    shown = {
        "filename": mesh.sql(f"SELECT DISTINCT filename FROM read_parquet('{signed}', filename => true)"),
        "EXPLAIN": mesh.sql(f"EXPLAIN {TOTALS.format(signed)}"),
        "EXPLAIN ANALYZE": mesh.sql(f"EXPLAIN ANALYZE {TOTALS.format(signed)}"),
        "error": mesh.error(TOTALS.format(signed.replace("a.parquet", "b.parquet"))),
        "error in the query": mesh.error(f"SELECT id, count(*) FROM '{signed}' GROUP BY city"),
        "job ls": mesh.run("job", "ls", "--json"),
    }
    assert [place for place, text in shown.items() if signature in text] == []


@pytest.mark.slow
def test_tls_needs_a_certificate_that_the_machine_trusts(shoal: Shoal, s3: Minio, url: str, folder: str) -> None:
    import trustme

    authority, server = trustme.CA(), FaultyProxy(s3.port)
    authority.cert_pem.write_to_path(shoal.home / "authority.pem")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    endpoint = f"https://127.0.0.1:{server.server_port}"
    queries = [TOTALS.format(f"{base}public/{folder}/a.parquet") for base in (f"{endpoint}/", "s3://")]
    user = shoal.given(AWS_ENDPOINT_URL=endpoint)
    with serving(server):
        for query in queries:
            assert "certificate" in user.error(query).lower()
        assert server.requests == []
        assert user.given(SSL_CERT_FILE="authority.pem").rows(union(queries)) == numbered([totals(TABLE)] * 2)
        assert user.given(AWS_CA_BUNDLE="authority.pem").rows(queries[1]) == totals(TABLE)


@pytest.mark.slow
def test_a_missing_file_is_named(shoal: Shoal, site: str) -> None:
    assert f"{site}/nothing.csv" in shoal.error(f"FROM '{site}/nothing.csv'")
