"""Names the columns of `agg({"price": "mean"})` as classic Spark does: `avg(price)`."""

from __future__ import annotations

import functools
from typing import Any

from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.group import GroupedData

from ._patch_classic import is_classic

_SYNONYMS = {"mean": "avg", "average": "avg", "std": "stddev", "size": "count"}


def apply() -> None:
    _patch_agg(DataFrame)
    _patch_agg(GroupedData)


def _patch_agg(owner: Any) -> None:
    agg = owner.agg

    @functools.wraps(agg)
    def agg_with_synonyms(self: Any, *exprs: Any) -> Any:
        frame = self._df if owner is GroupedData else self
        if len(exprs) == 1 and isinstance(exprs[0], dict) and is_classic(frame.sparkSession):
            exprs = ({column: _SYNONYMS.get(name.lower(), name) for column, name in exprs[0].items()},)
        return agg(self, *exprs)

    owner.agg = agg_with_synonyms
