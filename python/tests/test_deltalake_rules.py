"""Constraints, column mapping, field ids and the change data feed, beside the package `deltalake`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, QueryBuilder, write_deltalake

import shoal

pytestmark = pytest.mark.usefixtures("folder")


def tuples(table: Any) -> list[tuple[Any, ...]]:
    return [tuple(row.values()) for row in pa.table(table).to_pylist()]


def rows(where: str = "true") -> list[tuple[Any, ...]]:
    """The table's rows, on which both engines agree."""
    query = QueryBuilder().register("t", DeltaTable("shop/t")).execute(f"SELECT * FROM t WHERE {where} ORDER BY 1")
    ours = tuples(shoal.sql(f"FROM shop.t WHERE {where} ORDER BY 1").arrow())
    assert tuples(query.read_all()) == ours
    return ours


def field(name: str, of: Any, metadata: dict[str, Any]) -> dict[str, Any]:
    return {"name": name, "type": of, "nullable": True, "metadata": metadata}


def as_spark_creates(fields: list[Any], partitions: Any = (), properties: Any = None) -> None:
    schema = json.dumps({"type": "struct", "fields": fields})
    table = {"id": "t", "format": {"provider": "parquet", "options": {}}, "schemaString": schema}
    table |= {"partitionColumns": partitions, "configuration": properties or {}}
    actions = [{"protocol": {"minReaderVersion": 2, "minWriterVersion": 6}}, {"metaData": table}]
    Path("shop/t/_delta_log").mkdir(parents=True)
    Path(f"shop/t/_delta_log/{0:020}.json").write_text("\n".join(map(json.dumps, actions)))


def test_each_engine_obeys_the_constraints_of_the_other() -> None:
    shoal.sql("""CREATE TABLE shop.t (n BIGINT CHECK (n > 0), "The name" VARCHAR CHECK ("The name" <> 'x'))""")
    write_deltalake("shop/t", pa.table({"n": [1, None], "The name": ["a", "b"]}), mode="append")
    for n, name in [(0, "a"), (1, "x")]:
        with pytest.raises(Exception, match="Invalid data"):
            write_deltalake("shop/t", pa.table({"n": [n], "The name": [name]}), mode="append")
    DeltaTable("shop/t").alter.add_constraint({"early": "\"The name\" < 'k'"})
    for name in ["'z'", "NULL"]:
        with pytest.raises(shoal.Error, match="constraint early"):
            shoal.sql(f"INSERT INTO shop.t VALUES (2, {name})")
    shoal.sql("INSERT INTO shop.t VALUES (2, 'c')")
    assert rows() == [(1, "a"), (2, "c"), (None, "b")]


def test_a_rule_that_is_not_understood_stops_only_new_values() -> None:
    for n in range(2):
        write_deltalake("shop/t", pa.table({"n": [n, n + 2]}), mode="append")
    DeltaTable("shop/t").alter.add_constraint({"odd": "cos(n) < 2"})
    with pytest.raises(shoal.Error, match="odd .* cannot be evaluated"):
        shoal.sql("UPDATE shop.t SET n = 5")
    shoal.sql("OPTIMIZE shop.t")
    shoal.sql("DELETE FROM shop.t WHERE n < 3")
    shoal.sql("ALTER TABLE shop.t DROP CONSTRAINT odd")
    shoal.sql("UPDATE shop.t SET n = 5")
    assert rows() == [(5,)]


def test_invariants_generated_columns_and_nested_lengths_hold() -> None:
    texts = {"type": "array", "elementType": "string", "containsNull": True}
    as_spark_creates(
        [
            field("n", "integer", {"delta.invariants": json.dumps({"expression": {"expression": "n < 9"}})}),
            field("tags", texts, {"__CHAR_VARCHAR_TYPE_STRING": "array<varchar(2)>"}),
            field("half", "double", {"delta.generationExpression": "n / 2"}),
        ]
    )
    for values, said in [("9, NULL, NULL", "n < 9"), ("1, ['abc'], NULL", "too long"), ("1, NULL, 0", "generated")]:
        with pytest.raises(shoal.Error, match=said):
            shoal.sql(f"INSERT INTO shop.t VALUES ({values})")
    shoal.sql("INSERT INTO shop.t (n, tags) VALUES (1, ['ab'])")
    assert rows() == [(1, ["ab"], 0.5)]


def test_an_identity_column_is_not_filled_with_null() -> None:
    as_spark_creates([field("id", "long", {"delta.identity.start": 1}), field("n", "long", {})])
    with pytest.raises(shoal.Error, match="identity"):
        shoal.sql("INSERT INTO shop.t (n) VALUES (1)")


def test_the_statement_that_is_shown_makes_the_same_table() -> None:
    statement = """CREATE TABLE shop.t (
  code CHAR(4) NOT NULL DEFAULT 'it''s',
  at TIMESTAMP DEFAULT now(),
  day DATE GENERATED ALWAYS AS (CAST(at AS DATE)),
  CONSTRAINT known CHECK (code IN ('a', 'it''s'))
) TBLPROPERTIES ('delta.columnMapping.mode' = 'name')"""
    shoal.sql(statement)
    assert tuples(shoal.sql("SHOW CREATE TABLE shop.t").arrow()) == [(statement,)]


