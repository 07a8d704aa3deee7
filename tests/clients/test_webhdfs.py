"""WebHDFS with fsspec, the package `hdfs`, and plain requests."""

from __future__ import annotations

import random
import socket
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

import fsspec
import hdfs
import pyarrow
import pyarrow.parquet
import pytest
import requests
from harness import PATIENCE_SECONDS, wait
from mesh import Mesh
from s3 import keys, outcome

#: Each operation that needs a file or a folder, with its method, the path it is tried on, and its parameters.
READS = [
    *[("GET", op, "file", "") for op in ["OPEN", "GETFILESTATUS", "GETFILELINKSTATUS", "GETFILECHECKSUM"]],
    *[("GET", op, "file", "") for op in ["GETFILEBLOCKLOCATIONS", "GET_BLOCK_LOCATIONS", "GETACLSTATUS"]],
    *[("GET", op, "", "") for op in ["LISTSTATUS", "LISTSTATUS_BATCH", "GETCONTENTSUMMARY", "GETQUOTAUSAGE"]],
    *[("GET", op, "", "") for op in ["GETHOMEDIRECTORY", "GETTRASHROOT", "GETSERVERDEFAULTS", "GETSTATUS"]],
    ("GET", "OPEN", "file", "data=true"),
    ("GET", "CHECKACCESS", "file", "fsaction=r--"),
]
CHANGES = [
    ("GET", "CHECKACCESS", "file", "fsaction=rw-"),
    ("PUT", "CREATE", "new", ""),
    ("PUT", "CREATE", "new", "data=true&overwrite=true"),
    ("POST", "APPEND", "file", ""),
    ("POST", "APPEND", "file", "data=true"),
    ("PUT", "MKDIRS", "folder", ""),
    ("PUT", "SETPERMISSION", "file", "permission=600"),
    ("PUT", "SETREPLICATION", "file", "replication=3"),
    ("PUT", "RENAME", "new", "destination={top}/folder"),
    ("DELETE", "DELETE", "folder", "recursive=true"),
]


@dataclass(frozen=True)
class Web:
    """Plain requests with one key."""

    url: str
    key: str

    def send(self, method: str, op: str, path: str, query: str = "", body: bytes = b"") -> requests.Response:
        url = f"{self.url}/webhdfs/v1{quote(path)}?op={op}&user.name={self.key}&{query}"
        return requests.request(method, url, data=body, timeout=PATIENCE_SECONDS)

    def json(self, method: str, op: str, path: str, query: str = "") -> Any:
        """What is inside the answer's one key."""
        answer = self.send(method, op, path, query)
        assert answer.status_code == 200 and "content-type" not in answer.headers, answer.text
        (inner,) = answer.json().values()
        return inner

    def refusal(self, method: str, op: str, path: str, query: str = "") -> str:
        answer = self.send(method, op, path, query)
        assert not answer.ok, f"{op} {path} {query}: {answer.text}"
        return "{exception}: {message}".format(**answer.json()["RemoteException"])

    def put(self, path: str, body: bytes = b"") -> None:
        assert self.send("PUT", "CREATE", path, "data=true", body).status_code == 201

    def names(self, path: str) -> list[str]:
        return [status["pathSuffix"] for status in self.json("GET", "LISTSTATUS", path)["FileStatus"]]


@pytest.fixture
def web(mesh: Mesh) -> Web:
    return Web(mesh.webhdfs, mesh.variables["HADOOP_USER_NAME"])


def test_fsspec(mesh: Mesh, web: Web, bucket: str) -> None:
    address, top = urlsplit(web.url), f"/{bucket}"
    fs = fsspec.filesystem("webhdfs", host=address.hostname, port=address.port, token=web.key)
    # It creates an empty file, and appends block after block.
    with fs.open(f"{top}/t/ü a+b.parquet", "wb", block_size=30_000) as file:
        pyarrow.parquet.write_table(pyarrow.table({"n": range(20_000)}), file, row_group_size=4_000)
    assert mesh.answer(f"SELECT sum(n) FROM '{bucket}/t/*.parquet'") == str(sum(range(20_000)))
    assert pyarrow.parquet.read_table(f"{top}/t", filesystem=fs)["n"].to_pylist() == list(range(20_000))

    with fs.open(f"{top}/rows.csv", "wb", block_size=4) as file:
        # The first append ends within a record.
        file.write(b"n\n1\n2")
        file.write(b"0\n")
    assert (fs.cat_file(f"{top}/rows.csv", 2, 6), mesh.answer(f"SELECT sum(n) FROM '{bucket}/rows.csv'")) == (
        b"1\n20",
        "21",
    )

    fs.mkdir(f"{top}/t/empty")
    fs.mv(f"{top}/t", f"{top}/u")
    assert fs.find(top, withdirs=True)[1:] == [f"{top}/{it}" for it in ["rows.csv", "u", "u/empty", "u/ü a+b.parquet"]]
    fs.rm(top, recursive=True)
    with pytest.raises(FileNotFoundError):
        fs.info(top)


