"""Files that appear under a prefix, as a source."""

from __future__ import annotations

import bz2
import gzip
import io

import pyarrow.parquet
import pytest
from streams import Streams, eventually


def test_each_file_is_read_once_whatever_its_name_and_format(mesh: Streams) -> None:
    def put(name: str, data: bytes) -> None:
        mesh.run("put", "-", f"@/inbox/{name}", "--format", "bytes", stdin=data)

    parquet = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"n": [4, 5]}), parquet)
    put("m.csv", b"n\n0\nnine\n1\n")
    put("_SUCCESS", b"done")
    mesh.create("SOURCE", "@/t", "(n BIGINT) WITH (connector = 'files', path = '@/inbox/', interval = '200 ms')")
    mesh.holds("@/t", range(2))
    put("a/early.jsonl.gz", gzip.compress(b'{"n": 2}\n{"n": 3}\n'))
    put("z.parquet", parquet.getvalue())
    put("broken.parquet", b"PAR1 and no more")
    put("m.csv", b"n\n0\n-1\n")
    mesh.holds("@/t", range(6))
    origins = [(mesh.named(f"@/inbox/{it}"),) for it in ["broken.parquet", "m.csv", "m.csv, line 3"]]
    mesh.shows("SELECT origin FROM '@/t.errors' ORDER BY origin", origins)
    # A name is remembered for as long as its file is there.
    mesh.run("rm", "@/inbox/m.csv")
    eventually(lambda: mesh.state("@/t")["position"], {"files": 4, "remembered": 3})
    put("m.csv", b"n\n6\n")
    mesh.holds("@/t", range(7))


FILES = "WITH (connector = 'files', path = '@/inbox/', interval = '100 ms')"


def put_file(mesh: Streams, name: str, data: bytes) -> None:
    mesh.run("put", "-", f"@/inbox/{name}", "--format", "bytes", stdin=data)


def test_folders_are_columns_files_are_unpacked_and_temporary_ones_wait(mesh: Streams) -> None:
    put_file(mesh, "k=1/City=New%20York/a.csv.tmp", b"n\n0\n")
    put_file(mesh, "k=2/a.jsonl.zst", pyarrow.compress(b'{"n": 1, "city": "own"}', "zstd", asbytes=True))
    put_file(mesh, "other=x/k=3/city=__HIVE_DEFAULT_PARTITION__/a.csv.bz2", bz2.compress(b"n\n2\n"))
    put_file(mesh, "k=four/a.csv", b"n\n3\n")
    mesh.create("SOURCE", "@/t", f"(n BIGINT, k INT NOT NULL, city VARCHAR) {FILES}")
    mesh.holds("@/t", [1, 2])
    mesh.run("mv", "@/inbox/k=1/City=New%20York/a.csv.tmp", "@/inbox/k=1/City=New%20York/a.csv")
    mesh.shows("FROM '@/t' ORDER BY n", [(0, 1, "New York"), (1, 2, "own"), (2, 3, None)])
    assert "k=four" in mesh.state("@/t")["set_aside_reason"]


def test_a_half_written_file_waits_and_one_that_grows_is_read_on(mesh: Streams) -> None:
    whole = {"a.csv": b"n\n1\n234\n", "b.jsonl": b'{"n": 2}\n{"n": 3}\n', "c.csv.gz": gzip.compress(b"n\n4\n")}
    for name, data in whole.items():
        put_file(mesh, name, data[:-3])
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    eventually(lambda: mesh.state("@/t")["behind_rows"], 3)
    for name, data in whole.items():
        put_file(mesh, name, data)
    mesh.holds("@/t", [1, 2, 3, 4, 234])
    put_file(mesh, "a.csv", whole["a.csv"] + b"5\nsix\n")
    put_file(mesh, "b.jsonl", whole["b.jsonl"] + b'{"n": 6}')
    mesh.holds("@/t", [1, 2, 3, 4, 5, 6, 234])
    assert mesh.rows("SELECT origin FROM '@/t.errors' WHERE record = 'six'") == [(mesh.named("@/inbox/a.csv, line 5"),)]


@pytest.mark.slow
def test_a_file_that_was_left_unfinished_is_read_on_later(mesh: Streams) -> None:
    whole = {"a.csv": b"n\n0\n1\n", "b.jsonl": b'{"n": 2}\n{"n": 3}\n', "c.csv.gz": gzip.compress(b"n\n4\n")}
    for name, data in whole.items():
        put_file(mesh, name, data[:-3])
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    mesh.holds("@/t", [0, 2])
    for name, data in whole.items():
        put_file(mesh, name, data)
    mesh.holds("@/t", range(5))
    assert mesh.state("@/t")["set_aside"] == 2


