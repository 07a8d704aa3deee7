"""Makes an actor from a class."""

from __future__ import annotations

import weakref
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, get_origin

from .._calls.environment import environment_for
from .._calls.futures import with_inputs
from .._calls.terms import Terms
from .._error import Error
from .._named_actors.handle import methods_of
from .._pickling.function import Function, pack, pack_arguments
from .._pickling.packed import Packed
from .calls import ActorCall
from .connection import Connection
from .handle import Actor
from .mailbox import Mailbox
from .options import UNSET, check_values, refuse_ambiguous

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
    options = {name: value for name, value in options.items() if value is not UNSET}
    if is_partial := isinstance(cls, partial):
        cls, args, kwargs = cls.func, (*cls.args, *args), {**cls.keywords, **kwargs}
    cls = get_origin(cls) or cls
    if not isinstance(cls, type):
        raise Error(f"a {type(cls).__name__} is no class", "actor(Class, argument, …); for a function, use submit")
    refuse_ambiguous(cls, args, kwargs, options, is_partial=is_partial)
    check_values(options)
    constructor = pack(cls)
    constructor = constructor._replace(packed=with_inputs(constructor.packed))
    arguments = with_inputs(pack_arguments(constructor, args, kwargs))
    terms = Terms(
        session._packages_lock(options.get("packages")),
        options.get("gpus"),
        options.get("memory"),
        options.get("labels"),
    )
    python = replace(session._python, path="python3") if terms.packages else session._python
    environment = environment_for(session)

    def connect() -> Connection:
        return session._with_failover(lambda gateway: Connection(gateway, constructor.name, python, terms, environment))

    caller = Caller(Mailbox(connect, constructor, arguments, options.get("restarts") or 0))
    # For tracebacks, and for results that name what the constructor took along.
    known = Packed(b"", codes=constructor.packed.codes, named=(*constructor.packed.all_named(), *arguments.all_named()))
    methods = {name: Function(f"{constructor.name}.{name}", known) for name in methods_of(cls)}
    return Actor(caller, {name: partial(caller.call, function, name) for name, function in methods.items()})
