"""What work writes reaches the program, or the work fails with the cause."""

from __future__ import annotations

import configparser
import contextlib
import glob
import importlib
import io
import logging
import os
import shutil
import sqlite3
import tempfile
import time
import zipapp
from pathlib import Path
from typing import Any

import numpy
import pandas
import pytest
from joblib import Parallel, delayed

import shoal
from shoal._calls.left_files import Destination, _writers
from shoal._worker.left_files import CALL_BYTES_MAX

from .conftest import Write

pytestmark = pytest.mark.usefixtures("folder")


def save(name: str, text: str = "weights") -> Any:
    path = Path(name).expanduser()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def files() -> dict[str, str]:
    return {str(path): path.read_text() for path in Path().rglob("*") if not path.is_dir()}


def call_if_present(function: Any, *args: Any) -> Any:
    with contextlib.suppress(FileNotFoundError):
        return function(*args)


def zipapp_source_exists(name: str) -> bool:
    """The search is that of a library."""
    with contextlib.suppress(zipapp.ZipAppError):
        zipapp.create_archive(name, io.BytesIO(), main="a:b")
        return True
    return False


def fill(array: Any) -> None:
    array[...] = 1


@pytest.mark.parametrize("mode", ["r+", "w+"])
def test_a_write_to_any_view_of_a_memmap_raises(workers: shoal.Mesh, mode: Any) -> None:
    Path("out.bin").write_bytes(bytes(32_000))
    out = numpy.memmap("out.bin", float, mode, shape=(2000, 2))
    for view in [out, out[3:5], out.T[0, ::2], numpy.asarray(out), workers.scatter(out)]:
        with pytest.raises(ValueError, match="(?s)read-only.*memmap of .*out.bin"):
            workers.submit(fill, view).result()
    with workers.joblib(), pytest.raises(ValueError, match="read-only"):
        Parallel()([delayed(lambda: fill(out))()])
    out[7] = 2
    assert workers.submit(lambda frame: frame.sum().sum(), pandas.DataFrame(out, copy=False)).result() == 4


def test_an_array_that_cannot_change_its_file_stays_writable(workers: shoal.Mesh) -> None:
    out = numpy.memmap("out.bin", float, "w+", shape=4)
    for array in [numpy.memmap("out.bin", float, "c"), out.copy(), out + 1, out[[0, 1]]]:
        workers.submit(fill, array).result()


def test_each_way_to_run_a_function_saves_its_files(workers: shoal.Mesh) -> None:
    class Model:
        def __init__(self) -> None:
            save("download")

        def __call__(self, batch: Any) -> None:
            save(f"class/{batch['n'][0]}", Path("download").read_text())

    workers.submit(save, "call").result()
    shoal.Folder().submit(save, "without a mesh").result()
    workers.submit(lambda: workers.submit(save, "nested/child").result()).result()
    workers.options(keep=True).submit(lambda: save("kept") or bytes(1 << 20)).exception()
    with workers.joblib():
        Parallel()(delayed(save)(f"joblib/{n}") for n in range(2))
    workers.map(lambda batch: save(f"map/{batch['n'][0]}"), [{"n": 0}, {"n": 1}], rows_per_task=1).rows()
    workers.map(Model, [{"n": 0}, {"n": 1}], rows_per_task=1).rows()
    numbered = [f"{folder}/{n}" for folder in ("joblib", "map", "class") for n in range(2)]
    assert files() == dict.fromkeys(["call", "without a mesh", "nested/child", "kept", *numbered], "weights")


def test_the_last_call_wins_a_name_though_it_ends_first(workers: shoal.Mesh) -> None:
    slow = workers.submit(lambda _: save("best", "first"), workers.submit(time.sleep, 1))
    workers.submit(save, "best", "last").result()
    slow.result()
    assert files() == {"best": "last"}


