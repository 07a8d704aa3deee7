"""Runs the Python functions of Spark programs, one task after another.

A task sends a line of JSON, the pickles of its functions, and an Arrow stream. The answer is an Arrow stream, whose
schema is sent before any row is read. An error goes to the standard error, and ends the process.
"""

from __future__ import annotations

import array
import decimal
import inspect
import itertools
import json
import math
import os
import pickle
import re
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, BinaryIO, NoReturn

from shoal_worker_loop import exit_with, serve, user_traceback

#: The end of a traceback that an error keeps.
ERROR_BYTES_MAX = 6000
BATCH_ROWS_MAX = 8192


def fail(message: str) -> NoReturn:
    message = message.encode(errors="replace")[-ERROR_BYTES_MAX:].decode(errors="ignore")
    exit_with(f"{message}\n".encode())


try:
    import pyarrow as pa
    from pyspark.sql import types as T
    from pyspark.sql.conversion import ArrowTableToRowsConversion, LocalDataToArrowConversion
    from pyspark.sql.pandas import types as pandas_types
except ImportError as missing:
    fail(
        f"Python functions need pyspark-client 4 on the peers, and {sys.executable} says: {missing}. "
        "Run `pip install pyspark-client` there, or start the peers with PYSPARK_PYTHON set to a Python that has it."
    )

# PySpark's evaluation types. Those that no set names take and give pandas.
PICKLED, BY_ROW = 100, {100, 101}
OF_ARROW = {207, 209, 210, 215, 250, 251, 252, 254}
OF_ITERATORS = {204, 205, 207, 215, 216, 217, 251, 254}
AGGREGATES = {202, 217, 252, 254}
PICKLED_TABLE, TABLES = 300, {300, 301}
STREAM_WRITER = 0
OF_PARTITIONS = {205, 207, STREAM_WRITER}
OF_GROUPS = {201, 206, 209, 210, 215, 216}


