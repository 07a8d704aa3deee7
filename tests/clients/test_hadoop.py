"""Hadoop's own clients: `hadoop fs`, MapReduce and Spark over WebHDFS, and S3A over S3."""

from __future__ import annotations

import io
import json
import os
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

import pyarrow
import pyarrow.parquet
import pytest
from mesh import Mesh, installed

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent


@dataclass(frozen=True)
class Hadoop:
    """One JVM that runs many commands: see Shell.java."""

    process: subprocess.Popen[str]

    def attempt(self, *command: str | Path) -> tuple[int, str]:
        assert self.process.stdin and self.process.stdout
        print(*command, sep="\t", file=self.process.stdin, flush=True)
        printed = ""
        while "\0" not in printed:
            line = self.process.stdout.readline()
            assert line, f"the JVM has ended:\n{printed}"
            printed += line
        output, _, code = printed.rpartition("\0")
        return int(code), output

    def fs(self, *args: str | Path) -> str:
        code, output = self.attempt("fs", *args)
        assert code == 0, f"hadoop fs {args}\n{output}"
        return output

    def refusal(self, *args: str | Path) -> str:
        code, output = self.attempt("fs", *args)
        assert code != 0, f"hadoop fs {args}\n{output}"
        return output


def file_system(mesh: Mesh) -> str:
    return mesh.webhdfs.replace("http://", "webhdfs://")


@pytest.fixture(scope="module")
def hadoop(mesh: Mesh, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hadoop]:
    folder = tmp_path_factory.mktemp("hadoop")
    settings = {
        "fs.defaultFS": file_system(mesh),
        "hadoop.tmp.dir": folder / "tmp",
        "mapreduce.framework.name": "local",
        "mapreduce.jobtracker.staging.root.dir": folder / "staging",
        "mapreduce.client.completion.pollinterval": 100,
        "mapreduce.task.io.sort.mb": 8,
        "fs.s3a.endpoint": mesh.s3,
        "fs.s3a.endpoint.region": "us-east-1",
        "fs.s3a.path.style.access": "true",
        "fs.s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "fs.s3a.access.key": mesh.key.id,
        "fs.s3a.secret.key": mesh.key.secret,
        "fs.s3a.multipart.size": 5 << 20,
        # This S3A is older than the defaults beside it, and reads no units.
        "fs.s3a.connection.establish.timeout": 30_000,
        "fs.s3a.connection.timeout": 200_000,
        "fs.s3a.connection.request.timeout": 0,
        "fs.s3a.threads.keepalivetime": 60,
        "fs.s3a.multipart.purge.age": 86_400,
    }
    properties = "".join(f"<property><name>{k}</name><value>{v}</value></property>" for k, v in settings.items())
    (folder / "core-site.xml").write_text(f"<configuration>{properties}</configuration>")
    (folder / "mapred-site.xml").write_text(f"<configuration>{properties}</configuration>")
    wanted = {
        "spark/pyspark/jars": ["hadoop-client-*", "slf4j-api-*", "jcl-over-slf4j-*", "commons-lang3-*"],
        "s3a/sagemaker_pyspark/jars": ["hadoop-aws-*", "aws-java-sdk-bundle-*"],
    }
    jars = [jar for place, patterns in wanted.items() for it in patterns for jar in installed(place).glob(it)]
    classes = os.pathsep.join(map(str, [folder, *jars]))
    mesh.run_program("javac", "-proc:none", "-cp", classes, "-d", folder, HERE / "Shell.java", HERE / "WordCount.java")
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, "Shell"]
    variables = mesh.variables | {"LC_ALL": "C.UTF-8"}
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=variables, cwd=folder, stdin=pipe, stdout=pipe, encoding="utf-8") as process:
        # The first output has the logger's greeting.
        Hadoop(process).fs("-ls", "/")
        yield Hadoop(process)