@pytest.mark.parametrize(
    "update",
    [
        "import os; os.system('echo {n} >>shared')",
        "import sqlite3; db = sqlite3.connect('shared'); db.execute('CREATE TABLE t{n} (n)'); db.close()",
        "import zipfile; archive = zipfile.ZipFile('shared', 'a'); archive.writestr('{n}', ''); archive.close()",
    ],
)
def test_an_update_of_another_calls_file_is_refused(workers: shoal.Mesh, update: str) -> None:
    workers.submit(exec, update.format(n=1), {}).result()
    first = Path("shared").read_bytes()
    with pytest.raises(shoal.Error, match="without seeing what another call had written"):
        workers.submit(exec, update.format(n=2), {}).result()
    assert Path("shared").read_bytes() == first
    os.unlink("shared")
    workers.submit(exec, update.format(n=2), {}).result()


def test_files_go_to_the_folder_in_which_their_call_was_submitted(workers: shoal.Mesh) -> None:
    futures = []
    for name in ("a", "b"):
        os.mkdir(name)
        with contextlib.chdir(name):
            futures.append(workers.submit(save, "model", name))
    for future in futures:
        future.result()
    assert files() == {"a/model": "a", "b/model": "b"}


def test_appended_lines_of_all_calls_are_kept(workers: shoal.Mesh) -> None:
    def log(n: int) -> None:
        with open("lines", "a") as file:
            print(n, file=file)
        handler = logging.FileHandler("log")
        handler.emit(logging.makeLogRecord({"msg": n}))
        handler.close()
        save("last", "")
        with Path("last").open("a") as file:
            print(n, file=file)

    save("lines", "mine\n")
    for future in [workers.submit(log, n) for n in range(4)]:
        future.result()
    found = {name: sorted(text.split()) for name, text in files().items()}
    assert found == {"lines": ["0", "1", "2", "3", "mine"], "log": ["0", "1", "2", "3"], "last": ["3"]}


def test_a_log_that_stays_open_gets_the_lines_of_all_calls(workers: shoal.Mesh, write: Write) -> None:
    def log(n: int) -> None:
        logger = logging.getLogger("of a call")
        if not logger.handlers:
            logger.addHandler(logging.FileHandler("calls.log", "w"))
        logger.warning(n)

    class Model:
        def __init__(self) -> None:
            self.log = open("model.log", "w")  # noqa: SIM115

        def __call__(self, batch: Any) -> None:
            print(batch["n"][0], file=self.log)

    text = "import logging\nlogging.getLogger(__name__).addHandler(logging.FileHandler('import.log'))"
    write({"logged.py": f"{text}\ndef log(n): logging.getLogger(__name__).warning(n)"})
    module = importlib.import_module("logged")
    workers.submit(save, "of an earlier run", "old").result()
    os.rename("of an earlier run", "model.log")
    for n in range(1, 9):
        workers.submit(log, n).result()
        workers.submit(module.log, n).result()
    workers.map(Model, [{"n": n} for n in range(1, 9)], rows_per_task=1).rows()
    for name in ("calls.log", "import.log", "model.log"):
        assert sorted(Path(name).read_text().split()) == list("12345678"), name
    logging.getLogger("logged").handlers.pop().close()


def test_an_actor_saves_the_files_that_its_methods_change(workers: shoal.Mesh) -> None:
    class Trainer:
        def __init__(self) -> None:
            save("download")
            save("models/state", "")

        def train(self, step: str) -> None:
            tempfile.mkstemp()
            save("models/state", Path("models/state").read_text() + step)

    with workers.actor(Trainer) as trainer:
        for step in "ab":
            trainer.train(step).result()
        assert files() == {"models/state": "ab"}


def test_a_missing_folder_is_explained(workers: shoal.Mesh) -> None:
    os.mkdir("models")
    with pytest.raises(FileNotFoundError, match="started in an empty folder"):
        workers.submit(lambda: Path("models/a").write_text("")).result()


