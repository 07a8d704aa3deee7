"""Shoal: SQL over files, and over the data of many machines.

    import shoal

    shoal.sql("SELECT city, avg(fare) AS fare FROM 'trips/*.csv' GROUP BY city").pandas()

    mesh = shoal.connect()                      # the peer on this machine
    mesh.put("trips.csv", "trips/")
    mesh.sql("SELECT count(*) FROM 'trips/'")

    mesh.submit(simulate, 7).result()           # a function, called on a peer
    mesh.map(score, "trips/").save("scores/")   # and where the rows are

:func:`sql` reads files and needs nothing else to run; :func:`connect` gives a
:class:`Mesh`, whose tables are its objects. Both give an :class:`Answer`, and
raise :class:`Error`.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

from ._actors.handle import Actor, ActorDied
from ._calls.call_options import Submitter
from ._connect import connect
from ._error import Error
from ._folder import Folder
from ._job import JobHandle
from ._listing import DeadLetter, Job, Listing, Member, Object, Status, StoredActor
from ._mesh import Mesh
from ._named_actors.context import ActorContext, this_actor
from ._named_actors.handle import NamedActor
from ._named_actors.outcome import JobOutcome
from ._params import Params
from ._sql.answer import Answer
from ._sql.streams import Appended, Stream, Tail
from ._transport.waiting import as_completed

__all__ = [
    "Actor",
    "ActorContext",
    "ActorDied",
    "Answer",
    "Appended",
    "DeadLetter",
    "Error",
    "Folder",
    "Job",
    "JobHandle",
    "JobOutcome",
    "Listing",
    "Member",
    "Mesh",
    "NamedActor",
    "Object",
    "Status",
    "StoredActor",
    "Stream",
    "Submitter",
    "Tail",
    "as_completed",
    "connect",
    "sql",
    "this_actor",
]

# Tracebacks and help name them as programs do.
for _public in (Answer, Appended, Error, Folder, Job, JobHandle, Listing, Member, Mesh, Object, Status, Stream, Tail):
    _public.__module__ = __name__
for _of_calls in (Actor, ActorContext, ActorDied, DeadLetter, JobOutcome, NamedActor, StoredActor, Submitter):
    _of_calls.__module__ = __name__

#: The connection of :func:`sql`.
_here = Folder()


def sql(
    query: str, *, params: Params | None = None, tables: Mapping[str, Any] | None = None, task_memory: int | None = None
) -> Answer:
    """Runs a query on local files, whether or not a peer runs.

    ``$name`` in the query stands for ``params["name"]``, and ``$1`` for the
    first of a list. A frame of pandas, polars or pyarrow can be named like a
    table: a variable of the caller, or one of ``tables``. ``task_memory`` is
    how many bytes one task may use. Ctrl-C cancels the query.
    """
    try:
        return _here._ask(query, sys._getframe(1), params, tables, task_memory)
    except (Error, KeyboardInterrupt) as error:
        raise error.with_traceback(None)