@pytest.mark.parametrize("mode", ["name", "id"])
def test_a_table_with_column_mapping_is_written(mode: str) -> None:
    def mapped(name: str, of: Any, number: int) -> dict[str, Any]:
        return field(name, of, {"delta.columnMapping.id": number, "delta.columnMapping.physicalName": f"col-{number}"})

    points = {"type": "array", "elementType": {"type": "struct", "fields": [mapped("x", "long", 4)]}}
    fields = [mapped("n", "long", 1), mapped("part", "string", 2), mapped("points", points | {"containsNull": True}, 3)]
    as_spark_creates(fields, ["part"], {"delta.columnMapping.mode": mode, "delta.columnMapping.maxColumnId": "7"})
    shoal.sql("INSERT INTO shop.t VALUES (1, 'a', [{x: 5}]), (2, 'b', [{x: 6}])")
    assert '\\"minValues\\":{\\"col-1\\":2}' in Path(f"shop/t/_delta_log/{1:020}.json").read_text()
    shoal.sql("ALTER TABLE shop.t ADD note VARCHAR")
    assert DeltaTable("shop/t").schema().fields[3].metadata["delta.columnMapping.id"] == 8
    shoal.sql("UPDATE shop.t SET note = 'new' WHERE part = 'b'")
    assert rows() == [(1, "a", [{"x": 5}], None), (2, "b", [{"x": 6}], "new")]
    assert len(rows("n > 1 AND part = 'b'")) == 1


def test_a_field_keeps_its_id_and_no_other_gets_it() -> None:
    def ids(fields: Any) -> Iterator[tuple[str, int]]:
        for it in fields:
            yield it.name, int(it.metadata[b"PARQUET:field_id"])
            yield from ids(it.type.field(at) for at in range(it.type.num_fields))

    shoal.sql("CREATE TABLE shop.t AS SELECT 1 AS a, [{x: 2}] AS b, [3] AS c")
    for change in ["DROP c", "ADD d INT", "RENAME a TO z"]:
        shoal.sql(f"ALTER TABLE shop.t {change}")
    [file] = DeltaTable("shop/t").file_uris()
    assert dict(ids(pq.read_schema(file))) == {"z": 1, "b": 2, "x": 3, "item": 5, "d": 7}
    write_deltalake("shop/t", pa.table({"z": [2], "b": [[{"x": 4}]], "e": [5]}), mode="append", schema_mode="merge")
    shoal.sql("INSERT INTO shop.t (z) VALUES (3)")
    assert rows() == [(1, [{"x": 2}], None, None), (2, [{"x": 4}], None, 5), (3, None, None, None)]


@pytest.mark.parametrize("partitions", [None, "part"])
def test_the_feed_has_exactly_the_changed_rows(partitions: str | None) -> None:
    local = shoal.Folder()

    def feed(*statements: str) -> str:
        since = DeltaTable("shop/t").version() + 1
        for statement in statements:
            local.sql(statement)
        changes = pa.table(DeltaTable("shop/t").load_cdf(starting_version=since).read_all())
        changes = tuples(changes.select(["n", "part", "_change_type"]))
        return ", ".join(f"{kind.removeprefix('update_')} {n}{part}" for n, part, kind in sorted(changes))

    first = pa.table({"n": [1, 2, 3, 4, 5], "part": list("aaabc")})
    write_deltalake("shop/t", first, partition_by=partitions, configuration={"delta.enableChangeDataFeed": "true"})
    assert feed("DELETE FROM shop.t WHERE n IN (1, 5)") == "delete 1a, delete 5c"
    assert feed("UPDATE shop.t SET part = 'b' WHERE n = 2") == "preimage 2a, postimage 2b"
    assert feed("DELETE FROM shop.t WHERE random() > 2") == ""
    merge = """MERGE INTO shop.t USING (VALUES (3, 'x'), (3, 'y'), (6, 'a')) v (n, part) ON t.n = v.n
        WHEN MATCHED AND v.part = 'y' THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"""
    assert feed(merge) == "preimage 3a, postimage 3y, insert 6a"
    three = "INSERT INTO shop.t VALUES (7, 'b'); DELETE FROM shop.t WHERE n = 6; UPDATE shop.t SET n = 8 WHERE n = 4"
    assert feed("BEGIN", *three.split(";"), "COMMIT") == "preimage 4b, delete 6a, insert 7b, postimage 8b"
    files = set(Path("shop/t").rglob("*.parquet"))
    for statement in ["BEGIN", "DELETE FROM shop.t WHERE n = 7", "ROLLBACK"]:
        local.sql(statement)
    assert set(Path("shop/t").rglob("*.parquet")) == files
    assert feed("TRUNCATE shop.t") == "delete 2b, delete 3y, delete 7b, delete 8b"
