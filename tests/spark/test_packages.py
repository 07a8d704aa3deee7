"""Python functions run with the packages that the session names."""

from __future__ import annotations

import importlib
import sys
import sysconfig
import zipfile
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql.functions import udf
from server import Server, session


def test_the_setting_takes_no_list_of_packages(spark: Any) -> None:
    with pytest.raises(Exception, match="shoal packages"):
        spark.conf.set("spark.shoal.packages", "numpy")


@pytest.mark.slow
def test_a_function_imports_a_package_that_no_peer_has(mesh: Server, tmp_path: Path) -> None:
    path = tmp_path / "krill-1-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        wheel.writestr("krill.py", "LEGS = 16")
        # This leads to PySpark, so that no index is needed.
        wheel.writestr("krill.pth", sysconfig.get_path("purelib"))
        wheel.writestr("krill-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: krill\nVersion: 1\n")
        wheel.writestr("krill-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("krill-1.dist-info/RECORD", "")
    lock = mesh.given(PATH=str(Path(sys.executable).parent)).run("packages", str(path))
    with session(mesh.remote) as spark:
        legs = spark.range(3).select(udf(lambda n: n * importlib.import_module("krill").LEGS, "long")("id"))
        with pytest.raises(Exception, match="krill"):
            legs.collect()
        spark.conf.set("spark.shoal.packages", lock)
        assert [row[0] for row in legs.collect()] == [0, 16, 32]
