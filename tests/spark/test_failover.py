"""A session goes on at another peer: after a move, a kill, a freeze and a restart."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import harness
import pyarrow
import pytest
from pyspark.errors import StreamingQueryException
from pyspark.sql import functions as F
from pyspark.sql.connect import plan, proto
from pyspark.sql.connect.client.retries import DefaultPolicy
from pyspark.sql.connect.proto.base_pb2_grpc import SparkConnectServiceStub
from server import Server, dev, owner, session
from test_service import reattach, request


def move(spark: Any, mesh: Server, peer: int) -> None:
    """Sends the next calls to another peer, as a balancer does."""
    address = mesh.variables["SHOAL_DEV_SPARK"].split(",")[peer].removeprefix("sc://")
    spark.client._stub = SparkConnectServiceStub(
        grpc.insecure_channel(address, [("grpc.max_receive_message_length", -1)])
    )


def statement(spark: Any, text: str) -> Any:
    return request(spark, proto.Plan(command=plan.SQL(text).command(spark.client)))


def pid_of(mesh: Server, name: str) -> int:
    return next(int(it["pid"]) for it in json.loads(mesh.run("status", "--json"))["members"] if it["name"] == name)


@pytest.fixture
def spark(mesh: Server) -> Iterator[Any]:
    with session(mesh.remote) as started:
        yield started


def test_all_state_goes_along_and_the_first_peer_forgets_its_own(mesh: Server, spark: Any) -> None:
    spark.conf.set("spark.master", "local")
    spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    spark.conf.set("spark.sql.session.localRelationCacheThreshold", "1000")
    spark.udf.register("twice", lambda n: 2 * n, "long")
    spark.sql("CREATE DATABASE moving")
    spark.range(3).write.parquet("moving/files")
    spark.catalog.setCurrentDatabase("moving")
    spark.read.parquet("moving/files").createTempView("listed")
    spark.range(1).createTempView("replaced")
    spark.range(2).createGlobalTempView("moving")
    drawn = spark.range(3).selectExpr("uuid() AS u", "now()")
    frames = [
        spark.sql("SELECT count(*), hour(timestamp_seconds(0)), current_database() FROM listed"),
        spark.sql("SELECT * FROM replaced"),
        spark.table("global_temp.moving"),
        spark.createDataFrame([(n,) for n in range(5000)], "n long").agg(F.sum("n")),
        drawn.localCheckpoint().groupBy().pivot("u").count(),
        drawn.cache(),
    ]
    before = [frame.collect() for frame in frames]
    spark.range(3).write.parquet("moving/files", mode="append")
    spark.range(5).createOrReplaceTempView("replaced")
    move(spark, mesh, 1)
    assert [frame.collect() for frame in frames] == before and spark.catalog.functionExists("twice")
    spark.catalog.dropTempView("listed")
    spark.catalog.dropGlobalTempView("moving")
    move(spark, mesh, 0)
    assert not spark.catalog.tableExists("listed") and not spark.catalog.tableExists("global_temp.moving")
    assert drawn.collect() == before[-1]


def test_an_answer_goes_on_unless_its_rows_have_changed(mesh: Server, spark: Any) -> None:
    def read_at_two_peers(frame: Any, second: int) -> list[int]:
        first = request(spark, frame._plan.to_proto(spark.client))
        call = spark.client._stub.ExecutePlan(first)
        responses = [next(call), next(call)]
        call.cancel()
        move(spark, mesh, second)
        responses += reattach(spark, first, last_response_id=responses[-1].response_id)
        return [
            n for it in responses[1:-1] for n in pyarrow.ipc.open_stream(it.arrow_batch.data).read_all()[0].to_numpy()
        ]

    assert read_at_two_peers(spark.range(600_000), 1) == list(range(600_000))
    with pytest.raises(grpc.RpcError, match="gives other rows"):
        read_at_two_peers(spark.range(600_000).selectExpr("now()"), 2)


def test_a_command_that_reaches_two_peers_is_performed_once(mesh: Server) -> None:
    for text, query, count in [
        ("CREATE TEMP VIEW v AS SELECT 1", "SELECT * FROM v", 1),
        ("CREATE DATABASE resent", "SHOW DATABASES LIKE 'resent'", 1),
        ("CREATE TABLE resent.t AS SELECT 1 AS n", "SELECT * FROM resent.t", 1),
        ("INSERT INTO resent.t SELECT * FROM resent.t TABLESAMPLE (100 PERCENT)", "SELECT * FROM resent.t", 2),
        ("ALTER TABLE resent.t ADD COLUMN m INT", "SELECT m FROM resent.t", 2),
        ("ALTER TABLE resent.t RENAME TO resent.u", "SELECT * FROM resent.u", 2),
        ("DROP TABLE resent.u", "SHOW TABLES IN resent", 0),
    ]:
        with session(mesh.remote) as spark:
            sent = statement(spark, text)
            for peer in (0, 1):
                move(spark, mesh, peer)
                assert list(spark.client._stub.ExecutePlan(sent))[-1].HasField("result_complete"), text
            assert len(spark.sql(query).collect()) == count, text


def test_a_session_belongs_to_its_key_and_ends_at_all_peers(mesh: Server) -> None:
    key = mesh.new_key("mover", "--read-only")
    with session(f"{mesh.remote}/;x-shoal={key}") as spark:
        spark.conf.set("my.password", "open sesame " * 2000)
        with session(f"{mesh.remote}/;session_id={spark.session_id}") as other:
            assert other.conf.get("my.password", None) is None
        move(spark, mesh, 1)
        assert spark.conf.get("my.password") == "open sesame " * 2000
        move(spark, mesh, 2)
        spark.client.release_session()
        with pytest.raises(grpc.RpcError, match="SESSION_CHANGED"):
            next(spark.client._stub.ExecutePlan(statement(spark, "SELECT 1"), metadata=[("x-shoal", key)]))


def test_a_streaming_query_fails_with_its_remedy(mesh: Server, spark: Any) -> None:
    query = spark.readStream.format("rate").load().writeStream.format("noop").trigger(processingTime="1 hour").start()
    move(spark, mesh, 1)
    for wait in (query.awaitTermination, spark.streams.awaitAnyTermination):
        with pytest.raises(StreamingQueryException, match="start it again"):
            wait()


PROGRAM = """
import os, signal, sys, threading, time, uuid
from pyspark.sql import SparkSession
pid, blow, home = int(sys.argv[1]), signal.Signals[sys.argv[2]], os.getcwd()
spark = SparkSession.builder.master("local[2]").getOrCreate()
drawn = spark.sparkContext.range(40).map(lambda _: os.urandom(60_000)).cache()
before, rows = drawn.collect(), spark.range(3000).selectExpr("id", "repeat('x', 20000)").toLocalIterator()
ids = [next(rows).id]