def test_only_a_file_that_shoal_has_saved_is_replaced(workers: shoal.Mesh) -> None:
    workers.submit(save, "model", "one").result()
    # Another run of the program knows it by its mark.
    os.rename("model", "copy")
    workers.submit(save, "copy", "two").result()
    save("copy", "edited")
    with pytest.raises(shoal.Error, match="would replace yours: copy"):
        workers.submit(lambda: [save("beside"), save("copy")]).result()
    workers.submit(save, "copy", "edited").result()
    assert files() == {"copy": "edited"}


def test_no_file_is_saved_outside_the_folder(tmp_path_factory: pytest.TempPathFactory) -> None:
    outside = tmp_path_factory.mktemp("outside")
    os.symlink(outside, "link")
    for name in ("link/file", f"../{outside.name}/file", f"{outside}/file"):
        with pytest.raises(shoal.Error, match="leads out of"):
            Destination.next().save("f", [(name, b"", False, "replace")])
    assert not os.listdir(outside)


@pytest.mark.parametrize(("name", "shown"), [("~/c/d", "~/c/d"), ("../e", "~/e")])
def test_a_file_in_the_home_folder_fails_each_call(workers: shoal.Mesh, name: str, shown: str) -> None:
    for _ in range(4):
        with pytest.raises(shoal.Error, match=f"would be deleted: {shown}"):
            workers.submit(save, name).result()
        assert workers.submit(abs, -1).result() == 1


def test_files_that_cannot_be_saved_are_named(workers: shoal.Mesh) -> None:
    def save_large() -> None:
        save("large")
        os.truncate("large", CALL_BYTES_MAX + 1)

    with pytest.raises(shoal.Error, match="exceed .* 256 MiB: large"):
        workers.submit(save_large).result()
    with pytest.raises(shoal.Error, match="exceed .* 32 MiB: large"):
        workers.map(lambda _: save_large(), [{"n": 1}]).rows()
    with pytest.raises(shoal.Error, match="would be deleted: plot"):
        workers.map(lambda batch: save("plot") or batch, [{"n": 1}]).save("lost-writes/rows")


def test_scratch_files_and_those_of_a_failed_call_are_not_saved(workers: shoal.Mesh) -> None:
    def use_scratch_files() -> None:
        save("scratch/part")
        os.remove("scratch/part")
        for name in ("~/.cache/download", ".hidden/part", f"{tempfile.mkdtemp()}/part", f"{os.environ['TMPDIR']}/part"):
            save(name)
        os.symlink("/etc/hostname", "link")

    workers.submit(use_scratch_files).result()
    assert isinstance(workers.submit(lambda: save("half") or save("~/half") or 1 / 0).exception(), ZeroDivisionError)
    for future in [workers.submit(time.sleep, 0.1) for _ in range(6)]:
        future.result()
    assert not files()


@pytest.mark.parametrize(
    "search",
    [
        lambda: glob.glob("data/*.csv"),
        lambda: list(glob.iglob("**/*.csv", recursive=True)),
        lambda: glob.glob("*.csv", root_dir="data"),
        lambda: sorted(Path("data").glob("*.csv")),
        lambda: list(Path().rglob("a[[]1].csv")),
        lambda: list(Path().iterdir()),
        lambda: os.listdir(),
        lambda: list(os.scandir()),
        lambda: call_if_present(os.listdir, "data"),
        lambda: call_if_present(os.path.getsize, "data/a[1].csv"),
        lambda: call_if_present(Path("data/a[1].csv").stat),
        lambda: list(filter(os.path.exists, ["data"])),
        lambda: zipapp_source_exists("data"),
        lambda: os.access("data/a[1].csv", os.R_OK),
        lambda: configparser.ConfigParser().read("data/a[1].csv"),
        lambda: Path("data/a[1].csv").unlink(missing_ok=True),
        lambda: shutil.rmtree("data", ignore_errors=True),
        lambda: [names for _, _, names in os.walk("data")],
        lambda: os.path.exists("data/a[1].csv"),
        lambda: os.path.isdir(os.path.abspath("data")),
        lambda: Path("data/a[1].csv").is_file(),
    ],
)
def test_a_search_that_would_find_a_file_of_the_program_is_refused(workers: shoal.Mesh, search: Any) -> None:
    assert not workers.submit(search).result()
    save("data/a[1].csv")
    with pytest.raises(shoal.Error, match="did not find your data"):
        workers.submit(search).result()


