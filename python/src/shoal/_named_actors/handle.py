"""What a program, or another actor, holds of a named actor."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from contextvars import ContextVar
from functools import partial
from typing import Any, NamedTuple, NoReturn

from .._error import Error

#: The special methods that can be called by their names. Python would call others, such as ``__reduce__``, by itself.
SPECIAL_METHODS = ("__call__", "__contains__", "__delitem__", "__getitem__", "__len__", "__next__", "__setitem__")

#: Among the methods of a handle, it stands for any public one.
ANY_METHOD = "*"


class Address(NamedTuple):
    """All that a handle is."""

    name: str
    class_name: str
    methods: tuple[str, ...]
    #: The pickled arguments of the constructor, in a handle with which one actor may make another.
    arguments: bytes | None = None


#: Makes a call, given the method and its arguments.
Post = Callable[[Address, str, tuple[Any, ...], dict[str, Any]], Future[Any]]

#: How the handles that are being unpickled make their calls.
loading_post: ContextVar[Post] = ContextVar("loading_post")
#: Set while an actor's code is replaced. The new code may call methods that its stored handles do not list yet.
opening_handles: ContextVar[bool] = ContextVar("opening_handles", default=False)


class NamedActor:
    """An actor by its name. It has the methods of its class, and each of them returns a future.

    It can be pickled, stored, and given to other named actors.
    """

    __address: Address
    __post: Post

    def __init__(self, address: Address, post: Post) -> None:
        vars(self).update(_NamedActor__address=address, _NamedActor__post=post)

    def __getattr__(self, method: str) -> Callable[..., Future[Any]]:
        address = self.__address
        if method not in address.methods and (ANY_METHOD not in address.methods or method.startswith("_")):
            raise AttributeError(f"the actor '{address.name}' has no method '{method}'; only methods read its state")
        return partial(_call, self.__post, address, method)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Future[Any]:
        return self.__getattr__("__call__")(*args, **kwargs)

    def __setattr__(self, name: str, value: object) -> NoReturn:
        raise AttributeError(f"'{name}' cannot be set: only its methods change an actor")

    def __dir__(self) -> list[str]:
        return [name for name in self.__address.methods if name != ANY_METHOD]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, NamedActor) and other.__address.name == self.__address.name

    def __hash__(self) -> int:
        return hash(self.__address.name)

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, tuple(self.__address)

    def __copy__(self) -> NamedActor:
        return self

    def __deepcopy__(self, _: object) -> NamedActor:
        return self

    def __repr__(self) -> str:
        return f"<shoal.NamedActor {self.__address.name}>"


def parts_of(handle: NamedActor) -> tuple[Address, Post]:
    return vars(handle)["_NamedActor__address"], vars(handle)["_NamedActor__post"]


def address_of(cls: Any, name: Any) -> Address:
    if not isinstance(cls, type) or not isinstance(name, str):
        what = f"a named actor takes a class and a name, and not a {type(cls).__name__} and a {type(name).__name__}"
        raise Error(what, "named_actor(Cart, 'shop/cart/7')")
    parts = name.split("/")
    if len(parts) < 2 or not {"", ".", ".."}.isdisjoint(parts):
        raise Error(f"{name!r} cannot be the name of an actor", "a name is BUCKET/KEY, such as shop/cart/7")
    return Address(name, cls.__qualname__.rpartition("<locals>.")[2], tuple(methods_of(cls)))


def methods_of(cls: type) -> list[str]:
    attributes = {name: getattr(cls, name, None) for name in dir(cls) if name in SPECIAL_METHODS or name[:2] != "__"}
    # A notebook would call `_repr_html_` and its like to show the handle.
    return [name for name, its in attributes.items() if callable(its) and not name.startswith(("_repr_", "_ipython_"))]


def _call(post: Post, address: Address, method: str, /, *args: Any, **kwargs: Any) -> Future[Any]:
    return post(address, method, args, kwargs)


def _restore(*fields: Any) -> NamedActor:
    address = Address(*fields)
    if opening_handles.get() and ANY_METHOD not in address.methods:
        address = address._replace(methods=(*address.methods, ANY_METHOD))
    return NamedActor(address, loading_post.get(_post_by_default))


def _post_by_default(address: Address, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Future[Any]:
    from .opening import default_post_office

    return default_post_office().post(address, method, args, kwargs)
