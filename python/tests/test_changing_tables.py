"""Changes of tables where they meet defaults, files, streams, other engines and deaths."""

import json
import subprocess
from datetime import date
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable

import shoal
from shoal._transport.process import command

from .conftest import wait

FEED = "TBLPROPERTIES ('delta.enableChangeDataFeed' = 'true')"
MAPPING = "TBLPROPERTIES ('delta.columnMapping.mode' = 'name')"


@pytest.fixture
def db(folder: Path) -> shoal.Folder:
    return shoal.Folder()


def run(db: Any, script: str) -> list[tuple[Any, ...]]:
    """The rows of the last statement."""
    answers = [list(db.sql(statement)) for statement in script.split(";")]
    return [tuple(row) for row in answers[-1]]


def changes(table: str, version: int) -> list[tuple[str, int]]:
    feed = pa.table(DeltaTable(table).load_cdf(version, version).read_all())
    return sorted((row["_change_type"], row["id"]) for row in feed.to_pylist())


def test_each_statement_draws_other_values(db: shoal.Folder) -> None:
    inserts = "INSERT INTO s.t VALUES (DEFAULT, random()), (uuid(), random());" * 2
    run(db, f"CREATE TABLE s.t (id VARCHAR DEFAULT uuid(), r DOUBLE); {inserts} BEGIN; {inserts} COMMIT")
    assert run(db, "SELECT count(DISTINCT id), count(DISTINCT r) FROM s.t") == [(8, 8)]


def test_the_padding_of_a_char_is_stored_and_does_not_count(db: shoal.Folder) -> None:
    def stored() -> list[str]:
        return sorted(it for file in DeltaTable("s/t").file_uris() for it in pq.read_table(file)["c"].to_pylist())

    run(db, "CREATE TABLE s.t (c CHAR(3) CHECK (c IN ('é', 'b')), n INT)")
    run(db, "INSERT INTO s.t VALUES ('é', 1), ('b', 2); INSERT INTO s.t VALUES ('é ', 3)")
    run(db, "UPDATE s.t SET n = 0 WHERE c = 'b'; OPTIMIZE s.t")
    assert run(db, "SELECT c, sum(n) FROM s.t GROUP BY c ORDER BY c") == [("b", 0), ("é", 4)]
    assert stored() == ["b  ", "é  ", "é  "]
    run(db, "ALTER TABLE s.t ALTER c TYPE VARCHAR")
    assert stored() == ["b", "é", "é"]
    run(db, "CREATE TABLE s.p (n INT, c CHAR(3)) PARTITIONED BY (c); INSERT INTO s.p VALUES (1, 'a'), (2, 'b')")
    run(db, "INSERT OVERWRITE s.p PARTITION (c = 'a') SELECT 3; INSERT OVERWRITE s.p PARTITION (c) SELECT 4, 'b '")
    assert run(db, "FROM s.p ORDER BY n") == [(3, "a"), (4, "b")]


@pytest.mark.parametrize("layout", ["", FEED, f"PARTITIONED BY (p) {MAPPING}"])
def test_replace_where_takes_any_column(db: shoal.Folder, layout: str) -> None:
    run(db, f"CREATE TABLE s.t (id INT, kind VARCHAR DEFAULT 'a', p INT, l STRUCT(x INT)[]) {layout}")
    run(db, "INSERT INTO s.t VALUES (1, 'a', 1, NULL), (2, NULL, 1, [{x: 2}]); INSERT INTO s.t (id) VALUES (3)")
    run(db, "INSERT INTO s.t (id, kind) VALUES (4, 'b')")
    replace = "INTO s.t BY NAME REPLACE WHERE kind = 'a' SELECT"
    assert run(db, f"INSERT {replace} '5' AS id, [{{x: 5}}] AS l") == [("s.t", 4, 1, 0, 2)]
    assert next(iter(DeltaTable("s/t").history(1)))["operationMetrics"]["numRemovedFiles"] == 2
    with pytest.raises(shoal.Error, match="REPLACE WHERE: kind is NULL"):
        run(db, f"INSERT {replace} 6 AS id, NULL AS kind")
    assert run(db, "FROM s.t ORDER BY id") == [
        (2, None, 1, [{"x": 2}]),
        (4, "b", None, None),
        (5, "a", None, [{"x": 5}]),
    ]
    if layout == FEED:
        assert changes("s/t", 4) == [("delete", 1), ("delete", 3), ("insert", 5)]
    run(db, f"BEGIN; INSERT WITH SCHEMA EVOLUTION {replace} max(id) + 1 AS id, 7 AS extra FROM s.t; COMMIT")
    assert run(db, "SELECT id, extra FROM s.t ORDER BY id") == [(2, None), (4, None), (6, 7)]


def test_copy_puts_each_value_into_its_column(db: shoal.Folder) -> None:
    Path("parts/p=1").mkdir(parents=True)
    pq.write_table(pa.table({"n": [2]}), "parts/p=1/a.parquet")
    Path("a.csv").write_text("N,p\n4,3\n")
    run(db, "CREATE TABLE s.t (p INT, n INT); COPY s.t FROM 'parts/' (FORMAT parquet); COPY s.t FROM 'a.csv'")
    assert run(db, "FROM s.t ORDER BY p") == [(1, 2), (3, 4)]
    Path("bad.csv").write_text("1,2026-01-01,007\nx,2026-01-02,a\n3,never,b\n")
    with pytest.warns(UserWarning, match="skipped 2 of 3 rows"):
        run(db, "CREATE TABLE s.u (n INT, day DATE, code VARCHAR); COPY s.u FROM 'bad.csv' (IGNORE_ERRORS)")
    assert run(db, "FROM s.u") == [(1, date(2026, 1, 1), "007")]
    with pytest.raises(shoal.Error, match="spells the bytes of p"):
        run(db, "CREATE TABLE s.b (n INT, p BYTEA); COPY s.b FROM 'a.csv'")


