"""A store that fails is asked again or named. No fault gives fewer rows, or rows of two versions."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import deltalake
import pytest
from faulty_proxy import (
    Fault,
    FaultyProxy,
    Forward,
    Request,
    Response,
    break_body,
    lose_request,
    refuse,
    shorten_body,
    small_pages,
)
from harness import Shoal, free_port
from servers import Minio
from trips import TOTALS, encode, numbered, totals, trips, union

FAULTS = {
    "slow-down": refuse(503, "SlowDown"),
    "too-many-requests": refuse(429, "TooManyRequests", retry_after="1"),
    "internal-error": refuse(500, "InternalError"),
    "no-answer": lose_request,
    "broken-body": break_body,
}

ALL_ROWS = totals(trips(0, 700))


def put_parts(s3: Minio, folder: str, ending: str = "csv", bucket: str = "lake") -> str:
    """Stores seven files, and returns the query that gives `ALL_ROWS`."""
    for part in range(7):
        s3.put(f"{folder}/{part}.{ending}", encode(trips(part * 100, part * 100 + 100), ending), bucket)
    return TOTALS.format(f"s3://{bucket}/{folder}/")


def concerning(name: str, kind: Callable[[Request], bool]) -> Callable[[Request], bool]:
    return lambda request: f"_{name}" in request.target and kind(request)


def test_passing_faults_of_reads_and_listings_are_retried(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    queries, rules = [], []
    for name, fault in FAULTS.items():
        for ending in ("csv", "parquet"):
            queries.append(put_parts(s3, f"{folder}/t_{name}-{ending}", ending))
            rules.append(proxy.inject(fault, concerning(f"{name}-{ending}", lambda it: it.lists), times=2))
            is_part = concerning(f"{name}-{ending}/3.", lambda it: it.reads)
            rules.append(proxy.inject(fault, is_part, times=2))
    assert shoal.rows(union(queries)) == numbered([ALL_ROWS] * len(queries))
    assert [rule.applied for rule in rules] == [2] * len(rules)


@pytest.mark.slow
@pytest.mark.parametrize("name", FAULTS)
def test_a_mesh_retries_too(mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str, name: str) -> None:
    query = put_parts(s3, folder, "parquet")
    rule = proxy.inject(FAULTS[name], lambda it: it.reads and it.path.endswith(".parquet"), times=6)
    assert mesh.rows(query) == ALL_ROWS
    assert rule.applied == 6


@pytest.mark.slow
@pytest.mark.parametrize(("name", "word"), [("slow-down", "SlowDown"), ("no-answer", "no answer")])
def test_a_lasting_fault_is_named(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str, name: str, word: str
) -> None:
    query = put_parts(s3, folder)
    proxy.inject(FAULTS[name], lambda it: it.path.endswith("/5.csv"))
    error = shoal.error(query)
    assert f"{folder}/5.csv" in error and word in error


def test_a_listing_of_many_pages_is_whole(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    query = put_parts(s3, folder, bucket="public")
    is_later_page: Callable[[Request], bool] = lambda it: "continuation-token" in it.target
    broken = proxy.inject(lambda it, forward: break_body(it, lambda _: small_pages(it, forward)), is_later_page, 2)
    pages = proxy.inject(small_pages, lambda it: it.lists)
    assert shoal.rows(query) == ALL_ROWS
    assert broken.applied == 2 and pages.applied >= 4

    proxy.reset()
    proxy.inject(refuse(403, "AccessDenied"), is_later_page)
    proxy.inject(small_pages, lambda it: it.lists)
    assert "AccessDenied" in shoal.error(query)


@pytest.mark.slow
def test_a_listing_of_more_than_a_thousand_files_is_whole(shoal: Shoal, s3: Minio, folder: str) -> None:
    for number in range(1_050):
        s3.put(f"{folder}/part={number}/a.csv", b"n\n1\n")
    assert shoal.rows(f"SELECT count(*), count(DISTINCT part) FROM '{s3.url(folder)}/'") == [(1_050, 1_050)]


def cut_between_names(request: Request, forward: Forward) -> Response:
    """Ends a listing behind its first file, as if that were the whole answer."""
    response = forward(request)
    first, end, _ = response.body.partition(b"</Contents>")
    return Response(response.status, response.headers, first + end)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "lists"),
    [(shorten_body, False), (shorten_body, True), (cut_between_names, True)],
    ids=["file", "listing", "between-names"],
)
def test_an_answer_that_is_cut_unnoticed_by_http_loses_no_rows(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str, fault: Fault, lists: bool
) -> None:
    query = put_parts(s3, folder)
    rule = proxy.inject(fault, lambda it: it.lists if lists else it.path.endswith("/3.csv"), times=3)
    done = shoal.attempt("sql", "--format", "csv", query)
    assert rule.applied
    if done.returncode == 0:
        assert done.stdout.decode().splitlines()[1] == ",".join(map(str, ALL_ROWS[0]))
    else:
        assert done.returncode == 1 and folder in done.stderr.decode()


def test_a_token_that_expires_during_a_query_is_named(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    query = put_parts(s3, folder)
    proxy.inject(refuse(400, "ExpiredToken"), lambda it: it.path.endswith("/5.csv"))
    error = shoal.error(query)
    assert "ExpiredToken" in error and f"{folder}/5.csv" in error


@pytest.mark.parametrize(
    ("ending", "base"),
    [
        ("csv", "s3://public"),
        pytest.param("parquet", "s3://public", marks=pytest.mark.slow),
        pytest.param("csv", "{proxy}/public", marks=pytest.mark.slow),
    ],
)
def test_a_file_that_changes_between_two_reads_is_an_error(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str, ending: str, base: str
) -> None:
    # Both versions have one length, so only the ETag tells them apart.
    plain = {"compression": "none", "use_dictionary": False, "write_statistics": False}
    old, new = (encode(trips(0, 500, surcharge), ending, **plain) for surcharge in (0, 1))
    assert old != new and len(old) == len(new)
    key = f"{folder}/a.{ending}"
    s3.put(key, old, "public")

    def change(request: Request, forward: Forward) -> Response:
        half = break_body(request, forward)
        s3.put(key, new, "public")
        return half

    rule = proxy.inject(change, lambda it: it.reads and it.path.endswith(key) and it.headers["range"] != "bytes=0-0", 1)
    query = TOTALS.format(f"{base.format(proxy=proxy.endpoint)}/{key}")
    error = shoal.error(query)
    assert rule.applied and key in error and "changed" in error
    assert shoal.rows(query) == totals(trips(0, 500, 1))


@pytest.mark.slow
def test_a_file_that_vanishes_after_the_listing_is_an_error(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    query = put_parts(s3, folder)
    proxy.inject(refuse(404, "NoSuchKey"), lambda it: it.path.endswith("/5.csv"))
    assert f"{folder}/5.csv" in shoal.error(query)


@pytest.mark.slow
def test_no_fault_gives_an_older_version_of_a_delta_table(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    url, options = f"s3://public/{folder}", s3.environment() | {"AWS_ALLOW_HTTP": "true"}
    for part in range(7):
        deltalake.write_deltalake(url, trips(part * 100, part * 100 + 100), mode="append", storage_options=options)
    query = TOTALS.format(url)
    proxy.inject(small_pages, lambda it: it.lists)
    assert shoal.rows(query) == ALL_ROWS
    for refusal in (refuse(403, "AccessDenied"), refuse(404, "NoSuchKey")):
        for ending in ("3.json", "6.json", ".parquet"):
            proxy.reset()
            proxy.inject(refusal, partial(has_ending, ending))
            assert folder in shoal.error(query)


def has_ending(ending: str, request: Request) -> bool:
    return request.path.endswith(ending)


@pytest.mark.slow
def test_a_server_that_is_down_is_named(shoal: Shoal) -> None:
    address = f"127.0.0.1:{free_port()}"
    assert address in shoal.given(AWS_ENDPOINT_URL=f"http://{address}").error("FROM 's3://lake/a.csv'")
