"""Gives a class to named actors: creates one, finds one, or replaces their code."""

from __future__ import annotations

import json
import math
import pickle
import shlex
import time
import warnings
from collections.abc import Mapping, Sequence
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
from .code import Code, pack, pack_class
from .digest import digests_of, edit_time
from .handle import Address, NamedActor, address_of
from .mailbox import PostOffice
from .pickling import defined_classes

if TYPE_CHECKING:
    from .._mesh import Mesh

#: The actors whose code is replaced at the same time.
REPLACED_AT_ONCE = 16
#: The mesh may collect uploaded code before an actor has taken it.
UPLOADS_MAX = 3


class ActorOptions(NamedTuple):
    timeout: float = 300
    packages: Packages | None = None
    gpus: float | None = None
    memory: int | None = None
    labels: Mapping[str, str] | None = None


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
    answer, replies = program.install(address, arguments, replace_code)
    if answer["version"] is None:
        office.load_reply(address.class_name, answer, 0, replies[0])
    if answer["has_other_options"] and options != ActorOptions():
        what = f"actors of {address.class_name} keep the options that they were made with, which differ"
        warnings.warn(f"{what}; to give one these: named_actor(…, replace_code=True)", stacklevel=3)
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

    def replace(name: str) -> bool:
        address = template._replace(name=name)
        # No constructor accepts this, so an actor that was removed in the meantime is not created again.
        answer, _ = program.install(address, pickle.dumps(None), True)
        return answer["version"] is not None

    pool = ThreadPoolExecutor(REPLACED_AT_ONCE)
    try:
        attempts = {name: pool.submit(replace, name) for name in names}
        failures = [(name, error) for name, its in attempts.items() if (error := its.exception())]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    if failures:
        name, error = failures[0]
        what = f"{len(failures)} of {len(names)} actors may still have their old code, such as '{name}': {error}"
        raise Error(what, "remove the cause and call replace_actor_code again") from error
    return [name for name, its in attempts.items() if its.result()]


class _Edition(NamedTuple):
    code: Code
    digests: list[str]
    edit_time: float


class _Program:
    """A class with its options, packed for the actors of one bucket."""

    def __init__(self, mesh: Mesh, cls: type, bucket: str, options: ActorOptions) -> None:
        timeout, packages, gpus, memory, labels = options
        check_values({"memory": memory, "labels": labels})
        if not isinstance(timeout, (int, float)) or not 0 < timeout < 1e9:
            raise Error(f"timeout is {timeout!r}", "give the seconds that a call may take")
        lock = mesh._lasting_lock(packages, bucket)
        python = "python3" if lock else mesh._python.path
        self._settings = {
            "command": f"export PYTHONHASHSEED=0; exec {shlex.quote(python)} actor-code",
            "timeout_ms": math.ceil(timeout * 1000),
            "memory": mesh._python.memory,
            **Terms(lock, gpus, memory, labels).parameters(),
        }
        self._mesh = mesh
        self._bucket = bucket
        self._cls = cls
        #: By the classes that it has besides those which ``cls`` names.
        self._editions: dict[tuple[type, ...], _Edition] = {}
        self._edition(())

    def install(self, address: Address, arguments: bytes, replace_code: bool) -> tuple[dict[str, Any], list[bytes]]:
        """Opens an actor, and offers it this program's code if that differs from its own.

        Each answer lists the classes that the state carries, whose definitions in this program belong to the code.
        """
        offered = [self._edition(())] if replace_code else []
        answer, replies = self._offer(address, arguments, self._edition(()), {"replaces_code": replace_code})
        while answer["version"] is not None:
            edition = self._edition(defined_classes(json.loads(answer["layout"] or "[]")))
            if edition in offered or set(edition.digests) <= set(answer["digest"].split()):
                break
            offered.append(edition)
            how = {"replaces_code" if replace_code else "updates_code": True}
            answer, replies = self._offer(address, arguments, edition, how)
        return answer, replies

    def _edition(self, carried: tuple[type, ...]) -> _Edition:
        if carried not in self._editions:
            code = pack_class(self._cls, self._mesh._python.threads, carried)
            classes = (self._cls, *carried, *code.classes.values())
            edited = max(map(edit_time, (self._cls, *carried)))
            self._editions[carried] = _Edition(code, digests_of(classes), edited)
        return self._editions[carried]

    def _offer(
        self, address: Address, arguments: bytes, edition: _Edition, how: Mapping[str, bool]
    ) -> tuple[dict[str, Any], list[bytes]]:
        """Uploads the code if the bucket lacks it."""
        code = edition.code
        program = {"file": code.id, "digest": " ".join(edition.digests), **self._settings}

        def ask() -> tuple[dict[str, Any], list[bytes]]:
            age_ms = max(0, round((time.time() - edition.edit_time) * 1000))
            head = {"class": address.class_name, "program": program, "code_age_ms": age_ms, **how}
            return self._mesh._post_office().ask(address.name, head, [arguments])

        def upload(peer: Gateway) -> None:
            peer.ask("PUT", f"actor-code/{quote(self._bucket)}/{code.id}", body=code.archive()).close()

        for _ in range(UPLOADS_MAX):
            try:
                return ask()
            except Error as error:
                if error.kind != "not_found":
                    raise
            self._mesh._with_failover(upload)
        return ask()


@cache
def default_post_office() -> PostOffice:
    """For handles that this program has unpickled by itself."""
    from .._connect import connect
    from .._mesh import Mesh

    mesh = connect()
    if not isinstance(mesh, Mesh):
        raise Error("the handle of a named actor needs a mesh, and shoal.connect() finds none", "set SHOAL_PEER")
    return mesh._post_office()
