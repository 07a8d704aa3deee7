"""The key of a reused result changes with the code that a peer's Python can import, and not with other files."""

from __future__ import annotations

import json
import subprocess
import venv
import zipfile
from pathlib import Path

import pytest

from shoal._worker import list_packages

#: An import hook, as build backends install it.
HOOK = """
import importlib.machinery, sys
class Finder:
    def find_spec(name, path=None, target=None):
        return importlib.machinery.PathFinder.find_spec(name, [{!r}]) if name in ("optics", "single") else None
sys.meta_path.append(Finder)
"""
CODE = ["single.py", "optics/__init__.py", "optics/steps/0001_first.py", "optics/fast.abi3.so"]
OTHER_FILES = ["out/part.parquet", "optics/run.log", ".git/hook.py", "optics/__pycache__/a.pyc", "program.py"]
WAYS = ["path file", "hook", "hook with names", "link tree", "develop", "bare path file", "PYTHONPATH"]


class Peer:
    """A Python without packages, and the folder of a project."""

    def __init__(self, folder: Path) -> None:
        venv.create(folder / "env", symlinks=True)
        self.folder, self.project = folder, folder / "my project"
        self.installed = next(folder.glob("env/lib/python*/site-packages"))
        self.environment: dict[str, str] = {}
        for name in CODE:
            self.edit(name)

    def edit(self, name: str) -> None:
        (self.project / name).parent.mkdir(parents=True, exist_ok=True)
        with open(self.project / name, "a") as file:
            file.write("x = 1\n")

    def install(self, way: str) -> None:
        line, metadata = str(self.project), self.installed / "optics-1.dist-info"
        if way == "PYTHONPATH":
            self.environment["PYTHONPATH"] = line
            return
        if way == "develop":
            (self.project / "optics.egg-info").mkdir()
        elif way != "bare path file":
            metadata.mkdir()
            origin = {"url": self.project.as_uri(), "dir_info": {"editable": True}}
            (metadata / "direct_url.json").write_text(json.dumps(origin))
            (metadata / "RECORD").write_text("optics.pth,,\n")
        if way.startswith("hook"):
            (self.installed / "optics_hook.py").write_text(HOOK.format(line))
            line = "import optics_hook"
        if way == "hook with names":
            (metadata / "top_level.txt").write_text("optics\nsingle\n")
        if way == "link tree":
            links = self.project / "build/__editable__.optics"
            links.mkdir(parents=True)
            for name in "optics", "single.py":
                (links / name).symlink_to(self.project / name)
            line = str(links)
        (self.installed / "optics.pth").write_text(line)

    def identity(self) -> bytes:
        source, program = Path(list_packages.__file__).read_text(), self.project / "program.py"
        return subprocess.check_output([self.folder / "env/bin/python", "-c", source, program], env=self.environment)


@pytest.mark.parametrize("way", WAYS)
def test_only_edits_to_code_change_the_identity(tmp_path: Path, way: str) -> None:
    peer = Peer(tmp_path)
    peer.install(way)
    seen = [peer.identity()]
    for name in OTHER_FILES:
        peer.edit(name)
    (peer.project / "optics/cycle").symlink_to(peer.project / "optics")
    (peer.project / "optics/broken.py").symlink_to("missing")
    assert peer.identity() == seen[0]
    for name in [*CODE, "optics/new.py"]:
        peer.edit(name)
        seen.append(peer.identity())
    assert len(set(seen)) == len(seen)


def test_an_archive_on_the_search_path_counts_by_its_content(tmp_path: Path) -> None:
    peer, seen = Peer(tmp_path), set()
    peer.environment["PYTHONPATH"] = str(tmp_path / "code.zip")
    for gain in "121":
        with zipfile.ZipFile(tmp_path / "code.zip", "w") as archive:
            archive.writestr(zipfile.ZipInfo("optics.py"), f"GAIN = {gain}")
        seen.add(peer.identity())
    assert len(seen) == 2


def test_peers_with_the_same_code_in_other_folders_agree(tmp_path: Path) -> None:
    peers = [Peer(tmp_path / name) for name in ("one", "other")]
    for peer in peers:
        peer.install("path file")
    assert peers[0].identity() == peers[1].identity()
