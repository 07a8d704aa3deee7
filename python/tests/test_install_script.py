"""`deploy/install.sh` installs the binary of a release, or changes nothing and says why."""

from __future__ import annotations

import hashlib
import io
import os
import platform
import subprocess
import tarfile
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from .conftest import PATIENCE_SECONDS, need

SCRIPT = Path(__file__).parents[2] / "deploy/install.sh"
NAME = f"shoal-1.2.3-{platform.machine()}-linux"
BINARY = b"#!/bin/sh\necho shoal 1.2.3\n"

#: All that the script may need, but for curl or wget.
TOOLS = ["cat", "chmod", "cmp", "mkdir", "mktemp", "mv", "rm", "sha256sum", "uname"]


@dataclass
class Machine:
    """A home, a folder with a release, and a PATH with few programs."""

    home: Path
    release: Path
    tools: Path

    @property
    def command(self) -> Path:
        return self.home / ".local/bin/shoal"

    def publish(self, files: dict[str, bytes]) -> None:
        for name, content in files.items():
            (self.release / name).write_bytes(content)
        sums = [f"{hashlib.sha256(content).hexdigest()}  {name}\n" for name, content in files.items()]
        (self.release / "SHA256SUMS").write_text("".join(sums))

    def add_tool(self, name: str) -> None:
        (self.tools / name).symlink_to(need(name))

    def fake_tool(self, name: str, script: str) -> None:
        (self.tools / name).unlink(missing_ok=True)
        (self.tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.tools / name).chmod(0o755)

    def attempt(self, *args: str | Path, path: Path | None = None) -> subprocess.CompletedProcess[str]:
        variables = {"HOME": str(self.home), "PATH": f"{self.tools}:{path}" if path else str(self.tools)}
        return subprocess.run(
            ["/bin/sh", SCRIPT, *args],
            env=variables,
            cwd=self.home,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def install(self, *args: str | Path, path: Path | None = None) -> str:
        done = self.attempt(*args, path=path)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    def error(self, release: str | Path) -> str:
        """The message of an installation that must fail, and leave the old command as it is."""
        self.command.parent.mkdir(parents=True, exist_ok=True)
        self.command.write_text("old")
        done = self.attempt(release)
        assert (done.returncode, done.stdout) == (1, "")
        assert os.listdir(self.command.parent) == ["shoal"] and self.command.read_text() == "old"
        assert "\nhint: " in done.stderr
        return done.stderr


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    made = Machine(tmp_path / "my home", tmp_path / "a release", tmp_path / "tools")
    for folder in (made.home, made.release, made.tools):
        folder.mkdir()
    for tool in TOOLS:
        made.add_tool(tool)
    made.publish({"shoal-1.2.3-other-linux": b"other", NAME: BINARY, "shoal-1.2.3-py3-none-any.whl": b"wheel"})
    return made


class RedirectingHandler(SimpleHTTPRequestHandler):
    """Sends requests for /latest/ on to the files, as the sites of releases do."""

    def do_GET(self) -> None:
        if not self.path.startswith("/latest/"):
            return super().do_GET()
        self.send_response(302)
        self.send_header("Location", self.path.removeprefix("/latest"))
        self.end_headers()


@pytest.fixture
def url(machine: Machine) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(RedirectingHandler, directory=str(machine.release))) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"http://127.0.0.1:{server.server_port}/latest/"
        server.shutdown()


def test_the_binary_for_this_machine_is_installed_from_a_folder(machine: Machine) -> None:
    said = machine.install(machine.release, path=machine.command.parent)
    assert said == f"installed shoal 1.2.3 as {machine.command}\n"
    assert subprocess.check_output([machine.command]) == b"shoal 1.2.3\n"
    assert os.listdir(machine.command.parent) == ["shoal"]


def test_the_manual_is_installed_beside_the_command_unless_it_is_damaged(machine: Machine) -> None:
    packed, name = io.BytesIO(), "shoal-1.2.3-manual.tar.gz"
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.addfile(tarfile.TarInfo("shoal-1.2.3/docs/README.md"))
    machine.add_tool("tar")
    machine.add_tool("gzip")
    machine.publish({NAME: BINARY, name: packed.getvalue()})
    index = machine.home / ".local/share/doc/shoal/docs/README.md"
    assert f"its manual begins at {index}\n" in machine.install(machine.release) and index.is_file()
    (machine.release / name).write_bytes(b"damaged")
    assert "note: the manual was not installed" in machine.install(machine.release) and index.is_file()


@pytest.mark.parametrize("tool", ["curl", "wget"])
def test_it_is_installed_from_a_url_unless_it_is_missing_there(machine: Machine, url: str, tool: str) -> None:
    assert "neither curl nor wget" in machine.error(url)
    machine.add_tool(tool)
    machine.install(url)
    assert machine.command.read_bytes() == BINARY
    (machine.release / NAME).unlink()
    assert f"cannot read {url}{NAME}" in machine.error(url)


