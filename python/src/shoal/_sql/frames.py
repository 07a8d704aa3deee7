"""Data frames of the program: how they become Arrow, and which of them a query means."""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Callable, Mapping
from types import FrameType
from typing import Any

import pyarrow as pa

from .._error import Error
from .._worker.columns import is_instance
from .._worker.tables import as_table


def is_frame(value: Any) -> bool:
    """Whether a value is a table that a query can name: of pandas, polars,
    pyarrow, or an answer of Shoal. Imports none of them."""
    if isinstance(value, (pa.Table, pa.RecordBatch)):
        return True
    if is_instance(value, "pandas", "DataFrame") or is_instance(value, "polars", "DataFrame", "LazyFrame"):
        return True
    return hasattr(value, "_is_shoal_answer")


def to_arrow(value: Any, name: str = "the data") -> pa.Table:
    """A frame as an Arrow table whose columns the engine can read.

    Of a pandas frame, an index that has a name is a column; one that has none
    only counts the rows, and is left out.
    """
    try:
        table = as_table(value)
    except (pa.ArrowException, TypeError, ValueError, OverflowError) as error:
        # pyarrow says so of a column that has numbers and texts, for example.
        is_mixed = "Conversion failed for column" in str(error)
        hint = "its values are of several types; give it one: df[column].astype(str)" if is_mixed else ""
        raise Error(f"{name} cannot be made an Arrow table: {error}", hint) from error
    if table is None:
        what = type(value).__name__
        raise Error(f"{name} is a {what}, and no table", "frames of pandas, polars and pyarrow are tables")
    if not table.num_columns:
        raise Error(f"{name} has no columns", "")
    return table


def visible_frames(caller: FrameType | None, query: str) -> dict[str, Any]:
    """The frames that a caller sees, of which the query has the name anywhere."""
    if caller is None:
        return {}
    text = query.lower()
    its_own = caller.f_locals
    seen = {**caller.f_globals, **its_own}
    if sys.version_info < (3, 13) and caller.f_code.co_flags & inspect.CO_OPTIMIZED:
        # The function would keep this copy of its variables, and so frames that it deletes.
        its_own.clear()
    return {name: value for name, value in seen.items() if name.lower() in text and is_frame(value)}


def referenced_frames(
    query: str, frames: Mapping[str, Any], tables: Callable[[], list[str]], exists: Callable[[str], bool]
) -> dict[str, Any]:
    """The frames that the query reads as tables, by the names that it has for them.

    ``tables`` tells which tables that are, and ``exists`` whether one is
    somewhere else as well: then it is not guessed which is meant.
    """
    if not frames:
        return {}
    found = {}
    for table in tables():
        alike = [name for name in frames if name.lower() == table.lower()]
        # SQL takes no notice of capitals; Python does.
        written = [name for name in alike if re.search(rf"\b{re.escape(name)}\b", query)] or alike
        if not written:
            continue
        if len(written) > 1:
            names = " and ".join(sorted(written))
            raise Error(f"{names} are both frames here", f"say which is meant: tables={{'{table}': {written[0]}}}")
        name = written[0]
        if exists(table):
            raise Error(
                f"'{table}' is a frame of this program, and also stored under that name",
                f"for what is stored, write '{table}/'; for the frame, say tables={{'{table}': {name}}}",
            )
        found[table] = frames[name]
    return found