def test_the_package_hdfs(web: Web, bucket: str, tmp_path: Path) -> None:
    client = hdfs.InsecureClient(web.url, user=web.key, root=f"/{bucket}")
    (tmp_path / "up/deep").mkdir(parents=True)
    (tmp_path / "up/deep/large").write_bytes(large := random.Random(1).randbytes(100_000))
    (tmp_path / "up/small").write_bytes(b"one")
    client.upload("copy", str(tmp_path / "up"))
    client.write("copy/small", b" two", append=True)
    with pytest.raises(hdfs.HdfsError, match="already exists"):
        client.write("copy/small", b"three")
    client.download("copy", str(tmp_path / "down"))
    assert [(tmp_path / "down" / it).read_bytes() for it in ["small", "deep/large"]] == [b"one two", large]
    with client.read("copy/deep/large", offset=99_990, length=100) as reader:
        assert reader.read() == large[-10:]
    summary = client.content("")
    assert [summary[it] for it in ["directoryCount", "fileCount", "length"]] == [3, 2, 100_007]
    client.write("copy/small", b"three", overwrite=True)
    assert client.status("copy/small")["length"] == 5
    assert client.delete("copy/small", skip_trash=False) and client.list("") == [".Trash", "copy"]


def test_folders_behave_as_in_hdfs(web: Web, bucket: str) -> None:
    top = f"/{bucket}"
    for name in ["a/b/one", "a/two", "taken"]:
        web.put(f"{top}/{name}", name.encode())

    def rename(old: str, new: str) -> Any:
        return web.json("PUT", "RENAME", f"{top}/{old}", f"destination={top}/{new}")

    for old, new in [("none", "x"), ("a/two", "taken"), ("a/two", "none/x"), ("a/two", "taken/x"), ("a", "a/b/c")]:
        assert rename(old, new) is False, (old, new)
    assert rename("a/b/one", "a") and web.names(f"{top}/a") == ["b", "one", "two"]
    assert web.json("DELETE", "DELETE", f"{top}/a/b") and not web.json("DELETE", "DELETE", f"{top}/a/b")
    assert web.names(f"{top}/taken") == [""]
    assert not web.json("DELETE", "DELETE", "/", "recursive=true")
    assert not web.json("PUT", "SETREPLICATION", f"{top}/taken", "replication=7")

    for method, op, path, query, words in [
        ("DELETE", "DELETE", f"{top}/a", "", "PathIsNotEmptyDirectoryException"),
        ("PUT", "RENAME", f"{top}/a/two", f"destination={top}/taken&renameoptions=NONE", "FileAlreadyExists"),
        ("PUT", "RENAME", f"{top}/taken", f"destination={top}/a&renameoptions=OVERWRITE", "a file cannot replace"),
        ("PUT", "RENAME", f"{top}/a", f"destination={top}/taken&renameoptions=OVERWRITE", "a folder cannot replace"),
        ("PUT", "MKDIRS", f"{top}/taken", "", "FileAlreadyExists"),
        ("PUT", "MKDIRS", f"{top}/taken/x/y", "", "ParentNotDirectory"),
        ("PUT", "CREATE", f"{top}/taken/x", "", "ParentNotDirectory"),
        ("PUT", "CREATE", f"{top}/a", "overwrite=true", "FileAlreadyExists"),
        ("PUT", "CREATE", f"{top}/taken", "data=true", "FileAlreadyExists"),
        ("PUT", "CREATE", f"{top}/none/x", "createparent=false", "FileNotFound"),
        ("PUT", "CREATE", "/file", "", "/BUCKET/FILE"),
        ("POST", "APPEND", f"{top}/none", "data=true", "does not exist"),
        ("GET", "OPEN", f"{top}/a", "", "is a folder"),
        ("GET", "OPEN", f"{top}/taken", "offset=6", "EOFException"),
        ("GET", "OPEN", f"{top}/taken", "offset=-1", "IllegalArgument"),
        ("GET", "DELETE", f"{top}/taken", "", "needs the HTTP method DELETE"),
        ("POST", "TRUNCATE", f"{top}/taken", "newlength=1", "does not support TRUNCATE"),
        ("GET", "LISTSTATUS", "/.shoal", "", "own records"),
        ("GET", "LISTSTATUS", top, "doas=other", "AccessControl"),
    ]:
        assert words in web.refusal(method, op, path, query), (op, path, query)
    assert web.send("PUT", "RENAME", f"{top}/a/two", f"destination={top}/taken&renameoptions=OVERWRITE").ok
    assert web.send("GET", "OPEN", f"{top}/taken").content == b"a/two"