def test_a_listing_of_a_folder_that_the_call_writes_to_lacks_no_file(workers: shoal.Mesh) -> None:
    def add(name: str) -> list[str]:
        save(f"out/{name}")
        return os.listdir("out")

    for _ in range(2):
        assert workers.submit(add, "a").result() == ["a"]
    with pytest.raises(shoal.Error, match="did not find your out/a"):
        workers.submit(add, "b").result()


def test_a_search_in_saved_work_is_refused_if_the_program_has_a_match(workers: shoal.Mesh) -> None:
    search = lambda _: {"found": os.path.exists("data/rates.csv")}
    save("other")
    workers.map(search, [{"n": 1}]).save("lost-writes/searched")
    save("data/rates.csv")
    with pytest.raises(shoal.Error, match="did not find your data"):
        workers.map(search, [{"n": 1}]).save("lost-writes/refused")


@pytest.mark.parametrize(
    "size_of", [lambda file: file.tell(), lambda file: os.path.getsize(file.name), lambda file: os.stat(file.name)[6]]
)
def test_a_header_that_depends_on_the_size_of_a_file_is_not_repeated(workers: shoal.Mesh, size_of: Any) -> None:
    def append(text: str) -> None:
        with open("rows", "a") as file:
            file.write(text if size_of(file) else f"n\n{text}")

    workers.submit(append, "1").result()
    with pytest.raises(shoal.Error, match="without seeing"):
        workers.submit(append, "2").result()
    assert files() == {"rows": "n\n1"}


def test_a_call_may_make_what_it_has_missed_but_loses_no_update_of_an_earlier_run(workers: shoal.Mesh) -> None:
    def cached(text: str) -> None:
        if not os.path.exists("out"):
            os.mkdir("out")
        if not os.path.exists("out/cache"):
            save("out/cache", text)

    def create(name: str) -> None:
        with contextlib.closing(sqlite3.connect("db")) as database:
            database.execute(f"CREATE TABLE {name} (n)")

    workers.submit(cached, "one").result()
    workers.submit(create, "one").result()
    _writers.clear()
    workers.submit(cached, "one").result()
    for function in (cached, create):
        with pytest.raises(shoal.Error, match="without seeing"):
            workers.submit(function, "two").result()
    with pytest.raises(shoal.Error, match="without seeing"):
        workers.submit(create, "one").result()


def test_a_header_is_not_repeated_and_a_deleted_file_starts_anew(workers: shoal.Mesh) -> None:
    def append(name: str, text: str) -> None:
        header = "" if os.path.exists(name) else "n\n"
        with open(name, "a") as file:
            file.write(header + text)

    def rebuild(text: str) -> None:
        Path("single").unlink(missing_ok=True)
        shutil.rmtree("out", ignore_errors=True)
        os.mkdir("out")
        append("single", text)
        append("out/part", text)

    workers.submit(append, "rows", "1").result()
    with pytest.raises(shoal.Error, match="without seeing"):
        workers.submit(append, "rows", "2").result()
    for text in "12":
        workers.submit(rebuild, text).result()
    assert files() == {"rows": "n\n1", "single": "n\n2", "out/part": "n\n2"}


def test_work_has_the_time_zone_of_its_program(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "JST-9")
    assert workers.submit(lambda: time.localtime(0).tm_hour).result() == 9
