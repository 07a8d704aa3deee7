"""The Python that runs functions on the peers."""

from __future__ import annotations

from dataclasses import dataclass, field

from .._error import Error


@dataclass(frozen=True)
class Python:
    """An interpreter, by its path there, and what each of its processes may use: bytes of memory, and threads."""

    path: str
    memory: int | None = None
    threads: int = 1
    #: The stored lock file of its environment, and the interpreter from which peers make that.
    packages: str | None = None
    base: str | None = None
    #: The environment variables that are sent. ``None`` stands for the program's value.
    variables: dict[str, str | None] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not isinstance(self.threads, int) or self.threads < 1:
            raise Error(f"threads is {self.threads!r}", "a whole number from 1 is wanted")
