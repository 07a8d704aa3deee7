"""Cuts the rows of a task into batches, and finds the rows for which a function raises."""

from __future__ import annotations

import errno
import sys
import traceback
from collections.abc import Iterable, Iterator
from typing import Any, Callable

import pyarrow as pa

from .copies import copy_table
from .refusal import Refusal

#: With ``on_error="null"``, the column that has the exception of each failed row.
ERROR_COLUMN = "_error"
#: A task prints so many of its failed rows. A row and an exception are cut at so many letters.
PRINTED_ROWS_MAX = 3
LETTERS_MAX = 300
#: A full disk, or too many open files.
_MACHINE_ERRNOS = (errno.ENOSPC, errno.EDQUOT, errno.EMFILE, errno.ENFILE)


def cut(batches: Iterable[pa.RecordBatch], rows: int | None) -> Iterator[pa.RecordBatch]:
    """Batches of so many rows, but for the last, however the rows arrive. None is empty."""
    if rows is None:
        yield from (batch for batch in batches if batch.num_rows)
        return
    parts, missing = [], rows
    for batch in batches:
        while batch.num_rows:
            taken = min(missing, batch.num_rows)
            parts.append(batch.slice(0, taken))
            batch, missing = batch.slice(taken), missing - taken
            if not missing:
                yield from _joined(parts)
                parts, missing = [], rows
    yield from _joined(parts)


def _joined(parts: list[pa.RecordBatch]) -> list[pa.RecordBatch]:
    return parts if len(parts) < 2 else list(pa.Table.from_batches(parts).combine_chunks().to_batches())


class BatchCalls:
    """Calls a function for the batches of one task, and treats its exceptions as ``on_error`` says.

    ``call`` hands each result over before the function goes on, which may then fill the same arrays again.
    """

    def __init__(
        self,
        call: Callable[[pa.RecordBatch, Callable[[Any], None]], None],
        table_of: Callable[[Any, pa.Schema], pa.Table],
        on_error: str,
        consecutive_max: int | None,
    ) -> None:
        self._call, self._table_of, self._on_error = call, table_of, on_error
        self._consecutive, self._consecutive_max = 0, consecutive_max
        self.failed_rows = 0

    def tables_of(self, batch: pa.RecordBatch) -> list[pa.Table]:
        """The function's tables. A batch that fails is halved until its bad rows stand alone."""
        tables, is_converting = [], False

        def take(value: Any) -> None:
            nonlocal is_converting
            is_converting = True
            tables.append(copy_table(self._table_of(value, batch.schema)))
            if self._on_error == "null" and ERROR_COLUMN in tables[-1].column_names:
                raise TypeError(f"on_error='null' adds the column '{ERROR_COLUMN}': leave it out, or rename it")
            is_converting = False

        try:
            self._call(batch, take)
            self._consecutive = 0
            return tables
        except Exception as error:
            if self._on_error == "raise" or is_converting or _is_of_machine(error):
                raise
            if batch.num_rows == 1:
                return self._give_up(batch, error)
        half = batch.num_rows // 2
        return self.tables_of(batch.slice(0, half)) + self.tables_of(batch.slice(half))

    def finish(self, table: pa.Table) -> pa.Table:
        """The task's rows, with the column of errors last if it is asked for."""
        if self._on_error != "null" or not table.num_columns:
            return table
        if not self.failed_rows:
            return table.append_column(ERROR_COLUMN, pa.nulls(table.num_rows, pa.string()))
        return table.select(sorted(table.column_names, key=lambda name: name == ERROR_COLUMN))

    def _give_up(self, row: pa.RecordBatch, error: Exception) -> list[pa.Table]:
        text = "".join(traceback.format_exception_only(type(error), error)).strip()[:LETTERS_MAX]
        text = text.encode(errors="backslashreplace").decode()
        self.failed_rows += 1
        self._consecutive += 1
        if self._consecutive_max is not None and self._consecutive > self._consecutive_max:
            raise Refusal(
                f"{self._consecutive:,} consecutive rows failed, the last with {' '.join(text.split())}",
                "the function or its device may be broken; if the rows are bad, say max_consecutive_errors=None",
            )
        if self.failed_rows <= PRINTED_ROWS_MAX:
            print(f"a row failed with {text}: {_shown(row)}", file=sys.stderr)
        return [pa.table({ERROR_COLUMN: [text]})] if self._on_error == "null" else []


def _is_of_machine(error: Exception) -> bool:
    """Whether an exception is not the fault of a row."""
    return isinstance(error, ImportError) or (isinstance(error, OSError) and error.errno in _MACHINE_ERRNOS)


def _shown(row: pa.RecordBatch) -> str:
    try:
        return repr(row.to_pylist()[0])[:LETTERS_MAX]
    except (ValueError, OverflowError, pa.ArrowException):
        return "(Python cannot show its values)"
