"""The functions of `foreach` and `foreachBatch`: what they get, and what bounds them."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from harness import wait
from pyspark.errors import StreamingQueryException
from server import Server, owner, session
from test_streaming import finish, numbers, put


def test_a_writer_is_opened_and_closed_for_each_batch_also_if_it_fails(spark: Any, tmp_path: Path) -> None:
    def note(*words: Any) -> None:
        with (tmp_path / "calls").open("a") as calls:
            print(*words, file=calls)

    class Writer:
        def open(self, partition: int, epoch: int) -> bool:
            note("open", partition, epoch)
            return True

        def process(self, row: Any) -> None:
            if row.n == 6:
                raise ValueError("six")
            note(row)

        def close(self, error: Any) -> None:
            note("close", error)

    put(tmp_path, 5, 6)
    rows = numbers(spark, tmp_path).selectExpr("n", "map('k', struct(n)) AS m")
    with pytest.raises(StreamingQueryException, match="ValueError: six"):
        finish(rows.writeStream.foreach(Writer()), tmp_path / "checkpoint")
    finish(rows.writeStream.foreach(lambda row: note(row.n)), tmp_path / "checkpoint")
    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls == ["open 0 0", "Row(n=5, m={'k': Row(n=5)})", "close None", "open 0 1", "close six", "6"]


SIDE_BY_SIDE = """
import threading, time, notes
from pyspark.sql import SparkSession
spark, seen, all_began = SparkSession.builder.getOrCreate(), [], threading.Barrier(2)
rows = spark.readStream.text("in")

def through_view(frame, _):
    all_began.wait()
    frame.createOrReplaceTempView("updates")
    time.sleep(0.2)
    seen.append(frame.sparkSession.sql("SELECT * FROM updates").first()[0])

for query in [rows.selectExpr(n).writeStream.foreachBatch(through_view).start() for n in "12"]:
    query.processAllAvailable()
query = rows.writeStream.foreachBatch(lambda *_: (all_began.wait(), time.sleep(0.2), seen.append(3))).start()
all_began.wait()
query.stop()
print(sorted(seen))
rows.writeStream.foreach(notes.keep).start().processAllAvailable()
"""


@pytest.mark.slow
def test_a_programs_functions_keep_their_views_apart_end_before_stop_and_have_its_modules(tmp_path: Path) -> None:
    put(tmp_path, 7)
    (tmp_path / "job.py").write_text(SIDE_BY_SIDE)
    (tmp_path / "notes.py").write_text("def keep(row): open('kept', 'w').write(row.value)")
    assert owner(tmp_path).run("spark", "--", sys.executable, "job.py").strip() == "[1, 2, 3]"
    assert (tmp_path / "kept").read_text() == "7"


@pytest.mark.slow
def test_a_function_at_a_peer_ends_with_its_key_and_leaves_nothing(mesh: Server, tmp_path: Path) -> None:
    def hang(*_: Any) -> None:
        child = subprocess.Popen(["sleep", "300"], start_new_session=True)
        (tmp_path / "new").write_text(f"/proc/{os.getpid()}/cwd\n/proc/{child.pid}/cwd\n{Path.home()}\n{Path.cwd()}")
        (tmp_path / "new").rename(tmp_path / "traces")
        time.sleep(300)

    with session(f"{mesh.remote}/;x-shoal={mesh.new_key('hanging', '--exec')}") as spark:
        spark.release_session_on_close = False
        spark.readStream.format("rate").load().writeStream.foreachBatch(hang).start()
        wait("the function", (tmp_path / "traces").exists)
        traces = (tmp_path / "traces").read_text().splitlines()
        assert all(map(os.path.exists, traces))
        mesh.run("key", "rm", "hanging")
        wait("its end", lambda: not any(map(os.path.exists, traces)))
