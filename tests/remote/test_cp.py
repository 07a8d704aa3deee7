"""`shoal cp` copies between stores, the mesh and local files, and a second run copies only what has changed."""

from __future__ import annotations

import json
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from faulty_proxy import FaultyProxy, Forward, Request, Response, refuse
from harness import PATIENCE_SECONDS, Shoal, free_port, is_settled, peer, peers, wait
from servers import Minio, Store

FILES = {"a.csv": b"n\n1\n2\n", "empty": b"", "year=2026/b c%20+ü.csv": b"n\n3\n", "_log/.hidden": b"x" * 5000}


def cp(shoal: Shoal, *args: str) -> tuple[int, int]:
    """The numbers of files that were copied, and that were skipped."""
    counts = json.loads(shoal.run("cp", "--json", *args))
    return counts["files"] - counts["skipped"], counts["skipped"]


def complaint(shoal: Shoal, code: int, *args: str) -> str:
    done = shoal.attempt("cp", *args)
    assert done.returncode == code, done.stderr.decode()
    return done.stderr.decode()


def write(root: Path, files: dict[str, bytes]) -> None:
    for name, data in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(data)


def read(root: Path) -> dict[str, bytes]:
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


def test_files_go_through_the_mesh_and_only_changes_go_again(mesh: Shoal, s3: Minio, folder: str) -> None:
    for name, data in FILES.items():
        s3.put(f"{folder}/in/{name}", data)
    s3.put(f"{folder}/in-other/a.csv", b"a neighbour")
    inward, outward = ("-r", s3.url(f"{folder}/in"), "cp/in"), ("-r", "cp/in", s3.url(f"{folder}/out"))
    assert [cp(mesh, *inward), cp(mesh, *outward)] == [(4, 0), (4, 0)]
    assert {name: s3.get(f"{folder}/out/{name}") for name in FILES} == FILES
    assert [cp(mesh, *inward), cp(mesh, *outward)] == [(0, 4), (0, 4)]

    # A source and a copy change, each to the same length.
    s3.put(f"{folder}/in/a.csv", b"n\n7\n8\n")
    s3.put(f"{folder}/out/_log/.hidden", b"y" * 5000)
    mesh.run("rm", "cp/in/empty")
    assert [cp(mesh, *inward), cp(mesh, *outward)] == [(2, 2), (2, 2)]
    assert {name: s3.get(f"{folder}/out/{name}") for name in FILES} == FILES | {"a.csv": b"n\n7\n8\n"}

    assert cp(mesh, s3.url(f"{folder}/in/**/*.csv"), s3.url(f"{folder}/csv/")) == (2, 0)
    assert s3.get(f"{folder}/csv/a.csv") == b"n\n7\n8\n"


@pytest.mark.slow
def test_a_large_file_is_cut_as_put_cuts_it(mesh: Shoal, s3: Minio, folder: str) -> None:
    draw = random.Random(1)
    data = b"".join(b"%d,%s\n" % (n, draw.randbytes(500).hex().encode()) for n in range(40_000))
    s3.put(f"{folder}/large.csv", data)
    mesh.run("put", "-", "cp/put.csv", stdin=data)
    assert cp(mesh, s3.url(f"{folder}/large.csv"), "cp/") == (1, 0)
    put, copied = (json.loads(mesh.run("stat", "--json", f"cp/{name}.csv")) for name in ["put", "large"])
    assert {key for key in put if put[key] != copied[key]} <= {"name", "modified_ms"}
    assert copied["format"] == "csv" and copied["chunks"] > 1
    assert [cp(mesh, "cp/large.csv", s3.url(f"{folder}/back.csv")) for _ in range(2)] == [(1, 0), (0, 1)]
    assert s3.get(f"{folder}/back.csv") == data


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["s3", "azure", "hadoop"])
def test_local_files_need_no_mesh(shoal: Shoal, folder: str, kind: str, request: pytest.FixtureRequest) -> None:
    store: Store = request.getfixturevalue(kind)
    shoal = shoal if kind == "s3" else shoal.given(**store.environment())
    write(shoal.home / "in", FILES)
    up, down = ("-r", "./in", store.url(folder)), ("-r", store.url(folder), "out")
    assert [cp(shoal, *up), cp(shoal, *down), cp(shoal, *up), cp(shoal, *down)] == [(4, 0), (4, 0), (0, 4), (0, 4)]
    assert read(shoal.home / "out") == FILES

    # Neither its length nor its time gives this change away.
    before = (shoal.home / "in/a.csv").stat()
    write(shoal.home, {"in/a.csv": b"n\n7\n8\n", "out/_log/.hidden": b"y" * 5000})
    os.utime(shoal.home / "in/a.csv", ns=(before.st_atime_ns, before.st_mtime_ns))
    assert [cp(shoal, *up), cp(shoal, *down)] == [(1, 3), (2, 2)]
    assert read(shoal.home / "out") == read(shoal.home / "in")


