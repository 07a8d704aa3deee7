"""Time goes on without rows, and a stream that stands still says why."""

from __future__ import annotations

import json
import time

from kafka_broker import Kafka
from streams import Streams, eventually, numbers

TIMED = "(at TIMESTAMP, WATERMARK FOR at AS at)"


def create_counts(mesh: Streams, name: str, rows: str, column: str = "at", seconds: int = 10) -> None:
    windows = f"TUMBLE({rows}, {column}, INTERVAL '{seconds} seconds')"
    query = f"SELECT window_end, count(*) AS n FROM {windows} GROUP BY window_end EMIT ON WINDOW CLOSE"
    mesh.create("MATERIALIZED VIEW", name, f"AS {query}")


def test_the_clock_closes_windows_of_arrival_through_a_view_and_beside_an_empty_source(mesh: Streams) -> None:
    for name in ["@/a", "@/b"]:
        mesh.create("SOURCE", name, "(n BIGINT) WITH (idle = 0)")
    mesh.create("MATERIALIZED VIEW", "@/both", "AS SELECT _at AS t FROM '@/a' UNION ALL SELECT _at FROM '@/b'")
    create_counts(mesh, "@/v", "'@/both'", "t", seconds=1)
    mesh.append("@/a", [{"n": 1}, {"n": 2}])
    mesh.holds("@/v", [2])


def test_an_idle_input_is_passed_by_one_view_and_loses_no_row_in_another(mesh: Streams) -> None:
    for name, idle in [("@/busy", "0"), ("@/quiet", "'1 second'"), ("@/awaited", "0")]:
        mesh.create("SOURCE", name, f"{TIMED} WITH (idle = {idle})")
    mesh.create("MATERIALIZED VIEW", "@/copy", "AS FROM '@/quiet'")
    for name in ["quiet", "copy", "awaited"]:
        create_counts(mesh, f"@/with-{name}", f"(SELECT at FROM '@/busy' UNION ALL SELECT at FROM '@/{name}')")
    create_counts(mesh, "@/alone", "'@/quiet'")
    mesh.append("@/busy", [{"at": 1}, {"at": 15}])
    passing = ["@/with-quiet", "@/with-copy"]
    for name in passing:
        mesh.holds(name, [1])
    mesh.append("@/quiet", [{"at": 2}, {"at": 3}, {"at": 12}, {"at": 25}])
    mesh.append("@/busy", [{"at": 25}])
    for name in passing:
        mesh.holds(name, [1, 2])
        assert mesh.rows(f"SELECT count(*) FROM late('{name}')") == [(2,)]
    eventually(lambda: [mesh.state(name)["late_rows"] for name in passing], [2, 2])
    assert mesh.rows("SELECT n FROM '@/alone' ORDER BY window_end LIMIT 2") == [(2,), (1,)]
    assert mesh.rows("FROM '@/with-awaited'") == []
    eventually(lambda: mesh.named("waits for '@/awaited', which has had no rows") in mesh.run("streams"), True)


def test_a_view_names_a_watermark_in_the_future_and_an_input_that_waits(mesh: Streams) -> None:
    for name in ["@/a", "@/b"]:
        mesh.create("SOURCE", name, f"{TIMED} WITH (idle = 0)")
    mesh.create("MATERIALIZED VIEW", "@/both", "AS SELECT at FROM '@/a' UNION ALL SELECT at FROM '@/b'")
    create_counts(mesh, "@/above", "'@/both'")
    create_counts(mesh, "@/v", "'@/a'")
    for ahead in (7_200, 0):
        mesh.append("@/a", [{"at": time.time() + ahead}] * 100)
    eventually(lambda: "ahead of the clock" in str(mesh.state("@/v")["waits_for"]), True)
    eventually(lambda: mesh.state("@/above")["waits_for"], mesh.named("'@/both', which waits too"))
    assert mesh.state("@/a")["newest_after"] == 1


def test_a_partition_of_bad_records_holds_no_watermark(mesh: Streams, kafka: Kafka) -> None:
    kafka.create("t", 2)
    kafka.produce("t", 0, [json.dumps({"at": at}).encode() for at in (1, 15)])
    mesh.create("SOURCE", "@/t", f"{TIMED} WITH ({kafka.options('t')}, idle = '3 seconds')")

    def watermark() -> object:
        kafka.produce("t", 1, [b"bad"])
        return mesh.state("@/t")["watermark_us"]

    eventually(watermark, 15_000_000)


def test_bad_records_keep_their_bytes_and_are_an_error_until_a_row_comes(mesh: Streams, kafka: Kafka) -> None:
    binary, long = [bytes([n, 255, 10, 32]) * 5_000 for n in range(11)], "é" * 30_000
    kafka.create("t")
    kafka.produce("t", 0, [*binary, long.encode()])
    mesh.create("SOURCE", "@/t", f"(n BIGINT) WITH ({kafka.options('t')})")
    mesh.create("MATERIALIZED VIEW", "@/v", "AS FROM '@/t'")
    mesh.fails_with("@/t", "its last 12 records were all set aside")
    assert mesh.state("@/v")["waits_for"] == mesh.named("'@/t', which has an error")
    kept = mesh.rows("SELECT record FROM '@/t.errors' ORDER BY record")
    assert kept == [*(("\\x" + it.hex(),) for it in binary), (long,)]
    kafka.produce("t", 0, numbers([1]))
    mesh.recovers("@/t")
    assert [mesh.state("@/t")[key] for key in ("set_aside", "behind_rows", "lag_ms")] == [12, 0, 0]
