"""Python runs this at its start if the folder is on `PYTHONPATH`. It patches PySpark once that is imported."""

import importlib.machinery
import importlib.util
import os
import sys


def _start() -> None:
    here = os.path.dirname(os.path.abspath(__file__))
    spec = importlib.util.spec_from_file_location("_shoal_spark", os.path.join(os.path.dirname(here), "__init__.py"))
    if spec and spec.loader and spec.name not in sys.modules and os.environ.get("SHOAL_SPARK_CLASSIC") != "0":
        package = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(package)
        package._load()
    # The system or the user may have a module of this name too.
    sys.path[:] = [folder for folder in sys.path if os.path.abspath(folder) != here]
    hidden = importlib.machinery.PathFinder.find_spec("sitecustomize")
    if hidden and hidden.loader:
        sys.modules["sitecustomize"] = importlib.util.module_from_spec(hidden)
        hidden.loader.exec_module(sys.modules["sitecustomize"])


_start()
