"""Runs the binary that `SHOAL` names, for the suites of remote data, clients, Spark, brokers and upgrades.

`Shoal` runs commands. `dev` starts a mesh in one step; `peers` and `peer` start
processes that a test can kill and restart. `running` starts any other server.
"""

from .command import Rows, Shoal, rows_of
from .meshes import Peer, dev, is_settled, peer, peers, serving_command
from .processes import PATIENCE_SECONDS, free_port, running, wait

__all__ = [
    "PATIENCE_SECONDS",
    "Peer",
    "Rows",
    "Shoal",
    "dev",
    "free_port",
    "is_settled",
    "peer",
    "peers",
    "rows_of",
    "running",
    "serving_command",
    "wait",
]
