"""What a mapped function returns, as a table."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pyarrow as pa

from .tables import as_table, is_instance


def table_of_result(value: Any) -> pa.Table:
    """Takes what :func:`as_table` does, and also ``None``, single values and tensors."""
    if value is None:
        return pa.table({})
    if isinstance(value, Mapping):
        # A single value holds for each row. Arrow would take a text for a column of letters.
        rows = max((len(its) for its in value.values() if _is_column(its)), default=None)
        if rows is None:
            value = [dict(value)]
        else:
            value = {name: _column_of(its if _is_column(its) else [its] * rows) for name, its in value.items()}
    try:
        table = as_table(value)
    except pa.ArrowException:
        if not isinstance(value, list):
            raise
        table = as_table(_without_tensors(value))
    if table is None:
        raise TypeError(f"the function gave a {type(value).__name__}: a frame or a dict of columns is wanted")
    return table


def _is_column(value: Any) -> bool:
    return hasattr(value, "__len__") and not isinstance(value, (str, bytes, dict)) and getattr(value, "ndim", 1) != 0


def _column_of(values: Any) -> Any:
    """An array with several dimensions becomes a list for each row, which is how models give vectors."""
    is_numpy = is_instance(values, "numpy", "ndarray")
    if is_numpy and values.ndim > 1:
        rows, width, *rest = values.shape
        # A `matrix` cannot be flat.
        flat = (values.A if is_instance(values, "numpy", "matrix") else values).reshape(rows * width, *rest)
        offsets = pa.array([row * width for row in range(rows + 1)], pa.int32())
        return pa.ListArray.from_arrays(offsets, _column_of(flat))
    if not is_numpy and not isinstance(values, (list, tuple)):
        return values
    try:
        return pa.array(values)
    except pa.ArrowException:
        # Each row may have a tensor with a shape of its own.
        return pa.array([_without_tensors(its) for its in values])


def _without_tensors(value: Any) -> Any:
    """A value whose arrays have one dimension. Arrow takes no others."""
    if isinstance(value, dict):
        return {name: _without_tensors(its) for name, its in value.items()}
    if is_instance(value, "numpy", "ndarray"):
        if is_instance(value, "numpy.ma", "MaskedArray") or is_instance(value, "numpy", "matrix"):
            return value.tolist()
        return value[()] if value.ndim < 2 else [_without_tensors(its) for its in value]
    return [_without_tensors(its) for its in value] if isinstance(value, (list, tuple)) else value
