"""Runs programs for classic Spark on Shoal: `.master(…)`, `SparkContext` and RDDs, over Spark Connect.

`shoal spark -- python job.py` needs nothing of this. In a notebook or a `conftest.py`:

    import shoal.spark
    shoal.spark.install()

The binary carries this folder, and functions take it along to the peers. So it uses nothing else of the package, and
is always loaded under the name `_shoal_spark`.
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import subprocess
import sys
import sysconfig

__all__ = ["install"]

_NAME = "_shoal_spark"
_servers: list[subprocess.Popen[str]] = []


def install(remote: str | None = None) -> str:
    """Makes PySpark in this process run on Shoal, and returns the address of the server.

    That is `remote`, or else `SPARK_REMOTE`, or else a new `shoal spark` over local files, which ends with this
    process. Call it before names such as `SparkContext` are imported from PySpark.
    """
    if os.name == "nt":
        raise RuntimeError(
            "Classic Spark programs need Linux or WSL. On Windows, use SparkSession.builder.remote(URL)."
        )
    remote = os.environ["SPARK_REMOTE"] = remote or os.environ.get("SPARK_REMOTE") or _serve()
    _load()
    return remote


def _load() -> None:
    if _NAME not in sys.modules:
        spec = importlib.util.spec_from_file_location(_NAME, __file__)
        assert spec and spec.loader
        sys.modules[_NAME] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[_NAME])
    imports = importlib.import_module(f"{_NAME}._imports")
    imports.after_import("pyspark", imports.apply_patches)


def _serve() -> str:
    path = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
    binary = os.environ.get("SHOAL") or shutil.which("shoal", path=path)
    if not binary:
        raise RuntimeError("The command shoal is not installed. Install it, or name a peer: install('sc://HOST:15002')")
    # Its command waits for the pipe, so the server ends with this process, and not with a Ctrl-C in a notebook.
    server = subprocess.Popen(
        [binary, "spark", "--", "sh", "-c", 'echo "$SPARK_REMOTE"; exec cat'],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env={"PYSPARK_PYTHON": sys.executable, **os.environ},
        start_new_session=True,
    )
    assert server.stdin and server.stdout
    # This copy stays open to the very end: PySpark still calls the server while Python shuts down.
    os.dup(server.stdin.fileno())
    _servers.append(server)
    remote: str = server.stdout.readline().strip()
    if not remote:
        raise RuntimeError(f"`{binary} spark` has ended. Run it in a shell to see why.")
    os.environ["SHOAL_SPARK_LOCAL"], os.environ["SHOAL_SPARK_FOLDER"] = remote, os.getcwd()
    return remote