def slowly(n):
    open(f"{home}/begun", "w").close()
    while not os.path.exists(f"{home}/struck"):
        time.sleep(0.05)
    return n

def strike():
    while not os.path.exists("begun"):
        time.sleep(0.05)
    os.kill(pid, blow)
    open("struck", "w").close()

spark.udf.register("slowly", slowly, "long")
threading.Thread(target=strike, daemon=True).start()
spark.sql("SELECT slowly(id) AS n FROM range(10)").write.mode("append").saveAsTable("struck.t")
if blow == signal.SIGSTOP:
    os.kill(pid, signal.SIGCONT)
    # The first peer drops its copy meanwhile, and must leave the files of the cache alone.
    time.sleep(22)
print(spark.table("struck.t").count(), drawn.collect() == before, ids + [row.id for row in rows] == list(range(3000)))
"""


@pytest.mark.slow
@pytest.mark.parametrize("blow", ["SIGKILL", "SIGSTOP", "SIGTERM"])
def test_a_program_finds_another_peer_in_the_middle_of_a_write(tmp_path: Path, blow: str) -> None:
    (tmp_path / "job.py").write_text(PROGRAM)
    with dev(tmp_path, "--allow-exec") as mesh:
        printed = mesh.given(PYSPARK_DRIVER_PYTHON=sys.executable).run(
            "spark", "submit", "job.py", str(pid_of(mesh, "peer-1")), blow
        )
    assert printed.split() == ["10", "True", "True"]


READER = """
import os, signal, sys, time
from pyspark.sql import SparkSession
pid, struck = int(sys.argv[1]), os.path.abspath("struck")
spark = SparkSession.builder.master("local[2]").getOrCreate()