def test_a_generated_column_needs_no_value_and_follows_a_new_type(db: shoal.Folder) -> None:
    Path("a.csv").write_text("2,3\n")
    run(db, "CREATE TABLE s.t (a INT, g BIGINT GENERATED ALWAYS AS (a + b), b INT DEFAULT 5)")
    run(db, "INSERT INTO s.t VALUES (1, DEFAULT); COPY s.t FROM 'a.csv'")
    run(db, "ALTER TABLE s.t ALTER a TYPE BIGINT USING a * 10")
    assert run(db, "FROM s.t ORDER BY a") == [(10, 15, 5), (20, 23, 3)]


def test_the_star_of_a_merge_takes_what_the_source_has(db: shoal.Folder) -> None:
    Path("a.csv").write_text("ID,Note\n1,x\n2,y\n")
    merge = "INTO s.t USING 'a.csv' n ON t.id = n.id WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
    run(db, "CREATE TABLE s.t (id INT, kept INT DEFAULT 9); INSERT INTO s.t VALUES (1, 1)")
    with pytest.raises(shoal.Error, match="kept"):
        run(db, f"MERGE {merge}")
    assert run(db, f"MERGE WITH SCHEMA EVOLUTION {merge}; FROM s.t ORDER BY id") == [(1, 1, "x"), (2, 9, "y")]


def test_column_mapping_shuts_out_the_readers_that_lack_it(db: shoal.Folder) -> None:
    run(db, "CREATE TABLE s.t (id INT)")
    protocol = {"minReaderVersion": 1, "minWriterVersion": 6}
    Path(f"s/t/_delta_log/{1:020}.json").write_text(json.dumps({"protocol": protocol}))
    run(db, f"ALTER TABLE s.t SET {MAPPING}")
    assert DeltaTable("s/t").protocol().min_reader_version == 2


def test_drops_and_renames_heed_materialized_views_and_sinks(mesh: shoal.Mesh) -> None:
    run(mesh, "CREATE TABLE s.t (n INT); CREATE SOURCE live.rows (n INT)")
    run(mesh, "CREATE SINK live.out FROM live.rows WITH (connector = 'delta', table = 's.t')")
    rename = "ALTER TABLE s.t RENAME TO old"
    for statement in [rename, "DROP TABLE s.t RESTRICT", "DROP TABLE s.t CASCADE"]:
        with pytest.raises(shoal.Error, match=r"the sink live\.out"), mesh.transaction():
            run(mesh, statement)
    run(mesh, "CREATE MATERIALIZED VIEW a.total AS SELECT sum(n) AS n FROM s.t; CREATE VIEW b.v AS FROM a.total")
    with pytest.raises(shoal.Error, match=r"the materialized view a\.total"):
        run(mesh, rename)
    run(mesh, f"BEGIN; {rename}; CREATE TABLE s.t (LIKE s.old); COMMIT; INSERT INTO live.rows VALUES (7)")
    wait("the delivery", lambda: run(mesh, "FROM b.v") == [(7,)])
    run(mesh, "DROP TABLE s.t CASCADE")
    assert run(mesh, "SELECT table_name FROM information_schema.tables ORDER BY 1") == [("old",), ("rows",)]


def test_a_change_and_a_rename_are_committed_together_or_not_at_all(db: shoal.Folder) -> None:
    run(db, f"CREATE TABLE s.t PARTITIONED BY (p) {FEED} AS SELECT 1 AS id, 1 AS p")
    both = "UPDATE s.t SET id = 2; ALTER TABLE s.t ADD at TIMESTAMP; ALTER TABLE s.t RENAME TO "
    with pytest.raises(shoal.Error), db.transaction():
        run(db, both + "blocked")
        # The commit meets this only when it copies the files.
        Path("s/blocked").mkdir()
        Path("s/blocked/p=1").touch()
    assert run(db, "FROM s.t") == [(1, 1)]
    with db.transaction():
        run(db, both + "u")
        subprocess.run([command(), "sql", "--local", "INSERT INTO s.t VALUES (3, 3)"], check=True)
    assert run(db, "FROM s.u ORDER BY id") == [(2, 1, None), (3, 3, None)]
    assert changes("s/u", DeltaTable("s/u").version()) == [("update_postimage", 2), ("update_preimage", 1)]


def test_the_next_statement_finishes_a_local_commit_that_was_killed(db: shoal.Folder) -> None:
    run(db, "CREATE TABLE s.t AS SELECT 1 AS n; CREATE TABLE s.old PARTITIONED BY (p) AS SELECT 1 AS n, 1 AS p")
    tables = "".join(f"CREATE TABLE s.new{n} AS FROM s.t;" for n in range(20))
    script = f"BEGIN; {tables} UPDATE s.t SET n = 2; DROP TABLE s.old; COMMIT"
    with subprocess.Popen([command(), "sql", "--local", script], stdout=subprocess.DEVNULL) as process:
        while process.poll() is None and not Path(f"s/new0/_delta_log/{0:020}.json").exists():
            pass
        process.kill()
    assert run(db, "SELECT t.n, new9.n AS m FROM s.t, s.new9") == [(2, 1)]
    assert run(db, "SELECT count(*) FROM information_schema.tables") == [(21,)]
    assert not list(Path().glob("_shoal-pending/commits/*"))
