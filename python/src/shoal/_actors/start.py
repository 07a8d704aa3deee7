"""Makes an actor from a class."""

from __future__ import annotations

import inspect
import weakref
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from .._error import Error
from .._function import Function, pack, pack_arguments
from .._futures import with_inputs
from .._packing import Packed
from .._terms import Terms
from .calls import ActorCall
from .connection import Connection
from .handle import Actor
from .mailbox import Mailbox

if TYPE_CHECKING:
    from .._session import Session


class Caller:
    """Makes calls for a handle and its methods. Once none of them is left, the actor is closed."""

    def __init__(self, mailbox: Mailbox) -> None:
        self.mailbox = mailbox
        weakref.finalize(self, mailbox.close).atexit = False

    def call(self, function: Function, method: str, /, *args: Any, **kwargs: Any) -> ActorCall:
        call = ActorCall(function, pack_arguments(function, args, kwargs), method)
        self.mailbox.post(call)
        return call

    def __reduce__(self) -> NoReturn:
        raise TypeError("only the program that made an actor can call it, so pass the future of a call instead")


def start_actor(session: Session, cls: Any, args: Sequence[Any], kwargs: Mapping[str, Any], **options: Any) -> Actor:
    """See :meth:`shoal.Mesh.actor`."""
    if isinstance(cls, partial):
        cls, args, kwargs = cls.func, (*cls.args, *args), {**cls.keywords, **kwargs}
    if not isinstance(cls, type):
        raise Error(f"a {type(cls).__name__} is no class", "actor(Class, argument, …); for a function, use submit")
    _refuse_ambiguous(cls, args, kwargs, options)
    for name in ("restarts", "memory"):
        if options[name] is not None and (type(options[name]) is not int or options[name] < 0):
            raise Error(f"{name} is {options[name]!r}", "a whole number from 0 is wanted")
    constructor = pack(cls)
    constructor = constructor._replace(packed=with_inputs(constructor.packed))
    arguments = with_inputs(pack_arguments(constructor, args, kwargs))
    terms = Terms(session._packages_lock(options["packages"]), options["gpus"], options["memory"], options["labels"])
    python = replace(session._python, path="python3") if terms.packages else session._python

    def connect() -> Connection:
        return session._with_failover(lambda gateway: Connection(gateway, python, terms))

    caller = Caller(Mailbox(connect, constructor, arguments, options["restarts"] or 0))
    # For tracebacks, and for results that name what the constructor took along.
    known = Packed(b"", codes=constructor.packed.codes, named=(*constructor.packed.all_named(), *arguments.all_named()))
    methods = {name: Function(f"{constructor.name}.{name}", known) for name in _methods_of(cls)}
    return Actor(caller, {name: partial(caller.call, function, name) for name, function in methods.items()})


def _methods_of(cls: type) -> list[str]:
    attributes = {name: getattr(cls, name, None) for name in dir(cls) if name == "__call__" or name[:2] != "__"}
    # A notebook would call `_repr_html_` and its like to show the handle.
    return [name for name, its in attributes.items() if callable(its) and not name.startswith(("_repr_", "_ipython_"))]


def _refuse_ambiguous(cls: type, args: Sequence[Any], kwargs: Mapping[str, Any], options: Mapping[str, Any]) -> None:
    """Refuses an option that may be meant for the constructor."""
    try:
        signature = inspect.signature(cls)
        unbound = signature.parameters.keys() - signature.bind_partial(*args, **kwargs).arguments.keys()
    except (TypeError, ValueError):
        # It has no signature, or its constructor will say what is wrong.
        return
    for name in sorted(unbound):
        if options.get(name) is not None:
            hint = f"give the class its own: actor(functools.partial({cls.__name__}, {name}=…))"
            raise Error(f"'{name}' is both an option of actors and a parameter of {cls.__name__}", hint)
