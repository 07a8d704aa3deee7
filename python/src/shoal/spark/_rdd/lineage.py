"""The graph that says how the partitions of an RDD are made. It stays in the driver."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

#: Makes a partition from its index, and the partitions that it reads.
Compute = Callable[[int, Iterator[Iterator[Any]]], Iterable[Any]]
#: For each partition, the parents and their partitions that it reads.
Reads = list[list[tuple[int, int]]]
#: Turns a partition into pickles, each with the partition that it goes to.
Scatter = Callable[[int, Iterator[Any]], Iterable[tuple[int, bytes]]]


class Node:
    parents: Sequence[Node] = ()
    #: Whether the next action stores its blocks, and whether its parents are then forgotten.
    is_kept = is_final = False
    #: The DataFrame of its stored blocks.
    stored: Any = None

    @property
    def count(self) -> int:
        """The number of partitions."""
        raise NotImplementedError

    def blocks(self) -> Any:
        """Returns a DataFrame of its blocks, or `None` if a task computes it."""
        return self.stored

    def items(self, limit: int | None) -> list[Any] | None:
        """Returns its first items, if that needs no Python on the peers."""
        return None


class Narrow(Node):
    """Is computed in the task that reads it. Without `reads`, a partition reads the same one of the only parent."""

    def __init__(self, parents: Sequence[Node], compute: Compute, reads: Reads | None = None) -> None:
        self.parents, self.compute, self.reads = parents, compute, reads
        self._count = None if reads is None else len(reads)

    @property
    def count(self) -> int:
        if self._count is None:
            node = self.parents[0]
            while isinstance(node, Narrow) and node._count is None:
                node = node.parents[0]
            self._count = node.count
        return self._count


class Shuffle(Node):
    """Is computed once, by a stage of its own."""

    is_kept = is_final = True

    def __init__(self, parent: Node, count: int, scatter: Scatter) -> None:
        self.parents, self._count, self.scatter = [parent], count, scatter

    @property
    def count(self) -> int:
        return self._count


def concatenate(parents: Sequence[Node], reads: Reads) -> Node:
    return Narrow(parents, lambda _, inputs: itertools.chain.from_iterable(inputs), reads)


def side_by_side(parents: Sequence[Node]) -> Reads:
    return [[(at, index) for at in range(len(parents))] for index in range(parents[0].count)]


def ancestry(last: Node) -> list[Node]:
    """Returns a node and its ancestors back to the stored ones, parents first."""
    done: dict[Node, None] = {}
    stack = [last]
    while stack:
        missing = [parent for parent in stack[-1].parents if parent not in done and stack[-1].stored is None]
        if missing:
            stack += reversed(missing)
        else:
            done[stack.pop()] = None
    return list(done)


def share(total: int, index: int, count: int) -> slice:
    """Returns one of `count` even parts."""
    return slice(index * total // count, (index + 1) * total // count)


def positive(count: int) -> int:
    if count < 1:
        raise ValueError("Number of partitions must be positive.")
    return count
