"""The program's own folder, where no peer runs."""

from __future__ import annotations

import os
import shutil
import sys
import uuid
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pyarrow as pa

from ._calls.environment import Variables, parse_variables
from ._calls.packages import Packages
from ._calls.python import Python
from ._error import Error
from ._listing import Job, Listing, Object, Status, job_of, status_of
from ._session import Session
from ._sql.files import existing_file, is_table, temporary_name, write_arrow, writer_of
from ._sql.frames import to_arrow
from ._sql.state import ConnectionState
from ._sql.streams import Appended, Stream, Tail
from ._transport.http import Gateway
from ._transport.process import Engine, engine


class Folder(Session):
    """The folder in which the program runs. Tables are its files.

    It does what a :class:`Mesh` does, in a process of its own on this machine.
    """

    def __init__(
        self,
        python: str | None = None,
        memory: int | None = None,
        threads: int = 1,
        *,
        packages: Packages | None = None,
        env: Variables | None = None,
    ) -> None:
        self._state = ConnectionState()
        self._python = Python(python or sys.executable or "python3", memory, threads, variables=parse_variables(env))
        self._use_packages(packages)

    def __repr__(self) -> str:
        return f"the folder {os.getcwd()}"

    def get(self, name: str | Object, path: str | os.PathLike[str] | None = None) -> bytes | None:
        """Copies a file, or gives its bytes; see :meth:`Mesh.get`."""
        source = existing_file(_name_of(name))
        if path is None:
            with open(source, "rb") as file:
                return file.read()
        target = os.fspath(path)
        if os.path.isdir(target):
            target = os.path.join(target, os.path.basename(source))
        _write(target, lambda partial: shutil.copyfile(source, partial))
        return None

    def ls(self, prefix: str = "") -> Listing[Object]:
        """The files whose paths begin so, at any depth; hidden ones are left out."""
        prefix = prefix.replace(os.sep, "/")
        found: list[str] = []
        for folder, folders, files in os.walk(os.path.dirname(prefix) or "."):
            folders[:] = [name for name in folders if not name.startswith(".")]
            paths = [os.path.join(folder, name).replace(os.sep, "/") for name in files if not name.startswith(".")]
            found += [path[2:] if path.startswith("./") and not prefix.startswith("./") else path for path in paths]
        return Listing(_file(name) for name in sorted(found) if name.startswith(prefix))

    def rm(self, name: str | Object) -> None:
        """Removes one file."""
        os.unlink(existing_file(_name_of(name)))

    def append(self, name: str, rows: Any, *, request_id: str | None = None) -> Appended:
        """Raises: only a mesh has sources. See :meth:`Mesh.append`."""
        raise self._no_streams()

    def tail(self, name: str, *, after: int | None = None, follow: bool = False) -> Tail:
        """Raises: only a mesh has sources. See :meth:`Mesh.tail`."""
        raise self._no_streams()

    def streams(self) -> Listing[Stream]:
        """Raises: only a mesh has sources. See :meth:`Mesh.streams`."""
        raise self._no_streams()

    def jobs(self) -> Listing[Job]:
        """The queries that this program has asked here, newest first."""
        return Listing(job_of(view) for view in self._gateway().json("GET", "jobs"))

    def cancel(self, job: str | Job) -> None:
        """Cancels a query of another thread."""
        self._gateway().json("DELETE", f"jobs/{job.id if isinstance(job, Job) else job}")

    def status(self) -> Status:
        """The process that answers, as a mesh of one."""
        return status_of(self._gateway().json("GET", "status"))

    def _gateway(self, before: Gateway | None = None) -> Gateway:
        return engine(before.folder if isinstance(before, Engine) else os.getcwd())

    def _no_streams(self) -> Error:
        return Error("sources, views and sinks need a mesh", "start a peer with: shoal up -d; then connect()")

    def _exists(self, table: str) -> bool:
        return os.path.exists(table)

    def _put(self, source: Any, name: str, guard: str) -> Object:
        _refuse_tables(name, guard)
        if isinstance(source, (str, os.PathLike)):
            path = existing_file(source)
            _write(name, lambda partial: shutil.copyfile(path, partial))
        else:
            write, table = writer_of(name), to_arrow(source)
            _write(name, lambda partial: write(table, partial))
        return _file(name)

    def _upload_frame(self, gateway: Gateway, table: pa.Table, cleanup: ExitStack) -> str:
        path = os.path.join(os.path.dirname(gateway.address), f"{uuid.uuid4().hex}.arrow")
        cleanup.callback(_unlink, path)
        write_arrow(table, path)
        return path

    def _upload_file(self, path: str, cleanup: ExitStack) -> str:
        # The file's own name might be taken for a glob.
        link = str(engine(os.getcwd()).scratch.absolute() / temporary_name(path))
        cleanup.callback(_unlink, link)
        os.symlink(os.path.abspath(path), link)
        return link

    def _store_blob(self, data: bytes) -> str:
        path = engine(os.getcwd()).scratch.absolute() / f"{uuid.uuid4().hex}.bin"
        path.write_bytes(data)
        return str(path)

    def _store_packages(self, cache: Path, files: Sequence[str], bucket: str | None) -> str:
        from ._calls.pinning import keep_lasting

        return str((cache if bucket is None else keep_lasting(cache, files)) / files[-1])

    def _has_blob(self, name: str) -> bool:
        return os.path.exists(name)

    def _remove_blob(self, name: str) -> None:
        _unlink(name)


def _file(name: str) -> Object:
    stat = os.stat(name)
    return Object(name, stat.st_size, datetime.fromtimestamp(stat.st_mtime, UTC))


def _refuse_tables(name: str, guard: str) -> None:
    """Refuses what a peer refuses: the name of a table, and with ``folders`` a name within one."""
    path = Path(name).resolve()
    for folder in [path, *path.parents] if guard == "folders" else [path]:
        if is_table(folder):
            what = f"cannot write '{name}': '{folder}' is the folder of a table, which plain files do not change"
            raise Error(what, "name a place outside it; rows go into a table with put(…, table=…, mode='append')")


def _write(name: str, write: Callable[[str], Any]) -> None:
    """Makes a file that appears once it is whole."""
    partial = f"{name}.{uuid.uuid4().hex[:8]}.part"
    os.makedirs(os.path.dirname(name) or ".", exist_ok=True)
    try:
        write(partial)
        os.replace(partial, name)
    except OSError as error:
        _unlink(partial)
        raise Error(f"cannot write '{name}': {error.strerror}") from error
    except BaseException:
        _unlink(partial)
        raise


def _unlink(path: str) -> None:
    try:
        os.unlink(path)
    except OSError:
        # It was not made, or went with its folder.
        pass


def _name_of(named: str | Object) -> str:
    return named.name if isinstance(named, Object) else named
