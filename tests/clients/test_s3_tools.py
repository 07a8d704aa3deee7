"""The aws command and rclone, with nothing but the variables of `shoal dev`."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest
from harness import PATIENCE_SECONDS
from mesh import Mesh, dev, installed
from s3 import PART_BYTES, client, keys, noise, outcome, send

AWS = installed("venv") / "bin/aws"
RCLONE = installed("rclone") / "bin/rclone"


def tree(root: Path) -> dict[str, bytes]:
    return {str(file.relative_to(root)): file.read_bytes() for file in root.rglob("*") if file.is_file()}


def plant(root: Path, files: dict[str, bytes]) -> Path:
    for name, content in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(content)
    return root


def remote(endpoint: str) -> dict[str, Any]:
    """The variables that make `shoal:` a remote of rclone."""
    settings = {"TYPE": "s3", "PROVIDER": "Other", "ENV_AUTH": "true", "ENDPOINT": endpoint}
    return {f"RCLONE_CONFIG_SHOAL_{name}": value for name, value in settings.items()}


FILES = {"empty": b"", "a b+c/ü&.txt": b"odd name", "d/e/f": noise(20_000)}


def test_the_aws_command_syncs_and_signs_links(mesh: Mesh, s3: Any, made: str, tmp_path: Path) -> None:
    mesh.run_program(AWS, "s3", "sync", plant(tmp_path / "in", FILES), f"s3://{made}/in")
    assert keys(s3, made) == sorted(f"in/{name}" for name in FILES)
    link = mesh.run_program(AWS, "s3", "presign", f"s3://{made}/in/a b+c/ü&.txt").decode().strip()
    assert send("GET", link) == (200, b"odd name")


@pytest.mark.slow
def test_the_aws_command_moves_large_files(mesh: Mesh, s3: Any, bucket: str, tmp_path: Path) -> None:
    files = FILES | {"large": noise((8 << 20) + 1000)}
    mesh.run_program(AWS, "s3", "mb", f"s3://{bucket}")
    mesh.run_program(AWS, "s3", "sync", plant(tmp_path / "in", files), f"s3://{bucket}/in")
    mesh.run_program(AWS, "s3", "mv", "--recursive", f"s3://{bucket}/in", f"s3://{bucket}/moved")
    assert mesh.run_program(AWS, "s3", "ls", f"s3://{bucket}/").split() == [b"PRE", b"moved/"]
    mesh.run_program(AWS, "s3", "sync", f"s3://{bucket}/moved", tmp_path / "out")
    assert tree(tmp_path / "out") == files
    mesh.run_program(AWS, "s3", "rb", "--force", f"s3://{bucket}")
    assert outcome(s3.head_bucket, Bucket=bucket) == "404"


@pytest.mark.parametrize("large", [0, pytest.param(PART_BYTES + 1000, marks=pytest.mark.slow)])
def test_rclone_syncs_moves_and_checks(mesh: Mesh, s3: Any, bucket: str, tmp_path: Path, large: int) -> None:
    def rclone(*args: str | Path) -> None:
        options = ["--retries=1", "--low-level-retries=1", "--s3-upload-cutoff=5M"]
        mesh.given(**remote(mesh.s3)).run_program(RCLONE, *options, *args)

    source = plant(tmp_path / "in", FILES | {"large": noise(large)})
    os.utime(source / "empty", (1e9, 1e9))
    rclone("sync", source, f"shoal:{bucket}/in")
    rclone("move", f"shoal:{bucket}/in", f"shoal:{bucket}/moved")
    rclone("check", source, f"shoal:{bucket}/moved")
    rclone("copy", f"shoal:{bucket}/moved", tmp_path / "out")
    assert tree(tmp_path / "out") == tree(source) and (tmp_path / "out/empty").stat().st_mtime == 1e9
    rclone("purge", f"shoal:{bucket}")
    assert outcome(s3.head_bucket, Bucket=bucket) == "404"


@pytest.mark.slow
@pytest.mark.parametrize("count", [400, 10_000])
def test_nothing_is_lost_when_a_peer_is_killed_in_a_sync(tmp_path: Path, count: int) -> None:
    # Most live in the registers of their names, and every tenth has a chunk.
    files = {f"{n % 100}/{n}": noise(5000 if n % 10 == 0 else 100, n) for n in range(count)}
    source, log = plant(tmp_path / "in", files), tmp_path / "rclone.log"
    with dev(tmp_path, "--s3") as mesh:
        first, second, _ = mesh.s3_of_peers
        # One pass: what rclone was told is stored, it does not look at again.
        command: list[str | Path] = [RCLONE, "sync", source, "shoal:sync", "--retries=1", "--transfers=16", "-v"]
        with log.open("w") as out, subprocess.Popen(command, env=mesh.variables | remote(first), stderr=out) as sync:
            try:
                while log.read_text().count("Copied (new)") < count // 5 and sync.poll() is None:
                    time.sleep(0.05)
                os.kill(mesh.pid("peer-3"), signal.SIGKILL)
                assert sync.poll() is None, log.read_text()[-4000:]
                assert sync.wait(10 * PATIENCE_SECONDS) == 0, log.read_text()[-4000:]
            finally:
                sync.kill()
        command = [RCLONE, "check", "--download", "--checkers=16", source, "shoal:sync"]
        subprocess.run(command, env=mesh.variables | remote(second), timeout=10 * PATIENCE_SECONDS, check=True)

        os.kill(mesh.pid("peer-2"), signal.SIGKILL)
        assert outcome(client(first, mesh.key).get_object, Bucket="sync", Key="0/0") == "SlowDown"
