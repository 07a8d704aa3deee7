"""What a job asks of its tasks: what they need, and whether they are reused or verified."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from .._error import Error


@dataclass(frozen=True)
class Terms:
    """See :meth:`shoal.Mesh.map` and :meth:`shoal.Mesh.sql`."""

    #: The name of a stored lock file.
    packages: str | None = None
    gpus: float | None = None
    memory: int | None = None
    labels: Mapping[str, str] | None = None
    concurrency: int | None = None
    rows_per_task: int | None = None
    reuse: bool = False
    version: str | None = None
    no_reuse: bool = False
    verify: bool = False

    def __post_init__(self) -> None:
        # A job may start long after it was described.
        if isinstance(self.labels, Mapping):
            object.__setattr__(self, "labels", dict(self.labels))

    def parameters(self) -> dict[str, object]:
        """The terms that are set, as the gateway takes them."""
        labels = self.labels or {}
        if not isinstance(labels, Mapping) or not all(isinstance(name, str) for name in labels):
            raise Error(f"labels is {labels!r}", "a dict is wanted, such as labels={'site': 'lab'}")
        if any("=" in name or "," in f"{name}{value}" for name, value in labels.items()):
            raise Error("a label has no commas, and its name no equals sign", "for example labels={'site': 'lab'}")
        every = {
            "packages": self.packages,
            "gpus": _rounded_down(self.gpus),
            "reserve_memory": self.memory,
            "labels": ",".join(f"{name}={value}" for name, value in labels.items()) or None,
            "concurrency": self.concurrency,
            "rows_per_task": self.rows_per_task,
            "reuse": "true" if self.reuse else None,
            "reuse_version": self.version,
            "no_reuse": "true" if self.no_reuse else None,
            "verify": "true" if self.verify else None,
        }
        return {name: value for name, value in every.items() if value is not None}


def _rounded_down(gpus: float | None) -> float | None:
    """Peers count thousandths, and six shares of 1/6 must fit one GPU."""
    return int(round(gpus * 1000, 6)) / 1000 if isinstance(gpus, float) and 0.001 < gpus < 1 else gpus


NO_TERMS = Terms()
