"""Checks the options of an actor, and keeps them apart from the arguments of its constructor."""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from typing import Any

from .._error import Error

#: The default of each option. ``None`` may be meant for the constructor.
UNSET: Any = ...


def check_values(options: Mapping[str, Any]) -> None:
    for name in ("restarts", "retries", "memory"):
        if options.get(name) is not None and (type(options[name]) is not int or options[name] < 0):
            raise Error(f"{name} is {options[name]!r}", "a whole number from 0 is wanted")
    labels = options.get("labels")
    if labels is not None and not (isinstance(labels, Mapping) and all(isinstance(name, str) for name in labels)):
        raise Error(f"labels is {labels!r}", "those of a peer are wanted, as in labels={'site': 'lab'}")


def refuse_ambiguous(
    cls: type, args: Sequence[Any], kwargs: Mapping[str, Any], options: Mapping[str, Any], *, is_partial: bool
) -> None:
    """Refuses an option that may be meant for the constructor. A ``partial`` has all that ``**kwargs`` gets."""
    unbound, takes_any = _open_parameters(cls, args, kwargs)
    for name in options:
        hint = f"give the class its own: actor(functools.partial({cls.__name__}, {name}=…))"
        if name in unbound:
            what = f"'{name}' is both an option of actors and a parameter of {cls.__name__}"
            raise Error(what, f"{hint}; the option can then follow")
        if takes_any and not is_partial:
            what = f"'{name}' is an option of actors, but {cls.__name__} may take any keyword"
            raise Error(what, f"for the option: actor(functools.partial({cls.__name__}), {name}=…); or {hint}")


def _open_parameters(cls: type, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[set[str], bool]:
    """The keywords that the constructor still takes by name, and whether it may take others."""
    try:
        signature = inspect.signature(cls)
    except (TypeError, ValueError):
        return set(), True
    try:
        bound = signature.bind_partial(*args, **kwargs).arguments
    except TypeError:
        # The constructor will say what is wrong.
        return set(), False
    parameters = signature.parameters.values()
    named = {its.name for its in parameters if its.kind in (its.POSITIONAL_OR_KEYWORD, its.KEYWORD_ONLY)}
    return named - bound.keys(), any(its.kind == its.VAR_KEYWORD for its in parameters)
