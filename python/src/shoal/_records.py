"""A job's answer on the wire: records, of which some are Arrow."""

from __future__ import annotations

import http.client
import io
import json
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pyarrow as pa

from ._error import Error, error_of
from ._http import Gateway
from ._progress import Progress

_HEAD = struct.Struct("<BI")
_EVENT, _FRAME, _SUMMARY, _ERROR = 1, 2, 3, 4


class Records(io.RawIOBase):
    """The Arrow IPC stream of an answer, as a file for pyarrow.

    It ends only where the job is done. An answer that fails or breaks off
    raises, where pyarrow by itself would take it for a shorter table.
    """

    def __init__(
        self,
        gateway: Gateway,
        path: str,
        body: bytes,
        cleanup: ExitStack,
        *,
        query: str | None = None,
        progress: Progress | None = None,
    ) -> None:
        self._gateway = gateway
        self._query = query
        self._cleanup = cleanup
        self._progress = progress or Progress()
        self._rest = memoryview(b"")
        #: The job's summary, once it is done.
        self.job: dict[str, Any] | None = None
        try:
            with self._progress:
                self._response = gateway.ask("POST", path, body=body, tick=self._progress.tick)
                cleanup.enter_context(self._response)
                self._progress.begin(gateway, self._response.headers.get("x-shoal-job", ""))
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

    def _next_frame(self) -> memoryview:
        """The next bytes of the stream; none at its end."""
        while self.job is None:
            kind, length = _HEAD.unpack(self._read_exactly(_HEAD.size))
            payload = self._read_exactly(length)
            if kind == _FRAME and length:
                return memoryview(payload)
            if kind == _EVENT:
                self._progress.take(json.loads(payload))
            elif kind == _SUMMARY:
                self._end(json.loads(payload))
            elif kind == _ERROR:
                raise error_of(json.loads(payload), self._query)
        return memoryview(b"")

    def _end(self, job: dict[str, Any]) -> None:
        if job["state"] == "failed":
            raise error_of(job.get("error") or {}, self._query)
        if job["state"] == "cancelled":
            raise Error("the job was cancelled", "", "cancelled", self._query)
        self.job = job
        self._cleanup.close()

    def _read_exactly(self, size: int) -> bytes:
        try:
            data = self._response.read(size)
        except (http.client.HTTPException, OSError) as error:
            raise self._gateway.lost(error) from error
        if len(data) < size:
            raise self._gateway.lost(EOFError("the answer broke off"))
        return data


class Batches:
    """The batches of an answer as they come, under names that are all different."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._reader = pa.ipc.open_stream(records)
        self.schema = _unique_names(self._reader.schema)

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        schema = self.schema
        for batch in self._reader:
            yield pa.RecordBatch.from_arrays(batch.columns, schema=schema) if batch.num_columns else batch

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
