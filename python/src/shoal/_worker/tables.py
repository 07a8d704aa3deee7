"""Tables of other libraries as tables of Arrow."""

from __future__ import annotations

from typing import Any

import pyarrow as pa

from .columns import column_of, has_fixed_width, has_times, is_instance


class Repeated(list[Any]):
    """A column that has one value for all rows, so their order does not matter to it."""


def as_table(value: Any) -> pa.Table | None:
    """A frame, a dict of columns or a list of rows as a table; ``None`` for what is none of them."""
    if isinstance(value, pa.Table):
        table = value
    elif isinstance(value, pa.RecordBatch):
        table = pa.Table.from_batches([value])
    elif isinstance(value, dict):
        table = _of_columns(value)
    elif isinstance(value, list) and all(isinstance(row, dict) for row in value):
        names = dict.fromkeys(name for row in value for name in row)
        table = _of_columns({name: [row.get(name) for row in value] for name in names})
    elif is_instance(value, "pandas", "DataFrame", "Series"):
        table = _of_pandas(value)
    elif is_instance(value, "polars", "DataFrame", "LazyFrame", "Series"):
        table = _of_polars(value)
    elif hasattr(value, "__arrow_c_stream__"):
        table = pa.RecordBatchReader.from_stream(value).read_all()
    else:
        return None
    return _without_dictionaries(table)


class Columns:
    """The columns of several tables, in types that fit all of them."""

    def __init__(self) -> None:
        self._fields: dict[str, pa.Field] = {}
        #: Columns that had a value. The type of the others is only a guess of the library that made them.
        self._known: set[str] = set()

    @property
    def schema(self) -> pa.Schema:
        return pa.schema(self._fields.values())

    def add(self, table: pa.Table) -> None:
        """Takes the columns of a table. Raises ``TypeError`` if no type fits."""
        if len(set(table.column_names)) < table.num_columns:
            raise TypeError(f"a table has two columns of one name: {', '.join(table.column_names)}")
        for field, column in zip(table.schema, table.columns):
            name, field = field.name, field.with_nullable(True)
            before = self._fields.setdefault(name, field)
            has_values = column.null_count < len(column)
            if name not in self._known and (has_values or pa.types.is_null(before.type)):
                self._fields[name] = field
            elif has_values and before.type != field.type:
                try:
                    both = [pa.schema([before]), pa.schema([field])]
                    self._fields[name] = pa.unify_schemas(both, promote_options="permissive").field(0)
                except pa.ArrowException:
                    why = f"the column '{name}' is {before.type} in one batch, and {field.type} in another"
                    raise TypeError(why) from None
            if has_values:
                self._known.add(name)

    def move_to_end(self, name: str) -> None:
        if name in self._fields:
            self._fields[name] = self._fields.pop(name)

    def fit(self, table: pa.Table) -> pa.Table:
        """One of the tables, with all columns."""
        schema = self.schema
        if table.schema == schema:
            return table
        for at, field in enumerate(table.schema):
            if table.column(at).null_count == table.num_rows:
                table = table.set_column(at, field.name, pa.nulls(table.num_rows, schema.field(field.name).type))
        return pa.concat_tables([pa.Table.from_batches([], schema), table], promote_options="permissive")


def concatenate(tables: list[pa.Table]) -> pa.Table:
    """The rows of all, in types that fit all."""
    columns = Columns()
    for table in tables:
        columns.add(table)
    fitted = [columns.fit(table) for table in tables if table.num_columns]
    return pa.concat_tables(fitted) if fitted else pa.table({})


def without_guessed_types(table: pa.Table, given: pa.Schema) -> pa.Table:
    """A frame of pandas that fits beside the files of other tasks.

    pandas takes a column without values for floats or texts. It gets no type, unless it was given so.
    """
    for at, (field, column) in enumerate(zip(table.schema, table.columns)):
        is_guess = field.type in (pa.float64(), pa.string(), pa.large_string()) and column.null_count == len(column)
        if is_guess and not any(its.name == field.name and _is_alike(its.type, field.type) for its in given):
            table = table.set_column(at, field.name, pa.nulls(len(column)))
    return table


def _is_alike(one: pa.DataType, other: pa.DataType) -> bool:
    return bool(one == other or {one, other} == {pa.string(), pa.large_string()})


