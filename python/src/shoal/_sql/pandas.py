"""Arrow tables as frames of pandas, without rounding."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pyarrow as pa

from .._error import Error

if TYPE_CHECKING:
    import pandas


def to_pandas(table: pa.Table, dtype_backend: str | None) -> pandas.DataFrame:
    """The frame; see :meth:`shoal.Answer.pandas`."""
    import pandas

    if dtype_backend == "pyarrow":
        arrow: pandas.DataFrame = table.to_pandas(types_mapper=pandas.ArrowDtype)
        return arrow
    if dtype_backend not in (None, "numpy_nullable"):
        raise Error(f"there is no dtype_backend '{dtype_backend}'", 'there are "numpy_nullable" and "pyarrow"')
    # Where a column has NULLs, pandas makes floats of its whole numbers, which
    # rounds large ones, and objects of its truth values.
    nullable = {
        pa.int8(): pandas.Int8Dtype(),
        pa.int16(): pandas.Int16Dtype(),
        pa.int32(): pandas.Int32Dtype(),
        pa.int64(): pandas.Int64Dtype(),
        pa.uint8(): pandas.UInt8Dtype(),
        pa.uint16(): pandas.UInt16Dtype(),
        pa.uint32(): pandas.UInt32Dtype(),
        pa.uint64(): pandas.UInt64Dtype(),
        pa.bool_(): pandas.BooleanDtype(),
    }
    if dtype_backend == "numpy_nullable":
        more = {
            pa.float32(): pandas.Float32Dtype(),
            pa.float64(): pandas.Float64Dtype(),
            pa.string(): pandas.StringDtype(),
        }
        whole: pandas.DataFrame = table.to_pandas(types_mapper={**nullable, **more}.get, date_as_object=False)
        return whole
    frame: pandas.DataFrame = table.to_pandas(date_as_object=False)
    for at, column in enumerate(table.columns):
        if column.null_count and column.type in nullable:
            frame.isetitem(at, column.to_pandas(types_mapper=nullable.get))
    return frame
