"""Results and exceptions on their way back to the program."""

from __future__ import annotations

import base64
import enum
import io
import operator
import os
import pickle
import sys
import traceback
import types
import weakref
import zlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, Callable

import cloudpickle

from .wire import hook

# `loads` reads what a peer has pickled. Only clients run on Windows, and they have the whole package.
if sys.platform == "win32":
    from .._windows import unpickling

    loads = unpickling.loads
else:
    loads = pickle.loads

#: The letters of a packed exception in a job's error. A peer repeats the last 8 KiB that a process wrote.
RAISED_LETTERS_MAX = 6_000
#: Where an exception is too large for that, so many letters are kept of each text.
SHORTENED_LETTERS_MAX = 1_000
#: So many causes of an exception (``raise … from``) come back with it.
CAUSES_MAX = 8

#: Values whose pickles name no class.
ATOMS = frozenset({type(None), bool, int, float, str, bytes})

#: Whether a buffer is to be part of its pickle.
IsInBand = Callable[[pickle.PickleBuffer], bool]

#: Classes that went along, in the program and on the peers, by names that both share.
_classes: weakref.WeakValueDictionary[str, type] = weakref.WeakValueDictionary()
_tokens: weakref.WeakKeyDictionary[type, str] = weakref.WeakKeyDictionary()
#: While a result is loaded: gives the sentinels that its call took along, by their identity in the program.
_sentinels: ContextVar[Callable[[], Mapping[int, Any]]] = ContextVar("sentinels")


def has_token(kind: type) -> bool:
    """Whether a class went along."""
    return kind in _tokens


def name_class(named: type, token: str) -> str:
    """Gives a class that goes along a token, unless it has one. Returns its token."""
    token = _tokens.setdefault(named, token)
    _classes[token] = named
    return token


@hook
def class_named(token: str) -> type:
    """A class of the program. Results name it, and do not carry it: so they cannot change it."""
    return _classes[token]


@hook
def original_sentinel(identity: int, kind: type) -> Any:
    """The program's own sentinel, for the copy that a call returns."""
    return _sentinels.get(dict)().get(identity, object.__new__(kind))


def reduce_member(member: enum.Enum) -> Any:
    """Pickles a member of an enum that goes along by its name: a copy of its value may not equal the value."""
    kind = type(member)
    if has_token(kind) and kind.__members__.get(member._name_) is member:
        return operator.getitem, (kind, member._name_)
    return NotImplemented


@hook
def make_exception(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """An exception with these ``args``, which its own constructor may not take."""
    base: Any = next(its for its in kind.__mro__ if its.__module__ == "builtins" and issubclass(its, BaseException))
    error: BaseException = base.__new__(kind, *args)
    base.__init__(error, *args)
    return error


def reduce_exception(error: BaseException) -> Any:
    """Pickles an exception by its ``args`` and attributes, unless its class says how."""
    kind = type(error)
    if any(isinstance(its, types.FunctionType) for its in (kind.__reduce__, kind.__reduce_ex__)):
        return NotImplemented
    if not isinstance(kind.__init__, types.FunctionType):
        return NotImplemented
    reduced: Any = error.__reduce__()
    state = reduced[2] if len(reduced) > 2 else {}
    return make_exception, (kind, reduced[1]), {**state, **_slots_of(error)} or None


def _slots_of(error: BaseException) -> dict[str, Any]:
    own = [its for its in type(error).__mro__ if "__slots__" in vars(its)]
    names = [name for its in own for name, slot in vars(its).items() if isinstance(slot, types.MemberDescriptorType)]
    return {name: getattr(error, name) for name in names if hasattr(error, name)}


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, sentinels: Mapping[int, Any], is_in_band: IsInBand | None) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL, is_in_band)
        # A call may have given attributes to an empty object.
        self._identities = {id(its): key for key, its in sentinels.items() if not getattr(its, "__dict__", None)}

    def reducer_override(self, value: Any) -> Any:
        if id(value) in self._identities:
            return original_sentinel, (self._identities[id(value)], type(value))
        if isinstance(value, enum.Enum):
            return reduce_member(value)
        if isinstance(value, type) and value in _tokens:
            return class_named, (_tokens[value],)
        if isinstance(value, BaseException):
            return reduce_exception(value)
        if getattr(type(value), "_stands_for_result", False) is True and not isinstance(value, type):
            return operator.getitem, ((getattr(value, "_result_as_returned", value.result)(),), 0)
        if isinstance(why := getattr(type(value), "_why_not_returned", None), str):
            raise TypeError(f"the result of a call cannot be sent back: {why}")
        return super().reducer_override(value)


