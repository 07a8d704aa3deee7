"""Options of calls. They are given apart, so all keywords of ``submit`` are the function's."""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, Callable, TypeVar

from ._actors.options import check_values
from ._error import Error
from ._packages import Packages
from ._terms import NO_TERMS, Terms

if TYPE_CHECKING:
    from ._session import Session

_Result = TypeVar("_Result")


@dataclass(frozen=True)
class CallOptions:
    terms: Terms = NO_TERMS
    retries: int = 0
    keep: bool = False

    @cached_property
    def key(self) -> tuple[Any, ...]:
        return (*self.terms.parameters().items(), self.retries, self.keep)


class Submitter:
    """Makes calls with options. See :meth:`shoal.Mesh.options`."""

    def __init__(self, session: Session, options: CallOptions) -> None:
        self._session, self._options = session, options

    def submit(self, function: Callable[..., _Result], /, *args: Any, **kwargs: Any) -> Future[_Result]:
        """See :meth:`shoal.Mesh.submit`."""
        return self._session._calls_with(self._options).submit(function, args, kwargs)


def submitter_of(
    session: Session,
    *,
    keep: bool,
    retries: int,
    packages: Packages | None,
    gpus: float | None,
    memory: int | None,
    labels: Mapping[str, str] | None,
) -> Submitter:
    check_values({"retries": retries, "memory": memory, "labels": labels})
    if not isinstance(keep, bool):
        raise Error(f"keep is {keep!r}", "True or False is wanted")
    terms = Terms(None if packages is None else session._packages_lock(packages), gpus, memory, labels)
    return Submitter(session, CallOptions(terms, retries or 0, keep))
