"""Avro and Iceberg, which Spark reads only with further jars."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyspark.errors import PySparkException


def avro_file(fields: dict[str, Any], records: list[bytes]) -> bytes:
    schema = {"type": "record", "name": "row", "fields": [{"name": name, "type": of} for name, of in fields.items()]}
    header = b"Obj\x01" + avro_long(1) + sized(b"avro.schema") + sized(json.dumps(schema).encode()) + avro_long(0)
    marker = bytes(range(16))
    return header + marker + avro_long(len(records)) + sized(b"".join(records)) + marker


def sized(content: bytes) -> bytes:
    return avro_long(len(content)) + content


def avro_long(number: int) -> bytes:
    rest, encoded = 2 * number, []
    while rest >= 128:
        encoded.append(rest & 127 | 128)
        rest >>= 7
    return bytes([*encoded, rest])


def test_avro_is_read_with_sparks_types_and_not_written(spark: Any, tmp_path: Path) -> None:
    fields = {
        "n": "int",
        "day": {"type": "int", "logicalType": "date"},
        "at": {"type": "long", "logicalType": "timestamp-millis"},
        "size": {"type": "enum", "name": "size", "symbols": ["S", "L"]},
        "some": ["null", "long"],
    }
    (tmp_path / "k=x").mkdir()
    records = [b"".join(map(avro_long, values)) for values in [(1, 1, 1000, 0, 0), (2, 2, 2000, 1, 1, 7)]]
    (tmp_path / "k=x" / "part.avro").write_bytes(avro_file(fields, records))
    frame = spark.read.format("avro").load(str(tmp_path))
    assert frame.schema.simpleString() == "struct<n:int,day:date,at:timestamp,size:string,some:bigint,k:string>"
    assert sorted(frame.selectExpr("n", "day(day)", "second(at)", "size", "some", "k").collect()) == [
        (1, 2, 1, "S", None, "x"),
        (2, 3, 2, "L", 7, "x"),
    ]
    with pytest.raises(PySparkException, match="writing the format avro"):
        frame.write.format("avro").save(str(tmp_path / "out"))


def write_iceberg_table(folder: Path, snapshots: dict[int, list[int]]) -> None:
    """Writes a table of format 1, whose snapshots each replace all rows. A snapshot's id is also its day in 1970."""
    (folder / "metadata").mkdir()
    # The column has been renamed since, so only its id finds it.
    stored = pa.schema([pa.field("old", pa.int32(), metadata={"PARQUET:field_id": "1"})])
    file = {"file_path": "string", "file_format": "string", "record_count": "long"}
    entry = {"type": "record", "name": "file", "fields": [{"name": name, "type": of} for name, of in file.items()]}
    for snapshot, values in snapshots.items():
        pq.write_table(pa.table([values], schema=stored), data := folder / f"{snapshot}.parquet")
        added = avro_long(1) + sized(bytes(data)) + sized(b"PARQUET") + avro_long(len(values))
        (folder / f"metadata/{snapshot}.avro").write_bytes(avro_file({"status": "int", "data_file": entry}, [added]))
    log = [{"snapshot-id": snapshot, "timestamp-ms": (snapshot - 1) * 86_400_000} for snapshot in snapshots]
    metadata = {
        "format-version": 1,
        "location": str(folder),
        "schema": {"type": "struct", "fields": [{"id": 1, "name": "n", "required": False, "type": "int"}]},
        "partition-spec": [],
        "current-snapshot-id": max(snapshots),
        "snapshots": [{**it, "manifests": [f"{folder}/metadata/{it['snapshot-id']}.avro"]} for it in log],
        "snapshot-log": log,
    }
    (folder / "metadata/v1.metadata.json").write_text(json.dumps(metadata))


def test_iceberg_is_read_at_any_snapshot_and_not_written(spark: Any, tmp_path: Path) -> None:
    def read(**options: Any) -> Any:
        return spark.read.format("iceberg").options(**options).load(str(tmp_path))

    write_iceberg_table(tmp_path, {1: [1, 2], 5: [3]})
    assert read().dtypes == [("n", "int")]
    assert read().collect() == [(3,)]
    for older in [{"snapshot-id": "1"}, {"versionAsOf": "1"}, {"timestampAsOf": "1970-01-03"}]:
        assert sorted(read(**older).collect()) == [(1,), (2,)]
    with pytest.raises(PySparkException, match="no snapshot 2"):
        read(versionAsOf=2).collect()
    with pytest.raises(PySparkException, match="the option branch"):
        read(branch="audit").collect()
    with pytest.raises(PySparkException, match="writing the format iceberg"):
        read().write.format("iceberg").save(str(tmp_path / "out"))
