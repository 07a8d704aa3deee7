"""Fixtures of the tests of other people's clients. `.ci/clients` runs them.

Every client is given its endpoint, region and key, so that none looks for them elsewhere.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import Any

import pytest
from mesh import Mesh, dev
from s3 import client

# Clients in this process must not use the caller's account or proxy.
for variable in [it for it in os.environ if it.startswith("AWS_") or it.lower().endswith("_proxy")]:
    del os.environ[variable]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)


@pytest.fixture(scope="session")
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    """Three peers that all tests share."""
    with dev(tmp_path_factory.mktemp("shared"), "--s3", "--webhdfs") as started:
        yield started


@pytest.fixture
def bucket(request: pytest.FixtureRequest) -> str:
    """The name of a bucket that no other test uses. It does not exist yet."""
    return re.sub(r"[^a-z0-9]+", "-", request.node.name.removeprefix("test_").lower())[-50:].strip("-")


@pytest.fixture(scope="session")
def s3(mesh: Mesh) -> Any:
    """boto3 at the first peer."""
    return client(mesh.s3, mesh.key)


@pytest.fixture
def made(s3: Any, bucket: str) -> str:
    """The same bucket, made by S3."""
    s3.create_bucket(Bucket=bucket)
    return bucket
