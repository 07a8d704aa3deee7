"""`pip install ./python/client` installs the whole package, without Rust and without the command."""

from __future__ import annotations

import os
import site
import subprocess
import sys
import tomllib
import venv
from importlib.metadata import distributions
from pathlib import Path
from typing import Any

import pytest

from shoal._transport.process import command

from .conftest import PATIENCE_SECONDS, LocalMesh

PYTHON = Path(__file__).parents[1]


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The packages of a new environment with the client. It borrows pip, pyarrow and cloudpickle from this one."""
    folder = tmp_path_factory.mktemp("client")
    venv.create(folder, symlinks=True)
    [packages] = folder.glob("lib/*/site-packages")
    (packages / "borrowed.pth").write_text("\n".join(site.getsitepackages()))
    pip = [f"{folder}/bin/python", "-m", "pip", "install", "--quiet", "--no-compile", "--no-deps", f"{PYTHON}/client"]
    # With an empty PATH, there is no compiler.
    subprocess.run(pip, env={**os.environ, "PATH": "", "PYTHONPATH": ""}, check=True, timeout=5 * PATIENCE_SECONDS)
    return packages


def run(client: Path, *args: str, path: Path | str = "") -> subprocess.CompletedProcess[str]:
    folder = client.parents[2]
    return subprocess.run(
        [folder / "bin/python", *args],
        env={"HOME": str(folder), "PATH": str(path)},
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )


def read_toml(path: Path) -> Any:
    return tomllib.loads(path.read_text())


def test_it_has_every_file_of_the_package_and_the_version_of_the_crates(client: Path) -> None:
    def files(folder: Path) -> set[Path]:
        return {it.relative_to(folder) for it in folder.rglob("*.*") if "__pycache__" not in it.parts}

    assert files(client / "shoal") == files(PYTHON / "src/shoal")
    [installed] = distributions(path=[str(client)])
    assert installed.version == read_toml(PYTHON.parent / "Cargo.toml")["workspace"]["package"]["version"]


def test_it_needs_no_symbolic_link() -> None:
    """Git on Windows checks a link out as a text file, which gives a wheel without the package."""
    assert not [it for it in (PYTHON / "client").iterdir() if it.is_symlink()]


def test_it_can_stand_in_for_the_wheel_with_the_command() -> None:
    ours, whole = (read_toml(folder / "pyproject.toml")["project"] for folder in (PYTHON / "client", PYTHON))
    for key in ["name", "requires-python", "license", "dependencies", "optional-dependencies"]:
        assert ours[key] == whole[key]


def test_it_queries_a_mesh_and_runs_functions_there(client: Path, peers: LocalMesh) -> None:
    program = f"""
import shoal
mesh = shoal.connect({peers.gateways[0]!r}, python={sys.executable!r})
print(shoal.__file__, mesh.sql("SELECT 6 * 7").rows(), mesh.submit(lambda n: n + 1, 6).result())
"""
    done = run(client, "-c", program)
    assert done.stdout == f"{client}/shoal/__init__.py [(42,)] 7\n", done.stderr


@pytest.mark.parametrize(
    "args",
    [["-c", "import shoal; print(shoal.sql('SELECT 6 * 7').rows())"], ["-m", "shoal", "sql", "SELECT 6 * 7"]],
    ids=["shoal.sql", "python -m shoal"],
)
def test_local_work_takes_the_command_on_path_or_says_how_to_get_it(
    client: Path, tmp_path: Path, args: list[str]
) -> None:
    done = run(client, *args, path=tmp_path)
    assert done.returncode == 1 and "'shoal' is not installed" in done.stderr and "install.sh" in done.stderr
    (tmp_path / "shoal").symlink_to(os.path.abspath(command()))
    done = run(client, *args, path=tmp_path)
    assert done.returncode == 0 and "42" in done.stdout, done.stderr
