"""Streaming queries: their calls, their functions, and what kills, rivals and keys do to them.

`cases/streaming.txt` compares their rows with Spark's.
"""

from __future__ import annotations

import os
import random
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from harness import wait
from pyspark.errors import AnalysisException, StreamingQueryException
from pyspark.sql.functions import window
from pyspark.sql.streaming import StreamingQueryListener
from server import Server, owner, session


def put(folder: Path, *numbers: int) -> None:
    (folder / "in").mkdir(exist_ok=True)
    for number in numbers:
        (folder / "new").write_text(f"{number}\n")
        (folder / "new").rename(folder / "in" / f"{number:03}.csv")


def numbers(spark: Any, folder: Path) -> Any:
    return spark.readStream.schema("n int").option("maxFilesPerTrigger", 1).csv(f"{folder}/in")


def finish(writer: Any, checkpoint: Path, *path: str) -> None:
    writer.trigger(availableNow=True).start(*path, checkpointLocation=str(checkpoint)).awaitTermination()


def column(frame: Any) -> Any:
    return sorted(row.n for row in frame.collect())


class Events(StreamingQueryListener):  # type: ignore[misc]
    def __init__(self) -> None:
        self.seen: list[Any] = []

    def onQueryStarted(self, event: Any) -> None:
        self.seen.append(event.name)

    def onQueryProgress(self, event: Any) -> None:
        self.seen.append(event.progress.numInputRows)

    def onQueryTerminated(self, event: Any) -> None:
        self.seen.append(event.exception)


def test_a_query_takes_new_files_until_it_is_stopped(spark: Any, tmp_path: Path, capsys: Any) -> None:
    put(tmp_path)
    spark.streams.addListener(events := Events())
    writer = numbers(spark, tmp_path).writeStream.format("memory").queryName("seen")
    query = writer.start()
    assert spark.table("seen").count() == 0 and not query.awaitTermination(0.01)
    with pytest.raises(Exception, match="already active"):
        writer.start()
    for count in [1, 2]:
        put(tmp_path, count)
        query.processAllAvailable()
        assert spark.table("seen").count() == count
    query.explain()
    assert "Physical Plan" in capsys.readouterr().out
    assert query.status["message"] == "Waiting for data to arrive"
    assert [it.name for it in spark.streams.active] == [spark.streams.get(query.id).name] == ["seen"]
    query.stop()
    assert spark.streams.awaitAnyTermination(60) and not query.isActive and query.exception() is None
    spark.streams.resetTerminated()
    assert not spark.streams.awaitAnyTermination(0.01) and not spark.streams.active
    spark.streams.removeListener(events)
    assert events.seen == ["seen", 1, 1, None]


def test_the_rate_source_numbers_its_rows_at_each_interval(spark: Any) -> None:
    rate = spark.readStream.format("rate").option("rowsPerSecond", 4).load()
    rate.writeStream.trigger(processingTime="200 milliseconds").start(format="memory", queryName="ticks")
    rows = wait("rows", spark.table("ticks").orderBy("value").collect)
    steps = [(row.value, (row.timestamp - rows[0].timestamp).total_seconds()) for row in rows[:4]]
    assert steps == [(0, 0), (1, 0.25), (2, 0.5), (3, 0.75)]


def test_a_function_that_fails_gets_the_same_batch_again(spark: Any, tmp_path: Path) -> None:
    def keep(frame: Any, batch: int) -> None:
        frame.createOrReplaceTempView("batch")
        with (tmp_path / "calls").open("a") as calls:
            print(batch, *spark.sql("SELECT * FROM batch").first(), file=calls)
        if batch == 1 and not (tmp_path / "mended").exists():
            raise ValueError("not yet")

    put(tmp_path, 5, 6)
    writer = numbers(spark, tmp_path).selectExpr("n", "uuid()", "now()").writeStream.foreachBatch(keep)
    query = writer.start(checkpointLocation=f"{tmp_path}/checkpoint")
    with pytest.raises(StreamingQueryException, match="ValueError: not yet"):
        query.awaitTermination()
    assert "not yet" in str(query.exception())
    (tmp_path / "mended").touch()
    put(tmp_path, 1)
    finish(writer, tmp_path / "checkpoint")
    calls = (tmp_path / "calls").read_text().splitlines()
    assert [call[:3] for call in calls] == ["0 5", "1 6", "1 6", "2 1"] and calls[1] == calls[2]


CLASSIC = """
from pyspark.sql import SparkSession
spark, seen = SparkSession.builder.master("local[2]").getOrCreate(), []
rows = spark.readStream.text("in")
rows.writeStream.foreachBatch(lambda frame, _: seen.append(frame.cache().count())).start().processAllAvailable()
print(seen)
rows.writeStream.format("console").start().processAllAvailable()
"""


def test_a_classic_program_runs_its_function_and_prints_its_batches_itself(tmp_path: Path) -> None:
    put(tmp_path, 7)
    printed = owner(tmp_path).run("spark", "--", sys.executable, "-c", CLASSIC)
    rule, edge = "-" * 43, "+-----+"
    assert printed.strip().splitlines() == ["[1]", rule, "Batch: 0", rule, edge, "|value|", edge, "|    7|", edge]


@contextmanager
def doomed_session(home: Path) -> Iterator[Any]:
    """A session whose server is killed at the end."""
    shoal = owner(home, TMPDIR=str(home))
    command = [shoal.binary, "spark", "--listen", "127.0.0.1:0"]
    with (
        subprocess.Popen(command, env=shoal.variables, cwd=home, stdout=subprocess.PIPE, text=True) as process,
        session(next(iter(process.stdout or [])).strip()) as spark,
    ):
        try:
            yield spark
        finally:
            process.kill()
            spark.release_session_on_close = False
            spark.client.set_retry_policies([])


