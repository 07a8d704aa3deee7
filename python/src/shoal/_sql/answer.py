"""The answer of a query, in whichever form it is wanted."""

from __future__ import annotations

import os
from collections.abc import Callable, Generator, Iterator, Sequence
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from .._error import Error
from .._transport.records import Batches
from .display import html_table, text_table
from .tables import Mode, Target

if TYPE_CHECKING:
    import pandas
    import polars

    from .._session import Session

#: An answer that is only looked at is read up to so many bytes, to count its rows.
PREVIEW_BYTES_MAX = 64 << 20


class Answer:
    """The rows that a query gives.

    They stay with the peers until they are taken: whole with :meth:`pandas`,
    :meth:`polars`, :meth:`arrow` and :meth:`rows`, which keep them, or piece by
    piece with :meth:`batches`, which does not. An answer is itself a table that
    another query can name.
    """

    _is_shoal_answer = True

    def __init__(
        self,
        run: Callable[[], Batches],
        *,
        is_lazy: bool = False,
        session: Session | None = None,
        write: Callable[[Target], Answer] | None = None,
        may_write: Callable[[], bool] = lambda: True,
    ) -> None:
        self._run = run
        self._session = session
        #: Has the peers write the rows into a table, if they can.
        self._write = write
        #: Whether the query still means the same: settings change, and transactions end.
        self._may_write = may_write
        self._batches: Batches | None = None if is_lazy else run()
        self._schema: pa.Schema | None = self._batches.schema if self._batches else None
        self._table: pa.Table | None = None
        self._head: pa.Table | None = None
        self._job: dict[str, Any] | None = None

    @property
    def schema(self) -> pa.Schema:
        """The columns, with their exact types. Of two that are called ``id``, the second is ``id_1``."""
        if self._schema is None:
            self._batches = self._run()
            self._schema = self._batches.schema
        return self._schema

    @property
    def columns(self) -> list[str]:
        """The names of the columns."""
        return list(self.schema.names)

    @property
    def job(self) -> dict[str, Any] | None:
        """What the query took, once all rows are here: ``elapsed_ms``, ``stages``, ``fingerprint``, …"""
        return self._job

    def arrow(self) -> pa.Table:
        """All rows as a table of pyarrow."""
        if self._table is None:
            self._table = self._read_all()
        return self._table

    def pandas(self, dtype_backend: str | None = None) -> pandas.DataFrame:
        """All rows as a frame of pandas.

        Whole numbers and truth values stay what they are where some are NULL
        (``Int64``, ``boolean``), and dates are ``datetime64``. ``dtype_backend``
        is that of pandas: ``"numpy_nullable"``, or ``"pyarrow"``, with which all
        columns keep their Arrow types.
        """
        from .pandas import to_pandas

        return to_pandas(self.arrow(), dtype_backend)

    def polars(self) -> polars.DataFrame:
        """All rows as a frame of polars."""
        import polars

        frame = polars.from_arrow(self.arrow())
        assert isinstance(frame, polars.DataFrame)
        return frame

    def rows(self) -> list[tuple[Any, ...]]:
        """All rows as tuples."""
        return list(_rows_of(self.arrow().to_batches()))

    def batches(self) -> Generator[pa.RecordBatch, None, None]:
        """The rows as they come, in batches of pyarrow. None is kept, so an answer may be larger than memory;
        asked for again, the query runs again."""
        if self._table is not None:
            yield from self._table.to_batches()
            return
        batches, self._batches = self._batches or self._run(), None
        self._schema = batches.schema
        try:
            yield from batches
            self._job = batches.job
        finally:
            batches.close()

    def save(
        self, table: str | os.PathLike[str], *, mode: Mode = "create", partition_by: str | Sequence[str] = ()
    ) -> Answer:
        """Stores the rows in a Delta table, ``"shop.orders"`` or a path, in one commit.

        ``mode`` is ``"create"``, which refuses a table that exists, ``"replace"``,
        or ``"append"``, which matches columns by name and creates a missing table.
        ``partition_by`` applies to a table that is created or replaced.

        Rows that the answer has kept are stored as they are. Otherwise the query
        runs again, and its rows stay with the peers. The result is one row, with
        the new version and the number of rows inserted.
        """
        return self._save_table(Target(table, mode, partition_by))

    def __iter__(self) -> Iterator[tuple[Any, ...]]:
        """The rows as they come, as tuples."""
        return _rows_of(self.batches())

    def __len__(self) -> int:
        """How many rows there are, all of which are fetched for it."""
        return int(self.arrow().num_rows)

    def __bool__(self) -> bool:
        return True

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        """All rows for any library that takes Arrow."""
        return self.arrow().__arrow_c_stream__(requested_schema)

    def __repr__(self) -> str:
        table, is_whole = self._preview()
        return text_table(table, is_whole)

    def _repr_html_(self) -> str:
        table, is_whole = self._preview()
        return html_table(table, is_whole)

    def _save_table(self, target: Target) -> Answer:
        if self._session is None:
            raise Error("this answer belongs to no mesh or folder", "store it with: mesh.put(answer, table=…)")
        if self._write is None or self._table is not None or not self._may_write():
            return target.write_source(self._session, self.arrow())
        if self._batches is not None:
            self._batches.close()
            self._batches = None
        return self._write(target)

    def _read_all(self) -> pa.Table:
        self._batches = self._batches or self._run()
        self._batches.are_kept = True
        batches = list(self.batches())
        return pa.Table.from_batches(batches, self._schema)

    def _preview(self) -> tuple[pa.Table, bool]:
        """The first rows, and whether they are all."""
        if self._table is None and self._head is None:
            taken: list[pa.RecordBatch] = []
            batches = self.batches()
            for batch in batches:
                taken.append(batch)
                if sum(its.nbytes for its in taken) > PREVIEW_BYTES_MAX:
                    break
            else:
                self._table = pa.Table.from_batches(taken, self._schema)
            if self._table is None:
                # Who only looks does not keep the peers waiting.
                self._head = pa.Table.from_batches(taken, self._schema)
                batches.close()
        if self._table is not None:
            return self._table, True
        assert self._head is not None
        return self._head, False


def _rows_of(batches: Any) -> Iterator[tuple[Any, ...]]:
    for batch in batches:
        if batch.num_rows:
            yield from zip(*(column.to_pylist() for column in batch.columns))