def dump(value: Any, sentinels: Mapping[int, Any] | None = None, is_in_band: IsInBand | None = None) -> bytes:
    """A result as bytes. The call's sentinels are given by their identity in the program."""
    if type(value) in ATOMS:
        return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    file = io.BytesIO()
    _Pickler(file, sentinels or {}, is_in_band).dump(value)
    return file.getvalue()


def load(data: bytes | memoryview, named: Callable[[], Iterable[Any]], buffers: Iterable[memoryview] = ()) -> Any:
    """Loads a result in the program. ``named`` lists the sentinels that its call took along."""
    return _load(data, buffers, lambda: {id(its): its for its in named()})


def load_among(data: memoryview, buffers: Iterable[memoryview], sentinels: Mapping[int, Any]) -> Any:
    """Loads a result in another call, which has these copies of the sentinels."""
    return _load(data, buffers, lambda: sentinels)


def _load(data: bytes | memoryview, buffers: Iterable[memoryview], sentinels: Callable[[], Mapping[int, Any]]) -> Any:
    before = _sentinels.set(sentinels)
    try:
        return loads(data, buffers=buffers)
    finally:
        _sentinels.reset(before)


def dump_raised(error: BaseException) -> bytes:
    """An exception, its traceback, and its causes. Parts that cannot travel become texts."""
    text = _describe(error)
    # Each cause is a pickle of its own: the program may lack its class.
    causes: list[bytes | None] = []
    cause = error.__cause__
    while cause is not None and len(causes) < CAUSES_MAX:
        causes.append(_dump_whole(cause) or _dump_whole(_reduced(cause, None)))
        cause = cause.__cause__
    whole = _dump_whole((error, text, *causes))
    return whole or _dump_whole((_reduced(error, None), text, *causes)) or dump((None, text))


def raised_lines(error: BaseException) -> str:
    """The traceback for people, and a line with the exception for the program: what ends a job."""
    text = _describe(error)
    end = text[-SHORTENED_LETTERS_MAX:]
    shortened = _dump_whole((_reduced(error, SHORTENED_LETTERS_MAX), end))
    for data in filter(None, (dump_raised(error), shortened, dump((None, end)))):
        line = base64.b64encode(zlib.compress(data)).decode()
        if len(line) <= RAISED_LETTERS_MAX:
            break
    return f"{text}raised: {line}"


def _describe(error: BaseException) -> str:
    """The traceback, from where the function begins."""
    trace, ours = error.__traceback__, os.path.dirname(__file__)
    while trace is not None and trace.tb_frame.f_code.co_filename.startswith(ours):
        trace = trace.tb_next
    return "".join(traceback.format_exception(type(error), error, trace))


def _dump_whole(value: Any) -> bytes | None:
    """Its bytes, if it can be both written and read."""
    with suppress(Exception):
        data = dump(value)
        pickle.loads(data)
        return data
    return None


class _Reduced:
    """Is unpickled as an exception."""

    def __init__(self, kind: type, args: tuple[Any, ...], attributes: dict[str, Any]) -> None:
        self._reduced = make_exception, (kind, args), attributes, None, None, set_attributes

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduced


@hook
def set_attributes(error: BaseException, attributes: dict[str, Any]) -> None:
    vars(error).update(attributes)


def _reduced(error: BaseException, bytes_max: int | None) -> _Reduced:
    """An exception with a text for each part that cannot be pickled, or is too large."""

    def part(value: Any) -> Any:
        data = _dump_whole(value)
        if data is not None and (bytes_max is None or len(data) <= bytes_max):
            return value
        with suppress(Exception):
            return (value if isinstance(value, (str, bytes)) else repr(value))[:bytes_max]
        return None

    return _Reduced(type(error), tuple(map(part, error.args)), {name: part(its) for name, its in vars(error).items()})
