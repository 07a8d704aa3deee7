"""A job's answer on the wire: records, of which some are Arrow."""

from __future__ import annotations

import http.client
import io
import json
import struct
import warnings
import zlib
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pyarrow as pa

from .._error import Error, error_of
from .http import PeerLost
from .progress import Progress
from .submission import Submission

_HEAD = struct.Struct("<BI")
_EVENT, _FRAME, _SUMMARY, _ERROR = 1, 2, 3, 4
_SESSION_KEY = b"shoal.session"
_WARNING_KEY = b"shoal.warning"


class Records(io.RawIOBase):
    """The Arrow IPC stream of an answer, as a file for pyarrow.

    It ends only where the job is done. An answer that fails or breaks off
    raises, where pyarrow by itself would take it for a shorter table.
    If the peer is lost, another one sends the answer again, and the bytes that
    were read are skipped.
    """

    def __init__(
        self,
        submission: Submission,
        cleanup: ExitStack,
        *,
        query: str | None = None,
        progress: Progress | None = None,
    ) -> None:
        self._submission = submission
        self._received = _Received()
        self._query = query
        self._cleanup = cleanup
        self._progress = progress or Progress()
        self._rest = memoryview(b"")
        #: The job's summary, once it is done.
        self.job: dict[str, Any] | None = None
        try:
            with self._progress:
                self._connect()
                # What is wrong with a query is told here, and not where its rows are taken.
                self._rest = self._next_frame()
        except Error as error:
            cleanup.close()
            error.query = self._query
            raise
        except BaseException:
            cleanup.close()
            raise

    def readable(self) -> bool:
        return True

    def read(self, size: int = -1) -> Any:
        """Up to ``size`` bytes; fewer only at the end."""
        if size is None or size < 0:
            return self.readall()
        if not self._rest:
            self._rest = self._next_frame()
        if len(self._rest) >= size:
            taken, self._rest = self._rest[:size], self._rest[size:]
            return taken
        gathered = bytearray()
        while len(gathered) < size:
            if not self._rest:
                self._rest = self._next_frame()
                if not self._rest:
                    break
            wanted = size - len(gathered)
            gathered += self._rest[:wanted]
            self._rest = self._rest[wanted:]
        return bytes(gathered)

    def close(self) -> None:
        """Closes the connection, which cancels a job that is not done."""
        if not self.closed:
            self._cleanup.close()
        super().close()

    def note_kept(self, size: int) -> None:
        """Learns that the reader keeps all rows so far, in ``size`` bytes."""
        # Columns that were not compressed lie in their frames, so holding on to these costs no memory.
        self._received.holds_frames = size <= self._received.size

    def _connect(self) -> None:
        self._response = self._cleanup.enter_context(self._submission.connect(self._progress.tick))
        self._progress.begin(self._submission.gateway, self._submission.job)

    def _next_frame(self) -> memoryview:
        """The next bytes of the stream; none at its end."""
        while self.job is None:
            try:
                frame = self._next_record()
            except Error as error:
                if not isinstance(error, PeerLost) and error.kind != "not_ready":
                    self._submission.warn_of_verification(is_done=False)
                    raise
                self._response.close()
                self._submission.move_on(error)
                self._connect()
                self._received.expect_repeat()
                continue
            if frame is not None and (new := self._received.skip_repeated(frame)):
                return new
        self._received.finish()
        return memoryview(b"")

    def _next_record(self) -> memoryview | None:
        """Reads a record, and returns it if it is a frame."""
        kind, length = _HEAD.unpack(self._read_exactly(_HEAD.size))
        if kind == _FRAME:
            # Columns stay where they arrive. Arrow's pool reuses its pages; large bytes would each get new ones.
            return self._fill(memoryview(pa.allocate_buffer(length)).cast("B")) if length else None
        payload = self._read_exactly(length)
        if kind == _EVENT:
            self._submission._session._refresh_peers()
            self._progress.take(json.loads(payload))
        elif kind == _SUMMARY:
            self._end(json.loads(payload))
        elif kind == _ERROR:
            raise error_of(json.loads(payload), self._query)
        return None

    def _end(self, job: dict[str, Any]) -> None:
        if job["state"] == "failed":
            raise error_of(job.get("error") or {}, self._query)
        if job["state"] == "cancelled":
            raise Error("the job was cancelled", "", "cancelled", self._query)
        self.job = job
        self._submission.warn_of_verification(is_done=True)
        self._cleanup.close()

    def _read_exactly(self, size: int) -> bytes:
        return bytes(self._fill(memoryview(bytearray(size))))

    def _fill(self, buffer: memoryview) -> memoryview:
        try:
            size = self._response.readinto(buffer)
        except (http.client.HTTPException, OSError) as error:
            raise self._submission.gateway.lost(error) from error
        if size < len(buffer):
            raise self._submission.gateway.lost(EOFError("the answer broke off"))
        return buffer


