"""Reads whole files as items, and saves RDDs."""

from __future__ import annotations

import gzip
import itertools
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from pyspark.errors import AnalysisException
from pyspark.sql import functions as F

from .._refusals import refuse
from .._shipping import is_local
from . import blocks, stages, to_frames
from .from_frames import split_paths
from .lineage import Node

if TYPE_CHECKING:
    from .._context import SparkContext
    from .rdd import RDD

_CODECS = {"": "none", "GzipCodec": "gzip", "ZStandardCodec": "zstd"}
#: An empty file, by its ending.
_EMPTY = {"": b"", ".gz": gzip.compress(b"", mtime=0)}


def whole_texts(session: Any, paths: str) -> Any:
    """Returns a DataFrame of the name and the text of each file."""
    read = session.read.text(split_paths(paths), wholetext=True)
    texts = read.selectExpr("input_file_name() AS file", "value")
    empty = sorted(set(read.inputFiles()).difference(row.file for row in texts.select("file").collect()))
    return texts.union(session.createDataFrame([(file, "") for file in empty])) if empty else texts


def url_of(file: str) -> str:
    """Names a local file as Hadoop does."""
    return file if ":/" in file else f"file:{os.path.abspath(file)}"


def read_binaries(context: SparkContext, paths: str, count: int) -> RDD[tuple[str, bytes]]:
    urls = list(map(url_of, context._session.read.text(split_paths(paths)).inputFiles()))
    if not is_local() or not all(url.startswith("file:") for url in urls):
        refuse("binaryFiles of other than local files", "Parallelize the names, and fetch each file in a function.")
    spread = context.parallelize(urls, max(1, min(count, len(urls))))
    return spread.map(lambda url: (url, Path(url.removeprefix("file:")).read_bytes()))


def save_pickles(rdd: RDD[Any], path: str) -> None:
    """Writes its blocks as Parquet. Each partition starts with an empty one, so that it has a file."""

    def to_batches(index: int, items: Iterator[Any]) -> Iterator[Any]:
        pickles = itertools.chain([blocks.dumps([])], blocks.pickles_of(items))
        return blocks.batches_of((index, at, data) for at, data in enumerate(pickles, index << blocks.POSITION_BITS))

    with _new_folder(path):
        node = rdd.mapPartitions(iter)._node
        stages.frame_of(rdd.context._session, node, to_batches, blocks.SCHEMA).write.parquet(path)


class SavedPickles(Node):
    """The blocks that `save_pickles` has written. Each file is a partition."""

    def __init__(self, session: Any, paths: str) -> None:
        if not all(file.endswith(".parquet") for file in session.read.text(split_paths(paths)).inputFiles()):
            refuse("pickle files that Spark has written", "Let Spark write the data as Parquet or text.")
        read = session.read.parquet(*split_paths(paths))
        names = sorted(read.inputFiles())
        part = F.array_position(F.lit(names), F.input_file_name()).cast("int") - 1
        self._count, self._frame = len(names), read.select(part.alias("part"), "position", "data")

    @property
    def count(self) -> int:
        return self._count

    def blocks(self) -> Any:
        return self._frame if self.stored is None else self.stored


def save_lines(rdd: RDD[Any], path: str, codec_class: str) -> None:
    codec = codec_class.rpartition(".")[2]
    if codec not in _CODECS:
        refuse(f"writing with {codec}", "Use GzipCodec or ZStandardCodec.")
    with _new_folder(path) as folder:
        to_frames.lines_of(rdd.mapPartitions(iter)).write.text(path, compression=_CODECS[codec])
    if folder:
        _name_as_hadoop(folder, rdd.getNumPartitions())


@contextmanager
def _new_folder(path: str) -> Iterator[Path | None]:
    """Refuses a path that exists. Yields the folder if it is on this machine."""

    def fail() -> NoReturn:
        what = f"[PATH_ALREADY_EXISTS] Output directory {path} already exists. Delete it, or name another."
        raise AnalysisException(what) from None

    url = url_of(path)
    folder = Path(url.removeprefix("file:")) if is_local() and url.startswith("file:") else None
    if folder and folder.exists():
        fail()
    try:
        yield folder
    except AnalysisException as error:
        # The server's advice is a mode, which RDDs lack.
        if error.getCondition() == "PATH_ALREADY_EXISTS":
            fail()
        raise


def _name_as_hadoop(folder: Path, count: int) -> None:
    """Renames `part-00000-….txt` to `part-00000` if each partition has one file, and adds those of empty ones."""
    files = list(folder.glob("part-*-*.txt*"))
    numbers = [int(file.name.split("-")[1]) for file in files]
    if not files or len(set(numbers)) < len(numbers):
        return
    ending = files[0].name.partition(".txt")[2]
    for file, number in zip(files, numbers):
        file.rename(folder / f"part-{number:05}{ending}")
    if ending in _EMPTY and count <= stages.TASKS_MAX:
        for number in set(range(count)).difference(numbers):
            (folder / f"part-{number:05}{ending}").write_bytes(_EMPTY[ending])
