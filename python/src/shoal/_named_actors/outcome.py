"""The outcome of a job that a named actor has started."""

from __future__ import annotations

import pickle
from typing import TYPE_CHECKING, Any

from .._error import Error, error_of
from .parts import LENGTH, decode_parts

if TYPE_CHECKING:
    import pyarrow


class JobOutcome:
    """The end of a statement or a function. The actor's method ``then`` receives it exactly once."""

    #: The value that was given when the job was started.
    tag: Any
    #: Why the job has failed; ``None`` if it has succeeded.
    error: BaseException | None

    def __init__(self, tag: Any, error: BaseException | None, value: Any, frames: bytes | None) -> None:
        self.tag = tag
        self.error = error
        self._value = value
        self._frames = frames

    def result(self) -> Any:
        """The function's result, or the statement's rows as tuples. It raises the job's error."""
        if self.error is not None:
            raise self.error
        if self._frames is None:
            return self._value
        return list(zip(*(column.to_pylist() for column in self.arrow().columns)))

    def arrow(self) -> pyarrow.Table:
        """The statement's rows as an Arrow table. It raises the job's error."""
        import pyarrow

        if self.error is not None:
            raise self.error
        if self._frames is None:
            raise Error("the job has run a function, which has no rows", "use result()")
        return pyarrow.ipc.open_stream(self._frames).read_all() if self._frames else pyarrow.table({})

    def __repr__(self) -> str:
        return f"<shoal.JobOutcome {self.tag!r}: {'done' if self.error is None else self.error!r}>"


def decode_outcome(encoded: bytes) -> tuple[str | None, JobOutcome]:
    """Returns the name of the method that is to receive an outcome, and the outcome."""
    failure, (envelope, *frames) = decode_parts(encoded[LENGTH.size :])
    then, tag, is_function = pickle.loads(envelope)
    if failure is not None:
        return then, JobOutcome(tag, error_of(failure), None, None)
    if not is_function:
        return then, JobOutcome(tag, None, None, b"".join(frames))
    pickled, trace, _ = pickle.loads(frames[0])
    if trace is None:
        return then, JobOutcome(tag, None, pickle.loads(pickled), None)
    try:
        error = pickle.loads(pickled)
    except Exception:  # noqa: BLE001, a pickle can raise anything
        error = None
    return then, JobOutcome(tag, error or Error("the function raised " + trace.strip().rpartition("\n")[2]), None, None)
