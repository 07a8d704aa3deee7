"""Packages go along: the client pins them, the mesh carries them, and each peer installs them once."""

from __future__ import annotations

import hashlib
import importlib
import importlib.util
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pyarrow as pa
import pytest

import shoal
from shoal._calls.pinning import PinningError, pin, split
from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh, wait
from .secure_mesh import Peer, attempt
from .wheels import write_link_wheel, write_project, write_wheel


@pytest.fixture(autouse=True)
def index(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The only place where pip finds wheels."""
    index = folder / "index"
    index.mkdir()
    for name in ("cloudpickle", "pyarrow"):
        write_link_wheel(index, name)
    write_wheel(index, "herring", "1.0")
    write_wheel(index, "herring", "2.0", requires="krill")
    write_wheel(index, "krill", "3.0")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(index))
    monkeypatch.setenv("XDG_CACHE_HOME", str(folder / "cache"))
    # The default directory, so that commands use local files until a peer starts there.
    Path(os.environ["XDG_DATA_HOME"], "shoal").symlink_to(folder / "peer")
    Path("once.txt").write_text("once\n")
    return index


@contextmanager
def start_peer(name: str = "peer", *options: str, **variables: str) -> Iterator[Peer]:
    """Starts a peer, or starts it again. Commands ask the one with the default name."""
    home = Path(name).absolute()
    (home / "peer.json").unlink(missing_ok=True)
    line = [command(), "up", "--dir", name, "--name", name, "--allow-exec", "--no-mdns", "--parent", str(os.getpid())]
    line += ["--listen", "127.0.0.1:0", "--gateway", "127.0.0.1:0", *options]
    variables = {"PATH": os.environ["PATH"], "SHOAL_SECRET": "the secret of a mesh under test", **variables}
    with subprocess.Popen(line, env=variables) as process:
        try:
            wait("the start of a peer", (home / "peer.json").exists)
            told = json.loads((home / "peer.json").read_text())
            peer = Peer(home, process, told["gateway"], "", told["listen"][0])
            wait("a layout", lambda: json.loads(peer.run("status", "--json"))["layout"])
            yield peer
        finally:
            process.kill()


def cli(*args: str, code: int = 0) -> str:
    """What the command prints: its output, or its error if that is expected."""
    done = subprocess.run([command(), *args], capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
    assert done.returncode == code, done.stderr
    return (done.stderr if code else done.stdout).strip()


def run(packages: str, program: str, *options: str, code: int = 0) -> str:
    return cli("run", "--packages", packages, "--each", "once.txt", *options, f"{program} # {{}}", code=code)


def environment(lock: str) -> Path:
    return Path("peer/programs-environments", Path(lock).stem)


def pinned(*wanted: str, also: tuple[str, ...] = ()) -> list[str]:
    return [Path(file).name.partition("-py3")[0] for file in pin(wanted, also)[1][:-1]]


def path_with(program: str, script: str) -> str:
    """A PATH on which this script comes first."""
    path = Path("bin", program).absolute()
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return f"{path.parent}:{os.environ['PATH']}"


def test_two_programs_use_two_versions_at_once_and_see_nothing_else(index: Path) -> None:
    def look() -> tuple[str, list[str]]:
        others = [name for name in ("krill", "pytest") if importlib.util.find_spec(name)]
        return importlib.import_module("herring").VERSION, others

    with start_peer():
        Path("requirements.txt").write_text("# The old one.\nherring>=1,<2\n")
        old, new = shoal.connect(packages="requirements.txt"), shoal.connect(packages=["herring"])
        for _ in range(2):
            calls = [old.submit(look), new.submit(look)]
            assert [its.result(PATIENCE_SECONDS) for its in calls] == [("1.0", []), ("2.0", ["krill"])]
        with pytest.raises(shoal.Error, match="no module 'pytest'") as missing:
            new.submit(lambda: pytest.__name__).result(PATIENCE_SECONDS)
        assert "packages=" in missing.value.hint

        # The next program fetches and stores nothing.
        stored = new.ls("shoal-packages/")
        for wheel in index.glob("*.whl"):
            wheel.unlink()
        again = shoal.connect(packages=["herring"])
        assert again.ls("shoal-packages/") == stored and len(stored) == 7
        assert again.map(lambda _: {"version": [look()[0]]}, pa.table({"n": [1]})).rows() == [("2.0",)]


def test_a_peer_that_is_killed_while_it_installs_begins_again_and_then_keeps_the_environment(folder: Path) -> None:
    note = folder / "installer"
    stuck = path_with("uv", f"touch half; echo $$ > {note}; exec sleep 600")
    with start_peer(PATH=stuck) as peer:
        lock = cli("packages", "herring")
        job = run(lock, "herring", "--detach")
        installer = wait("the installer", lambda: note.exists() and note.read_text().strip())
        wait("the reason", lambda: "to install packages" in cli("job", "why", job))
        cli("job", "cancel", job)
        assert (environment(lock) / "half").exists()
        peer.kill()
        wait("the end of the installer", lambda: not Path("/proc", installer, "cwd").exists())
    with start_peer():
        assert run(lock, "herring; krill") == "herring 2.0\nkrill 3.0"
        assert not (environment(lock) / "half").exists()
    with start_peer(PATH=stuck):
        assert run("herring", "herring") == "herring 2.0"


def test_requirements_are_split_only_between_each_other() -> None:
    draw = random.Random(7)
    parts = [["a", "b-c", "./d.whl", "3to2"], ["", "[x]", "[x, y]"], ["", "==1", ">=1,<2", "~=1.1, !=1.3"]]
    parts.append(["", "; os_name in 'posix,nt'", '; os_name in "posix,nt"'])
    for _ in range(500):
        wanted = ["".join(map(draw.choice, parts)) for _ in range(draw.randint(1, 4))]
        assert split(draw.choice([",", ", "]).join(wanted)) == wanted


@pytest.mark.slow
def test_installed_versions_are_preferred_unless_others_are_asked_for(
    index: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write_wheel(index, "pyarrow", "999")
    write_wheel(index, "cloudpickle", "999")
    assert pinned("cloudpickle>900", "pyarrow") == ["cloudpickle-999", f"pyarrow-{pa.__version__}"]
    assert "the peers get cloudpickle 999" in capsys.readouterr().err


@pytest.mark.slow
def test_a_file_with_hashes_is_followed_and_a_wheel_that_was_built_again_is_noticed(folder: Path, index: Path) -> None:
    digest = hashlib.sha256(write_wheel(index, "krill", "3.0").read_bytes()).hexdigest()
    Path("hashed.txt").write_text(f"krill==3.0 \\\n  --hash=sha256:{digest}\n")
    assert pinned("hashed.txt", also=("pyarrow",)) == ["krill-3.0", f"pyarrow-{pa.__version__}"]
    first, second = (pin([str(write_wheel(folder, "own", "1", {"own.py": text}))]) for text in ("a = 1", "a = 2"))
    assert first != second


@pytest.mark.slow
def test_what_cannot_be_pinned_is_refused_at_once() -> None:
    for packages, said in [("nothing", "No matching distribution"), ("lost.txt", "cannot read"), ("-U", "no package")]:
        with pytest.raises(shoal.Error, match=said):
            shoal.connect(packages=[packages])
        assert said in cli("packages", "--", packages, code=1)


@pytest.mark.slow
def test_packages_work_without_a_mesh_and_on_three_peers(peers: LocalMesh) -> None:
    assert run("herring<2,krill", "herring; krill") == "herring 1.0\nkrill 3.0"
    for address in (None, peers.gateways[0]):
        session = shoal.connect(address, python=sys.executable, packages=["krill"])
        assert session.submit(lambda: importlib.import_module("krill").VERSION).result(PATIENCE_SECONDS) == "3.0"


@pytest.mark.slow
def test_idle_environments_are_evicted_beyond_the_budget_and_one_in_use_stays(folder: Path, index: Path) -> None:
    for name in "abcd":
        write_wheel(index, name, "1", {f"{name}.py": "#" * 300_000})
    with start_peer("peer", "--slots", "2", SHOAL_PACKAGES_MIB="1"):
        busy, older, newer, last = locks = [cli("packages", name) for name in "abcd"]
        run(busy, f"touch {folder}/begun; sleep 600", "--detach")
        wait("the program", Path("begun").exists)
        run(older, "true")
        run(newer, "true")
        for used, lock in enumerate([busy, older, newer], int(time.time()) - 3600):
            os.utime(environment(lock) / "complete.json", (used, used))
        run(last, "true")
        assert [environment(lock).exists() for lock in locks] == [True, False, True, True]
        run(older, "python3 -m b")


@pytest.mark.slow
def test_a_peer_without_that_python_gets_no_tasks() -> None:
    path_with("python3", "exit 1")
    with start_peer(PATH=path_with("python{}.{}".format(*sys.version_info), "exit 1")) as peer:
        assert "which the peer lacks" in run("krill", "krill", code=1)
        job = run("krill", "krill", "--detach")
        wait("the reason", lambda: "which the peer lacks" in cli("job", "why", job))
        with start_peer("other", "--join", peer.listen):
            cli("job", "watch", job)
            Path("once.txt").write_text("again\n" * 8)
            assert run("krill", "krill").splitlines() == ["krill 3.0"] * 8


@pytest.mark.slow
def test_changed_missing_and_foreign_files_are_not_installed(index: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with start_peer():
        mesh, lock = shoal.connect(), cli("packages", "krill")
        [wheel] = [its.name for its in mesh.ls("shoal-packages/") if its.name != lock]
        mesh.put("once.txt", wheel)
        assert f"'{wheel}' has changed" in run(lock, "krill", code=1)
        assert not environment(lock).exists()

        Path("outside").write_bytes((mesh.get(lock) or b"").replace(b'"krill', b'"../krill'))
        digest = hashlib.sha256(Path("outside").read_bytes()).hexdigest()
        for name, said in [(digest, "is no lock file"), ("0" * 64, "has changed")]:
            assert said in run(mesh.put("outside", f"shoal-packages/{name}.lock").name, "true", code=1)
        assert "is not stored" in run(f"shoal-packages/{'1' * 64}.lock", "true", code=1)

        write_wheel(index, "native", "1", platform="manylinux_2_17_s390x")
        monkeypatch.setenv("SHOAL_PACKAGES_PLATFORM", "manylinux_2_28_s390x")
        advised = run("native", "native", code=1).partition("SHOAL_PACKAGES_PLATFORM=")[2].split()[0]
        write_wheel(index, "native", "1", platform=f"manylinux_2_17_{os.uname().machine}")
        monkeypatch.setenv("SHOAL_PACKAGES_PLATFORM", advised)
        assert run("native", "native") == "native 1"


@pytest.mark.slow
def test_a_key_for_one_bucket_keeps_its_packages_to_itself_unless_it_shares_them(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with start_peer() as peer:
        of_owner = cli("packages", "herring")
        monkeypatch.setenv("SHOAL_KEY", peer.new_key("narrow", "--bucket", "lab", "--exec"))
        own = cli("packages", "krill")
        assert own.startswith("_shoal-scratch/lab/")
        assert run("krill", "krill") == "krill 3.0"
        assert "has no access" in run(of_owner, "herring", code=1)
        assert shoal.connect(packages=["krill"]).submit(shutil.which, "krill").result(PATIENCE_SECONDS)
        assert not peer.run("ls", "lab/")

        shared = cli("packages", "--bucket", "lab", "krill")
        monkeypatch.setenv("SHOAL_KEY", peer.new_key("reader", "--bucket", "lab", "--exec", "--read-only"))
        assert "has no access" in run(own, "krill", code=1)
        assert run(shared, "krill") == "krill 3.0"


@pytest.mark.slow
def test_the_variables_and_included_files_of_requirements_count(index: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("varying.txt").write_text("herring==${RELEASE}\n", "utf-16")
    for release in ("1.0", "2.0"):
        monkeypatch.setenv("RELEASE", release)
        assert pinned("varying.txt")[0] == f"herring-{release}"
    digest = hashlib.sha256(write_wheel(index, "krill", "3.0").read_bytes()).hexdigest()
    Path("hashed.txt").write_text(f"krill==3.0 --hash=sha256:{digest}\n")
    Path("outer.txt").write_text("-r hashed.txt\n")
    assert pinned("outer.txt", also=("pyarrow",)) == ["krill-3.0", f"pyarrow-{pa.__version__}"]


@pytest.mark.slow
def test_a_project_is_not_left_out_or_taken_from_the_index(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_project(folder / "krill", "0.1")
    session = shoal.connect(packages=Path("krill"))
    assert session.submit(lambda: importlib.import_module("krill").VERSION).result(PATIENCE_SECONDS) == "0.1"
    monkeypatch.chdir("krill")
    with pytest.raises(PinningError, match="is no requirements file"):
        pinned("pyproject.toml")
    assert pinned("./") == ["krill-0.1"]
    monkeypatch.setenv("SHOAL_PACKAGES_PLATFORM", "manylinux_2_28_s390x")
    with pytest.raises(PinningError, match="a wheel is needed of: krill"):
        pinned("./")


@pytest.mark.slow
def test_the_python_path_of_a_peer_hides_no_package(folder: Path) -> None:
    Path("krill.py").write_text("def main(): print('of the peer')")
    with start_peer("peer", "--pass-env", "PYTHONPATH", PYTHONPATH=str(folder)):
        assert run("krill", "krill") == "krill 3.0"


@pytest.mark.slow
def test_a_lock_file_without_a_mesh_outlasts_the_cache() -> None:
    lock = cli("packages", "--local", "krill")
    cache, files = pin(["krill"])
    for path in cache.iterdir():
        os.utime(path, (1, 1))
    pin(["herring<2"])
    assert not (cache / files[0]).exists()
    assert run(lock, "krill") == "krill 3.0"


@pytest.mark.slow
def test_a_peer_removes_environments_and_downloads_that_were_unused_for_a_month(folder: Path) -> None:
    cache = Path("peer/programs-cache")
    with start_peer():
        old, recent = cli("packages", "krill"), cli("packages", "herring")
        run(old, "true")
        run(recent, "cd $SHOAL_CACHE; mkdir old read; echo | tee old/a read/a read/b")
    (cache / "link").symlink_to(folder / "index")
    for path in [environment(old) / "complete.json", *cache.rglob("*")]:
        os.utime(path, (1, 1), follow_symlinks=False)
    (cache / "read/a").read_bytes()
    records_reads = (cache / "read/a").stat().st_atime > 1
    with start_peer():
        wait("the environment's removal", lambda: not environment(old).exists())
        wait("the download's removal", lambda: (cache / "old").exists() != records_reads)
        assert environment(recent).exists()
        assert run(old, "krill; cd $SHOAL_CACHE; ls -d link read/*") == "krill 3.0\nlink\nread/a\nread/b"


@pytest.mark.slow
@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_job_is_taken_over_while_the_peers_install(folder: Path, fault: signal.Signals) -> None:
    gate = f"echo >> {folder}/begun; until [ -e {folder}/open ]; do sleep 0.2; done"
    path = path_with("python3", f'[ "$4" != install ] || {{ {gate}; }}\nexec {sys.executable} "$@"')
    Path("begun").touch()
    with (
        start_peer(PATH=path) as first,
        start_peer("second", "--join", first.listen, PATH=path) as second,
        start_peer("third", "--join", first.listen, PATH=path),
    ):

        def is_formed() -> bool:
            layout = json.loads(cli("status", "--json"))["layout"]
            return len(layout["members"]) == 3 and not layout["joint"]

        wait("three members", is_formed)
        job = run("krill", "krill", "--detach", "--output", "out/")
        wait("three installers", lambda: Path("begun").read_text() == "\n" * 3)
        first.process.send_signal(fault)

        def installers() -> list[str]:
            said = attempt("job", "why", job, SHOAL_DIR=str(second.folder)).stdout
            return [name for name in ("peer", "second", "third") if f"{name} to install packages" in said]

        wait("the takeover", lambda: installers() == ["second", "third"])
        Path("open").touch()
        second.run("job", "watch", job)
        assert second.run("sql", "--format", "csv", "SELECT * FROM 'out/'").splitlines()[1:] == ["krill 3.0"]
        assert Path("begun").read_text() == "\n" * 3


@pytest.mark.slow
def test_the_packages_of_a_stored_function_last_and_reach_its_callers(monkeypatch: pytest.MonkeyPatch) -> None:
    def release(_: int) -> str:
        return str(importlib.import_module("krill").VERSION)

    create = "CREATE FUNCTION lab.other(x INT) RETURNS INT LANGUAGE python PACKAGES '{}' AS $$return x$$"
    with start_peer() as peer:
        of_owner = cli("packages", "krill")
        monkeypatch.setenv("SHOAL_KEY", peer.new_key("author", "--bucket", "lab", "--exec"))
        author = shoal.connect(packages=["krill"])
        author.register(release)
        author.register(release, "lab.release")
        assert author.sql("SELECT release(1)").rows() == [("3.0",)]
        [temporary] = [name for name in peer.run("ls", "_shoal-scratch/").split() if name.endswith(".lock")]
        for lock, said in [(temporary, "expires"), (of_owner, "no access"), (f"lab/{'1' * 64}.lock", "is not stored")]:
            assert said in cli("sql", create.format(lock), code=1)

        peer.run("key", "rm", "author")
        peer.run("rm", temporary)
        (environment(temporary) / "complete.json").unlink()
        monkeypatch.setenv("SHOAL_KEY", peer.new_key("caller", "--bucket", "lab", "--exec", "--read-only"))
        assert shoal.connect().sql("SELECT lab.release(1)").rows() == [("3.0",)]


@pytest.mark.slow
def test_each_function_of_a_query_has_its_own_packages() -> None:
    def version() -> str:
        from importlib.metadata import version

        return version("herring")

    with start_peer("peer", "--new") as peer:
        shoal.connect(peer.gateway).register(version, "sea.old", packages=["herring==1.0"])
        lock = cli("packages", "pyarrow", "herring==2.0")
        source = "from importlib.metadata import version; return version('herring')"
        cli("sql", f"CREATE FUNCTION sea.new() RETURNS TEXT LANGUAGE python PACKAGES '{lock}' AS $${source}$$")
        assert "1.0 2.0" in cli("sql", "SELECT sea.old() || ' ' || sea.new()")