def _of_columns(columns: dict[str, Any]) -> pa.Table:
    """Series of pandas are matched by their index, as in a frame. All else is matched by position."""
    series = {name: its for name, its in columns.items() if is_instance(its, "pandas", "Series")}
    index: Any = next((its.index for its in series.values()), None)
    for name, its in series.items():
        if not its.index.equals(index):
            places = _places_of(index, its)
            if places is None:
                hint = "to match them by index, give pandas.DataFrame(…); by position, give each as .to_numpy()"
                raise ValueError(f"the series '{name}' has another index than '{next(iter(series))}': {hint}")
            if any(key not in series and not isinstance(other, Repeated) for key, other in columns.items()):
                hint = "give all columns as series, or each series as .to_numpy()"
                raise ValueError(f"the index of the series '{name}' has another order than the other columns: {hint}")
            columns = {**columns, name: its.iloc[places]}
    return pa.table({name: _as_column(its) for name, its in columns.items()})


def _places_of(index: Any, series: Any) -> Any:
    """Where a series has each label of an index; ``None`` unless both have the same labels, each once."""
    if len(index) != len(series) or not (index.is_unique and series.index.is_unique):
        return None
    places = series.index.get_indexer(index)
    return None if (places < 0).any() else places


def _as_column(values: Any) -> Any:
    if is_instance(values, "pandas.arrays", "NumpyExtensionArray", "PandasArray") and values.dtype.kind in "SU":
        values = values.to_numpy()
    if is_instance(values, "pandas", "Series") and has_fixed_width(values):
        values = values.to_numpy()
    if is_instance(values, "pandas", "Series") and is_instance(values.dtype, "numpy", "dtype") and values.dtype != "O":
        return pa.array(values)
    if is_instance(values, "pandas", "Series", "Index", "Categorical"):
        import pandas

        return _of_pandas(pandas.Series(values).reset_index(drop=True).rename("values")).column(0)
    if is_instance(values, "polars", "Series"):
        return _of_polars(values).column(0)
    return column_of(values) if isinstance(values, (list, tuple)) or is_instance(values, "numpy", "ndarray") else values


def _of_pandas(value: Any) -> pa.Table:
    import pandas

    frame = value.to_frame() if isinstance(value, pandas.Series) else value
    # An index may repeat a column.
    named = [level for level, its in enumerate(frame.index.names) if its is not None and not _repeats(frame, level)]
    frame = frame.reset_index(level=named) if named else frame.copy(deep=False)
    for at, dtype in enumerate(frame.dtypes):
        is_category = isinstance(dtype, pandas.CategoricalDtype)
        kind = dtype.categories.dtype if is_category else dtype
        if isinstance(kind, pandas.PeriodDtype):
            # Arrow would have them as numbers; a month is the day on which it begins.
            frame.isetitem(at, frame.iloc[:, at].astype(kind).dt.to_timestamp())
        elif isinstance(kind, pandas.IntervalDtype) and is_category:
            # The bins of `pandas.cut`, by their labels: (0, 5].
            frame.isetitem(at, frame.iloc[:, at].cat.rename_categories(str))
        elif isinstance(kind, pandas.SparseDtype):
            frame.isetitem(at, frame.iloc[:, at].sparse.to_dense())
    table = pa.Table.from_pandas(frame, preserve_index=False).replace_schema_metadata(None)
    for at, (field, dtype) in enumerate(zip(table.schema, frame.dtypes)):
        if has_times(field.type) and dtype.name == "object":
            # Arrow guesses the unit of times from the first one.
            column = frame.iloc[:, at]
            table = table.set_column(at, field.name, column_of(column.where(column.notna(), None).tolist()))
        elif dtype.kind in "SU" and has_fixed_width(frame.iloc[:, at]):
            table = table.set_column(at, field.name, column_of(frame.iloc[:, at].to_numpy()))
    return table


def _repeats(frame: Any, level: int) -> bool:
    name = frame.index.names[level]
    return name in list(frame.columns) and bool(frame[name].array.equals(frame.index.get_level_values(level).array))


def _of_polars(value: Any) -> pa.Table:
    import polars

    if isinstance(value, polars.LazyFrame):
        value = value.collect()
    elif isinstance(value, polars.Series):
        value = value.to_frame()
    # Arrow has no integers of 128 bits.
    value = value.cast({name: polars.Decimal(38, 0) for name, kind in value.schema.items() if str(kind) == "Int128"})
    # The newer layouts have texts that pyarrow cannot take out of categories.
    table = value.to_arrow(compat_level=polars.CompatLevel.oldest())
    for at, (name, kind) in enumerate(value.schema.items()):
        if kind == polars.Object:
            # Polars gives the addresses of such values.
            table = table.set_column(at, name, column_of(value[name].to_list()))
    return table


def _without_dictionaries(table: pa.Table) -> pa.Table:
    """Categories as the values that they stand for."""
    for at, field in enumerate(table.schema):
        if pa.types.is_dictionary(field.type):
            plain = field.with_type(field.type.value_type)
            table = table.set_column(at, plain, table.column(at).cast(plain.type))
    return table
