"""Each feature of the client works from Windows."""

import concurrent.futures
import importlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
import zipfile
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
import shoal


class Echo:
    def echo(self, value: Any) -> Any:
        print("größer → 1")
        return value

    def sleep(self) -> None:
        time.sleep(60)


def test_sql_reads_frames_and_uploaded_files(mesh: shoal.Mesh) -> None:
    file = Path("größe.csv").absolute()
    file.write_text("name,n\n→,1\nb,2\n", "utf-8")
    mesh.put(file, "files/")
    mesh.put(file, table="files.sizes")
    query = "SELECT s.name FROM files.sizes s JOIN 'files/größe.csv' USING (n) JOIN frame USING (n)"
    assert mesh.sql(query, tables={"frame": pa.table({"n": [1]})}).rows() == [("→",)]
    content = file.read_bytes()
    file.write_bytes(b"old")
    mesh.get("files/größe.csv", Path.cwd())
    assert file.read_bytes() == content
    now = datetime.now(UTC)
    assert mesh.sql("SELECT $1", params=[now]).rows() == [(now,)]
    assert "größe.csv" in str(mesh.ls("files/"))


def test_streams_take_and_give_rows(mesh: shoal.Mesh) -> None:
    mesh.sql("CREATE SOURCE live.events (n BIGINT)")
    mesh.append("live.events", [{"n": 1}, {"n": 2}])
    assert mesh.sql("SELECT sum(n) FROM live.events").rows() == [(3,)]


def test_sql_without_a_mesh_is_refused_with_a_remedy() -> None:
    with pytest.raises(shoal.Error, match="(?s)does not run on Windows.*mesh.put"):
        shoal.sql("SELECT 1").rows()


def test_a_script_finds_the_login_and_prints_a_table_into_a_pipe() -> None:
    login = Path(".config/shoal/login.json")
    login.parent.mkdir(parents=True)
    # PowerShell 5 writes files in this encoding.
    login.write_text(json.dumps({"peers": [os.environ["SHOAL_PEER"]], "key": None, "trust": "system"}), "utf-16")
    Path("main.py").write_text(
        "import shoal\nfrom os import sep\nmesh = shoal.connect()\n"
        "print(mesh.sql('SELECT $1 AS s', params=[mesh.submit(lambda: sep).result()]))"
    )
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("SHOAL", "HOME", "XDG"))}
    variables.update(USERPROFILE=os.getcwd(), PYTHONIOENCODING="cp1252")
    assert b"| / |" in subprocess.check_output([sys.executable, "main.py"], env=variables)


def test_actors_exchange_large_values_and_print(mesh: shoal.Mesh, capsys: pytest.CaptureFixture[str]) -> None:
    large = os.urandom(8 << 20)
    with mesh.actor(Echo) as actor:
        assert actor.echo(large).result() == large
    named = mesh.named_actor(Echo, "actors/echo")
    assert [named.echo(n).result() for n in range(3)] == [0, 1, 2]
    assert capsys.readouterr().err.count("größer → 1") == 4


def test_a_peer_is_reached_over_tls_with_a_key() -> None:
    address = json.loads(os.environ["SECURE_PEER"])["faces"]["https"].removeprefix("https://")
    mesh = shoal.connect(f"https://{address}", key=os.environ["SECURE_KEY"], pin=os.environ["SECURE_PIN"])
    large = os.urandom(4 << 20)
    assert mesh.sql("SELECT 1").rows() == [(1,)]
    with mesh.actor(Echo) as actor:
        assert actor.echo(large).result() == large


def test_a_killed_process_is_reported(mesh: shoal.Mesh) -> None:
    with pytest.raises(shoal.Error, match="signal 9"):
        mesh.submit(lambda: os.kill(os.getpid(), 9)).result()


def test_joblib_dask_and_executors_run_on_the_peers(mesh: shoal.Mesh) -> None:
    import dask.array
    import joblib

    with mesh.joblib():
        assert joblib.Parallel()(joblib.delayed(os.path.join)(Path("a"), name) for name in "bc") == ["a/b", "a/c"]
    with mesh.dask():
        assert dask.delayed(os.path.join)(Path("a"), "b").compute() == "a/b"
        assert dask.array.arange(1000, chunks=250).sum().compute() == 499_500
    with mesh.executor() as executor:
        calls = [executor.submit(abs, -n) for n in range(50)]
        assert sorted(call.result() for call in shoal.as_completed(calls)) == list(range(50))


def test_ctrl_c_and_timeouts_end_a_wait(mesh: shoal.Mesh) -> None:
    actor = mesh.actor(Echo)
    for call in (mesh.submit(time.sleep, 60), actor.sleep()):
        for wait in (call.result, call.exception, lambda timeout, call=call: next(shoal.as_completed([call], timeout))):
            with pytest.raises(concurrent.futures.TimeoutError):
                wait(0.3)
            with pytest.raises(KeyboardInterrupt):
                threading.Timer(0.1, signal.raise_signal, [signal.SIGINT]).start()
                wait(None)
            assert not call.done()
        call.cancel()
    shoal.Actor.kill(actor)


def test_packages_are_the_wheels_for_linux(mesh: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    def write_wheel(name: str, version: str, tag: str, files: dict[str, str], requires: str = "") -> None:
        info = f"{name}-{version}.dist-info"
        with zipfile.ZipFile(f"{name}-{version}-py3-none-{tag}.whl", "w") as wheel:
            wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{requires}")
            wheel.writestr(f"{info}/WHEEL", f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-{tag}\n")
            for file, text in {**files, f"{info}/RECORD": ""}.items():
                wheel.writestr(file, text)

    # These two lead to the peers' own copies, so that the test needs no index.
    installed = mesh.submit(lambda: str(Path(pa.__file__).parents[1])).result()
    for name in ("cloudpickle", "pyarrow"):
        write_wheel(name, importlib.import_module(name).__version__, "any", {f"{name}.pth": installed})
    needs = "Requires-Dist: native; sys_platform == 'linux'\nRequires-Dist: missing; os_name == 'nt'\n"
    write_wheel("herring", "1", "any", {}, needs)
    for tag in ("win_amd64", "manylinux2014_x86_64"):
        write_wheel("native", "1", tag, {"native.py": f"TAG = {tag!r}"})
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", ".")
    monkeypatch.setenv("XDG_CACHE_HOME", os.path.abspath("cache"))
    session = shoal.connect(packages=[Path("herring-1-py3-none-any.whl")])
    assert session.submit(lambda: importlib.import_module("native").TAG).result() == "manylinux2014_x86_64"
