"""Gives a class to named actors: creates one, finds one, or replaces their code."""

from __future__ import annotations

import math
import pickle
import shlex
import warnings
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from .._actors.options import check_values
from .._calls.calling import Calling
from .._calls.packages import Packages
from .._calls.terms import Terms
from .._error import Error
from .._transport.http import Gateway
from .code import pack, pack_class
from .digest import digests_of
from .handle import LIST_OUTSIDE_CLASSES, Address, NamedActor, address_of
from .mailbox import PostOffice

if TYPE_CHECKING:
    from .._mesh import Mesh

#: The actors whose code is replaced at the same time.
REPLACED_AT_ONCE = 16
#: The mesh may collect uploaded code before an actor has taken it.
UPLOADS_MAX = 3


class ActorOptions(NamedTuple):
    timeout: float
    packages: Packages | None
    gpus: float | None
    memory: int | None
    labels: Mapping[str, str] | None


def open_actor(
    mesh: Mesh,
    cls: type,
    name: str,
    args: Sequence[Any],
    kwargs: Mapping[str, Any] | None,
    replace_code: bool,
    options: ActorOptions,
) -> NamedActor:
    """See :meth:`shoal.Mesh.named_actor`."""
    address = address_of(cls, name)
    Calling(args, kwargs)
    program = _Program(mesh, cls, str(name).partition("/")[0], options)
    arguments = pack((tuple(args), dict(kwargs or {})), f"an argument of '{address.class_name}'")
    office = mesh._post_office()
    answer, replies = program.offer(address, arguments, replace_code)
    if answer["version"] is None:
        office.load_reply(address.class_name, answer, 0, replies[0])
    if program.digests[0] not in answer["digest"].split():
        what = f"actors of {address.class_name} keep the code and options that they were made with, which differ"
        warnings.warn(f"{what}; to give one these: named_actor(…, replace_code=True)", stacklevel=3)
    if replace_code:
        _warn_of_old_classes(address.class_name, _outside_classes(office, address))
    return NamedActor(address, office.post)


def replace_code_under(mesh: Mesh, cls: type, prefix: str, options: ActorOptions) -> list[str]:
    """See :meth:`shoal.Mesh.replace_actor_code`."""
    bucket, slash, _ = str(prefix).partition("/")
    if not bucket or not slash:
        raise Error(f"the prefix {prefix!r} names no bucket", "replace_actor_code(Cart, 'shop/')")
    template = address_of(cls, f"{bucket}/any")
    names = [its.name for its in mesh.named_actors(prefix) if its.class_name == template.class_name]
    if not names:
        return []
    program = _Program(mesh, cls, bucket, options)
    outside: set[str] = set()

    def replace(name: str) -> bool:
        address = template._replace(name=name)
        # No constructor accepts this, so an actor that was removed in the meantime is not created again.
        answer, _ = program.offer(address, pickle.dumps(None), True)
        if answer["version"] is None:
            return False
        outside.update(_outside_classes(mesh._post_office(), address))
        return True

    pool = ThreadPoolExecutor(REPLACED_AT_ONCE)
    try:
        attempts = {name: pool.submit(replace, name) for name in names}
        failures = [(name, error) for name, its in attempts.items() if (error := its.exception())]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    _warn_of_old_classes(template.class_name, outside)
    if failures:
        name, error = failures[0]
        what = f"{len(failures)} of {len(names)} actors may still have their old code, such as '{name}': {error}"
        raise Error(what, "remove the cause and call replace_actor_code again") from error
    return [name for name, its in attempts.items() if its.result()]


class _Program:
    """A class with its options, packed for the actors of one bucket."""

    def __init__(self, mesh: Mesh, cls: type, bucket: str, options: ActorOptions) -> None:
        timeout, packages, gpus, memory, labels = options
        check_values({"memory": memory, "labels": labels})
        if not isinstance(timeout, (int, float)) or not 0 < timeout < 1e9:
            raise Error(f"timeout is {timeout!r}", "give the seconds that a call may take")
        lock = mesh._lasting_lock(packages, bucket)
        python = "python3" if lock else mesh._python.path
        settings = {
            "command": f"export PYTHONHASHSEED=0; exec {shlex.quote(python)} actor-code",
            "timeout_ms": math.ceil(timeout * 1000),
            "memory": mesh._python.memory,
            **Terms(lock, gpus, memory, labels).parameters(),
        }
        self._mesh = mesh
        self._bucket = bucket
        self._code = pack_class(cls, mesh._python.threads)
        self.digests = digests_of((cls, *self._code.classes), settings)
        self._view = {"file": self._code.id, "digest": " ".join(self.digests), **settings}

    def offer(self, address: Address, arguments: bytes, replace_code: bool) -> tuple[dict[str, Any], list[bytes]]:
        """Opens an actor, and uploads the code if the bucket lacks it."""

        def ask() -> tuple[dict[str, Any], list[bytes]]:
            head = {"class": address.class_name, "program": self._view, "replaces_code": replace_code}
            return self._mesh._post_office().ask(address.name, head, [arguments])

        for _ in range(UPLOADS_MAX):
            try:
                return ask()
            except Error as error:
                if error.kind != "not_found":
                    raise
            self._mesh._with_failover(self._upload)
        return ask()

    def _upload(self, peer: Gateway) -> None:
        peer.ask("PUT", f"actor-code/{quote(self._bucket)}/{self._code.id}", body=self._code.archive()).close()


def _outside_classes(office: PostOffice, address: Address) -> list[str]:
    """The answer only serves a warning, so a failure is ignored. Another program may have put older code back."""
    try:
        return list(office.call_now(address, LIST_OUTSIDE_CLASSES))
    except (Error, AttributeError):
        return []


def _warn_of_old_classes(class_name: str, outside: Collection[str]) -> None:
    if names := ", ".join(sorted(outside)):
        what = f"objects of {names} in the state keep their old methods, because {class_name} does not name the class"
        warnings.warn(f"{what}; to replace those too, add this attribute to it: keeps = ({names},)", stacklevel=4)


@cache
def default_post_office() -> PostOffice:
    """For handles that this program has unpickled by itself."""
    from .._connect import connect
    from .._mesh import Mesh

    mesh = connect()
    if not isinstance(mesh, Mesh):
        raise Error("the handle of a named actor needs a mesh, and shoal.connect() finds none", "set SHOAL_PEER")
    return mesh._post_office()
