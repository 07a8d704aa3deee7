"""Paths and `os.path` have the peer's meaning on the peer, or are refused."""

import functools
import importlib
import ntpath
import os
import os.path as osp
import types
from collections.abc import Callable
from ntpath import basename as windows_basename
from os import getcwd, linesep, listdir, path
from os import sep as separator
from os.path import isdir, join
from pathlib import Path, PurePath, PurePosixPath, PureWindowsPath, WindowsPath
from typing import Any

import pyarrow as pa
import pytest
import shoal

pytestmark = pytest.mark.filterwarnings("error:Windows path")

RELATIVE = Path("a", "b")
JOINED_HERE = os.path.join("a", "b")

MODULE = """
# Größe
import sys
from os.path import *
# The peers may have an earlier patch release of Python, which lacks this name.
globals().pop("ALLOW_MISSING", None)
from pathlib import Path
if sys.platform == "win32":
    import winreg
ROOT = Path(__file__).parent
def describe():
    return join("a", "b"), sep, basename(__file__)
"""


def joined_in_every_way(default: Any = join) -> str:
    from os.path import join as inner

    functions = [os.path.join, osp.join, path.join, join, inner, default]
    found = {function("a", "b") for function in functions} | {f"a{os.sep}b", f"a{separator}b", str(RELATIVE)}
    return " ".join(found)


class Keeper:
    def __init__(self, kept: Path) -> None:
        self.kept = kept

    def apply(self, function: Any) -> Any:
        return joined_in_every_way(), function(self.kept, "c"), self.kept


def test_every_form_of_import_joins_with_slashes_in_every_kind_of_call(mesh: shoal.Mesh) -> None:
    def joined() -> str:
        return joined_in_every_way()

    assert mesh.submit(joined).result() == "a/b"
    assert mesh.submit(functools.partial(join, "a"), "b").result() == "a/b"
    assert mesh.submit(lambda: mesh.submit(joined).result()).result() == "a/b"
    for reuse in (False, True):
        assert mesh.map(lambda _: {"path": [joined()]}, pa.table({"n": [1]}), reuse=reuse).rows() == [("a/b",)]
    mesh.register(joined)
    assert mesh.sql("SELECT joined()").rows() == [("a/b",)]
    for actor in (mesh.actor(Keeper, RELATIVE), mesh.named_actor(Keeper, "paths/keeper", args=[RELATIVE])):
        for function in (join, lambda folder, name: f"{folder}{separator}{name}"):
            assert actor.apply(function).result() == ("a/b", "a/b/c", RELATIVE)


def test_the_functions_and_constants_of_os_are_the_peers(mesh: shoal.Mesh) -> None:
    from os import pathsep

    found = mesh.submit(lambda: (getcwd()[0], "etc" in listdir("/"), isdir("/etc"), linesep, pathsep)).result()
    assert found == ("/", True, True, "\n", ":")
    assert mesh.submit(lambda: getcwd).result() is getcwd


def test_all_members_of_os_arrive_or_are_refused_at_once(mesh: shoal.Mesh) -> None:
    calls = []
    for member in filter(callable, (getattr(module, name) for module in (os, osp) for name in module.__all__)):
        try:
            calls.append(mesh.submit(getattr, member, "__module__"))
        except shoal.Error as error:
            assert "only on Windows" in error.message
    assert len(calls) > 100
    assert not {call.result() for call in calls} & {"nt", "ntpath"}


def test_a_deliberate_windows_path_stays_one(mesh: shoal.Mesh) -> None:
    def parse(name: PureWindowsPath) -> tuple[str, ...]:
        return name.drive, ntpath.dirname(name), windows_basename(name)

    assert mesh.submit(parse, PureWindowsPath("C:/a/b")).result() == ("C:", "C:\\a", "b")


def test_a_pure_path_without_a_drive_causes_a_warning(mesh: shoal.Mesh) -> None:
    with pytest.warns(UserWarning, match="Windows path: a PurePath"):
        assert mesh.submit(str, PurePath("a", "b")).result() == "a\\b"
    assert mesh.submit(str, PurePath("a")).result() == "a"


