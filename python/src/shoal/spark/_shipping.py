"""Pickles a function with what it needs on a peer: the program's modules, added files, and this package."""

from __future__ import annotations

import atexit
import functools
import importlib
import io
import os
import pickle
import shutil
import sys
import tempfile
import uuid
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any
from urllib.parse import unquote, urlparse

from pyspark import cloudpickle

from ._own_modules import archives_of, files_of, imports_of, zip_of
from ._refusals import refuse
from ._udf_accumulators import Accumulator

#: A function travels in the plan of its stage. This leaves room for the rest of it.
PARCEL_BYTES_MAX = 96 << 20

_PACKAGE = __name__.partition(".")[0]
_PROGRAM = uuid.uuid4().hex
#: A worker has its own values of these variables, or must have none.
_NOT_INHERITED = {"PYTHONHASHSEED", "PYTHONPATH", "SPARK_CONNECT_MODE_ENABLED", "SPARK_REMOTE", "TMPDIR", "TZ"}

#: The variables that functions get.
environment: dict[str, str] = {}
#: Zips of the added files, and the names of those that are on the path of modules.
_added: dict[str, bytes] = {}
_libraries: list[str] = []
#: The modules that items and broadcasts may need.
_modules_of_data: set[str] = set()


class Pickled(cloudpickle.CloudPickler):  # type: ignore[misc]
    """The pickle of a value, and what it refers to."""

    def __init__(self, value: object) -> None:
        buffer = io.BytesIO()
        super().__init__(buffer)
        self.modules: set[str] = set()
        self.has_accumulators = False
        self.dump(value)
        self.data = buffer.getvalue()

    def reducer_override(self, value: object) -> Any:
        if isinstance(value, CodeType):
            self.modules.update(imports_of(value))
        elif isinstance(value, ModuleType):
            self.modules.add(value.__name__)
        elif isinstance(value, Accumulator):
            self.has_accumulators = True
        elif callable(value):
            self.modules.add(getattr(value, "__module__", None) or "")
        return super().reducer_override(value)


class PickledUdf(Pickled):
    def reducer_override(self, value: object) -> Any:
        if not isinstance(value, Accumulator):
            return super().reducer_override(value)
        if not is_local():
            refuse(
                "accumulators in the functions of DataFrames on a mesh", "Use df.foreach or df.rdd, or sum a column."
            )
        return value.reduce_for_udf()


class Parcel:
    """Unpickles as the function that it holds, after it has prepared the process."""

    def __init__(self, call: object) -> None:
        function = call if isinstance(call, PickledUdf) else PickledUdf(call)
        uses_package = any(name.startswith(_PACKAGE) for name in function.modules)
        archives = {**archives_of(function.modules | (_modules_of_data if uses_package else set())), **_added}
        if archives or uses_package:
            archives[_PACKAGE] = _package()
        if len(function.data) + sum(map(len, archives.values())) > PARCEL_BYTES_MAX:
            what = f"a function of more than {PARCEL_BYTES_MAX >> 20} MiB with its broadcasts and added files"
            refuse(what, "Join with the data, or install it on the peers.")
        folder, inherited = (os.getcwd(), inherited_environment()) if is_local() else (None, None)
        self._arguments = (_PROGRAM, archives, list(_libraries), dict(environment), inherited, folder, function.data)

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpacker(), self._arguments


def is_local() -> bool:
    """Whether the server is a `shoal spark`, whose functions share the driver's files and working directory."""
    return os.environ.get("SHOAL_SPARK_LOCAL", "") == os.environ.get("SPARK_REMOTE")


@functools.cache
def inherited_environment() -> str | None:
    """Returns a private file of the driver's variables, for local workers. They hold secrets, so no plan has them."""
    if not is_local():
        return None
    descriptor, path = tempfile.mkstemp(prefix="shoal-spark-environment-")
    atexit.register(Path(path).unlink, missing_ok=True)
    with os.fdopen(descriptor, "wb") as file:
        pickle.dump({name: value for name, value in os.environ.items() if name not in _NOT_INHERITED}, file)
    return path


def pickle_data(value: object, pickler: type[Pickled] = Pickled) -> Pickled:
    """Pickles a value whose classes later stages may meet."""
    pickled = pickler(value)
    _modules_of_data.update(pickled.modules)
    return pickled


def dumps(value: object) -> bytes:
    return pickle_data(value).data


def add(location: str, *, is_library: bool = False, is_archive: bool = False, recursive: bool = False) -> str:
    """Copies a file of this machine for the driver and all later functions, and returns its URL."""
    url = urlparse(str(location))
    if url.scheme not in ("", "file", "local"):
        refuse(f"adding a file from {url.scheme}://", "Download it first, or give the URL to spark.read.")
    path = Path(unquote(url.path) if url.scheme else url.path).absolute()
    name = os.path.basename(url.fragment) or path.name
    copy = os.path.join(added_folder(), name)
    if is_archive:
        shutil.unpack_archive(path, copy, "zip" if path.suffix == ".jar" else None)
    elif (recursive or is_library) and path.is_dir():
        shutil.copytree(path, copy, dirs_exist_ok=True)
    else:
        shutil.copy(path, copy)
    _added[f"./{name}"] = zip_of(files_of(copy, name))
    if is_library and path.suffix != ".py":
        _libraries.append(name)
        sys.path.insert(1, copy)
    importlib.invalidate_caches()
    return f"file:{path}"


def forget_added() -> None:
    for kept in (_added, _libraries, environment):
        kept.clear()


@functools.cache
def added_folder() -> str:
    folder = tempfile.mkdtemp(prefix="shoal-spark-files-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    sys.path.insert(1, folder)
    return folder


@functools.cache
def _package() -> bytes:
    files = files_of(os.path.dirname(__file__), _PACKAGE)
    return zip_of(file for file in files if file[0].endswith(".py") and "/_patch_" not in file[0])


@functools.cache
def _unpacker() -> FunctionType:
    """A function of `__main__` is pickled with its code."""
    from ._unpacking import unpack

    return FunctionType(unpack.__code__.replace(co_filename="<worker>"), {"__name__": "__main__"})