class Function:
    """A user's function, with the conversions of what it takes and gives."""

    def __init__(self, description: dict[str, Any], source: BinaryIO, time_zone: str) -> None:
        own = f"{sys.version_info.major}.{sys.version_info.minor}"
        if description["python"] != own:
            fail(
                f"[PYTHON_VERSION_MISMATCH] The client has Python {description['python']}, and a peer has {own}. "
                "Start the peers with PYSPARK_PYTHON set to a Python of the client's version."
            )
        loaded = pickle.loads(source.read(description["bytes"]))
        if description["kind"] in TABLES:
            loaded = loaded, T.StructType.fromJson(description["inputs"]["returns"])
        elif description["kind"] == STREAM_WRITER:
            loaded = loaded[0], T.StructType().add("nothing", T.LongType())
        self.call, self.returns = loaded
        self.kind: int = description["kind"]
        self.inputs: dict[str, Any] = description["inputs"]
        self.time_zone = time_zone
        self.arrow_type = arrow_type(self.returns)

    def columns(self, batches: Iterator[Any]) -> Iterator[Any]:
        """Yields the results for each batch."""
        if self.kind in OF_ITERATORS - AGGREGATES:
            yield from self.of_iterator(batches)
            return
        for batch in batches:
            arguments = self.arguments(batch)
            if self.kind in BY_ROW:
                yield self.by_row(arguments, batch.num_rows)
            elif self.kind in AGGREGATES:
                yield self.by_group(arguments[0])
            else:
                result = self.from_vector(self.apply([self.to_vector(column) for column in arguments]))
                check_length(len(result), batch.num_rows)
                yield result

    def arguments(self, batch: Any) -> list[Any]:
        return [batch.column(at) for at in self.inputs["columns"]]

    def apply(self, values: Iterable[Any], method: Any = None) -> Any:
        call, given = method or self.call, list(zip(self.inputs["keywords"], values))
        return call(*[value for key, value in given if not key], **{key: value for key, value in given if key})

    def by_row(self, arguments: list[Any], count: int) -> Any:
        rows = zip(*map(to_values, arguments)) if arguments else [()] * count
        has_keywords = any(self.inputs["keywords"])
        results = [self.apply(row) if has_keywords else self.call(*row) for row in rows]
        if self.kind == PICKLED:
            results = [or_null(result, self.returns) for result in results]
        results = list(map(LocalDataToArrowConversion._create_converter(self.returns), results))
        try:
            return pa.array(results, self.arrow_type)
        except pa.ArrowInvalid:
            return pa.array(results).cast(self.arrow_type)

    def by_group(self, groups: Any) -> Any:
        results = []
        for group in groups:
            rows = group.values if group.is_valid else pa.array([], groups.type.value_type)
            vectors = [self.to_vector(column) for column in rows.flatten()]
            results.append(self.call(iter([one_or_all(vectors)])) if self.kind in OF_ITERATORS else self.apply(vectors))
        if self.kind in OF_ARROW:
            return pa.array([it.as_py() if isinstance(it, pa.Scalar) else it for it in results], self.arrow_type)
        import pandas

        return self.from_pandas(pandas.Series(results), self.returns)

    def of_iterator(self, batches: Iterator[Any]) -> Iterator[Any]:
        """The function may cut its results otherwise than its input."""
        asked, given = itertools.tee(batches)
        vectors = (one_or_all([self.to_vector(column) for column in self.arguments(batch)]) for batch in given)
        results = map(self.from_vector, self.call(vectors))
        ready = pa.array([], self.arrow_type)
        for batch in asked:
            while len(ready) < batch.num_rows and (result := next(results, None)) is not None:
                ready = pa.concat_arrays([ready, result])
            check_length(min(len(ready), batch.num_rows), batch.num_rows)
            yield ready[: batch.num_rows]
            ready = ready[batch.num_rows :]
        check_length(len(ready) + sum(map(len, results)), 0)

    def frames(self, batches: Iterator[Any]) -> Iterator[Any]:
        """Yields the rows that a function of partitions or groups gives, as arrays of structs."""
        keys, sides = self.inputs["keys"], self.inputs["names"]
        if self.kind == STREAM_WRITER:
            self.write_rows(batches, sides[0][2:])
            return
        if self.kind in OF_PARTITIONS:
            frames = (self.to_frame(batch.rename_columns(sides[0])) for batch in batches)
            yield from map(self.from_frame, self.call(frames))
            return
        takes_key = len(inspect.getfullargspec(self.call).args) > len(sides)
        for group in groups_of(batches):
            key = tuple(self.to_vector(column[:1])[0] for column in group.columns[:keys]) if takes_key else None
            tables, start = [], keys
            for side, names in enumerate(sides):
                rows = group.filter(pa.array(group.columns[-1].to_numpy() == side)) if len(sides) > 1 else group
                tables.append(rows.select(range(start, start + len(names))).rename_columns(names))
                start += len(names)
            if self.kind in OF_ITERATORS:
                parts = map(self.to_frame, tables[0].to_batches())
                yield from map(self.from_frame, self.call(key, parts) if takes_key else self.call(parts))
            else:
                yield self.from_frame(self.call(*[key][:takes_key], *map(self.to_frame, tables)))

    def write_rows(self, batches: Iterator[Any], names: list[str]) -> None:
        """Runs `writeStream.foreach`. Each row begins with the numbers of its partition and its micro-batch."""
        from pyspark.taskcontext import TaskContext

        rows = (row for batch in batches for row in zip(*map(to_values, batch.columns)))
        for (partition, epoch), group in itertools.groupby(rows, lambda row: row[:2]):
            context = TaskContext._getOrCreate()
            context._partitionId, context._localProperties = partition, {"streaming.sql.batchId": str(epoch)}
            self.call(partition, (T._create_row(names, row[2:]) for row in group))
            TaskContext._setTaskContext(None)

    def to_vector(self, column: Any) -> Any:
        if self.kind in OF_ARROW:
            return column
        if pa.types.is_struct(column.type) and self.kind not in OF_GROUPS | AGGREGATES:
            return self.to_frame(pa.Table.from_arrays(column.flatten(), [field.name for field in column.type]))
        return self.to_pandas(column)

    def to_frame(self, table: Any) -> Any:
        if self.kind in OF_ARROW:
            return table
        import pandas

        return pandas.concat(map(self.to_pandas, table.columns), axis="columns").set_axis(table.schema.names, axis=1)

    def to_pandas(self, column: Any) -> Any:
        convert = pandas_types._create_converter_to_pandas(
            pandas_types.from_arrow_type(column.type, True), timezone=self.time_zone, struct_in_pandas="dict"
        )
        return convert(column.to_pandas(date_as_object=True, coerce_temporal_nanoseconds=True))

    def from_vector(self, result: Any) -> Any:
        if self.kind not in OF_ARROW:
            return self.from_pandas(result, self.returns)
        check_type(result, pa.Array, pa.ChunkedArray)
        return (result if isinstance(result, pa.Array) else result.combine_chunks()).cast(self.arrow_type)

    def from_frame(self, result: Any) -> Any:
        if self.kind not in OF_ARROW:
            import pandas

            check_type(result, pandas.DataFrame)
            return self.from_pandas(result, self.returns)
        check_type(result, pa.Table, pa.RecordBatch)
        if not result.num_columns and not result.num_rows:
            return pa.array([], self.arrow_type)
        if self.kind in OF_PARTITIONS and set(result.schema.names) != set(self.returns.names):
            result = result.rename_columns(self.returns.names)
        check_names(result.schema.names, self.returns.names)
        columns = [pa.table(result)[field.name].combine_chunks().cast(field.type) for field in self.arrow_type]
        return pa.StructArray.from_arrays(columns, fields=list(self.arrow_type))

    def from_pandas(self, result: Any, returns: Any) -> Any:
        import pandas

        wanted = arrow_type(returns)
        if isinstance(returns, T.StructType) and isinstance(result, pandas.DataFrame):
            if result.empty and not len(result.columns):
                return pa.array([], wanted)
            if self.kind in OF_PARTITIONS:
                result = result.iloc[:, : len(returns)]
            if any(isinstance(name, str) for name in result.columns):
                check_names(list(result.columns), returns.names)
                result = result[returns.names]
            if len(result.columns) != len(returns):
                raise ValueError(f"The function returned {len(result.columns)} columns, not {len(returns)}.")
            columns = [self.from_pandas(result.iloc[:, at], field.dataType) for at, field in enumerate(returns)]
            return pa.StructArray.from_arrays(columns, fields=list(wanted))
        check_type(result, pandas.Series)
        # Arrow would cut NumPy's bytes at their first zero.
        if isinstance(result.dtype, pandas.CategoricalDtype) or str(result.dtype).startswith("|S"):
            result = result.astype(object)
        series = pandas_types._create_converter_from_pandas(returns, timezone=self.time_zone)(result)
        mask = None if hasattr(series.array, "__arrow_array__") else series.isnull()
        try:
            column = pa.Array.from_pandas(series, mask=mask, type=wanted)
        except pa.ArrowInvalid:
            column = pa.Array.from_pandas(series, mask=mask).cast(wanted)
        return column if isinstance(column, pa.Array) else column.combine_chunks()


