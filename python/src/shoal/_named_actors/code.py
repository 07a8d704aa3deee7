"""An actor's class as a program for the peers: one archive, with the part of this package that runs it."""

from __future__ import annotations

import hashlib
import io
import sys
import types
import zipfile
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from .._error import Error
from .._packing import own_modules_by_value
from .pickling import dump

#: The modules of this package that the process imports.
_MODULES = """_classes _error _own_modules _named_actors/__init__ _named_actors/context _named_actors/handle
_named_actors/parts _named_actors/pickling _named_actors/turns _worker/__init__ _worker/__main__ _worker/classes
_worker/context _worker/control _worker/import_guard _worker/imports _worker/module_table _worker/outcomes
_worker/refusal _worker/scope _worker/wire"""

_PACKAGE = b"""
from ._error import Error
from ._named_actors.context import ActorContext, this_actor
from ._named_actors.handle import NamedActor

Error.__module__ = NamedActor.__module__ = ActorContext.__module__ = __name__

def __getattr__(name):
    raise AttributeError(f"inside a named actor there is shoal.this_actor(), and no shoal.{name}")
"""

_MAIN = """
import os, sys

if "{{}}.{{}}".format(*sys.version_info) != {version!r}:
    sys.exit("the actor needs Python {version}, and " + sys.executable + " is another")
from shoal._worker.__main__ import THREADS_VARS, add_user_packages

os.environ.update(dict.fromkeys(THREADS_VARS, "{threads}"))
if "SHOAL_CACHE" in os.environ:
    os.environ.setdefault("XDG_CACHE_HOME", os.environ["SHOAL_CACHE"])
add_user_packages()
from shoal._named_actors.turns import main

main(__loader__.get_data("class.pickle"))
"""


class Code(NamedTuple):
    """A class as it was when it was packed."""

    pickled: bytes
    main: bytes

    @property
    def id(self) -> str:
        return hashlib.sha256(_package()[1] + self.main + self.pickled).hexdigest()

    def archive(self) -> bytes:
        archive = io.BytesIO()
        with zipfile.ZipFile(archive, "w") as files:
            for name, data in {**_package()[0], "__main__.py": self.main, "class.pickle": self.pickled}.items():
                files.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)
        return archive.getvalue()


def pack_class(cls: type, threads: int) -> Code:
    main = _MAIN.format(version="{}.{}".format(*sys.version_info), threads=threads)
    return Code(pack(cls, f"the class '{cls.__name__}'"), main.encode())


def pack(value: Any, what: str) -> bytes:
    try:
        with own_modules_by_value():
            return dump(value)
    except Error:
        raise
    except Exception as error:
        raise Error(f"{what} cannot be sent to the peers: {error}", "make or open it inside a method") from error


def digest_of(cls: type, options: Any) -> str:
    """Names what the methods of a class do, wherever they stand in their file."""
    attributes = [(name, getattr(its, "__func__", its)) for base in cls.__mro__ for name, its in vars(base).items()]
    methods = [(name, _steps(its.__code__)) for name, its in attributes if isinstance(its, types.FunctionType)]
    return hashlib.sha256(repr((sorted(methods), options)).encode()).hexdigest()[:16]


def _steps(value: Any) -> str:
    if isinstance(value, types.CodeType):
        return repr((value.co_code, value.co_names, [_steps(its) for its in value.co_consts]))
    return repr(sorted(map(repr, value)) if isinstance(value, frozenset) else value)


@cache
def _package() -> tuple[dict[str, bytes], bytes]:
    """Its files, and their hash."""
    folder = Path(__file__).parents[1]
    files = {f"shoal/{name}.py": (folder / f"{name}.py").read_bytes() for name in _MODULES.split()}
    files["shoal/__init__.py"] = _PACKAGE
    return files, hashlib.sha256(b"".join(files.values())).digest()
