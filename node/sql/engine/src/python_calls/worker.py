"""Runs the Python functions of SQL, one task after another. All tasks of a process have the same functions.

A task sends a line of JSON with the functions, one with the calls, an empty Arrow stream with the schema of the answer,
and an Arrow stream of rows. The answer's schema is sent before any row is read. An error ends the process.
"""

from __future__ import annotations

import ast
import contextlib
import datetime
import decimal
import functools
import json
import linecache
import math
import numbers
import reprlib
import sys
import types
from collections.abc import Callable, Mapping
from typing import Any, BinaryIO, NoReturn

from shoal_worker_loop import exit_with, serve, user_traceback

#: The first line of an error, and the end of its traceback, have at most this many bytes.
ERROR_PART_BYTES_MAX = 2500
#: Larger results are sent in parts, since the peer holds each part whole.
BATCH_BYTES_MAX = 4 << 20
DECIMALS = decimal.Context(prec=80, rounding=decimal.ROUND_HALF_UP)
UNFINISHED = (types.CoroutineType, types.GeneratorType)


def fail(message: str, details: str = "") -> NoReturn:
    head, tail = (text.encode(errors="replace") for text in (message, details))
    exit_with(head[:ERROR_PART_BYTES_MAX] + b"\n" + tail[-ERROR_PART_BYTES_MAX:])


try:
    import pyarrow as pa
except ImportError:
    fail(
        f"{sys.executable} has no pyarrow; install it, set SHOAL_PYTHON to a Python that has it, "
        "or give the function PACKAGES from: shoal packages pyarrow"
    )

#: For each kind of SQL type, its usual Python type, and then the others that fit it.
FITTING: list[tuple[Callable[[Any], bool], tuple[type, ...]]] = [
    (pa.types.is_boolean, (bool,)),
    (pa.types.is_integer, (int, numbers.Real, decimal.Decimal)),
    (pa.types.is_floating, (float, numbers.Real, decimal.Decimal)),
    (lambda to: pa.types.is_string(to) or pa.types.is_large_string(to), (str,)),
    (lambda to: pa.types.is_binary(to) or pa.types.is_large_binary(to), (bytes, bytearray, memoryview)),
    (pa.types.is_timestamp, (datetime.datetime,)),
    (pa.types.is_date, (datetime.date,)),
    (pa.types.is_time, (datetime.time,)),
]


