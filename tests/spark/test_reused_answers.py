"""Actions on a mesh that keeps answers, as meshes do by default."""

# mypy: allow-untyped-defs, allow-untyped-calls

from __future__ import annotations

import json

import harness
from pyspark.sql import functions as F
from server import Server, owner, session


def test_a_reused_answer_follows_writes_and_the_time_zone(tmp_path):
    with harness.dev(owner(tmp_path, SHOAL_ANSWER_CACHE="8MiB"), 1, "--spark") as told:
        mesh = Server(tmp_path, told)
        with session(mesh.remote) as spark:

            def ask():
                hour = F.hour(F.timestamp_seconds(F.min("id")))
                row = spark.table("shop.draws").where("draw >= 0").agg(F.count("*"), hour).collect()[0]
                newest = json.loads(mesh.run("job", "ls", "--json"))[0]
                return *row, "reused answer" in mesh.run("job", "show", "--json", newest["id"])

            draws = spark.range(200_000).withColumn("draw", F.rand(1))
            spark.sql("CREATE DATABASE shop")
            draws.write.saveAsTable("shop.draws")
            assert ask() == (200_000, 0, False)
            assert any(ask() == (200_000, 0, True) for _ in range(20))
            draws.limit(1).write.mode("append").saveAsTable("shop.draws")
            assert ask() == (200_001, 0, False)
            spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
            assert ask() == (200_001, 9, False)
