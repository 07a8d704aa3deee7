"""Finds a named actor, or makes it of a class."""

from __future__ import annotations

import math
import shlex
import warnings
from collections.abc import Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .._actors.options import check_values
from .._calling import Calling
from .._error import Error
from .._http import Gateway
from .._packages import Packages
from .._terms import Terms
from .code import pack, pack_class
from .digest import digests_of
from .handle import NamedActor, address_of
from .mailbox import PostOffice

if TYPE_CHECKING:
    from .._mesh import Mesh


def open_actor(
    mesh: Mesh,
    cls: type,
    name: str,
    args: Sequence[Any],
    kwargs: Mapping[str, Any] | None,
    *,
    replace_code: bool,
    timeout: float,
    packages: Packages | None,
    gpus: float | None,
    memory: int | None,
    labels: Mapping[str, str] | None,
) -> NamedActor:
    """See :meth:`shoal.Mesh.named_actor`."""
    address, bucket = address_of(cls, name), str(name).partition("/")[0]
    Calling(args, kwargs)
    check_values({"memory": memory, "labels": labels})
    if not isinstance(timeout, (int, float)) or not 0 < timeout < 1e9:
        raise Error(f"timeout is {timeout!r}", "give the seconds that a call may take")
    lock = mesh._lasting_lock(packages, bucket)
    python = "python3" if lock else mesh._python.path
    options = {
        "command": f"export PYTHONHASHSEED=0; exec {shlex.quote(python)} actor-code",
        "timeout_ms": math.ceil(timeout * 1000),
        "memory": mesh._python.memory,
        **Terms(lock, gpus, memory, labels).parameters(),
    }
    code, office = pack_class(cls, mesh._python.threads), mesh._post_office()
    digests = digests_of((cls, *code.classes), options)
    arguments = pack((tuple(args), dict(kwargs or {})), f"an argument of '{address.class_name}'")
    head = {"class": address.class_name, "program": {"file": code.id, "digest": " ".join(digests), **options}}

    def put_code(peer: Gateway) -> None:
        peer.ask("PUT", f"actor-code/{quote(bucket)}/{code.id}", body=code.archive()).close()

    def ask() -> tuple[dict[str, Any], list[bytes]]:
        return office.ask(name, {**head, "replaces_code": replace_code}, [arguments])

    try:
        answer, replies = ask()
    except Error as error:
        if error.kind != "not_found":
            raise
        mesh._with_failover(put_code)
        answer, replies = ask()
    if answer["version"] is None:
        office.load_reply(address.class_name, answer, 0, replies[0])
    if digests[0] not in answer["digest"].split():
        what = f"actors of {address.class_name} keep the code and options that they were made with, which differ"
        warnings.warn(f"{what}; to give one these: named_actor(…, replace_code=True)", stacklevel=3)
    return NamedActor(address, office.post)


@cache
def default_post_office() -> PostOffice:
    """For handles that this program has unpickled by itself."""
    from .._connect import connect
    from .._mesh import Mesh

    mesh = connect()
    if not isinstance(mesh, Mesh):
        raise Error("the handle of a named actor needs a mesh, and shoal.connect() finds none", "set SHOAL_PEER")
    return mesh._post_office()
