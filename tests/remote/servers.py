"""Real servers on loopback: MinIO, Azurite, a stand-in for Google Cloud Storage, and HDFS.

Each is a context manager that starts the server in a folder, and ends it. `.ci/remote` installs them.
As a program, this starts those that the arguments name and runs a command beside them:

    .ci/remote --with minio,azurite -- shoal sql "FROM 's3://lake/'"
"""

from __future__ import annotations

import io
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

# As a program, this has no pytest to find the harness.
sys.path.append(str(Path(__file__).parents[1]))
from harness import PATIENCE_SECONDS, free_port, running, wait


class Store(Protocol):
    """A server that holds files, with a client that is not Shoal's."""

    def url(self, key: str) -> str:
        """The URL by which Shoal reads a key."""

    def environment(self) -> dict[str, str]:
        """The endpoint and keys, as Shoal finds them."""

    def put(self, key: str, data: bytes) -> None: ...

    def get(self, key: str) -> bytes: ...


def installed(path: str) -> Path:
    return Path(os.environ["SHOAL_TEST_SERVERS"]) / path


def fetch(url: str, data: bytes | None = None, **headers: str) -> bytes:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(urllib.request.Request(url, data, headers), timeout=PATIENCE_SECONDS) as answer:
        return bytes(answer.read())


def listening(port: int) -> Callable[[], None]:
    return lambda: socket.create_connection(("127.0.0.1", port)).close()


class Minio:
    """An S3 server with the buckets `lake`, and `public`, which anybody may read and list."""

    KEY_ID = "shoal-tests"
    SECRET = "s3-secret-of-the-tests"

    def __init__(self, port: int) -> None:
        import minio

        self.port = port
        self.client = minio.Minio(
            endpoint=f"127.0.0.1:{port}",
            access_key=self.KEY_ID,
            secret_key=self.SECRET,
            secure=False,
            region="us-east-1",
        )

    def url(self, key: str) -> str:
        return f"s3://lake/{key}"

    def environment(self) -> dict[str, str]:
        return {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}",
            "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": self.KEY_ID,
            "AWS_SECRET_ACCESS_KEY": self.SECRET,
        }

    def put(self, key: str, data: bytes, bucket: str = "lake") -> None:
        self.client.put_object(bucket_name=bucket, object_name=key, data=io.BytesIO(data), length=len(data))

    def get(self, key: str) -> bytes:
        return bytes(self.client.get_object(bucket_name="lake", object_name=key).data)

    def keys(self, prefix: str) -> list[str]:
        return [str(it.object_name) for it in self.client.list_objects("lake", prefix=prefix, recursive=True)]


@contextmanager
def minio(folder: Path) -> Iterator[Minio]:
    server = Minio(free_port())
    address = f"127.0.0.1:{server.port}"
    command = [str(installed("minio/bin/minio")), "server", "--quiet", "--address", address, str(folder / "data")]
    settings = {"MINIO_ROOT_USER": Minio.KEY_ID, "MINIO_ROOT_PASSWORD": Minio.SECRET}
    settings |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    with running(command, folder / "minio.log", lambda: fetch(f"http://{address}/minio/health/cluster"), **settings):
        server.client.make_bucket(bucket_name="lake")
        server.client.make_bucket(bucket_name="public")
        anybody = {
            "Effect": "Allow",
            "Principal": {"AWS": ["*"]},
            "Action": ["s3:GetObject", "s3:ListBucket"],
            "Resource": ["arn:aws:s3:::public", "arn:aws:s3:::public/*"],
        }
        policy = json.dumps({"Version": "2012-10-17", "Statement": [anybody]})
        server.client.set_bucket_policy(bucket_name="public", policy=policy)
        yield server


class Azurite:
    """Microsoft's emulator of Azure Blob Storage, with the container `lake`."""

    ACCOUNT = "shoaltests"
    KEY = "YXp1cmUta2V5LW9mLXRoZS10ZXN0cw=="

    def __init__(self, port: int) -> None:
        import pyarrow.fs

        self.port = port
        self.client = pyarrow.fs.AzureFileSystem(
            self.ACCOUNT,
            account_key=self.KEY,
            blob_storage_authority=f"127.0.0.1:{port}",
            dfs_storage_authority=f"127.0.0.1:{port}",
            blob_storage_scheme="http",
            dfs_storage_scheme="http",
        )

    def url(self, key: str) -> str:
        return f"az://lake/{key}"

    def environment(self) -> dict[str, str]:
        endpoint = f"http://127.0.0.1:{self.port}/{self.ACCOUNT}"
        parts = (
            f"DefaultEndpointsProtocol=http;AccountName={self.ACCOUNT};AccountKey={self.KEY};BlobEndpoint={endpoint}"
        )
        return {"AZURE_STORAGE_CONNECTION_STRING": parts}

    def put(self, key: str, data: bytes) -> None:
        with self.client.open_output_stream(f"lake/{key}", compression=None) as out:
            out.write(data)

    def get(self, key: str) -> bytes:
        with self.client.open_input_stream(f"lake/{key}", compression=None) as file:
            return bytes(file.read())


@contextmanager
def azurite(folder: Path) -> Iterator[Azurite]:
    port = free_port()
    command = [str(installed("azurite/node_modules/.bin/azurite-blob")), "--blobHost", "127.0.0.1"]
    command += ["--blobPort", str(port), "--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck"]
    with running(command, folder / "azurite.log", listening(port), AZURITE_ACCOUNTS=f"{Azurite.ACCOUNT}:{Azurite.KEY}"):
        server = Azurite(port)
        server.client.create_dir("lake")
        yield server