def test_each_row_is_written_and_counted_once_across_kills(tmp_path: Path) -> None:
    def start(spark: Any) -> Any:
        rows = numbers(spark, tmp_path)
        writers = {
            "table": rows.writeStream.format("delta"),
            "files": rows.selectExpr("n", "n % 2 AS odd").writeStream.partitionBy("odd"),
            "sum": rows.selectExpr("sum(n) AS n").writeStream.format("delta").outputMode("complete"),
        }
        return [writer.start(name, checkpointLocation=f"checkpoints/{name}") for name, writer in writers.items()]

    draws, written = random.Random(3), range(12)
    put(tmp_path)
    for first in written[::4]:
        with doomed_session(tmp_path) as spark:
            start(spark)
            put(tmp_path, *range(first, first + 4))
            time.sleep(draws.uniform(0.05, 0.4))
    with doomed_session(tmp_path) as spark:
        for query in start(spark):
            query.processAllAvailable()
        assert column(spark.read.load("table", "delta")) == column(spark.read.parquet("files")) == list(written)
        assert column(spark.read.load("sum", "delta")) == [sum(written)]
    assert len(list(tmp_path.glob("checkpoints/sum/*/log/*.json"))) == 3
    assert len(list(tmp_path.glob("checkpoints/sum/*/data/0*/_SUCCESS"))) == 1


def test_a_batch_that_the_table_has_and_the_checkpoint_lacks_is_not_written_again(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 1)
    writer = numbers(spark, tmp_path).writeStream.format("delta")
    finish(writer, tmp_path / "checkpoint", f"{tmp_path}/out")
    max(tmp_path.glob("checkpoint/*/log/*.json")).unlink()
    put(tmp_path, 2)
    finish(writer, tmp_path / "checkpoint", f"{tmp_path}/out")
    assert column(spark.read.load(f"{tmp_path}/out", "delta")) == [1, 2]


def test_the_checkpoint_of_spark_or_of_another_query_is_refused(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 1)
    rows, ours = numbers(spark, tmp_path), tmp_path / "ours"
    (tmp_path / "metadata").write_text('{"id":"5d0f2a3e-6f0c-4b8e-9d53-0c1f3a7b9e21"}')
    finish(rows.selectExpr("min(n)").writeStream.format("noop").outputMode("update"), ours)
    for frame, checkpoint, words in [
        (rows, tmp_path, "Spark has written"),
        (rows.selectExpr("max(n)"), ours, "has the state"),
        (spark.readStream.format("rate").load(), ours, "is of a query that reads"),
    ]:
        with pytest.raises(AnalysisException, match=words):
            finish(frame.writeStream.format("noop").outputMode("update"), checkpoint)


def test_a_run_at_another_peer_takes_the_checkpoint_over(mesh: Server) -> None:
    def start(spark: Any) -> Any:
        distinct = spark.readStream.table("rivals.source").distinct()
        copy = distinct.writeStream.start("rivals/files", "json", checkpointLocation="rivals/checkpoints/files")
        return [copy, distinct.writeStream.toTable("rivals.copy", checkpointLocation="rivals/checkpoints/copy")]

    mesh.sql("CREATE TABLE rivals.source AS SELECT 1 AS n")
    remotes = mesh.variables["SHOAL_DEV_SPARK"].replace(",", " ").split()
    with session(remotes[0]) as one, session(remotes[1]) as other:
        for query in (earlier := start(one)):
            query.processAllAvailable()
        later = start(other)
        mesh.sql("INSERT INTO rivals.source VALUES (1), (2); OPTIMIZE rivals.source")
        for old, new in zip(earlier, later):
            assert old.id == new.id
            new.processAllAvailable()
            with pytest.raises(StreamingQueryException):
                old.awaitTermination()
        assert column(other.table("rivals.copy")) == column(other.read.json("rivals/files")) == [1, 2]


def test_a_query_has_the_rights_of_its_key_and_ends_with_it(mesh: Server) -> None:
    with session(f"{mesh.remote}/;x-shoal={mesh.new_key('streamer', '--bucket', 'ticks')}") as spark:
        rate = spark.readStream.format("rate").load()
        for writer, words in [
            (rate.writeStream.format("noop").option("checkpointLocation", "other/checkpoint"), "other"),
            (rate.writeStream.option("checkpointLocation", "ticks/refused").option("path", "other/files"), "other"),
            (rate.writeStream.foreachBatch(print), "programs"),
        ]:
            with pytest.raises(Exception, match=f"streamer.*{words}"):
                writer.start()
        query = rate.writeStream.start("ticks/files", checkpointLocation="ticks/checkpoint")
        spark.streams.addListener(events := Events())
        mesh.run("key", "rm", "streamer")
        ends = wait("the end", lambda: [it for it in events.seen if isinstance(it, str)])
        assert query.id in ends[0]
        spark.release_session_on_close = False


def test_a_row_that_a_filter_drops_does_not_move_the_watermark(spark: Any, tmp_path: Path) -> None:
    put(tmp_path, 1, 2, 3, 900)
    (tmp_path / "in/001.csv").write_text("1\n600\n")
    for order, name in enumerate(("001", "002", "003", "900")):
        os.utime(tmp_path / f"in/{name}.csv", (time.time() - 60 + order,) * 2)
    events = numbers(spark, tmp_path).selectExpr("n", "timestamp_seconds(n) AS at").withWatermark("at", "1 second")
    counts = events.where("n != 600 AND at IS NOT NULL").groupBy(window("at", "1 minute")).count()
    finish(counts.selectExpr("count AS n").writeStream, tmp_path / "checkpoint", f"{tmp_path}/out")
    assert column(spark.read.parquet(f"{tmp_path}/out")) == [3]
