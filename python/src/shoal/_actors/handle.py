"""What a program holds of an actor."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, NoReturn, Self

from .._error import Error

if TYPE_CHECKING:
    from .start import Caller


class ActorDied(Error):
    """An actor has lost its process or its peer, and so its state. The call that raises this may have run."""


class Actor:
    """An object on a peer. It has the methods of its class, and each of them returns a future.

    A method of the class hides one of these. ``shoal.Actor.close(actor)`` still reaches it.
    """

    def __init__(self, caller: Caller, methods: Mapping[str, Callable[..., Future[Any]]]) -> None:
        vars(self).update(methods, _Actor__caller=caller)

    __caller: Caller

    def ready(self) -> Future[None]:
        """The future of the constructor."""
        return self.__caller.mailbox.built

    def peer(self) -> str:
        """Waits for the constructor, and returns the name of the peer that has run it."""
        Actor.ready(self).result()
        return self.__caller.mailbox.connection.peer

    def close(self) -> None:
        """Waits for the calls that were made, and ends the actor."""
        self.__caller.mailbox.close()
        self.__caller.mailbox.join()

    def kill(self) -> None:
        """Ends the actor at once. Calls without a result raise :class:`ActorDied`."""
        self.__caller.mailbox.close(kills=True)
        self.__caller.mailbox.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, raised: object, *_: object) -> None:
        try:
            if raised is None:
                Actor.close(self)
        finally:
            Actor.kill(self)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Future[Any]:
        if "__call__" not in vars(self):
            raise TypeError(f"the actor '{self.__caller.mailbox.name}' has no method '__call__'")
        return self.__call__(*args, **kwargs)

    def __getattr__(self, name: str) -> Callable[..., Future[Any]]:
        raise AttributeError(
            f"the actor '{self.__caller.mailbox.name}' has no method '{name}'; only methods read its state"
        )

    def __setattr__(self, name: str, value: object) -> NoReturn:
        raise AttributeError(f"'{name}' cannot be set: only its methods change an actor")

    def __reduce__(self) -> NoReturn:
        self.__caller.__reduce__()

    def __repr__(self) -> str:
        return f"<shoal.Actor {self.__caller.mailbox.name}>"
