"""A scheduled workflow: each run loads orders, sums them by city, and reports the total.

The program only starts the schedule. The mesh then runs it, and each run's rows are written once even if a peer dies.

    shoal dev -n 3 --allow-exec -- sh -c 'python3 nightly.py && sleep 10 && shoal sql "FROM sales.reports"'
"""

from __future__ import annotations

import sys
from datetime import datetime

import shoal

RUNS = 5

TABLES = """
CREATE TABLE IF NOT EXISTS sales.orders (run TIMESTAMPTZ, city VARCHAR, cents BIGINT);
CREATE TABLE IF NOT EXISTS sales.cities (run TIMESTAMPTZ, city VARCHAR, cents BIGINT);
CREATE TABLE IF NOT EXISTS sales.reports (run TIMESTAMPTZ, summary VARCHAR)
"""


class Nightly:
    def __init__(self) -> None:
        self.runs = 0

    def start(self) -> None:
        # A real schedule would be: repeat_alarm(cron="30 2 * * *", time_zone="Europe/Oslo")
        shoal.this_actor().repeat_alarm(1)

    def alarm(self) -> None:
        me = shoal.this_actor()
        self.runs += 1
        if self.runs >= RUNS:
            me.cancel_alarm()
        load = "INSERT INTO sales.orders SELECT $1, 'city ' || value % 4, value FROM range(1000)"
        me.sql(load, params=[me.alarm_time], then=self.transform, tag=me.alarm_time)

    def transform(self, loaded: shoal.JobOutcome) -> None:
        # If the step before has failed, this raises, and the outcome waits in the dead-letter queue.
        loaded.result()
        insert = "INSERT INTO sales.cities SELECT run, city, sum(cents) FROM sales.orders WHERE run = $1 GROUP BY ALL"
        shoal.this_actor().sql(insert, params=[loaded.tag], then=self.query, tag=loaded.tag)

    def query(self, transformed: shoal.JobOutcome) -> None:
        transformed.result()
        select = "SELECT count(*), sum(cents) FROM sales.cities WHERE run = $1"
        shoal.this_actor().sql(select, params=[transformed.tag], then=self.report, tag=transformed.tag)

    def report(self, queried: shoal.JobOutcome) -> None:
        run: datetime = queried.tag
        ((cities, cents),) = queried.result()
        summary = f"{cities} cities, {cents} cents"
        shoal.this_actor().sql("INSERT INTO sales.reports VALUES ($1, $2)", params=[run, summary])


def main() -> None:
    mesh = shoal.connect()
    if not isinstance(mesh, shoal.Mesh):
        sys.exit("this needs a mesh: shoal dev -n 3 --allow-exec -- python3 nightly.py")
    for statement in TABLES.split(";"):
        mesh.sql(statement).rows()
    mesh.named_actor(Nightly, "sales/nightly").start().result()
    print(f"{RUNS} runs are scheduled")


if __name__ == "__main__":
    main()
