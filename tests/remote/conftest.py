"""Fixtures of the tests of remote data. `.ci/remote` runs them.

Every server is on loopback. So that a fault of Shoal cannot send a request elsewhere, each of its processes has
a tripwire as its proxy and as its metadata service, and a test fails if a request arrives there.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import servers
from faulty_proxy import FaultyProxy, refuse, serving
from harness import Peer, Shoal, peers

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

#: The fixtures whose servers only `--all` installs.
SLOW_SERVERS = {"azure", "google", "hadoop"}


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    for item in items:
        if SLOW_SERVERS & set(item.fixturenames):
            item.add_marker("slow")


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[servers.Minio]:
    with servers.minio(tmp_path_factory.mktemp("minio")) as server:
        yield server


@pytest.fixture(scope="session")
def azure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[servers.Azurite]:
    with servers.azurite(tmp_path_factory.mktemp("azurite")) as server:
        yield server


@pytest.fixture(scope="session")
def google(tmp_path_factory: pytest.TempPathFactory) -> Iterator[servers.FakeGcs]:
    with servers.gcs(tmp_path_factory.mktemp("gcs")) as server:
        yield server


@pytest.fixture(scope="session")
def hadoop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[servers.Hdfs]:
    with servers.hdfs(tmp_path_factory.mktemp("hdfs")) as server:
        yield server


@pytest.fixture(scope="session")
def _proxy(s3: servers.Minio) -> Iterator[FaultyProxy]:
    server = FaultyProxy(s3.port)
    with serving(server):
        yield server


@pytest.fixture
def proxy(_proxy: FaultyProxy) -> Iterator[FaultyProxy]:
    """What stands between Shoal and MinIO, with no requests or faults yet."""
    _proxy.reset()
    yield _proxy
    _proxy.reset()


@pytest.fixture(scope="session")
def tripwire() -> Iterator[FaultyProxy]:
    server = FaultyProxy(0)
    server.inject(refuse(400, "Tripwire"))
    with serving(server):
        yield server


@pytest.fixture(autouse=True)
def _stays_on_loopback(tripwire: FaultyProxy) -> Iterator[None]:
    yield
    strays = [f"{request.method} {request.target}" for request in tripwire.requests]
    tripwire.requests.clear()
    assert not strays


@pytest.fixture(scope="session")
def variables(s3: servers.Minio, _proxy: FaultyProxy, tripwire: FaultyProxy) -> dict[str, str]:
    fenced = dict.fromkeys(["HTTP_PROXY", "HTTPS_PROXY", "AWS_METADATA_ENDPOINT"], tripwire.endpoint)
    return s3.environment() | fenced | {"NO_PROXY": "127.0.0.1", "AWS_ENDPOINT_URL": _proxy.endpoint}


@pytest.fixture
def shoal(tmp_path: Path, variables: dict[str, str]) -> Shoal:
    """The command without a peer. It has the keys of MinIO, and reaches it through `proxy`."""
    return Shoal(tmp_path, variables)


@pytest.fixture(scope="session")
def three_peers(tmp_path_factory: pytest.TempPathFactory, variables: dict[str, str]) -> Iterator[list[Peer]]:
    owner = Shoal(tmp_path_factory.mktemp("mesh"), variables)
    with peers(owner, 3, "--allow-exec", "--allow-remote") as started:
        yield started


@pytest.fixture
def mesh(three_peers: list[Peer]) -> Shoal:
    """The command beside a mesh that all tests share. Its peers reach MinIO as `shoal` does."""
    return three_peers[0].shoal


@pytest.fixture
def folder(request: pytest.FixtureRequest) -> str:
    """A folder in the stores that no other test uses."""
    return re.sub(r"\W+", "-", request.node.name.removeprefix("test_")).strip("-")
