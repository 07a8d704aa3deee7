"""What a mapped function returns, as a table."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pyarrow as pa

from .tables import Repeated, as_table


def table_of_result(value: Any) -> pa.Table:
    """Takes what :func:`as_table` does, and also ``None`` and single values."""
    if value is None:
        return pa.table({})
    if isinstance(value, Mapping):
        # A single value holds for each row. Arrow would take a text for a column of letters.
        rows = max((len(its) for its in value.values() if _is_column(its)), default=None)
        if rows is None:
            value = [dict(value)]
        else:
            value = {name: its if _is_column(its) else Repeated([its] * rows) for name, its in value.items()}
    table = as_table(value)
    if table is None:
        raise TypeError(f"the function gave a {type(value).__name__}: a frame or a dict of columns is wanted")
    return table


def _is_column(value: Any) -> bool:
    return hasattr(value, "__len__") and not isinstance(value, (str, bytes, dict)) and getattr(value, "ndim", 1) != 0