def test_the_files_of_a_table_are_refused(mesh: Streams) -> None:
    mesh.run("sql", "CREATE TABLE '@/inbox/t' AS SELECT 1 AS n")
    for path in ["inbox/t/", "inbox/t/k=1/"]:
        assert "Delta table" in mesh.error(f"CREATE SOURCE '@/t' (n BIGINT) {FILES.replace('inbox/', path)}")
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    mesh.fails_with("@/t", "Delta table")


def test_a_file_is_read_on_whatever_stands_at_its_head(mesh: Streams) -> None:
    parts = {
        "mark.log": (b'\xef\xbb\xbf{"n": 0}\n', b'{"n": 10}\n'),
        "arrays.log": (b'[{"n": 1}]\n', b'[{"n": 11}]\n'),
        "excel.csv": (b"sep=;\r\nn;s\r\n2;a\r\n", b"12;b\r\n"),
        "comment.csv": (b"# of today\n\nn,s\n3,a\n", b"13,b\n"),
        "returns.csv": (b"n,s\r4,a\r", b"14,b\r"),
        "numpy.csv": (b"# x,n\n1,5\n", b"1,15\n"),
    }
    for name, (head, _) in parts.items():
        put_file(mesh, name, head)
    mesh.create("SOURCE", "@/t", f'(n BIGINT, s VARCHAR, "# x" INT) {FILES}')
    mesh.holds("@/t", range(6))
    for name, (head, rest) in parts.items():
        put_file(mesh, name, head + rest)
    mesh.holds("@/t", [*range(6), *range(10, 16)])
    assert mesh.rows("FROM '@/t.errors'") == []


@pytest.mark.slow
def test_files_that_are_cut_within_records_go_on(mesh: Streams) -> None:
    parts = {"quote.csv": (b'n,s\n1,a\n2,"x\n', b'y"\n'), "value.csv": (b"n,s\n3,b", b"cd\n4,e\n")}
    for name, (head, _) in parts.items():
        put_file(mesh, name, head)
    mesh.create("SOURCE", "@/t", f"(n BIGINT, s VARCHAR) {FILES}")
    growing = bytearray(b"n,s\n0,wh")

    def grow() -> object:
        growing.extend(b"ole\n0,wh")
        put_file(mesh, "growing.csv", bytes(growing))
        return mesh.rows("SELECT DISTINCT * FROM '@/t' ORDER BY n")

    eventually(grow, [(0, "whole"), (1, "a"), (3, "b")])
    put_file(mesh, "growing.csv", bytes(growing) + b"ole\n")
    for name, (head, rest) in parts.items():
        put_file(mesh, name, head + rest)
    mesh.holds("@/t", [0] * growing.count(b"0") + [1, 2, 3, 4])
    assert mesh.rows("SELECT record FROM '@/t.errors' WHERE reason LIKE '%has grown%'") == [("3,bcd",)]


def test_files_that_are_there_together_make_no_rows_late(mesh: Streams) -> None:
    # Each is too long to share an append.
    for region in ["east", "west"]:
        put_file(mesh, f"{region}.jsonl", b'{"at": 1}\n{"at": 70}' + b" " * 5_000_000)
    mesh.create("SOURCE", "@/t", f"(at TIMESTAMP, WATERMARK FOR at AS at) {FILES}")
    query = "SELECT window_end, count(*) AS n FROM TUMBLE('@/t', at, INTERVAL '1 minute') GROUP BY window_end"
    mesh.create("MATERIALIZED VIEW", "@/v", f"AS {query} EMIT ON WINDOW CLOSE")
    mesh.holds("@/v", [2])
    assert mesh.rows("SELECT count(DISTINCT _append) FROM '@/t'") == [(2,)]


def test_a_source_says_that_its_folder_is_empty_or_a_file(mesh: Streams) -> None:
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    assert mesh.state("@/t")["waits_for"] == mesh.named("the first file in '@/inbox/'")
    put_file(mesh, "a.csv", b"n\n1\n")
    eventually(lambda: mesh.state("@/t")["waits_for"], None)
    assert "it is a file" in mesh.error(f"CREATE SOURCE '@/u' (n BIGINT) {FILES.replace('inbox/', 'inbox/a.csv')}")


def lines(*numbers: int) -> bytes:
    return b"".join(b'{"n": %d}\n' % n for n in numbers)