class Function:
    """A user's function, loaded when the first row reaches it."""

    def __init__(self, definition: dict[str, Any]) -> None:
        self.definition = definition
        self.name: str = definition["name"]
        self.handler: Any = None
        #: Entered for each batch. A registered function lends the modules of its program by it.
        self.context: Any = contextlib.nullcontext()
        self.has_index_of_arguments: bool | None = None

    def column(self, guard: Any, arguments: list[Any], to: Any) -> Any:
        """The results for a batch; NULL outside the guard."""
        with_nulls = [its for its in arguments if its.null_count and self.definition["is_strict"]]
        if guard.true_count == len(guard) and not with_nulls:
            return self.results(arguments, len(guard), to)
        import pyarrow.compute as pc

        for argument in with_nulls:
            guard = pc.and_(guard, argument.is_valid())
        if not guard.true_count:
            return pa.nulls(len(guard), to)
        results = self.results([its.filter(guard) for its in arguments], guard.true_count, to)
        places = pc.subtract(pc.cumulative_sum(guard.cast(pa.int64())), 1)
        return results.take(pc.if_else(guard, places, None))

    def results(self, arguments: list[Any], rows: int, to: Any) -> Any:
        if self.handler is None:
            try:
                self.handler = self.load()
            except BaseException as error:  # noqa: BLE001
                self.report("cannot be loaded", error)
        with self.context:
            return self.by_batch(arguments, rows, to) if self.definition["style"] else self.by_row(arguments, rows, to)

    def by_batch(self, arguments: list[Any], rows: int, to: Any) -> Any:
        size, parts = self.definition["batch_size"] or rows, []
        is_pandas = self.definition["style"] == "pandas"
        for start in range(0, rows, size):
            columns = [its.slice(start, size) for its in arguments]
            try:
                result = self.call(list(map(to_series, columns)) if is_pandas else columns)
            except BaseException as error:  # noqa: BLE001
                self.report("failed", error)
            if is_pandas and is_shuffled(result) and self.keeps_index(columns):
                result = result.sort_index()
            if is_pandas and isinstance(result, list):
                result = without_nans(result)
            # This copies it: the next call may write to the same buffer.
            parts.append(pa.concat_arrays([self.converted(result, len(columns[0]), to)]))
        return pa.concat_arrays(parts)

    def call(self, arguments: list[Any]) -> Any:
        result = self.handler(*arguments)
        return finished(result) if isinstance(result, UNFINISHED) else result

    def keeps_index(self, columns: list[Any]) -> bool:
        """Whether a result's index is that of the arguments, as after a sort. One call with other labels tells.

        After a lookup such as ``prices[ids]`` it is not, though it may have the same numbers.
        """
        if self.has_index_of_arguments is None:
            self.has_index_of_arguments = False
            labels = range(len(columns[0]), 2 * len(columns[0]))
            with contextlib.suppress(Exception):
                result = self.call([to_series(its).set_axis(labels) for its in columns])
                self.has_index_of_arguments = sorted(result.index) == list(labels)
        return self.has_index_of_arguments

    def by_row(self, arguments: list[Any], rows: int, to: Any) -> Any:
        handler, results, classes = self.handler, [], fitting_classes(to)
        usual = classes[0] if classes else None
        for row in zip(*map(python_values, arguments)) if arguments else [()] * rows:
            try:
                result = handler(*row)
                if type(result) is not usual and isinstance(result, UNFINISHED):
                    result = finished(result)
            except BaseException as error:  # noqa: BLE001
                self.report(f"failed for ({', '.join(map(reprlib.repr, row))})", error)
            # This copies it: the next call may change the same list.
            results.append(result if type(result) is usual else self.fit(fitted_value, result, to, classes))
        return self.fit(pa.array, results, to)

    def fit(self, convert: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return convert(*arguments)
        except Exception as error:  # noqa: BLE001
            fail(f"the result of {self.name}{self.definition['signature']} does not fit: {error}")

    def converted(self, result: Any, rows: int, to: Any) -> Any:
        array = self.fit(to_array, result, to)
        if len(array) != rows:
            fail(f"{self.name} gave {len(array)} values for {rows} rows; give one for each")
        return array

    def load(self) -> Any:
        source, handler, file = self.definition["source"], self.definition["handler"], f"function {self.name}"
        linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
        tree = parse_indented(source, file)
        if handler is None:
            body, handler = tree.body, "body"
            if not any(map(has_return, body)):
                fail(f"{self.name} has no return statement; add one, or name a function of its source with HANDLER")
            outer: Any = ast.parse("def body(): pass").body[0]
            outer.args.args, outer.body = [ast.arg(name) for name in self.definition["parameters"]], body
            tree.body = [ast.fix_missing_locations(outer)]
        # Dataclasses and pickle look their module up.
        module = types.ModuleType(f"shoal_function_{id(self)}")
        sys.modules[module.__name__] = module
        exec(compile(tree, file, "exec", dont_inherit=True), vars(module))  # noqa: S102
        found, self.context = vars(module).get(handler), vars(module).get("__shoal_context__", self.context)
        if not callable(found):
            fail(f"the source of {self.name} defines no function or class {handler}; correct its HANDLER")
        return found() if isinstance(found, type) else found

    def report(self, what: str, error: BaseException) -> NoReturn:
        fail(f"{self.name} {what}: {type(error).__name__}: {error}", user_traceback(error, ast.__file__))


def parse_indented(source: str, file: str) -> ast.Module:
    """Parses code that may be indented as a whole. Removing that indentation would change its long strings."""
    try:
        return ast.parse(source.lstrip(" \t"), file)
    except IndentationError:
        first = next(line for line in source.splitlines() if line.strip() and not line.lstrip().startswith("#"))
        if not first[0].isspace():
            raise
    if not source.partition("\n")[0].strip():
        return ast.parse("if True:" + source, file)
    tree = ast.increment_lineno(ast.parse("if True:\n" + source, file), -1)
    block: Any = tree.body[0]
    tree.body[:1] = block.body
    return tree


def has_return(node: ast.AST) -> bool:
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        return False
    is_exit = isinstance(node, (ast.Return, ast.Raise, ast.Yield, ast.YieldFrom))
    return is_exit or any(map(has_return, ast.iter_child_nodes(node)))


@functools.cache
def event_loop() -> Any:
    import asyncio

    return asyncio.new_event_loop()


def finished(result: Any) -> Any:
    return list(result) if isinstance(result, types.GeneratorType) else event_loop().run_until_complete(result)


def python_values(column: Any) -> Any:
    of, values = column.type, []
    # With nanoseconds, the class of a value would depend on whether pandas is installed.
    if pa.types.is_timestamp(of):
        return column.cast(pa.timestamp("us", of.tz), safe=False).to_pylist()
    if not contains(of, pa.types.is_map) and not contains(of, pa.types.is_timestamp):
        return column.to_pylist()
    if pa.types.is_struct(of):
        names = [field.name for field in of]
        rows = zip(column, *map(python_values, column.flatten()))
        return [dict(zip(names, row)) if whole.is_valid else None for whole, *row in rows]
    for whole in column:
        items = python_values(whole.values) if whole.is_valid else None
        values.append(dict(its.values() for its in items) if items is not None and pa.types.is_map(of) else items)
    return values


def contains(of: Any, is_kind: Callable[[Any], bool]) -> bool:
    return is_kind(of) or any(contains(of.field(at).type, is_kind) for at in range(of.num_fields))


def to_series(column: Any) -> Any:
    """A series that may be changed. By default, integers beside a NULL would become floats and lose digits."""
    import pandas as pd

    if contains(column.type, pa.types.is_map):
        return pd.Series(python_values(column), dtype=object)
    series = column.to_pandas(integer_object_nulls=True)
    if column.null_count and pa.types.is_integer(column.type):
        return series.astype(f"{'U' * pa.types.is_unsigned_integer(column.type)}Int{column.type.bit_width}")
    return series.copy()


def is_shuffled(result: Any) -> bool:
    """Whether it is a series or a frame whose index has the numbers of its rows in another order."""
    if not hasattr(result, "iloc") or result.index.dtype.kind != "i" or result.index.is_monotonic_increasing:
        return False
    return bool(result.index.is_unique and result.index.min() == 0 and result.index.max() == len(result) - 1)


def without_nans(values: Any) -> list[Any]:
    """In pandas, NaN stands for a missing value of any type."""
    return [None if isinstance(its, float) and math.isnan(its) else its for its in values]


def to_array(result: Any, to: Any) -> Any:
    if isinstance(result, (str, bytes, Mapping, set)) or not hasattr(result, "__iter__"):
        raise TypeError(f"{reprlib.repr(result)} is no array or list")
    dtype = getattr(result, "dtype", None)
    if getattr(dtype, "kind", None) in ("S", "U") and not hasattr(dtype, "pyarrow_dtype") and result.ndim:
        # Arrow would cut NumPy's bytes and strings at their first zero.
        result = result.tolist()
    elif hasattr(result, "dtype") and getattr(result, "ndim", 1) == 1:
        # Arrow's guess at the type of objects would give each dict the keys of all others.
        is_vectors = is_list(to) and pa.types.is_floating(to.value_type)
        result = without_nans(result) if str(result.dtype) == "object" and not is_vectors else pa.array(result)
    elif getattr(result, "ndim", 1) == 2 and hasattr(result, "ravel") and result.size:
        result = pa.FixedSizeListArray.from_arrays(pa.array(result.ravel()), result.shape[1])
    elif hasattr(result, "iloc"):
        result = [dict(zip(result.columns, without_nans(row))) for row in result.itertuples(index=False, name=None)]
    elif hasattr(result, "columns"):
        result = pa.table(result).to_struct_array()
    if isinstance(result, pa.ChunkedArray):
        result = result.combine_chunks()
    if isinstance(result, pa.Array):
        if is_castable(result.type, to):
            return result.cast(to)
        result = result.to_pylist()
    return pa.array(fitted(list(result), to), to)


def is_list(of: Any) -> bool:
    return bool(pa.types.is_list(of) or pa.types.is_large_list(of) or pa.types.is_fixed_size_list(of))


def is_castable(given: Any, to: Any) -> bool:
    if is_list(given) and is_list(to):
        return is_castable(given.value_type, to.value_type)
    return given == to or any(is_kind(given) and is_kind(to) for is_kind, _ in FITTING)


def fitting_classes(to: Any) -> tuple[type, ...]:
    return next((classes for is_kind, classes in FITTING if is_kind(to)), ())


def fitted(values: list[Any], to: Any) -> list[Any]:
    """Checks values. Arrow alone would cut fractions off, drop fields, and take a text for a list of letters."""
    classes = fitting_classes(to)
    if set(map(type, values)) <= {*classes[:1], type(None)}:
        return values
    return [fitted_value(value, to, classes) for value in values]


def fitted_value(value: Any, to: Any, classes: tuple[type, ...]) -> Any:
    if hasattr(value, "tolist") and not isinstance(value, memoryview):
        # numpy gives nanoseconds as plain integers.
        kind = getattr(getattr(value, "dtype", None), "str", "")
        value = (value.astype(kind.replace("[ns]", "[us]")) if kind.endswith("[ns]") else value).tolist()
    elif isinstance(value, pa.Scalar):
        value = value.as_py()
    if value is None or type(value).__name__ in ("NAType", "NaTType"):
        return None
    if classes:
        found: Any = value
        if isinstance(value, classes) and (classes[0] is not int or int(found) == found):
            return classes[0](value) if len(classes) > 1 else value
    elif pa.types.is_decimal(to):
        if isinstance(value, (int, float, decimal.Decimal)):
            return DECIMALS.quantize(decimal.Decimal(str(value)), decimal.Decimal(1).scaleb(-to.scale))
    elif is_list(to):
        if hasattr(value, "__iter__") and not isinstance(value, (str, bytes, Mapping)):
            return fitted(list(value), to.value_type)
    elif pa.types.is_map(to):
        pairs = dict(value)
        return list(zip(fitted(list(pairs), to.key_type), fitted(list(pairs.values()), to.item_type)))
    elif pa.types.is_struct(to):
        names = [field.name for field in to]
        if isinstance(value, tuple) and len(value) == len(names):
            value = dict(zip(getattr(value, "_fields", names), value))
        elif hasattr(value, "__dataclass_fields__"):
            import dataclasses

            value = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(value, Mapping):
            # SQL has put the names without quotes into lower case.
            given = {key if key in names else str(key).lower(): its for key, its in value.items()}
            if len(given) == len(value) and set(given) <= set(names):
                return {field.name: fitted([given.get(field.name)], field.type)[0] for field in to}
    else:
        return value
    raise TypeError(f"it has the {type(value).__name__} {reprlib.repr(value)}")


def send(batch: Any, sink: BinaryIO) -> None:
    if len(batch) > 1 and batch.nbytes > BATCH_BYTES_MAX:
        send(batch.slice(0, len(batch) // 2), sink)
        send(batch.slice(len(batch) // 2), sink)
    else:
        sink.write(batch.serialize())


def answer(definitions: list[dict[str, Any]], source: BinaryIO, sink: BinaryIO) -> None:
    functions[:] = functions or map(Function, definitions)
    calls = json.loads(source.readline())
    schema = pa.ipc.open_stream(source).read_all().schema.with_metadata({"shoal.in_parts": "true"})
    sink.write(schema.serialize())
    sink.flush()
    for batch in pa.ipc.open_stream(source):
        columns = [
            functions[call["function"]].column(batch[call["guard"]], [batch[name] for name in call["arguments"]], to)
            for call, to in zip(calls, schema.types)
        ]
        send(pa.record_batch(columns, schema=schema), sink)
        sink.flush()


functions: list[Function] = []
try:
    serve(answer)
except Exception as error:  # noqa: BLE001
    fail(f"cannot pass rows to {', '.join(its.name for its in functions)}: {type(error).__name__}: {error}")