class Carrier:
    """Runs a table function, or an aggregate function over a window. Its rows begin with columns of its input."""

    def __init__(self, function: Function) -> None:
        self.function, self.inputs = function, function.inputs
        self.arrow_type = arrow_type(T.StructType.fromJson(self.inputs["answer"]))

    def frames(self, batches: Iterator[Any]) -> Iterator[Any]:
        if not self.inputs["is_grouped"]:
            yield from self.table_rows(batches)
            return
        for group in groups_of(batches):
            rows = group.take(group[places[0]].to_numpy().argsort()) if (places := self.inputs["places"]) else group
            yield from self.table_rows(rows.to_batches()) if self.function.kind in TABLES else [self.over_window(rows)]

    def over_window(self, rows: Any) -> Any:
        """Neighbours with the same frame share a call."""
        arguments, results = self.function.arguments(rows)[0].combine_chunks(), []
        for (first, last), same in itertools.groupby(zip(*(rows[at].to_pylist() for at in self.inputs["places"][1:]))):
            frame = pa.ListArray.from_arrays([first - 1, last] if first else [0, 0], arguments)
            results.append(self.function.by_group(frame).take([0 for _ in same]))
        return self.beside([rows[at].combine_chunks() for at in self.inputs["carried"]], [pa.concat_arrays(results)])

    def table_rows(self, batches: Iterable[Any]) -> Iterator[Any]:
        """One object of the user's class takes all rows. What `terminate` yields goes with the last of them."""
        from pyspark.sql.udtf import SkipRestOfInputTableException

        handler: Any = None
        last, is_done = 0, False

        def evaluate(batch: Any) -> Iterator[tuple[int, Any]]:
            nonlocal last, is_done
            try:
                for last, *values in zip(range(batch.num_rows), *map(to_values, self.function.arguments(batch))):
                    yield from ((last, row) for row in self.function.apply(values, handler.eval) or ())
            except SkipRestOfInputTableException:
                is_done = True

        try:
            for batch in filter(len, batches):
                handler = self.function.call() if handler is None else handler
                yield from self.with_sources(batch, evaluate(batch))
                if is_done:
                    break
            if hasattr(handler, "terminate"):
                yield from self.with_sources(batch, ((last, row) for row in handler.terminate() or ()))
        finally:
            if hasattr(handler, "cleanup"):
                handler.cleanup()

    def with_sources(self, batch: Any, results: Iterator[tuple[int, Any]]) -> Iterator[Any]:
        """Each result comes with the position of its row in the batch."""
        returns = self.function.returns
        convert: Callable[[Any], Any] = LocalDataToArrowConversion._create_converter(returns)

        def converted(row: Any) -> Any:
            if self.function.kind != PICKLED_TABLE and len(returns) == 1 and isinstance(row, (int, float, str)):
                row = (row,)
            row = or_null(row, returns) if self.function.kind == PICKLED_TABLE else row
            return convert(tuple(row) if isinstance(row, (list, tuple)) else row)

        while part := [(at, converted(row)) for at, row in itertools.islice(results, BATCH_ROWS_MAX)]:
            sources, rows = map(list, zip(*part))
            carried = [batch.column(at).take(sources) for at in self.inputs["carried"]]
            yield self.beside(carried, pa.array(rows, self.function.arrow_type).flatten())

    def beside(self, carried: list[Any], results: list[Any]) -> Any:
        columns = [column.cast(field.type) for column, field in zip(carried + results, self.arrow_type)]
        return pa.StructArray.from_arrays(columns, fields=list(self.arrow_type))