def test_a_command_that_the_shell_would_not_find_is_pointed_out(machine: Machine) -> None:
    folder = machine.home / "opt/bin"
    assert f"{folder} is not on PATH" in machine.install("--dir", "opt/bin/", "../a release")
    machine.fake_tool("shoal", "")
    assert f"{machine.tools}/shoal comes before it" in machine.install(machine.release, f"--dir={folder}", path=folder)


def test_another_release_comes_with_the_step_for_its_peers(machine: Machine) -> None:
    machine.install(machine.release)
    assert "stop all peers" not in machine.install(machine.release)
    machine.publish({NAME: BINARY.replace(b"1.2.3", b"1.3.0")})
    assert "it replaces shoal 1.2.3; stop all peers" in machine.install(machine.release)


def test_a_running_binary_is_replaced_and_goes_on(machine: Machine) -> None:
    machine.publish({NAME: Path(need("bash")).read_bytes()})
    machine.install(machine.release)
    pipe = subprocess.PIPE
    with subprocess.Popen([machine.command, "-c", 'read -r it; echo "$it"'], stdin=pipe, stdout=pipe) as running:
        machine.publish({NAME: BINARY})
        machine.install(machine.release)
        assert machine.command.read_bytes() == BINARY
        assert running.communicate(b"alive\n")[0] == b"alive\n"


def test_a_binary_with_a_wrong_sum_is_neither_run_nor_installed(machine: Machine) -> None:
    (machine.release / NAME).write_text("#!/bin/sh\n: >ran\n")
    assert f"SHA256SUMS says {hashlib.sha256(BINARY).hexdigest()}" in machine.error(machine.release)
    assert not (machine.home / "ran").exists()


@pytest.mark.parametrize("name", ["SHA256SUMS", NAME])
def test_a_missing_file_is_named(machine: Machine, name: str) -> None:
    (machine.release / name).unlink()
    assert f"cannot read {machine.release / name}" in machine.error(machine.release)


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({"shoal-1.2.3-other-linux": BINARY}, f"no binary for {platform.machine()} Linux"),
        ({NAME: BINARY, NAME.replace("1.2.3", "1.2.4"): BINARY}, "lists both"),
        ({NAME: b"#!/bin/sh\nexit 1\n"}, "does not run"),
    ],
    ids=["another architecture", "two versions", "a binary that fails"],
)
def test_a_release_without_one_working_binary_is_refused(machine: Machine, files: dict[str, bytes], words: str) -> None:
    machine.publish(files)
    assert words in machine.error(machine.release)


@pytest.mark.parametrize(
    ("tool", "script", "words"),
    [("uname", "echo Darwin", "this is Darwin"), ("ldd", "echo 'musl libc (x86_64)' >&2; exit 1", "has musl")],
    ids=["macOS", "musl"],
)
def test_another_system_is_refused(machine: Machine, tool: str, script: str, words: str) -> None:
    machine.fake_tool(tool, script)
    assert words in machine.error(machine.release)


def test_a_curl_that_may_write_to_no_file_is_enough(machine: Machine, url: str) -> None:
    machine.fake_tool("curl", f'[ -p /dev/stdout ] && exec {need("curl")} "$@"')
    machine.install(url)
    assert machine.command.read_bytes() == BINARY


@pytest.mark.parametrize(
    ("tool", "script", "words"),
    [("cat", '[ $# != 0 ] && exec {cat} "$@"', "make room"), ("chmod", "", "lets no program run")],
    ids=["full", "noexec"],
)
def test_a_fault_of_the_disk_is_not_blamed_on_the_release(machine: Machine, tool: str, script: str, words: str) -> None:
    machine.fake_tool(tool, script.format(cat=need("cat")))
    assert words in machine.error(machine.release)


def test_sums_are_read_as_windows_writes_them(machine: Machine) -> None:
    (machine.release / "SHA256SUMS").write_text(f"{hashlib.sha256(BINARY).hexdigest()} *{NAME}\r\n")
    machine.install(machine.release)


def test_a_web_page_is_not_taken_for_a_release_without_a_binary(machine: Machine) -> None:
    (machine.release / "SHA256SUMS").write_text("<html>Please log in</html>")
    assert "holds no checksums" in machine.error(machine.release)


@pytest.mark.parametrize("folder", ["~/bin", "./bin"])
def test_a_folder_is_understood_as_a_shell_would(machine: Machine, folder: str) -> None:
    said = machine.install(machine.release, f"--dir={folder}", path=machine.home / "bin")
    assert said == f"installed shoal 1.2.3 as {machine.home}/bin/shoal\n"


@pytest.mark.parametrize("args", [[], ["a", "b"], ["a", "--dir"], ["a", "--force"]], ids=str)
def test_wrong_arguments_get_the_usage(machine: Machine, args: list[str]) -> None:
    done = machine.attempt(*args)
    assert done.returncode == 2 and "Usage:" in done.stderr
    assert not os.listdir(machine.home)