@pytest.mark.slow
def test_the_web_and_file_urls_reach_the_mesh(mesh: Shoal, s3: Minio, proxy: FaultyProxy, tmp_path: Path) -> None:
    s3.put("cp/web.csv", b"n\n1\n", bucket="public")
    assert cp(mesh, f"{proxy.endpoint}/public/cp/web.csv?token=hush", "cp-web/") == (1, 0)
    assert "hush" not in complaint(mesh, 1, f"{proxy.endpoint}/public/cp/none.csv?token=hush", "cp-web/")
    assert cp(mesh, "-r", "cp-web", f"file://{tmp_path}") == (1, 0)
    assert read(tmp_path) == {"web.csv": b"n\n1\n"}
    assert cp(mesh, f"file://{tmp_path}/web.csv", "cp-web/again.csv") == (1, 0)
    assert mesh.rows("FROM 'cp-web/*.csv'") == [(1,), (1,)]


@pytest.mark.slow
def test_a_failed_file_is_named_and_the_next_run_makes_it_up(
    mesh: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    for name in "abc":
        s3.put(f"{folder}/{name}", name.encode())
    url = s3.url(folder)
    proxy.inject(refuse(403, "AccessDenied"), when=lambda request: request.path.endswith(f"{folder}/b"))
    said = complaint(mesh, 1, "-r", url, "cp/failed")
    assert f"{url}/b" in said and "1 of 3" in said
    proxy.reset()
    assert cp(mesh, "-r", url, "cp/failed") == (1, 2)

    assert "-r" in complaint(mesh, 1, url, "cp/x")
    assert "no file" in complaint(mesh, 1, "-r", f"{url}/none", "cp/x")
    assert "slash" in complaint(mesh, 2, f"{url}/*", "cp/x")
    assert "copied itself" in complaint(mesh, 2, "-r", url, url)
    assert "only be a source" in complaint(mesh, 2, f"{url}/a", f"{proxy.endpoint}/public/a")
    assert "within the mesh" in complaint(mesh, 2, f"{url}/a", "cp/x", "--if-absent")


@pytest.mark.slow
def test_all_peers_copy_and_the_files_of_a_dead_one_go_to_others(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, folder: str
) -> None:
    names = [f"{n:02}.txt" for n in range(6)]
    for name in names:
        s3.put(f"{folder}/{name}", name.encode())
    held: list[str] = []
    release = threading.Event()

    def hold(request: Request, forward: Forward) -> Response:
        held.append(request.path)
        release.wait(PATIENCE_SECONDS)
        return forward(request)

    with peers(shoal, 3, "--allow-remote") as started, ThreadPoolExecutor() as pool:
        proxy.inject(hold, when=lambda request: request.reads)
        copying = pool.submit(cp, started[0].shoal, "-r", s3.url(folder), "b")
        try:
            wait("all files to be under way", lambda: len(held) == len(names))
            started[2].process.kill()
            wait("its two files to start again", lambda: len(held) == len(names) + 2)
        finally:
            release.set()
        assert copying.result() == (len(names), 0)
        assert started[1].shoal.run("cat", "b/*") == "".join(names)


@pytest.mark.slow
def test_only_peers_that_may_reach_a_url_copy_it(shoal: Shoal, s3: Minio, folder: str) -> None:
    for n in range(6):
        s3.put(f"{folder}/{n}", b"x")
    address = f"127.0.0.1:{free_port()}"
    with ExitStack() as stack:
        allowed = stack.enter_context(peer(shoal, "allowed", "--listen", address, "--new", "--allow-remote"))
        other = stack.enter_context(peer(shoal, "other", "--listen", "127.0.0.1:0", "--join", address))
        wait("one mesh", lambda: is_settled(allowed, 2) and is_settled(other, 2))
        assert cp(allowed.shoal, "-r", s3.url(folder), "b") == (6, 0)
        assert "--allow-remote" in complaint(other.shoal, 1, "-r", s3.url(folder), "c")
        assert "--allow-remote" in complaint(other.shoal, 1, "b/0", s3.url(f"{folder}/back"))
