"""What a mesh tells of itself: objects, jobs, members."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Generic, TypeVar

from ._sql.display import draw_html, draw_text

_Row = TypeVar("_Row", bound="_Listed")


class _Listed:
    """Something of which there are listings."""

    _names: Sequence[str] = ()
    _right_aligned: Sequence[bool] = ()

    def _cells(self) -> list[str]:
        raise NotImplementedError


class Listing(list[_Row], Generic[_Row]):
    """A list that is shown as a table."""

    def __repr__(self) -> str:
        return draw_text(*self._table()) if self else "nothing"

    def _repr_html_(self) -> str:
        return draw_html(*self._table()) if self else "nothing"

    def _table(self) -> Any:
        return self[0]._names, [thing._cells() for thing in self], self[0]._right_aligned, f"{len(self):,} in all"


@dataclass(frozen=True)
class Object(_Listed):
    """An object of the mesh, or a file of the folder."""

    name: str
    bytes: int
    modified: datetime
    #: The version: the hash of the content. Files have none.
    etag: str | None = field(default=None, repr=False)
    #: How the bytes are read as rows.
    format: str | None = field(default=None, repr=False)

    _names = ("name", "bytes", "modified")
    _right_aligned = (False, True, False)

    def _cells(self) -> list[str]:
        return [self.name, f"{self.bytes:,}", f"{self.modified.astimezone():%Y-%m-%d %H:%M:%S}"]


@dataclass(frozen=True)
class Job(_Listed):
    """A query that runs or ran."""

    id: str
    #: The query.
    title: str
    #: ``planning``, ``running``, ``done``, ``cancelled`` or ``failed``. A write whose error has the kind
    #: ``unknown_outcome`` may have been made.
    state: str
    submitted: datetime
    elapsed_seconds: float
    rows: int | None
    #: All that the peer says of it.
    details: dict[str, Any] = field(repr=False, compare=False)

    _names = ("id", "state", "seconds", "rows", "query")
    _right_aligned = (False, False, True, True, False)

    def _cells(self) -> list[str]:
        rows = "" if self.rows is None else f"{self.rows:,}"
        state = "unknown" if (self.details.get("error") or {}).get("kind") == "unknown_outcome" else self.state
        return [self.id, state, f"{self.elapsed_seconds:.1f}", rows, " ".join(self.title.split())[:60]]


@dataclass(frozen=True)
class Member(_Listed):
    """A peer of the mesh."""

    id: str
    name: str
    #: ``alive``, ``suspect`` or ``dead``.
    state: str
    zone: str
    #: Its part of the data, from 0 to 1.
    share: float

    _names = ("name", "state", "zone", "share", "id")
    _right_aligned = (False, False, False, True, False)

    def _cells(self) -> list[str]:
        return [self.name, self.state, self.zone, f"{self.share:.0%}", self.id[:8]]


@dataclass(frozen=True)
class StoredActor(_Listed):
    """A named actor, awake or asleep."""

    name: str
    class_name: str
    state_bytes: int
    changed: datetime
    alarm: datetime | None
    #: Its calls to other actors that have not arrived yet.
    unsent: int
    #: The last failure of an alarm, or of a call between actors.
    failure: str | None
    #: The receivers of its oldest unsent calls, at most ten.
    unsent_to: tuple[str, ...] = ()
    #: The interval or the cron expression of a repeating alarm.
    schedule: str | None = None
    #: The number of jobs whose outcome it has not received yet.
    jobs: int = 0
    dead_letters: int = 0
    is_paused: bool = False

    _names = ("name", "class", "bytes", "changed", "failure")
    _right_aligned = (False, False, True, False, False)

    def _cells(self) -> list[str]:
        changed, failure = f"{self.changed.astimezone():%Y-%m-%d %H:%M:%S}", " ".join((self.failure or "").split())
        return [self.name, self.class_name, f"{self.state_bytes:,}", changed, failure[:60]]


@dataclass(frozen=True)
class DeadLetter(_Listed):
    """A call between named actors, or the outcome of a job, that has failed."""

    id: int
    failed: datetime
    sender: str
    receiver: str
    reason: str
    #: Whether the failed call has changed the receiver or sent anything; ``None`` if it may have.
    state_changed: bool | None
    #: False if the call was too large to keep.
    can_retry: bool

    _names = ("id", "sender", "receiver", "state changed", "reason")
    _right_aligned = (True, False, False, False, False)

    def _cells(self) -> list[str]:
        changed = {True: "yes", False: "no", None: "maybe"}[self.state_changed]
        return [str(self.id), self.sender, self.receiver, changed, " ".join(self.reason.split())[:60]]


@dataclass(frozen=True)
class Status:
    """A mesh as one of its peers sees it."""

    members: Listing[Member]
    #: What is wrong, in words.
    notices: list[str]
    #: All that the peer says.
    details: dict[str, Any] = field(repr=False, compare=False)

    def __repr__(self) -> str:
        return "\n".join([repr(self.members), *self.notices])


def object_of(view: Mapping[str, Any]) -> Object:
    modified = _time(view["modified_ms"])
    return Object(view["name"], view["bytes"], modified, view["etag"], view["format"])


def job_of(view: dict[str, Any]) -> Job:
    submitted, seconds = _time(view["submitted_ms"]), view["elapsed_ms"] / 1000
    return Job(view["id"], view["title"], view["state"], submitted, seconds, view.get("rows"), view)


def stored_actor_of(view: Mapping[str, Any]) -> StoredActor:
    changed, alarm = _time(view["changed_ms"]), None if view["alarm_ms"] is None else _time(view["alarm_ms"])
    unsent_to = tuple(view.get("unsent_to", ()))
    newer = {key: view[key] for key in ("schedule", "jobs", "dead_letters", "is_paused") if key in view}
    return StoredActor(
        view["name"],
        view["class"],
        view["state_bytes"],
        changed,
        alarm,
        view["unsent"],
        view["failure"],
        unsent_to,
        **newer,
    )


def dead_letter_of(view: Mapping[str, Any]) -> DeadLetter:
    fields = {key: view[key] for key in ("id", "sender", "receiver", "reason", "state_changed", "can_retry")}
    return DeadLetter(failed=_time(view["failed_ms"]), **fields)


def status_of(view: dict[str, Any]) -> Status:
    members = [Member(its["id"], its["name"], its["state"], its["zone"], its["share"]) for its in view["members"]]
    return Status(Listing(members), view["notices"], view)


def _time(ms: int) -> datetime:
    return datetime.fromtimestamp(ms / 1000, UTC)