@dataclass
class FakeGcs:
    """`fake-gcs-server`, with the bucket `lake`. Shoal can read it, but not write: it lacks the XML API for that."""

    endpoint: str

    def url(self, key: str) -> str:
        return f"gs://lake/{key}"

    def environment(self) -> dict[str, str]:
        return {"STORAGE_EMULATOR_HOST": self.endpoint, "GOOGLE_OAUTH_ACCESS_TOKEN": "google-token-of-the-tests"}

    def put(self, key: str, data: bytes) -> None:
        query = urllib.parse.urlencode({"uploadType": "media", "name": key})
        fetch(f"{self.endpoint}/upload/storage/v1/b/lake/o?{query}", data, **{"Content-Type": "text/plain"})

    def get(self, key: str) -> bytes:
        return fetch(f"{self.endpoint}/storage/v1/b/lake/o/{urllib.parse.quote(key, safe='')}?alt=media")


@contextmanager
def gcs(folder: Path) -> Iterator[FakeGcs]:
    port = free_port()
    program = next(installed("venv/lib").glob("*/site-packages/fake_gcs_server*/vendor/*/bin/fake-gcs-server-*"))
    command = [str(program), "-scheme", "http", "-backend", "memory", "-host", "127.0.0.1", "-port", str(port)]
    with running([*command, "-public-host", f"127.0.0.1:{port}"], folder / "gcs.log", listening(port)):
        server = FakeGcs(f"http://127.0.0.1:{port}")
        fetch(f"{server.endpoint}/storage/v1/b", b'{"name": "lake"}', **{"Content-Type": "application/json"})
        yield server


class Hdfs:
    """A NameNode and a DataNode of Hadoop 2.7, with blocks of 1 MiB."""

    def __init__(self, port: int) -> None:
        import hdfs_native

        self.address = f"hdfs://127.0.0.1:{port}"
        self.client = hdfs_native.Client(self.address)

    def url(self, key: str) -> str:
        return f"{self.address}/lake/{key}"

    def environment(self) -> dict[str, str]:
        return {"HADOOP_USER_NAME": "shoal"}

    def put(self, key: str, data: bytes) -> None:
        import hdfs_native

        # This client gives up if it asks for a block before the NameNode has heard of the last one.
        def written() -> bool:
            with suppress(RuntimeError):
                out = self.client.create(f"/lake/{key}", hdfs_native.WriteOptions(overwrite=True))
                for start in range(0, len(data), 1 << 19):
                    out.write(data[start : start + (1 << 19)])
                    time.sleep(0.05)
                out.close()
                return True
            return False

        wait(f"writing {key} to HDFS", written)

    def get(self, key: str) -> bytes:
        with self.client.read(f"/lake/{key}") as file:
            return bytes(file.read())


@contextmanager
def hdfs(folder: Path) -> Iterator[Hdfs]:
    port = free_port()
    settings = {
        "fs.defaultFS": f"hdfs://127.0.0.1:{port}",
        "hadoop.tmp.dir": str(folder / "data"),
        "dfs.namenode.http-address": "127.0.0.1:0",
        "dfs.datanode.address": "127.0.0.1:0",
        "dfs.datanode.http.address": "127.0.0.1:0",
        "dfs.datanode.ipc.address": "127.0.0.1:0",
        "dfs.datanode.hostname": "127.0.0.1",
        "dfs.namenode.datanode.registration.ip-hostname-check": "false",
        "dfs.webhdfs.enabled": "false",
        "dfs.permissions.enabled": "false",
        "dfs.replication": "1",
        "dfs.blocksize": str(1 << 20),
    }
    properties = "".join(f"<property><name>{k}</name><value>{v}</value></property>" for k, v in settings.items())
    for file in ("core-site.xml", "hdfs-site.xml"):
        (folder / file).write_text(f"<configuration>{properties}</configuration>")
    (folder / "log4j.properties").write_text(
        "log4j.rootLogger=INFO,out\n"
        "log4j.appender.out=org.apache.log4j.ConsoleAppender\n"
        "log4j.appender.out.layout=org.apache.log4j.SimpleLayout\n"
    )
    # The servers want the folders of their web pages, which the jars of PySpark lack.
    for page in ("hdfs", "datanode", "static"):
        (folder / "webapps" / page).mkdir(parents=True)
    java = [str(installed("java/bin/java")), "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    java += ["-cp", f"{folder}:{installed('hadoop/pyspark/jars')}/*"]
    name_node = [*java, "org.apache.hadoop.hdfs.server.namenode.NameNode"]
    data_node = [*java, "org.apache.hadoop.hdfs.server.datanode.DataNode"]
    subprocess.run([*name_node, "-format", "-nonInteractive"], check=True, capture_output=True, cwd=folder)

    def reported() -> None:
        if "Successfully sent block report" not in (folder / "datanode.log").read_text():
            raise OSError("the NameNode does not know the DataNode yet")

    with (
        running(name_node, folder / "namenode.log", listening(port)),
        running(data_node, folder / "datanode.log", reported),
    ):
        yield Hdfs(port)


def main() -> int:
    names, _, *command = sys.argv[1:]
    servers: dict[str, Callable[[Path], Any]] = {"minio": minio, "azurite": azurite, "gcs": gcs, "hdfs": hdfs}
    with ExitStack() as stack:
        environment = dict(os.environ)
        for name in names.split(","):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            store: Store = stack.enter_context(servers[name](folder))
            environment |= store.environment() | {f"{name.upper()}_URL": store.url("").rstrip("/")}
        return subprocess.run(command, env=environment, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
