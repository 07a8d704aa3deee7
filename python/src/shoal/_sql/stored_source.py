"""The source of a registered function: its pickle, and the code that restores it."""

from __future__ import annotations

import base64
import inspect
import pickle
import sys
import types
import uuid
import warnings
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from .._calls.environment import guarded_variables
from .._error import Error
from .._pickling.blobs import RecentBlobs
from .._pickling.packed import Packed
from .._pickling.packing import pack_value, variables_holding
from .secrets import SecretFinder

#: A statement has at most 1 MiB.
PICKLE_BYTES_MAX = 512 << 10

#: The modules of the worker that restore a function. Each imports only earlier ones.
_LOADER = (
    "wire",
    "refusal",
    "outcomes",
    "classes",
    "module_table",
    "environment",
    "import_guard",
    "context",
    "imports",
    "scope",
    "registered",
)
_HINT = "register a class, and load or open what it needs in __init__"

#: Peers keep a process for each source. With an id of its own, a function that is registered again is built again.
_SOURCE = """
# registration {id}
import base64, pickle, sys, types, zlib
if sys.version_info[:2] != {version}:
    raise RuntimeError("it was registered from Python %d.%d; register it from the peers' version" % {version})
loader, wire, variables = pickle.loads(zlib.decompress(base64.b64decode(
    "{pickled}"
)))
for name, text in loader.items():
    module = sys.modules[__name__ + "." + name] = types.ModuleType(__name__ + "." + name)
    module.__package__ = __name__
    exec(compile(text, "<worker>", "exec"), vars(module))
handler, __shoal_context__ = module.restore(wire, *variables)
"""


def body(
    function: Callable[..., Any],
    args: Sequence[Any],
    kwargs: Mapping[str, Any] | None,
    key: str | None,
    *,
    allow_secrets: bool,
) -> str:
    """The clauses that restore the function, with the values that it refers to now. ``key`` is the connection's."""
    if isinstance(args, (str, bytes)) or ((args or kwargs) and not isinstance(function, type)):
        raise Error("args and kwargs are a list and a dict that build a class", "for a function, use functools.partial")
    value = function, tuple(args), dict(kwargs or {})
    secrets = None if allow_secrets else SecretFinder(key, _given_by_name(function, args, kwargs or {}))
    packed = _pack_without_unused_secrets(value, secrets, imports=True)
    try:
        pickled = _checked_pickle(packed, secrets)
    except Error as error:
        if packed.bundle is None:
            raise
        # The fault may lie in a part of a module that the function does not use.
        pickled = _checked_pickle(_pack_without_unused_secrets(value, secrets, imports=False), secrets)
        for version in packed.bundle.versions:
            if any(statement.has_effect for statement in version.statements):
                raise Error(
                    f"importing {version.module.__name__} has side effects, so the function needs the source of its "
                    f"modules; with it, {error.message}",
                    f"move the function to a module of its own, or {error.hint}",
                ) from None
        warnings.warn(f"the function goes without the source of its modules; with it, {error.message}", stacklevel=3)
    source = _SOURCE.format(
        id=uuid.uuid4().hex, version=sys.version_info[:2], pickled=base64.b64encode(pickled).decode()
    )
    return f" HANDLER 'handler' AS $${source}$$"


def _given_by_name(function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    """The function, and the arguments of a class by the names of its parameters."""
    names: list[str] = []
    with suppress(TypeError, ValueError):
        names = list(inspect.signature(function).parameters) if args else []
    return {"function": function, "args": tuple(args), **dict(zip(names, args)), **kwargs}


def _pack_without_unused_secrets(value: Any, secrets: SecretFinder | None, *, imports: bool) -> Packed:
    """A module goes along as a whole. Leaves out its variables that hold secrets, unless the rest names one."""
    packed = pack_value(value, "the function", RecentBlobs(), imports=imports)
    if secrets is None or not secrets.find(packed):
        return packed
    withheld = variables_holding(value, secrets.find)
    rest = pack_value(value, "the function", RecentBlobs(), imports=imports, withheld=withheld)
    named = {name for code in rest.codes for name in _names_in(code)}
    return packed if any(name in named for _, name in withheld) else rest


def _names_in(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _names_in(constant)
        elif isinstance(constant, str):
            yield constant


def _checked_pickle(packed: Packed, secrets: SecretFinder | None) -> bytes:
    if packed.futures:
        raise Error("a function of SQL cannot refer to a future", _HINT)
    loader = {name: (Path(__file__).parent.with_name("_worker") / f"{name}.py").read_bytes() for name in _LOADER}
    wire = packed.inline()
    pickled = zlib.compress(pickle.dumps((loader, wire, guarded_variables(pickle.dumps(wire), packed.bundle))))
    if len(pickled) > PICKLE_BYTES_MAX:
        raise Error(f"the function and its values have {len(pickled)} bytes; the limit is {PICKLE_BYTES_MAX}", _HINT)
    if secrets and (secret := secrets.find(packed)):
        raise Error(
            f"the stored function would hold {secret}, which all readers of its schema could read",
            "read os.environ inside the function, and start the peers with --pass-env NAME; "
            "if it is no secret, say allow_secrets=True",
        )
    return pickled