def arrow_type(returns: Any) -> Any:
    takes_zone = "timezone" in inspect.signature(pandas_types.to_arrow_type).parameters
    return pandas_types.to_arrow_type(returns, **({"timezone": "UTC"} if takes_zone else {}))


def to_values(column: Any) -> Iterable[Any]:
    convert: Callable[[Any], Any] = ArrowTableToRowsConversion._create_converter(
        pandas_types.from_arrow_type(column.type, True)
    )
    return map(convert, column.to_pylist())


def one_or_all(vectors: list[Any]) -> Any:
    return vectors[0] if len(vectors) == 1 else tuple(vectors)


def groups_of(batches: Iterator[Any]) -> Iterator[Any]:
    """Yields a table for each group. The last column of a batch is true where one starts."""
    parts: list[Any] = []
    for batch in batches:
        rows, end = batch.select(range(batch.num_columns - 1)), 0
        for start in batch.columns[-1].to_numpy(zero_copy_only=False).nonzero()[0]:
            parts += [rows[end:start]] if start > end else []
            if parts:
                yield pa.Table.from_batches(parts)
            parts, end = [], start
        parts.append(rows[end:])
    if parts:
        yield pa.Table.from_batches(parts)


def or_null(value: Any, returns: Any) -> Any:
    """Without Arrow, Spark takes a result of the wrong type as NULL, and any result as text."""
    if value is None:
        return None
    if isinstance(returns, T.StringType):
        return java_text(value)
    if isinstance(returns, T.IntegralType):
        half = 1 << (arrow_bits(returns) - 1)
        return (value + half) % (2 * half) - half if type(value) is int and -(1 << 63) <= value < 1 << 63 else None
    if isinstance(returns, T.DecimalType):
        if not isinstance(value, decimal.Decimal) or not value.is_finite():
            return None
        context = decimal.Context(prec=returns.precision, rounding=decimal.ROUND_HALF_UP)
        return value.quantize(decimal.Decimal(1).scaleb(-returns.scale), context=context)
    if isinstance(returns, (T.FractionalType, T.BooleanType)):
        return value if isinstance(value, bool if isinstance(returns, T.BooleanType) else float) else None
    if isinstance(returns, T.BinaryType):
        return value.encode() if isinstance(value, str) else value if isinstance(value, (bytes, bytearray)) else None
    if isinstance(returns, T.ArrayType):
        is_list = isinstance(value, (list, tuple, array.array))
        return [or_null(item, returns.elementType) for item in value] if is_list else None
    if isinstance(returns, T.MapType):
        if not isinstance(value, dict):
            return None
        return {or_null(key, returns.keyType): or_null(item, returns.valueType) for key, item in value.items()}
    if isinstance(returns, T.StructType):
        named = value if isinstance(value, dict) else None if isinstance(value, (tuple, list)) else vars(value)
        items = value if named is None else [named.get(name) for name in returns.names]
        if len(items) != len(returns):
            raise ValueError(f"The function returned {len(items)} fields, not {len(returns)}.")
        return tuple(or_null(item, field.dataType) for item, field in zip(items, returns))
    return value


