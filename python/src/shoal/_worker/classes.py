"""Rebuilds classes of the program that cloudpickle alone would change or refuse."""

from __future__ import annotations

import gc
import types
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from typing import Any, Callable

from .outcomes import has_token
from .wire import hook

#: A member of an enum: its name, its value, and the arguments for the type that the enum mixes in.
Member = tuple[str, Any, tuple[Any, ...]]


@hook
def make_skeleton(make: Callable[..., type], metaclass: type, name: str, bases: tuple[Any, ...], *rest: Any) -> type:
    """Makes a class without its attributes and class keywords.

    A base or metaclass of the program may insist on those. Its hooks are then skipped:
    they have run in the program, and what they set comes with the attributes.
    """
    with suppress(Exception):
        return make(metaclass, name, bases, *rest)
    # The failed class would stay among the `__subclasses__` of its bases.
    gc.collect()
    with ExitStack() as restore:
        for base in types.resolve_bases(bases):
            _hide_methods(base.__mro__, ["__init_subclass__"], restore)
        _hide_methods(metaclass.__mro__, ["__prepare__", "__new__", "__init__"], restore)
        return make(metaclass, name, bases, *rest)


def _hide_methods(classes: Iterable[type], names: list[str], restore: ExitStack) -> None:
    for owner in filter(has_token, classes):
        for name in vars(owner).keys() & names:
            restore.callback(type.__setattr__, owner, name, vars(owner)[name])
            type.__delattr__(owner, name)


@hook
def make_enum(name: str, qualname: str, bases: tuple[type, ...], mixed_in: Any, members: list[Member]) -> type:
    """Makes an enum with its members and aliases. Its own constructor is not run: the arguments are gone."""
    remaining = iter(members)

    def make_member(enum: type, *_: object) -> Any:
        _name, value, args = next(remaining)
        member = mixed_in.__new__(enum, *args)
        member._value_ = value
        return member

    def fill(namespace: dict[str, Any]) -> None:
        namespace["__new__"] = make_member
        namespace["__init__"] = lambda *_: None
        for member_name, _, _ in members:
            namespace[member_name] = member_name

    made = types.new_class(name, bases, exec_body=fill)
    type.__delattr__(made, "__init__")
    made.__qualname__ = qualname
    return made


@hook
def fill_enum(made: Any, state: tuple[dict[str, Any], Callable[..., Any], dict[str, dict[str, Any]]]) -> None:
    """Sets the attributes of an enum and of its members, and removes those that calls have added to members."""
    attributes, fill, members = state
    fill(made, (attributes, {}))
    for name, given in members.items():
        for added in member_attributes(made[name]):
            del vars(made[name])[added]
        vars(made[name]).update(given)


def has_members(made: Any, members: list[Member]) -> bool:
    """Whether an enum has just these names and values, in this order."""
    with suppress(Exception):
        found = [(name, type(its._value_), its._value_) for name, its in made.__members__.items()]
        return found == [(name, type(value), value) for name, value, _ in members]
    return False


def member_attributes(member: Any) -> dict[str, Any]:
    """The attributes of an enum's member, without those that ``enum`` itself sets."""
    return {name: value for name, value in vars(member).items() if not (name[0] == name[-1] == "_")}
