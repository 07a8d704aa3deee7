"""Copies of tables. Arrow shares the memory of NumPy's arrays, which their owner may fill again."""

from __future__ import annotations

import pyarrow as pa

#: NumPy lays these out otherwise, so Arrow has copied them already.
_CONVERTED = (
    *(pa.types.is_string, pa.types.is_large_string, pa.types.is_binary, pa.types.is_large_binary),
    *(pa.types.is_boolean, pa.types.is_decimal, pa.types.is_null),
)


def copy_table(table: pa.Table) -> pa.Table:
    """A table with the values that this one has now."""
    shared = [at for at, kind in enumerate(table.schema.types) if not any(is_kind(kind) for is_kind in _CONVERTED)]
    if not shared:
        return table
    # Only a stream copies all buffers of every type. Its size is measured first, so that no buffer has to grow.
    part, counter = table.select(shared), pa.MockOutputStream()
    _write(part, counter)
    buffer = pa.allocate_buffer(counter.size())
    _write(part, pa.FixedSizeBufferWriter(buffer))
    copies = dict(zip(shared, pa.ipc.open_stream(buffer).read_all().columns))
    return pa.Table.from_arrays([copies.get(at, its) for at, its in enumerate(table.columns)], schema=table.schema)


def _write(table: pa.Table, sink: pa.NativeFile) -> None:
    with pa.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