def test_neither_face_drops_a_stream(mesh: Mesh, web: Web, s3: Any) -> None:
    mesh.run("sql", "CREATE SOURCE flowing.bids (n BIGINT)")
    mesh.run("sql", "CREATE MATERIALIZED VIEW flowing.total AS SELECT sum(n) AS n FROM flowing.bids")
    mesh.run("append", "flowing/bids", stdin=b'{"n": 7}\n')
    web.put("/flowing/file")
    for name in ["total", "bids"]:
        for operation in [s3.delete_object, s3.put_object]:
            assert outcome(operation, Bucket="flowing", Key=name) == "InvalidArgument"
        (error,) = s3.delete_objects(Bucket="flowing", Delete={"Objects": [{"Key": name}]})["Errors"]
        assert "not an object" in error["Message"]
        assert not web.json("DELETE", "DELETE", f"/flowing/{name}", "recursive=true")
        assert not web.json("PUT", "RENAME", f"/flowing/{name}", "destination=/flowing/other")
        onto = f"destination=/flowing/{name}&renameoptions=OVERWRITE"
        assert "not an object" in web.refusal("PUT", "RENAME", "/flowing/file", onto)
    assert keys(s3, "flowing") == ["file"]
    assert web.json("DELETE", "DELETE", "/flowing", "recursive=true")
    assert mesh.answer("FROM flowing.bids") == mesh.answer("FROM flowing.total") == "7"


def test_a_key_is_told_that_a_path_is_no_object(mesh: Mesh, bucket: str) -> None:
    token = mesh.run("key", "new", "paths", "--bucket", bucket).strip()
    for path in ["/tmp/x.csv", "/tmp/folder", "../*.csv"]:
        refused = mesh.given(SHOAL_KEY=token).attempt("sql", f"FROM '{path}'")
        assert b"may not read files of a peer" in refused.stderr, refused.stderr


def test_blocks_name_their_owners(web: Web, bucket: str) -> None:
    web.put(path := f"/{bucket}/file", bytes(100_000))
    (block,) = web.json("GET", "GETFILEBLOCKLOCATIONS", path, "offset=5&length=1")["BlockLocation"]
    assert (block["offset"], block["length"], block["hosts"]) == (0, 100_000, 3 * ["127.0.0.1"])
    assert sorted(it.split("/")[1] for it in block["topologyPaths"]) == ["peer-1", "peer-2", "peer-3"]
    (old,) = web.json("GET", "GET_BLOCK_LOCATIONS", path)["locatedBlocks"]
    assert [f"{it['ipAddr']}:{it['xferPort']}" for it in old["locations"]] == block["names"]
    assert web.json("GET", "GETFILEBLOCKLOCATIONS", path, "offset=100000")["BlockLocation"] == []


def test_bytes_may_be_sent_with_both_requests_of_a_create(web: Web, bucket: str) -> None:
    for number in range(20):
        assert web.send("PUT", "CREATE", f"/{bucket}/{number}", body=bytes(1 << number)).status_code == 201


def test_of_several_renames_at_several_peers_one_succeeds(mesh: Mesh, web: Web, bucket: str) -> None:
    peers = [Web(url, web.key) for url in mesh.variables["SHOAL_DEV_WEBHDFS"].split(",")]

    def claim(source: str, number: int) -> Any:
        return peers[number].json("PUT", "RENAME", f"/{bucket}/{source}", f"destination=/{bucket}/{source}-{number}")

    for path in ["file", *(f"folder/{number}" for number in range(5))]:
        web.put(f"/{bucket}/{path}")
    for source in ["file", "folder"]:
        with ThreadPoolExecutor() as pool:
            assert sum(pool.map(claim, [source] * len(peers), range(len(peers)))) == 1
    file, folder = web.names(f"/{bucket}")
    assert file.startswith("file-") and len(web.names(f"/{bucket}/{folder}")) == 5