def strike(n):
    if not os.path.exists(struck):
        open(struck, "w").close()
        os.kill(pid, signal.SIGTERM)
        # The query must still be running when the peer handles the signal.
        time.sleep(2)
    return n

spark.udf.register("strike", strike, "long")
print(spark.sql("SELECT sum(strike(id)) FROM range(10)").first()[0])
"""


def test_a_query_continues_at_another_peer_while_the_first_one_stops(tmp_path: Path) -> None:
    (tmp_path / "job.py").write_text(READER)
    with dev(tmp_path, "--allow-exec") as mesh:
        program = mesh.given(PYSPARK_DRIVER_PYTHON=sys.executable)
        assert program.run("spark", "submit", "job.py", str(pid_of(mesh, "peer-1"))).split() == ["45"]


@pytest.mark.slow
def test_a_request_that_has_waited_in_a_frozen_peer_changes_nothing(tmp_path: Path) -> None:
    with dev(tmp_path) as mesh, session(mesh.remote) as spark:
        spark.conf.set("my.key", "first")
        pid = pid_of(mesh, "peer-1")
        os.kill(pid, signal.SIGSTOP)
        late = spark.client._stub.ExecutePlan(statement(spark, "SET my.key = late"))
        move(spark, mesh, 1)
        spark.conf.set("my.key", "second")
        os.kill(pid, signal.SIGCONT)
        with pytest.raises(grpc.RpcError, match="taken this session over"):
            next(late)
        move(spark, mesh, 0)
        assert spark.conf.get("my.key") == "second"


@pytest.mark.slow
def test_a_plain_client_waits_for_its_peer_to_restart(tmp_path: Path) -> None:
    address = f"127.0.0.1:{harness.free_port()}"
    options = ["--listen", "127.0.0.1:0", "--spark", address]
    with harness.peer(owner(tmp_path), "only", "--new", *options) as first, session(f"sc://{address}") as spark:
        spark.client.set_retry_policies([DefaultPolicy(max_retries=60, max_backoff=500)])
        spark.range(7).createTempView("kept")
        first.process.kill()
        first.process.wait()
        with ThreadPoolExecutor() as pool:
            count = pool.submit(spark.table("kept").count)
            with harness.peer(owner(tmp_path), "only", *options):
                assert count.result() == 7
        spark.client.set_retry_policies([])


@pytest.mark.slow
def test_a_peer_without_a_majority_lets_its_client_try_again(tmp_path: Path) -> None:
    with dev(tmp_path) as mesh, session(mesh.remote) as spark:
        spark.range(7).createTempView("kept")
        others = [pid_of(mesh, name) for name in ("peer-2", "peer-3")]
        try:
            for pid in others:
                os.kill(pid, signal.SIGSTOP)
            with pytest.raises(grpc.RpcError) as failure:
                next(spark.client._stub.ExecutePlan(statement(spark, "SELECT 1")))
        finally:
            for pid in others:
                os.kill(pid, signal.SIGCONT)
        assert failure.value.code() == grpc.StatusCode.UNAVAILABLE
        assert spark.table("kept").count() == 7