def arrow_bits(returns: Any) -> int:
    return {T.ByteType: 8, T.ShortType: 16, T.IntegerType: 32}.get(type(returns), 64)


def java_text(value: Any) -> str:
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    if isinstance(value, list):
        return f"[{', '.join(map(java_text, value))}]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{java_text(key)}={java_text(item)}" for key, item in value.items()) + "}"
    if not isinstance(value, float):
        return str(value)
    if not math.isfinite(value) or value == 0 or 1e-3 <= abs(value) < 1e7:
        return json.dumps(value)
    digits, exponent = f"{decimal.Decimal(json.dumps(value)).normalize():E}".split("E")
    return f"{digits if '.' in digits else digits + '.0'}E{int(exponent)}"


def check_type(result: Any, *wanted: type) -> None:
    if not isinstance(result, wanted):
        raise TypeError(f"The function must return a {wanted[0].__name__}, and returned a {type(result).__name__}.")


def check_length(given: int, wanted: int) -> None:
    if given != wanted:
        raise ValueError(f"The function must return one value for each row, and returned {given} for {wanted}.")


def check_names(given: list[str], wanted: list[str]) -> None:
    if set(given) != set(wanted):
        raise ValueError(f"The function returned the columns {given}, and its schema has {wanted}.")


def use_time_zone(name: str) -> None:
    """Makes naive datetimes those of the session. POSIX counts offsets westwards."""
    offset = re.fullmatch(r"(?:UTC|GMT|UT)?([+-])(\d\d?):?(\d\d)?", name)
    os.environ["TZ"] = f"LOC{'-' if offset[1] == '+' else '+'}{offset[2]}:{offset[3] or 0}" if offset else name
    time.tzset()


def pieces_of(batches: Iterator[Any], rows: int | None) -> Iterator[Any]:
    return (batch.slice(at, rows) for batch in batches for at in range(0, len(batch), rows)) if rows else batches


def columns_by_pieces(function: Function, batches: Iterator[Any], rows: int | None) -> Iterator[Any]:
    """Yields the results for each batch, of a function that gets at most so many rows at once."""
    if not rows:
        yield from function.columns(batches)
        return
    asked, given = itertools.tee(batches)
    results = function.columns(pieces_of(given, rows))
    for batch in asked:
        yield pa.concat_arrays([next(results) for _ in range(0, len(batch), rows)])
    yield from results


def answer(request: dict[str, Any], source: BinaryIO, sink: BinaryIO) -> None:
    use_time_zone(request["time_zone"])
    functions = [Function(description, source, request["time_zone"]) for description in request["functions"]]
    first = Carrier(functions[0]) if "carried" in functions[0].inputs else functions[0]
    gives_rows = isinstance(first, Carrier) or functions[0].kind in OF_PARTITIONS | OF_GROUPS
    schema = pa.schema(first.arrow_type if gives_rows else [("", function.arrow_type) for function in functions])

    def send(message: bytes) -> None:
        sink.write(message)
        sink.flush()

    send(schema.serialize())
    batches = iter(pa.ipc.open_stream(source))
    if gives_rows:
        for rows in first.frames(pieces_of(batches, request["batch_rows"])):
            for start in range(0, len(rows), BATCH_ROWS_MAX):
                send(pa.RecordBatch.from_struct_array(rows[start : start + BATCH_ROWS_MAX]).serialize())
    else:
        copies = itertools.tee(batches, len(functions))
        results = [columns_by_pieces(it, copy, request["batch_rows"]) for it, copy in zip(functions, copies)]
        for columns in itertools.zip_longest(*results):
            send(pa.RecordBatch.from_arrays(list(columns), schema=schema).serialize())
    # What is left unread would be taken for the next request.
    for _ in batches:
        pass


try:
    serve(answer)
except BaseException as error:  # noqa: BLE001
    fail(f"An exception was thrown from the Python worker: {user_traceback(error)}")
