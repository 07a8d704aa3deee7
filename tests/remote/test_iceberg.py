"""Iceberg tables in S3 and in a real REST catalogue, which SeaweedFS has. `python/tests` covers the format."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pyarrow as pa
import pytest
from harness import PATIENCE_SECONDS, Shoal, free_port, peers, running
from servers import fetch, installed

pytestmark = pytest.mark.slow

KEY_ID, SECRET = "shoal-tests", "s3-secret-of-the-tests"


@pytest.fixture
def seaweedfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, str]]:
    """The URLs of an S3 server and of its catalogue, which has the table bucket `warehouse`."""
    folder, weed = tmp_path_factory.mktemp("seaweedfs"), str(installed("seaweedfs/bin/weed"))
    ports = {f"{part}.port{of}": free_port() for part in ("master", "volume", "filer", "s3") for of in ("", ".grpc")}
    ports["s3.port.iceberg"] = free_port()
    s3, catalog = (f"http://127.0.0.1:{ports[name]}" for name in ("s3.port", "s3.port.iceberg"))
    command = [weed, "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"]
    command += [f"-dir={folder}", "-volume.max=200", *(f"-{name}={port}" for name, port in ports.items())]
    keys = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}
    with running(command, folder / "weed.log", lambda: fetch(f"{s3}/status"), **keys):
        master = f"-master=127.0.0.1:{ports['master.port']}.{ports['master.port.grpc']}"
        create = b"s3tables.bucket -create -name warehouse -account admin\n"
        subprocess.run([weed, "shell", master], input=create, cwd=folder, timeout=PATIENCE_SECONDS, check=True)
        yield s3, catalog


def test_a_table_is_read_by_its_folder_and_through_the_catalogue(shoal: Shoal, seaweedfs: tuple[str, str]) -> None:
    from pyiceberg.catalog.rest import RestCatalog

    s3, uri = seaweedfs
    store = {"s3.endpoint": s3, "s3.access-key-id": KEY_ID, "s3.secret-access-key": SECRET, "s3.region": "us-east-1"}
    catalog = RestCatalog("test", uri=uri, warehouse="s3://warehouse/", **store)
    catalog.create_namespace("shop")
    rows = pa.table({"id": range(40), "part": [f"a {number % 20}/%" for number in range(40)]})
    table = catalog.create_table("shop.orders", rows.schema)
    table.update_spec().add_identity("part").commit()
    table.append(rows)
    whole = table.current_snapshot().snapshot_id
    table.delete("id < 3")
    expected = sorted((row["id"], row["part"]) for row in table.scan().to_arrow().to_pylist())
    assert len(expected) == 37

    call = f"iceberg_scan('shop.orders', catalog => '{uri}', warehouse => 's3://warehouse/')"
    shoal = shoal.given(AWS_ENDPOINT_URL=s3, AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET)
    assert shoal.rows(f"FROM {call} ORDER BY id") == expected
    assert shoal.rows(f"SELECT count(*) FROM {call} VERSION AS OF {whole}") == [(40,)]
    assert shoal.rows(f"FROM '{table.location()}' ORDER BY id") == expected
    assert "shop.other" in shoal.error(f"FROM {call.replace('orders', 'other')}")
    with peers(shoal, 2, "--allow-remote", uri, "s3://warehouse") as mesh:
        assert mesh[1].shoal.rows(f"FROM {call} ORDER BY id") == expected
        assert "--allow-remote" in mesh[1].shoal.error(f"FROM {call.replace(uri, s3)}")