class _Received:
    """The length and checksum of the bytes that were read, and of those that have come again."""

    def __init__(self) -> None:
        self._passed = self._repeated = (0, 0)
        #: Whether new frames are held, and summed only if a peer is lost. Summing takes as long as receiving.
        self.holds_frames = False
        self._held: list[memoryview] = []
        self._held_size = 0

    @property
    def size(self) -> int:
        return self._passed[0] + self._held_size

    def expect_repeat(self) -> None:
        self._sum_held()
        self._repeated = (0, 0)

    def skip_repeated(self, frame: memoryview) -> memoryview:
        """The part of a frame that is new."""
        if self.holds_frames and self._repeated == self._passed:
            self._held.append(frame)
            self._held_size += len(frame)
            return frame
        self._sum_held()
        missing = self._passed[0] - self._repeated[0]
        self._repeated = _extended(self._repeated, frame[:missing])
        if len(frame) >= missing:
            self.finish()
            self._passed = self._repeated = _extended(self._passed, frame[missing:])
        return frame[missing:]

    def finish(self) -> None:
        if self._repeated != self._passed:
            # As a loss: a caller that has given out nothing asks again.
            what = "a peer was lost in the middle of the answer, and the answer of the next one begins differently"
            raise PeerLost(what, "its tables have changed, or it is random; ask again, or detach it", "unreachable")

    def _sum_held(self) -> None:
        for frame in self._held:
            self._passed = self._repeated = _extended(self._passed, frame)
        self._held, self._held_size = [], 0


def _extended(summed: tuple[int, int], data: memoryview) -> tuple[int, int]:
    return summed[0] + len(data), zlib.crc32(data, summed[1])


class Batches:
    """The batches of an answer as they come, under names that are all different."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._reader = pa.ipc.open_stream(records)
        self.schema = _unique_names(self._reader.schema)
        #: The session after the statement, if that has changed it.
        self.session: str = (self.schema.metadata or {}).get(_SESSION_KEY, b"").decode()
        warning = (self.schema.metadata or {}).get(_WARNING_KEY, b"").decode()
        if warning:
            warnings.warn(warning, stacklevel=2)
        if self.session or warning:
            self.schema = self.schema.remove_metadata()
        #: Whether the caller keeps all batches.
        self.are_kept = False

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        schema, size = self.schema, 0
        differs = self.session or schema.names != self._reader.schema.names
        for batch in self._reader:
            if self.are_kept:
                size += batch.get_total_buffer_size()
                self._records.note_kept(size)
            yield pa.RecordBatch.from_arrays(batch.columns, schema=schema) if differs else batch

    @property
    def job(self) -> dict[str, Any] | None:
        return self._records.job

    def close(self) -> None:
        self._records.close()


def _unique_names(schema: pa.Schema) -> pa.Schema:
    """Of two columns ``id``, the second is ``id_1``."""
    taken = set(schema.names)
    if len(taken) == len(schema.names):
        return schema
    given = set()
    fields = []
    for field in schema:
        name, number = field.name, 0
        while name in given or (number and name in taken):
            number += 1
            name = f"{field.name}_{number}"
        given.add(name)
        fields.append(field.with_name(name))
    return pa.schema(fields, schema.metadata)
