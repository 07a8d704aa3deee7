"""Times a word count and PageRank by RDDs, for `shoal bench spark`.

The arguments are the scale, the number of counted runs and, under `shoal dev`, the binary. It prints JSON: for each
program the median seconds, and a digest of its answer.
"""

import hashlib
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from operator import add
from typing import Any

#: At scale 1.
LINES, LINKS = 1_000_000, 1_000_000
WORDS_PER_LINE, VOCABULARY, LINKS_PER_PAGE, ROUNDS = 10, 100_000, 10, 10


def text(scale: float) -> Iterator[str]:
    """Words by Zipf's law."""
    draw = random.Random(1).random
    for _ in range(int(LINES * scale) + 1):
        yield " ".join(f"word{int(VOCABULARY ** draw())}" for _ in range(WORDS_PER_LINE)) + "\n"


def graph(scale: float) -> Iterator[str]:
    draw, pages = random.Random(2).random, LINKS * scale / LINKS_PER_PAGE
    for _ in range(int(LINKS * scale) + 1):
        yield f"page{int(pages * draw())} page{int(pages * draw() ** 2)}\n"


def word_count(lines: Any) -> Any:
    return lines.flatMap(lambda line: line.split()).map(lambda word: (word, 1)).reduceByKey(add).collect()


def page_rank(lines: Any) -> Any:
    def shares(page: Any) -> Iterator[tuple[str, float]]:
        targets, rank = page
        share = rank / len(targets)
        return ((target, share) for target in targets)

    links = lines.map(lambda line: tuple(line.split())).distinct().groupByKey().mapValues(list).cache()
    ranks = links.mapValues(lambda _: 1.0)
    for _ in range(ROUNDS):
        ranks = links.join(ranks).values().flatMap(shares).reduceByKey(add).mapValues(lambda it: 0.15 + 0.85 * it)
    answer = ranks.collect()
    links.unpersist()
    return answer


def main() -> None:
    from pyspark import SparkConf, SparkContext

    scale, runs, binary = float(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
    settings = {"driver.memory": "8g", "ui.enabled": "false", "ui.showConsoleProgress": "false", "log.level": "ERROR"}
    conf = SparkConf().setAll([(f"spark.{key}", value) for key, value in settings.items()])
    measured = []
    with SparkContext("local[*]", "bench", conf=conf) as context, tempfile.TemporaryDirectory() as folder:
        for name, program, lines in [("word count", word_count, text), ("PageRank", page_rank, graph)]:
            path = f"{folder}/{lines.__name__}.txt"
            with open(path, "w") as file:
                file.writelines(lines(scale))
            if binary:
                subprocess.run([*binary, "put", path, path := f"rdds/{lines.__name__}.txt"], check=True, stdout=2)
            seconds = []
            for _ in range(runs + 1):
                started = time.perf_counter()
                answer = program(context.textFile(path, os.cpu_count()))
                seconds.append(time.perf_counter() - started)
            digest = hashlib.sha256(repr(sorted((key, round(it, 5)) for key, it in answer)).encode()).hexdigest()
            measured.append({"program": name, "seconds": statistics.median(seconds[1:]), "digest": digest})
    print(json.dumps(measured))


if __name__ == "__main__":
    main()
