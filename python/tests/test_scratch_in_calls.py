"""Nothing takes the folder of a call, which is deleted, for a place to keep data."""

from __future__ import annotations

import sys
import types
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

import shoal


def test_connect_is_refused_inside_of_a_call_unless_it_names_a_peer(workers: shoal.Mesh) -> None:
    def look() -> str:
        try:
            return repr(shoal.connect())
        except shoal.Error as error:
            return error.message

    class Looker:
        def ask(self) -> str:
            return look()

    workers.register(look)
    with workers.actor(Looker) as actor:
        said = [actor.ask().result(), workers.submit(look).result(), workers.sql("SELECT look()").rows()[0][0]]
    assert all("inside of a call, connect() has no mesh" in its for its in said), said
    address = workers._gateway().address
    assert workers.submit(lambda: shoal.connect(address).sql("SELECT 1").rows()).result() == [(1,)]


def test_a_program_of_a_job_still_connects_to_its_folder(
    folder: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("SHOAL_JOB", "a-job")
    for name in [its for its in sys.modules if its.startswith("shoal_worker")]:
        monkeypatch.delitem(sys.modules, name)
    assert isinstance(shoal.connect(), shoal.Folder)
    assert f"{folder}; it is deleted" in capsys.readouterr().err


def test_a_folder_does_not_go_along(workers: shoal.Mesh) -> None:
    with pytest.raises(shoal.Error, match="a folder is not there inside of a call"):
        workers.submit(repr, shoal.Folder())


def test_dask_does_not_shuffle_through_a_folder(workers: shoal.Mesh, monkeypatch: pytest.MonkeyPatch) -> None:
    settings: dict[str, str] = {}

    @contextmanager
    def set_settings(given: dict[str, str]) -> Iterator[None]:
        settings.update(given)
        yield
        settings.clear()

    config: Any = types.SimpleNamespace(get=settings.get, set=set_settings)
    monkeypatch.setitem(sys.modules, "dask", types.SimpleNamespace(config=config))
    with workers.executor() as executor:
        assert settings == {"dataframe.shuffle.method": "tasks"}
        store = type("File", (), {"__module__": "partd.file"})()
        store.path = "shuffle.partd"
        with pytest.raises(shoal.Error, match="the peers do not share their disks"):
            executor.submit(repr, store)
    assert not settings
