"""Corrects how cloudpickle takes a class apart. It drops slots, and the aliases and attributes of enum members."""

from __future__ import annotations

import abc
import enum
import sys
from typing import Any

from ._own_modules import is_installed
from ._worker.classes import fill_enum, make_enum, make_skeleton, member_attributes
from ._worker.scope import module_variable


def correct_class(value: type, reduced: tuple[Any, ...]) -> tuple[Any, Any, Any, Any]:
    """Returns the function that makes a class, its arguments, the state, and the function that sets it."""
    make, args, state, _, _, fill = reduced
    if not isinstance(value, enum.EnumMeta):
        metaclass, name, bases, namespace, *rest = args
        if _declares_slots(value):
            namespace = {**namespace, "__slots__": vars(value)["__slots__"]}
        return make_skeleton, (make, metaclass, name, bases, namespace, *rest), state, fill
    members: dict[str, Any] = dict(value.__members__)
    if not members:
        return make, args, state, fill
    mixed_in = vars(value)["_member_type_"]
    listed = [(name, member._value_, _constructor_arguments(mixed_in, member)) for name, member in members.items()]
    attributes = {name: its for name, its in state[0].items() if name not in members}
    state = attributes, fill, {name: member_attributes(member) for name, member in members.items()}
    return make_enum, (value.__name__, value.__qualname__, value.__bases__, mixed_in, listed), state, fill_enum


def reduce_installed_sentinel(value: Any) -> Any:
    """Pickles a sentinel such as ``dataclasses.MISSING`` by its name; ``NotImplemented`` for other values."""
    module = type(value).__module__
    if module in sys.modules and is_installed(module):
        for name, variable in list(vars(sys.modules[module]).items()):
            if variable is value and name.isupper():
                return module_variable, (module, name)
    return NotImplemented


def _declares_slots(value: type) -> bool:
    """Whether a class declares slots. ``NamedTuple`` and installed metaclasses may insist on making them."""
    is_plain = all(
        its in (abc.ABCMeta, type, object) or not is_installed(its.__module__) for its in type.mro(type(value))
    )
    return "__slots__" in vars(value) and is_plain and not issubclass(value, tuple)


def _constructor_arguments(mixed_in: Any, member: Any) -> Any:
    if mixed_in.__new__ is object.__new__:
        return ()
    if hasattr(mixed_in, "__getnewargs__"):
        return mixed_in.__getnewargs__(member)
    return mixed_in.__reduce__(member)[1]
