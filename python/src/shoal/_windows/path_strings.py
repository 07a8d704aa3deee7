"""Detects strings that were built as Windows paths. A string is data, so it is never rewritten."""

from __future__ import annotations

import functools
import itertools
import re
import warnings
from contextlib import suppress
from pathlib import PureWindowsPath
from typing import Any

from .._error import Error
from . import ON_WINDOWS

#: Limits on the search in one value: the objects in all, and the items of each collection.
OBJECTS_MAX = 256
ITEMS_MAX = 32

#: A separator alone, a path on a drive or a share, or names with backslashes between them.
_WINDOWS_PATH = re.compile(r"\\|([A-Za-z]:|\\\\[\w.$-]+)\\.*|[\w ./~=-]+(\\[\w ./~=*-]*)+")
_PATH_LENGTH_MAX = 1024
_RESERVED_FILE_NAME = re.compile(r'(?is).*[<>:"|?*\\\x00-\x1f].*|.*[. ]|(con|prn|aux|nul|com[1-9]|lpt[1-9])(\..*)?')


def warn_of_path_strings(value: Any, what: str) -> None:
    """Warns if a value that goes to the peers holds such a string. The string is not shown: it may be a secret."""
    found = [value]
    for item in itertools.islice(found, OBJECTS_MAX):
        kind = type(item)
        if kind is str:
            if len(item) <= _PATH_LENGTH_MAX and _WINDOWS_PATH.fullmatch(item):
                why = f"{what} has a string with backslashes, which do not separate folders on the peers"
                warnings.warn(f"Windows path: {why}; use pathlib.Path or forward slashes", stacklevel=1)
                return
        elif kind in (list, tuple, set, frozenset, dict):
            found += itertools.islice(item.items() if kind is dict else item, ITEMS_MAX)
        elif kind is functools.partial:
            found += item.args, item.keywords
        elif _is_programs_object(item):
            with suppress(AttributeError):
                attributes = list(itertools.islice(object.__getattribute__(item, "__dict__").items(), ITEMS_MAX))
                found += (attribute for name, attribute in attributes if not str(name).startswith("_"))


def warn_of_pure_path(path: PureWindowsPath) -> None:
    """On Windows, ``PurePath`` is ``PureWindowsPath``. Only a drive shows that the program means a Windows path."""
    if not path.drive and "\\" in str(path):
        why = "a PurePath has backslashes, which do not separate folders on the peers"
        warnings.warn(f"Windows path: {why}; use pathlib.Path or PurePosixPath", stacklevel=1)


def _is_programs_object(value: Any) -> bool:
    """The objects of libraries, such as loggers, hold paths that are not sent."""
    # `import shoal` must work without cloudpickle.
    from .._own_modules import is_installed

    kind = value if issubclass(type(value), type) else type(value)
    return kind.__name__ in ("Namespace", "SimpleNamespace") or not is_installed(kind.__module__)


def check_mesh_name(name: object) -> None:
    """Refuses to write under a name that was probably built by ``os.path.join``."""
    if ON_WINDOWS and isinstance(name, str) and "\\" in name:
        corrected = name.replace("\\", "/")
        raise Error(f"'{name}' has a backslash, which does not separate folders in a mesh", f"write '{corrected}'")


def local_file_name(name: str) -> str:
    """Returns the last component of an object's name. Windows would write ``a:b`` into a hidden stream of ``a``."""
    file = name.rpartition("/")[2]
    if ON_WINDOWS and _RESERVED_FILE_NAME.fullmatch(file):
        raise Error(f"'{file}' is not a valid file name on Windows", "name the target file instead of its folder")
    return file
