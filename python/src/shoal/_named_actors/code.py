"""An actor's class as a program for the peers: one archive, with the part of this package that runs it."""

from __future__ import annotations

import enum
import hashlib
import io
import pickle
import sys
import zipfile
from concurrent.futures import Future
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import cloudpickle

from .._calls.environment import guarded_variables
from .._error import Error
from .._pickling.blobs import RecentBlobs
from .._pickling.packed import bytes_of
from .._pickling.packing import _find_unsendable, _own_modules_by_value, _Packer, own_modules_by_value
from .._pickling.sources import Bundle, bundle_of
from .._windows import ON_WINDOWS
from .._windows.path_strings import warn_of_path_strings
from .._worker import scope
from .handle import NamedActor
from .pickling import Key, dump, reduce_class

#: The modules of this package that the process imports.
_MODULES = """_classes _error _own_modules _params _named_actors/__init__ _named_actors/class_attributes
_named_actors/context _named_actors/handle _named_actors/outcome _named_actors/parts _named_actors/pickling
_named_actors/printing _named_actors/turns _worker/__init__ _worker/__main__ _worker/classes
_worker/context _worker/control _worker/environment _worker/import_guard _worker/imports _worker/module_table
_worker/outcomes _worker/refusal _worker/scope _worker/wire"""

_PACKAGE = b"""
from ._error import Error
from ._named_actors.context import ActorContext, this_actor
from ._named_actors.handle import NamedActor
from ._named_actors.outcome import JobOutcome

Error.__module__ = NamedActor.__module__ = ActorContext.__module__ = JobOutcome.__module__ = __name__

def __getattr__(name):
    raise AttributeError(f"inside a named actor there is shoal.this_actor(), and no shoal.{name}")
"""

_MAIN = """
import os, sys

if "{{}}.{{}}".format(*sys.version_info) != {version!r}:
    sys.exit("the actor needs Python {version}, and " + sys.executable + " is another")
from shoal._worker.__main__ import add_user_packages
from shoal._worker.control import THREADS_VARS

os.environ.update(dict.fromkeys(THREADS_VARS, "{threads}"))
if "SHOAL_CACHE" in os.environ:
    os.environ.setdefault("XDG_CACHE_HOME", os.environ["SHOAL_CACHE"])
add_user_packages()
from shoal._named_actors.turns import main

main(__loader__.get_data("class.pickle"), {carried!r}, *{variables!r})
"""


class Code(NamedTuple):
    """A class as it was when it was packed."""

    pickled: bytes
    main: bytes
    #: The classes of the program that it has.
    classes: dict[Key, type]

    @property
    def id(self) -> str:
        return hashlib.sha256(_package()[1] + self.main + self.pickled).hexdigest()

    def archive(self) -> bytes:
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as files:
            for name, data in {**_package()[0], "__main__.py": self.main, "class.pickle": self.pickled}.items():
                files.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)
        return archive.getvalue()


def pack_class(cls: type, threads: int, carried: tuple[type, ...] = ()) -> Code:
    """``carried`` are classes in the state that ``cls`` does not name, such as those of arguments."""
    named = pack_class(cls, threads).classes if carried else None
    while True:
        with own_modules_by_value(), _own_modules_by_value() as by_value:
            packer = _CodePacker()
            try:
                packed = packer.pack((cls, *carried))
            except Exception as error:
                if _find_unsendable(packer.modules):
                    continue
                raise _refusal(f"the class '{cls.__name__}'", error) from error
            bundle = bundle_of(packer.module_names, by_value)
        inputs = tuple(pack(its, f"a variable of '{cls.__name__}'") for its in packed.futures)
        wire = bytes_of(packed.body), tuple(map(bytes_of, packed.buffers)), inputs, bundle and _sources(bundle), None
        keys = [] if named is None else sorted(packer.classes.keys() - named.keys())
        pickled, version = pickle.dumps(wire, pickle.HIGHEST_PROTOCOL), "{}.{}".format(*sys.version_info)
        main = _MAIN.format(
            version=version, threads=threads, carried=keys, variables=guarded_variables(pickled, bundle)
        )
        return Code(pickled, main.encode(), packer.classes)


def pack(value: Any, what: str) -> bytes:
    """Waits for the futures in a value, and raises the exception of one that has failed."""
    if ON_WINDOWS:
        warn_of_path_strings(value, what)
    results: dict[Future[Any], Any] = {}
    missing: list[Future[Any]] = []
    while True:
        try:
            with own_modules_by_value():
                pickled = dump(value, result_of=lambda its: results[its] if its in results else missing.append(its))
        except Error:
            raise
        except Exception as error:
            raise _refusal(what, error) from error
        if not missing:
            return pickled
        # Only one thread packs at a time, and the calls behind these futures may have yet to be packed.
        results.update({its: its.result() for its in missing})
        missing.clear()


def _refusal(what: str, error: Exception) -> Error:
    hint = getattr(error, "hint", "make or open it inside a method")
    return Error(f"{what} cannot be sent to the peers: {error}", hint)


class _CodePacker(_Packer):
    """Packs as for a function, but gives the same bytes in each run, and knows classes by their names."""

    def __init__(self) -> None:
        super().__init__(RecentBlobs())
        self.classes: dict[Key, type] = {}

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, (NamedActor, enum.Enum)):
            return NotImplemented
        reduced = super().reducer_override(value)
        # The id of a sentinel differs in each run.
        return NotImplemented if isinstance(reduced, tuple) and reduced[0] is scope.sentinel else reduced

    def _reduce_class(self, value: type) -> Any:
        reduced = reduce_class(value, cloudpickle.CloudPickler.reducer_override(self, value), self.classes)
        self.module_names.add(value.__module__)
        return reduced


def _sources(bundle: Bundle) -> bytes:
    """The sources of own modules, without their random ids: a process has only one version of each."""
    names, sources = pickle.loads(bytes_of(bundle.pickled))
    return pickle.dumps((names, {name: (name, source) for name, (_, source) in sources.items()}))


@cache
def _package() -> tuple[dict[str, bytes], bytes]:
    """Its files, and their hash."""
    folder = Path(__file__).parents[1]
    files = {f"shoal/{name}.py": (folder / f"{name}.py").read_bytes() for name in _MODULES.split()}
    files["shoal/__init__.py"] = _PACKAGE
    return files, hashlib.sha256(b"".join(files.values())).digest()
