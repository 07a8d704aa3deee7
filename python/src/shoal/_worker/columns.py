"""Values of Python as a column of Arrow, in a type that loses nothing of any."""

from __future__ import annotations

import datetime
import sys
from collections.abc import Sequence
from itertools import accumulate
from typing import Any

import pyarrow as pa


def is_instance(value: Any, module: str, *classes: str) -> bool:
    """Whether a value is of one of a module's classes. It imports nothing, and another thread may be importing it."""
    return any(isinstance(value, getattr(sys.modules.get(module), name, ())) for name in classes)


def column_of(values: Any) -> pa.Array:
    """A list, a tuple or an array of NumPy. Several dimensions become a list for each row, as models give vectors."""
    if is_instance(values, "numpy", "ndarray"):
        if values.ndim > 1:
            rows, width, *rest = values.shape
            # A `matrix` cannot be flat.
            flat = (values.A if is_instance(values, "numpy", "matrix") else values).reshape(rows * width, *rest)
            offsets = pa.array([row * width for row in range(rows + 1)], pa.int32())
            return pa.ListArray.from_arrays(offsets, column_of(flat))
        if has_fixed_width(values):
            return pa.array(values.tolist(), pa.binary() if values.dtype.kind == "S" else pa.string())
        if values.dtype.kind != "O":
            return pa.array(values)
        values = values.tolist()
    try:
        return _column_of_values(values)
    except pa.ArrowException:
        # Each row may have a tensor with a shape of its own.
        return _column_of_values([_without_tensors(its) for its in values])


def has_fixed_width(values: Any) -> bool:
    """Whether an array or a series has NumPy's bytes or strings. Arrow would cut each at its first zero."""
    dtype = getattr(values, "dtype", None)
    return is_instance(dtype, "numpy", "dtype") and getattr(dtype, "kind", None) in ("S", "U")


def has_times(kind: pa.DataType) -> bool:
    """Whether a type has dates, times or durations, at any depth."""
    return pa.types.is_temporal(kind) or any(has_times(kind.field(at).type) for at in range(kind.num_fields))


def _column_of_values(values: Sequence[Any]) -> pa.Array:
    kinds = set(map(type, values))
    if datetime.date in kinds and any(issubclass(kind, datetime.datetime) for kind in kinds):
        # Arrow takes the type of the first value, and would cut off the times behind a date.
        midnight = datetime.time()
        values = [datetime.datetime.combine(its, midnight) if type(its) is datetime.date else its for its in values]
    try:
        column = pa.array(values)
    except OverflowError:
        return pa.array(values, pa.uint64())
    except (pa.ArrowException, TypeError, ValueError):
        # Rows of pandas have NaN, NaT or NA for what is missing.
        column = pa.array(values, from_pandas=True)
    if not isinstance(column, pa.Array) or not has_times(column.type) or any(issubclass(it, pa.Scalar) for it in kinds):
        return column
    if column.null_count:
        values = [its if is_valid else None for its, is_valid in zip(values, column.is_valid().to_pylist())]
    return _with_whole_times(values, column)


def _with_whole_times(values: Sequence[Any], guessed: pa.Array) -> pa.Array:
    """Corrects the column that Arrow has made of values with times."""
    kind, present = guessed.type, [its for its in values if its is not None]
    mask = guessed.is_null() if guessed.null_count else None
    if pa.types.is_list(kind):
        if all(is_instance(its, "numpy", "ndarray") and its.dtype.kind != "O" for its in present):
            return guessed
        offsets = pa.array([0, *accumulate(0 if its is None else len(its) for its in values)], pa.int32())
        return pa.ListArray.from_arrays(offsets, column_of([item for its in present for item in its]), mask=mask)
    if pa.types.is_struct(kind):
        names = [field.name for field in kind]
        fields = [column_of([None if its is None else its.get(name) for its in values]) for name in names]
        return pa.StructArray.from_arrays(fields, names, mask=mask)
    if any(type(its) in (int, float) for its in present):
        raise TypeError("a column has both times and numbers: give all of its values one type")
    has_zone = {getattr(its, "tzinfo", None) is not None for its in present}
    if len(has_zone) > 1:
        raise TypeError("a column has times with a time zone and times without: give all of them one, or none")
    if pa.types.is_time(kind) and True in has_zone:
        raise TypeError("a time of day cannot keep its time zone: give a datetime, or leave the zone out")
    if pa.types.is_timestamp(kind) and any(getattr(its, "nanosecond", 0) for its in present):
        return pa.array(values, pa.timestamp("ns", kind.tz))
    if pa.types.is_duration(kind) and any(getattr(its, "nanoseconds", 0) for its in present):
        return pa.array(values, pa.duration("ns"))
    return guessed


def _without_tensors(value: Any) -> Any:
    """A value whose arrays have one dimension. Arrow takes no others."""
    if isinstance(value, dict):
        return {name: _without_tensors(its) for name, its in value.items()}
    if is_instance(value, "numpy", "ndarray"):
        if is_instance(value, "numpy.ma", "MaskedArray") or is_instance(value, "numpy", "matrix"):
            return value.tolist()
        return value[()] if value.ndim < 2 else [_without_tensors(its) for its in value]
    return [_without_tensors(its) for its in value] if isinstance(value, (list, tuple)) else value
