"""Compares two answers exactly, and shows where they differ."""

import pyarrow as pa

#: A report shows this many rows of each answer.
SHOWN_ROWS = 12


def describe_difference(ours: pa.Table, theirs: pa.Table, is_ordered: bool) -> str | None:
    """Shows both answers from their first different row on. Returns ``None`` if they are the same."""
    try:
        # The engines may choose different widths for a type. This cast fails if it would change a value.
        ours = ours.cast(theirs.schema)
    except (pa.ArrowException, ValueError) as error:
        return f"The columns differ: {error}\n{show('Shoal', ours, 0)}\n{show('DuckDB', theirs, 0)}"
    if not is_ordered:
        keys = [(name, "ascending") for name in theirs.column_names]
        ours, theirs = ours.sort_by(keys), theirs.sort_by(keys)
    if ours.equals(theirs):
        return None
    first = count_equal_rows(ours, theirs)
    return f"{show('Shoal', ours, first)}\n{show('DuckDB', theirs, first)}"


def count_equal_rows(one: pa.Table, other: pa.Table) -> int:
    """Finds the length of the common beginning, by bisection."""
    low, high = 0, min(len(one), len(other))
    while low < high:
        middle = (low + high + 1) // 2
        low, high = (middle, high) if one[:middle].equals(other[:middle]) else (low, middle - 1)
    return low


def show(engine: str, answer: pa.Table, first: int) -> str:
    rows = answer.slice(first, SHOWN_ROWS).to_pylist()
    lines = [" | ".join("NULL" if value is None else str(value) for value in row.values()) for row in rows]
    return "\n    ".join([f"  {engine} has {len(answer)} rows; from row {first + 1} on:", *lines])
