"""A value of the program as it goes to the peers."""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, NamedTuple

from .._worker.wire import Part, Wire
from .blobs import Blob
from .sources import Bundle

if TYPE_CHECKING:
    from .._calls.kept import Hold


class Packed(NamedTuple):
    """A value as it was when it was packed."""

    body: bytes | Blob
    buffers: tuple[Blob, ...] = ()
    #: The futures in it. It can be sent once ``inputs`` has their values.
    futures: tuple[Future[Any], ...] = ()
    inputs: tuple[Packed, ...] = ()
    #: The code that goes along, of which a peer does not know the files.
    codes: tuple[types.CodeType, ...] = ()
    #: The classes and sentinels that it names by their identity. They must live as long as it does.
    named: tuple[Any, ...] = ()
    #: The sources of its own modules, and the variables of code that their imports hand to libraries.
    bundle: Bundle | None = None
    handed_out: Packed | None = None
    #: Whether it refers to its mesh, or to a named actor.
    has_mesh: bool = False
    #: Set if it only stands for a result that is kept on a peer. Its input then has the classes of that.
    kept: Hold | None = None

    def parts(self) -> Iterator[bytes | Blob]:
        """All that it is made of."""
        yield self.body
        yield from self.buffers
        if self.bundle:
            yield self.bundle.pickled
        for its in self._inner():
            yield from its.parts()

    def all_named(self) -> Iterator[Any]:
        """The classes and sentinels that it names, and those of the values in it."""
        yield from self.named
        for its in self._inner():
            yield from its.all_named()

    def needs_mesh(self) -> bool:
        """Whether it, or a value in it, refers to its mesh."""
        return self.has_mesh or any(its.needs_mesh() for its in self.inputs)

    def wire(self, stored: dict[Blob, None]) -> Wire:
        """What is sent of it. Adds the blobs that it only names."""

        def part_of(part: bytes | Blob) -> Part:
            if isinstance(part, bytes) or not part.is_stored:
                return bytes_of(part)
            stored[part] = None
            return part.id

        return self._wire(part_of)

    def inline(self) -> Wire:
        """Like :meth:`wire`, with all of its bytes: actors and the functions of SQL read no stored blobs."""
        return self._wire(bytes_of)

    def _wire(self, part_of: Callable[[bytes | Blob], Part]) -> Wire:
        if self.kept is not None:
            return self._replace(body=self.kept.reference(), kept=None)._wire(part_of)
        if isinstance(self.body, bytes) and not (self.buffers or self.inputs or self.bundle):
            return self.body
        return (
            part_of(self.body),
            tuple(map(part_of, self.buffers)),
            tuple(its._wire(part_of) for its in self.inputs),
            part_of(self.bundle.pickled) if self.bundle else None,
            self.handed_out._wire(part_of) if self.handed_out else None,
        )

    def _inner(self) -> tuple[Packed, ...]:
        return (*self.inputs, self.handed_out) if self.handed_out else self.inputs


def bytes_of(part: bytes | Blob) -> bytes:
    return part.data if isinstance(part, Blob) else part
