"""A peer reaches out only where its owner allows it.

That it refuses link-local addresses is tested in `node/host/remote`, without a connection.
"""

from __future__ import annotations

import pytest
from faulty_proxy import FaultyProxy, refuse
from harness import Shoal, peers
from servers import Minio


def test_a_peer_reaches_nothing_unless_it_is_allowed(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    s3.put(f"{folder}/a.csv", b"n\n7\n")
    with peers(shoal, 1) as (peer,):
        for statement in (
            f"FROM '{s3.url(folder)}/a.csv'",
            f"FROM '{proxy.endpoint}/public/a.csv'",
            f"CREATE TABLE '{s3.url(folder)}/t' AS SELECT 1 AS n",
            f"COPY (SELECT 1 AS n) TO '{s3.url(folder)}/b.csv'",
        ):
            assert "--allow-remote" in peer.shoal.error(statement)
    assert proxy.requests == []


@pytest.mark.slow
def test_prefixes_bound_what_a_peer_reaches(shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str) -> None:
    for name in ("sales", "sales-secret"):
        for bucket in ("lake", "public"):
            s3.put(f"{folder}/{name}/a.csv", b"n\n7\n", bucket)
    store, web = s3.url(folder), f"{proxy.endpoint}/public/{folder}"
    proxy.inject(refuse(302, "Found", location=f"{web}/sales-secret/a.csv"), lambda it: it.path.endswith("/moved.csv"))
    with peers(shoal, 1, "--allow-remote", f"{store}/sales", f"{web}/sales") as (peer,):
        for url in (f"{store}/sales/a.csv", f"{store}/sales/*.csv", f"{store}/sales", f"{web}/sales/a.csv"):
            assert peer.shoal.rows(f"FROM '{url}'") == [(7,)]
        for url in (f"{store}/sales-secret/a.csv", f"{store}/sales*/a.csv", f"{web}/sales/moved.csv"):
            assert "--allow-remote" in peer.shoal.error(f"FROM '{url}'")
        for base in (store, web):
            peer.shoal.error(f"FROM '{base}/sales/../sales-secret/a.csv'")
    assert [request.target for request in proxy.requests if "secret" in request.target] == []
