"""RDDs as DataFrames, with classic Spark's inference and checks of types."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from pyspark.errors import PySparkValueError
from pyspark.sql import types
from pyspark.sql.conversion import LocalDataToArrowConversion

from . import blocks, stages
from .from_frames import Lines, Rows
from .local_items import LocalItems

if TYPE_CHECKING:
    from .rdd import RDD

#: Without a sampling ratio, the types must show in so many rows.
INFERENCE_ROWS_MAX = 100


def frame_of(rdd: RDD[Any], schema: Any, ratio: float | None, is_verified: bool) -> Any:
    if isinstance(schema, str):
        schema = rdd.context._session._parse_ddl(schema)
    if not isinstance(schema, types.DataType):
        names = None if schema is None else list(schema)
        inferred = _infer(rdd, ratio, names)
        to_tuple = types._create_converter(types.StructType.fromJson(inferred.jsonValue()))
        for at, name in enumerate(names or ()):
            inferred.fields[at].name = inferred.names[at] = name
        fit = _or_null(inferred)
        return _convert(rdd, inferred, lambda item: fit(to_tuple(item)))
    verify = types._make_type_verifier(schema) if is_verified else lambda _: None
    is_struct = isinstance(schema, types.StructType)

    def to_row(item: Any) -> Any:
        verify(item)
        return item if is_struct else (item,)

    return _convert(rdd, schema if is_struct else types.StructType().add("value", schema), to_row)


def lines_of(rdd: RDD[Any]) -> Any:
    """Returns the items as a column of texts."""
    node = rdd._plain_source
    if isinstance(node, Lines) or (isinstance(node, Rows) and node.is_text):
        return node.frame.select("value")
    schema = types.StructType().add("value", "string")
    return _convert(rdd, schema, lambda item: (item.decode() if isinstance(item, bytes) else str(item),))


def _infer(rdd: RDD[Any], ratio: float | None, names: list[str] | None) -> Any:
    as_struct = rdd.context._session.conf.get("spark.sql.pyspark.inferNestedDictAsStruct.enabled") == "true"
    infer = functools.partial(types._infer_schema, names=names, infer_dict_as_struct=as_struct)
    if ratio is not None:
        return (rdd.sample(False, ratio) if ratio < 0.99 else rdd).map(infer).reduce(types._merge_type)
    schema = infer(rdd.first())
    if not types._has_nulltype(schema):
        return schema
    for schema in itertools.accumulate(map(infer, rdd.take(INFERENCE_ROWS_MAX)), types._merge_type):
        if not types._has_nulltype(schema):
            return schema
    raise PySparkValueError(errorClass="CANNOT_DETERMINE_TYPE", messageParameters={})


def _or_null(kind: Any) -> Callable[[Any], Any]:
    """Where it has inferred a number or a boolean, Spark takes a value of another type as NULL."""
    if isinstance(kind, types.LongType):
        return lambda it: it if isinstance(it, int) and type(it) is not bool and -(1 << 63) <= it < 1 << 63 else None
    if isinstance(kind, (types.DoubleType, types.BooleanType)):
        wanted = float if isinstance(kind, types.DoubleType) else bool
        return lambda it: it if isinstance(it, wanted) else None
    if isinstance(kind, types.ArrayType):
        fit = _or_null(kind.elementType)
        return lambda it: list(map(fit, it)) if isinstance(it, (list, tuple)) else it
    if isinstance(kind, types.MapType):
        fit = _or_null(kind.valueType)
        return lambda it: dict(zip(it, map(fit, it.values()))) if isinstance(it, dict) else it
    if isinstance(kind, types.StructType):
        fits = [_or_null(field.dataType) for field in kind]
        return lambda it: tuple([fit(its) for fit, its in zip(fits, it)]) if it and len(it) == len(fits) else it
    return lambda it: it


def _convert(rdd: RDD[Any], schema: Any, to_row: Callable[[Any], Any]) -> Any:
    session, node = rdd.context._session, rdd._plain_source or rdd.mapPartitions(iter)._node
    if not node.count:
        return session.createDataFrame([], schema)
    if isinstance(node, LocalItems) and node.is_small and node.count == rdd.context.defaultParallelism:
        return session.createDataFrame([to_row(item) for item in node.items(None)], schema)
    names = [f"_{at}" for at in range(len(schema))]

    def to_batches(_: int, items: Iterator[Any]) -> Iterator[Any]:
        count = 64
        while rows := [to_row(item) for item in itertools.islice(items, count)]:
            table = LocalDataToArrowConversion.convert(rows, schema, False)
            yield from table.rename_columns(names).to_batches()
            count = blocks.next_count(count, table.nbytes, blocks.BATCH_BYTES_TARGET, blocks.BLOCK_ITEMS_MAX)

    # Names may repeat.
    fields = [types.StructField(name, it.dataType, it.nullable, it.metadata) for name, it in zip(names, schema)]
    frame = stages.frame_of(session, node, to_batches, types.StructType(fields)).toDF(*schema.names)
    frame._plan.rdd_partitions = node.count
    return frame