def test_a_rotated_log_and_its_successor_give_each_line_once(mesh: Streams) -> None:
    put_file(mesh, "app.jsonl", lines(0, 1))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES.replace('100 ms', '1 second')}")
    mesh.holds("@/t", range(2))
    # It gets a last line and another name.
    put_file(mesh, "app.jsonl", lines(0, 1, 2))
    mesh.run("mv", "@/inbox/app.jsonl", "@/inbox/app-1.jsonl")
    put_file(mesh, "app.jsonl", lines(3, 4))
    mesh.holds("@/t", range(5))
    # All names move on, and the oldest file is compressed.
    put_file(mesh, "_next.gz", gzip.compress(lines(0, 1, 2)))
    mesh.run("rm", "@/inbox/app-1.jsonl")
    mesh.run("mv", "@/inbox/_next.gz", "@/inbox/app-2.jsonl.gz")
    mesh.run("mv", "@/inbox/app.jsonl", "@/inbox/app-1.jsonl")
    put_file(mesh, "app.jsonl", lines(5))
    mesh.holds("@/t", range(6))
    # It leaves the folder.
    put_file(mesh, "app.jsonl", lines(6, 7))
    mesh.holds("@/t", range(8))
    put_file(mesh, "copy.jsonl", lines(6, 7))
    mesh.holds("@/t", [*range(8), 6, 7])
    # It is uploaded several listings after its successor.
    put_file(mesh, "app-0.jsonl", lines(5, 8))
    mesh.holds("@/t", [*range(9), 6, 7])
    assert mesh.rows("FROM '@/t.errors'") == []


def test_a_log_that_is_compressed_one_rotation_later_is_read_once(mesh: Streams) -> None:
    put_file(mesh, "app.log.1", lines(0, 1))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    mesh.holds("@/t", range(2))
    put_file(mesh, "app.log.2.gz", gzip.compress(lines(0, 1)))
    put_file(mesh, "other.log", lines(2))
    mesh.holds("@/t", range(3))
    put_file(mesh, "app.log.1", lines(3))
    mesh.holds("@/t", range(4))


def test_a_log_and_its_copies_give_each_line_once_while_they_exist_together(mesh: Streams) -> None:
    put_file(mesh, "app.log", lines(0, 1))
    put_file(mesh, "app.log.gz", gzip.compress(lines(0, 1)))
    mesh.create("SOURCE", "@/t", f"(n BIGINT) {FILES}")
    mesh.holds("@/t", range(2))
    # The copy has a line that was never seen in the log.
    put_file(mesh, "app.log.1", lines(0, 1, 2))
    mesh.holds("@/t", range(3))
    # The new log repeats a banner, and its copy is behind it.
    put_file(mesh, "app.log", lines(0, 3, 4))
    mesh.holds("@/t", [0, *range(5)])
    put_file(mesh, "app.log.1.gz", gzip.compress(lines(0, 1, 2)))
    put_file(mesh, "app.log-monday", lines(0, 3))
    put_file(mesh, "app.log", lines(0, 3, 4, 5))
    put_file(mesh, "app-2027-01-09.log", lines(0, 3, 4, 5))
    mesh.holds("@/t", [0, *range(6)])
    mesh.run("rm", "@/inbox/app.log.1")
    put_file(mesh, "app.log", lines(6))
    mesh.holds("@/t", [0, *range(7)])
    eventually(lambda: mesh.state("@/t")["behind_rows"], 0)
    assert mesh.rows("SELECT count(*) FROM '@/t' UNION ALL SELECT count(*) FROM '@/t.errors' ORDER BY 1") == [
        (0,),
        (8,),
    ]


def test_a_new_field_is_counted_and_a_misspelt_column_sets_its_records_aside(mesh: Streams) -> None:
    put_file(mesh, "a.jsonl", b'{"n": 0, "coupon": "x"}\n{"n": 1, "cents": 5, "at": {"city": "Oslo", "zip": 1}}\n')
    put_file(mesh, "b.csv", b"n,cents,at,shop\n2,5,,1\n3,5,,1\n")
    mesh.create("SOURCE", "@/t", f"(n BIGINT, cents INT, at STRUCT(city VARCHAR)) {FILES}")
    mesh.create("SOURCE", "@/misspelt", f"(n BIGINT, price INT) {FILES}")
    mesh.create("SOURCE", "@/strict", f"(n BIGINT, cents INT) {FILES.replace(')', ', unknown_fields = refuse)')}")
    mesh.holds("@/t", range(4))
    assert mesh.state("@/t")["unknown_fields"] == {"coupon": 1, "at.zip": 1, "shop": 2}
    assert '"shop" (2 values)' in mesh.run("stat", "@/t")
    for name, reason in [("@/misspelt", "'price' has never had a value"), ("@/strict", "is none of")]:
        mesh.shows(f"SELECT count(*) FROM '{name}.errors' WHERE contains(reason, $${reason}$$)", [(3,)])
        assert mesh.rows(f"FROM '{name}'") == []

    # A column that is added before its field does not make the known fields suspects.
    mesh.run("sql", "ALTER SOURCE '@/t' ADD COLUMN note VARCHAR")
    mesh.run("sql", "ALTER SOURCE '@/misspelt' SET (unknown_fields = 'ignore')")
    put_file(mesh, "c.jsonl", b'{"n": 4, "coupon": "y"}\n')
    mesh.holds("@/t", range(5))
    mesh.holds("@/misspelt", [4])