def test_a_cut_off_upload_leaves_nothing(web: Web, bucket: str) -> None:
    web.put(f"/{bucket}/old", b"old")
    address = urlsplit(web.url)
    for method, op, name in [("PUT", "CREATE", "new"), ("PUT", "CREATE", "old"), ("POST", "APPEND", "old")]:
        target = f"/webhdfs/v1/{bucket}/{name}?op={op}&data=true&overwrite=true&user.name={web.key}"
        for framing in ["Content-Length: 9\r\n\r\nhalf", "Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"]:
            with socket.create_connection((address.hostname, address.port), PATIENCE_SECONDS) as connection:
                connection.sendall(f"{method} {target} HTTP/1.1\r\nHost: {address.netloc}\r\n{framing}".encode())
                connection.shutdown(socket.SHUT_WR)
                assert not connection.makefile("rb").read().startswith(b"HTTP/1.1 2")
    assert (web.names(f"/{bucket}"), web.send("GET", "OPEN", f"/{bucket}/old").content) == (["old"], b"old")


def test_each_key_gets_what_it_may_and_nothing_else(mesh: Mesh, web: Web, bucket: str) -> None:
    def new(name: str, *options: str) -> Web:
        return Web(web.url, mesh.run("key", "new", f"webhdfs-{name}", *options).strip())

    top, own, other = f"/{bucket}", new("own", "--bucket", bucket), new("other", "--bucket", "webhdfs-other")
    reader, wrong = new("reader", "--read-only"), web.key[:-1] + ("a" if web.key[-1] != "a" else "b")
    web.put(f"{top}/file", b"x")
    for client, allowed in [
        (new("admin", "--admin"), READS + CHANGES),
        (new("plain"), READS + CHANGES),
        (own, READS + CHANGES),
        (reader, READS),
        (other, []),
        (Web(web.url, ""), []),
    ]:
        for case in READS + CHANGES:
            method, op, name, query = case
            answer = client.send(method, op, f"{top}/{name}", query.format(top=top))
            assert answer.ok if case in allowed else "AccessControlException" in answer.text, (case, answer.text)
            assert web.key not in answer.text and (not client.key or client.key not in answer.text)
    assert web.names(top) == ["file"]
    assert "AccessControl" in own.refusal("PUT", "RENAME", f"{top}/file", "destination=/webhdfs-other/file")
    assert (own.names("/"), other.names("/"), own.json("GET", "GETHOMEDIRECTORY", "/")) == ([bucket], [], top)
    assert other.json("GET", "GETCONTENTSUMMARY", "/")["fileCount"] == 0
    status = reader.json("GET", "GETFILESTATUS", f"{top}/file")
    assert (status["owner"], status["permission"]) == ("webhdfs-reader", "444")
    refusal = Web(web.url, wrong).refusal("GET", "LISTSTATUS", top)
    assert "HADOOP_USER_NAME" in refusal and wrong not in refusal
    log = wait("the audit log", lambda: "webhdfs-own" in mesh.log("peer-1") and mesh.log("peer-1"))
    assert own.key not in log and wrong not in log


@pytest.mark.slow
def test_a_folder_of_several_pages_is_listed_renamed_and_deleted(web: Web, bucket: str) -> None:
    top = f"/{bucket}"
    # The mesh lists the folder `m/` after these files, and so on a later page.
    files = [f"m-{number:04}" for number in range(1_050)]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(web.put, [f"{top}/old/{name}" for name in [*files, "m/x", "z"]]))
    assert web.json("PUT", "RENAME", f"{top}/old", f"destination={top}/new") and web.names(top) == ["new"]
    assert web.names(f"{top}/new") == ["m", *files, "z"]
    names, remaining = [""], 1
    while remaining:
        batch = web.json("GET", "LISTSTATUS_BATCH", f"{top}/new", f"startAfter={names[-1]}")
        names += [status["pathSuffix"] for status in batch["partialListing"]["FileStatuses"]["FileStatus"]]
        remaining = batch["remainingEntries"]
    assert names[1:] == ["m", *files, "z"]
    assert web.json("DELETE", "DELETE", f"{top}/new", "recursive=true") and web.names(top) == []