def test_hadoop_fs(mesh: Mesh, hadoop: Hadoop, bucket: str, tmp_path: Path) -> None:
    fs, top, odd = hadoop.fs, f"/{bucket}", "größe a+b=c.txt"
    small, large = tmp_path / "small.csv", tmp_path / "large"
    small.write_text("n\n1\n2\n")
    large.write_bytes(random.Random(1).randbytes(3_000_000))

    fs("-mkdir", "-p", f"{top}/a/empty")
    fs("-put", small, large, f"{top}/a")
    assert "File exists" in hadoop.refusal("-put", small, f"{top}/a")
    fs("-put", "-f", small, f"{top}/a")
    assert mesh.answer(f"SELECT sum(n) FROM '{bucket}/a/small.csv'") == "3"
    assert "csv" == json.loads(mesh.run("stat", "--json", f"{bucket}/a/small.csv"))["format"]
    fs("-cp", f"{top}/a/small.csv", f"{top}/{odd}")
    fs("-appendToFile", small, f"{top}/{odd}")
    assert fs("-cat", f"{top}/{odd}") == 2 * small.read_text() == mesh.run("cat", f"{bucket}/{odd}")
    assert fs("-tail", f"{top}/{odd}") == 2 * small.read_text()
    fs("-touchz", f"{top}/a/zero")

    fs("-mv", f"{top}/a", f"{top}/b")
    listed = fs("-ls", "-R", "-C", top).splitlines()
    assert listed == [f"{top}/{it}" for it in ["b", "b/empty", "b/large", "b/small.csv", "b/zero", odd]]
    assert mesh.variables["HADOOP_USER_NAME"] not in fs("-ls", "-R", top)
    fs("-get", f"{top}/b", tmp_path / "copy")
    assert (tmp_path / "copy/large").read_bytes() == large.read_bytes()
    assert fs("-count", f"{top}/b").split()[:3] == ["2", "3", "3000006"]
    assert fs("-du", "-s", f"{top}/b").split()[:2] == ["3000006", "9000018"]
    assert fs("-stat", "%b %r %F", f"{top}/b/large").strip() == "3000000 3 regular file"
    assert "MD5-of-0MD5-of-512CRC32C" in fs("-checksum", f"{top}/b/large")
    assert "MD5-of-0MD5-of-0CRC32" in fs("-checksum", f"{top}/b/zero")
    assert int(fs("-df", "/").splitlines()[1].split()[3]) > 0
    fs("-chmod", "600", f"{top}/b/large")
    fs("-setrep", "3", f"{top}/b/large")
    assert "does not support SETOWNER" in hadoop.refusal("-chown", "somebody", f"{top}/b/large")

    assert "not empty" in hadoop.refusal("-rmdir", f"{top}/b")
    assert "No such file" in hadoop.refusal("-cat", f"{top}/a/large")
    fs("-rm", f"{top}/b/zero")
    fs("-rmdir", f"{top}/b/empty")
    fs("-D", "fs.trash.interval=60", "-rm", f"{top}/b/large")
    assert fs("-find", f"{top}/.Trash", "-name", "large").strip().endswith(f"/Current{top}/b/large")
    fs("-rm", "-r", top)
    assert top not in fs("-ls", "-C", "/").split()


def test_mapreduce(mesh: Mesh, hadoop: Hadoop, bucket: str) -> None:
    chance = random.Random(2)
    lines = [[f"w{chance.randrange(50)}" for _ in range(8)] for _ in range(2_000)]
    for part in range(2):
        mesh.run("put", "-", f"{bucket}/in/{part}.txt", stdin="\n".join(map(" ".join, lines[part::2])).encode())
    # Several splits a file, so that tasks begin in its middle.
    splits = "mapreduce.input.fileinputformat.split.maxsize=12000"
    code, output = hadoop.attempt("wordcount", "-D", splits, f"/{bucket}/in", f"/{bucket}/out")
    assert code == 0, output
    listed = hadoop.fs("-ls", "-C", f"/{bucket}/out").split()
    assert [Path(it).name for it in listed] == ["_SUCCESS", "part-r-00000", "part-r-00001"]
    counted = [line.split() for line in hadoop.fs("-cat", f"/{bucket}/out/part-*").splitlines()]
    assert sorted((word, int(count)) for word, count in counted) == sorted(Counter(chain(*lines)).items())


def test_s3a_shares_files_and_folders_with_webhdfs(mesh: Mesh, hadoop: Hadoop, bucket: str, tmp_path: Path) -> None:
    fs, top = hadoop.fs, f"s3a://{bucket}"
    large = tmp_path / "large"
    large.write_bytes(random.Random(3).randbytes(6 << 20))
    fs("-mkdir", "-p", f"/{bucket}/of-webhdfs")
    fs("-mkdir", "-p", f"{top}/a/empty")
    fs("-put", large, f"{top}/a")
    fs("-mv", f"{top}/a", f"{top}/b")
    for root in [top, f"/{bucket}"]:
        listed = sorted(fs("-ls", "-R", "-C", f"{root}/").split())
        assert listed == [f"{root}/{it}" for it in ["b", "b/empty", "b/large", "of-webhdfs"]]
    fs("-get", f"{top}/b/large", tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == large.read_bytes()
    fs("-rm", "-r", f"{top}/b")
    assert fs("-ls", "-C", f"/{bucket}").split() == [f"/{bucket}/of-webhdfs"]


def test_spark_writes_partitions_that_shoal_queries(mesh: Mesh, bucket: str) -> None:
    file = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"id": range(3_000)}), file)
    mesh.run("put", "-", f"{bucket}/input.parquet", stdin=file.getvalue())
    job = [sys.executable, str(HERE / "spark_job.py"), f"{file_system(mesh)}/{bucket}"]
    spark = {"PYTHONPATH": str(installed("spark")), "SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_PYTHON": sys.executable}
    sums = [[0, sum(range(0, 3_000, 3))], [1, sum(range(1, 3_000, 3))], [2, sum(range(10))]]
    assert json.loads(mesh.given(**spark).run_program(*job)) == sums

    ours = mesh.answer(f"SELECT k, sum(id) FROM '{bucket}/trips/' GROUP BY k ORDER BY k")
    assert ours.splitlines() == [f"{k},{total}" for k, total in sums]
    names = mesh.run("ls", f"{bucket}/trips/")
    assert "_SUCCESS" in names and "_temporary" not in names and ".spark-staging" not in names
