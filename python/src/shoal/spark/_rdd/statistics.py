# mypy: disable-error-code="misc"
"""The actions on RDDs of numbers. Those that Spark approximates are exact."""

from __future__ import annotations

import bisect
import functools
import itertools
import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from pyspark.statcounter import StatCounter

if TYPE_CHECKING:
    from .rdd import RDD

T = TypeVar("T")


class BoundedFloat(float):
    confidence = 1.0
    low = high = property(float)


class Statistics:
    def sum(self: RDD[Any]) -> Any:
        return sum(self._each(sum))

    def min(self: RDD[T], key: Any = None) -> T:
        return self.reduce(lambda left, right: min(left, right, key=key))

    def max(self: RDD[T], key: Any = None) -> T:
        return self.reduce(lambda left, right: max(left, right, key=key))

    def stats(self: RDD[Any]) -> Any:
        return functools.reduce(StatCounter.mergeStats, self._each(StatCounter) or [StatCounter()])

    def mean(self: RDD[Any]) -> Any:
        return self.stats().mean()

    def variance(self: RDD[Any]) -> Any:
        return self.stats().variance()

    def stdev(self: RDD[Any]) -> Any:
        return self.stats().stdev()

    def sampleVariance(self: RDD[Any]) -> Any:
        return self.stats().sampleVariance()

    def sampleStdev(self: RDD[Any]) -> Any:
        return self.stats().sampleStdev()

    def countApprox(self: RDD[Any], timeout: int, confidence: float = 0.95) -> int:
        return self.count()

    def sumApprox(self: RDD[Any], timeout: int, confidence: float = 0.95) -> BoundedFloat:
        return BoundedFloat(self.sum())

    def meanApprox(self: RDD[Any], timeout: int, confidence: float = 0.95) -> BoundedFloat:
        return BoundedFloat(self.mean())

    def countApproxDistinct(self: RDD[Any], relativeSD: float = 0.05) -> int:
        return self.distinct().count()

    def histogram(self: RDD[Any], buckets: int | Sequence[Any]) -> tuple[Sequence[Any], list[int]]:
        values = self.filter(_is_comparable)
        if isinstance(buckets, int):
            bounds: Sequence[Any] = _even_bounds(values, buckets)
        elif len(buckets) > 1 and all(map(_is_comparable, buckets)) and list(buckets) == sorted(set(buckets)):
            bounds = buckets
        else:
            raise ValueError("buckets should be two or more sorted and distinct values, without None or NaN")
        count, width = len(bounds) - 1, _even_width(bounds)

        def bucket(value: Any) -> int:
            return min(count - 1, int((value - bounds[0]) / width) if width else bisect.bisect(bounds, value) - 1)

        counts = values.filter(lambda value: bounds[0] <= value <= bounds[-1]).map(bucket).countByValue()
        return bounds, [counts[at] for at in range(count)]


def _is_comparable(value: object) -> bool:
    return value is not None and not (isinstance(value, float) and math.isnan(value))


def _even_bounds(values: RDD[Any], count: int) -> list[Any]:
    if count < 1:
        raise ValueError("number of buckets must be >= 1")
    low, high = values.map(lambda it: (it, it)).reduce(lambda a, b: (min(a[0], b[0]), max(a[1], b[1])))
    if low == high or count == 1:
        return [low, high]
    width = (high - low) / count
    if math.isinf(width):
        raise ValueError("Can not generate buckets with infinite value")
    width = int(width) if width == int(width) else width
    return [*(low + at * width for at in range(count)), high]


def _even_width(bounds: Sequence[Any]) -> Any:
    """Spark divides by the width of even buckets, which rounds otherwise than comparing with their bounds."""
    if not all(isinstance(bound, (int, float)) and math.isfinite(bound) for bound in bounds):
        return None
    widths = [high - low for low, high in itertools.pairwise(bounds)]
    return (bounds[-1] - bounds[0]) / len(widths) if max(widths) - min(widths) < 1e-10 else None