def test_dask_refuses_to_read_or_write_local_files_on_the_peers(mesh: shoal.Mesh) -> None:
    import dask.bag

    Path("in.txt").write_text("a\n")
    with mesh.dask():
        with pytest.raises(shoal.Error, match="Windows drive"):
            dask.bag.read_text("in.txt").compute()
        with pytest.raises(shoal.Error, match="Windows drive"):
            dask.bag.from_sequence(["a", "b"], npartitions=2).to_textfiles("out/*.txt")


def test_paths_go_to_the_peer_and_come_back(mesh: shoal.Mesh) -> None:
    def fail() -> None:
        raise KeyError(RELATIVE) from ValueError(RELATIVE)

    assert mesh.submit(Path.is_dir, Path("/etc")).result()
    assert mesh.submit(isinstance, RELATIVE, WindowsPath).result()
    assert mesh.submit(lambda folder: folder / "c", mesh.scatter(RELATIVE)).result() == RELATIVE / "c"
    assert mesh.submit(lambda: (RELATIVE, bytes(4 << 20))).result()[0] == RELATIVE
    for name in (b"/etc", b"a\\b", b"c:d"):
        call = mesh.submit(lambda name: Path(name.decode()), name)
        assert call.result() == PurePosixPath(name.decode())
        for given in (call, call.result()):
            assert mesh.submit(lambda it: (isinstance(it, Path), bytes(it)), given).result() == (True, name)
    error = mesh.submit(fail).exception()
    assert error.args == error.__cause__.args == (RELATIVE,)
    with pytest.raises(KeyError):
        mesh.map(lambda _: fail(), pa.table({"n": [1]})).rows()


def test_what_only_windows_has_is_refused(mesh: shoal.Mesh) -> None:
    for value in (Path.cwd(), Path("//server/share/a"), importlib.import_module("winreg"), vars(os)["startfile"]):
        with pytest.raises(shoal.Error, match="cannot be sent.*Windows"):
            mesh.submit(str, value)
        with pytest.raises(shoal.Error, match="cannot be sent.*Windows"):
            mesh.named_actor(Keeper, "paths/refusing", args=[value])


def test_a_string_that_was_joined_here_is_unchanged_and_causes_a_warning(mesh: shoal.Mesh) -> None:
    settings = types.SimpleNamespace(files=[JOINED_HERE])
    for call in [
        (lambda: JOINED_HERE,),
        (str, JOINED_HERE),
        (min, [JOINED_HERE]),
        (lambda: settings.files[0],),
        (lambda between=os.sep: f"a{between}b",),
        (functools.partial(str, JOINED_HERE),),
    ]:
        with pytest.warns(UserWarning, match="Windows path"):
            assert mesh.submit(*call).result() == "a\\b"
    assert mesh.submit(len, r"\d+\.\d+").result() == 8


def test_own_modules_see_the_peers_paths(mesh: shoal.Mesh) -> None:
    def import_there() -> Any:
        from toolbox import files

        return files.describe()

    Path("toolbox").mkdir()
    Path("toolbox/__init__.py").touch()
    Path("toolbox/files.py").write_text(MODULE, "utf-8")
    importlib.invalidate_caches()
    expected = "a/b", "/", "files.py"
    assert mesh.submit(import_there).result() == expected
    files = importlib.import_module("toolbox.files")
    for function in (import_there, files.describe, lambda: files.describe()):
        assert mesh.submit(function).result() == expected
    with pytest.raises(AttributeError, match="Windows drive"):
        mesh.submit(lambda: files.ROOT).result()


def test_names_in_the_mesh_have_no_backslashes(mesh: shoal.Mesh) -> None:
    rows = pa.table({"n": [1]})
    mesh.put(rows, table=Path("paths", "table"))
    assert mesh.sql("SELECT * FROM 'paths/table'").rows() == [(1,)]
    writes: list[Callable[[], object]] = [
        lambda: mesh.put(rows, join("paths/a", "b.csv")),
        lambda: mesh.put(rows, table=join("paths", "b")),
        lambda: mesh.map(lambda batch: batch, rows).save(join("paths/a", "b")),
    ]
    for write in writes:
        with pytest.raises(shoal.Error, match="backslash"):
            write()
    with pytest.raises(shoal.Error, match="not a valid file name"):
        mesh.get(mesh.put(rows, "paths/12:30.csv"), ".")
