"""Decides which environment variables of the program its work gets."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from .._error import Error
from .._pickling.top_level import behind_effects
from .._worker import environment
from .._worker.control import THREADS_VARS
from .._worker.environment import Environment

if TYPE_CHECKING:
    from .._pickling.sources import Bundle
    from .._session import Session

#: The names of variables to send, or variables with their values.
Variables = Sequence[str] | Mapping[str, str]

#: These describe a worker's process: its folders, its Python and its devices.
_OF_WORKER = frozenset(
    {"HOME", "TMPDIR", "PWD", "OLDPWD", "PYTHONHASHSEED", "PYTHONHOME", "PYTHONPATH", "VIRTUAL_ENV", "PATH"}
    | {"CUDA_VISIBLE_DEVICES", "SHOAL_CACHE", "SHOAL_HOST", "SHOAL_JOB", *THREADS_VARS}
)


def parse_variables(env: Variables | None) -> dict[str, str | None]:
    """Checks the option ``env``. ``None`` in the result stands for the program's value."""
    hint = "give names, or names with values: env=['TAX_RATE'] or env={'TAX_RATE': '19'}"
    if isinstance(env, (str, bytes)) or not isinstance(env or (), (Sequence, Mapping)):
        raise Error(f"env is a {type(env).__name__}", hint)
    variables: dict[str, str | None] = dict(env) if isinstance(env, Mapping) else dict.fromkeys(env or ())
    for name, value in variables.items():
        if not isinstance(name, str) or not name or "=" in name or "\0" in name:
            raise Error(f"{name!r} is not the name of an environment variable", hint)
        if isinstance(env, Mapping) and (not isinstance(value, str) or "\0" in value):
            raise Error(f"the value of {name} must be a string without NUL characters", hint)
        if name in _OF_WORKER:
            raise Error(f"{name} belongs to the process on the peer", "give the value another name")
    return variables


def environment_for(session: Session, *, is_reused: bool = False) -> Environment:
    """Work without a mesh inherits all variables, unless its results are reused: they would depend on each."""
    own = {name: value for name, value in os.environ.items() if name not in _OF_WORKER}
    # The C library reads TZ, where no guard sees it.
    variables = {"TZ": None} | session._python.variables
    named = {name: own.get(name) if value is None else value for name, value in variables.items()}
    values = {name: value for name, value in named.items() if value is not None}
    if not session._is_mesh and not is_reused:
        return {"values": own | values, "others": []}
    return {"values": values, "others": sorted(environment.withheld if session._nesting else own)}


def guarded_variables(pickled: bytes, bundle: Bundle | None) -> tuple[list[str], list[str]]:
    """The names of the program's variables that stored code must not miss: on import, and in calls.

    A module's variables keep the values that they had in the program, so only an import's side effects can differ.
    """
    in_calls = sorted(name for name in os.environ if name not in _OF_WORKER and os.fsencode(name) in pickled)
    effects = behind_effects([its for version in bundle.versions for its in version.statements]) if bundle else ""
    return [name for name in in_calls if repr(name) in effects], in_calls
