"""Prepares a worker for a function. This runs before the package is there, so it is one function with its imports."""

from __future__ import annotations


def unpack(
    program: str,
    archives: dict[str, bytes],
    libraries: list[str],
    environment: dict[str, str],
    inherited: str | None,
    folder: str | None,
    function: bytes,
) -> object:
    import importlib
    import io
    import os
    import pickle
    import shutil
    import sys
    import zipfile

    home = os.environ["TMPDIR"]
    state = vars(sys).setdefault("_shoal_spark", {"program": None, "archives": {}, "environment": {}, "home": home})
    root, known = os.path.join(state["home"], ".spark-files"), state["archives"]
    has_changed = any(known.get(name, archive) != archive for name, archive in archives.items())
    # A worker serves one program after another.
    if state["program"] != program or has_changed or not os.path.isdir(root):
        for name, module in list(sys.modules.items()):
            file = str(getattr(module, "__dict__", {}).get("__file__"))
            if name.partition(".")[0] in (*known, "_shoal_spark") or file.startswith(root):
                del sys.modules[name]
        sys.path[:] = [root, *(path for path in sys.path if not path.startswith(root))]
        shutil.rmtree(root, ignore_errors=True)
        os.makedirs(root)
        known.clear()
        state["program"] = program
    if inherited and os.path.exists(inherited):
        with open(inherited, "rb") as variables:
            environment = {**pickle.load(variables), **environment}
    for name, before in state["environment"].items():
        os.environ.pop(name, None)
        os.environ.update({} if before is None else {name: before})
    state["environment"] = {name: os.environ.get(name) for name in environment}
    os.environ.update(environment, SHOAL_SPARK_FILES=root, SPARK_LOCAL_DIRS=os.path.join(root, ".spill"))
    os.chdir(folder if folder and os.path.isdir(folder) else root)
    new = {name: archive for name, archive in archives.items() if name not in known}
    for archive in new.values():
        with zipfile.ZipFile(io.BytesIO(archive)) as files:
            for member in files.namelist():
                os.chmod(files.extract(member, root), 0o700)
    if new:
        known.update(new)
        sys.path[1:1] = [path for name in libraries if (path := os.path.join(root, name)) not in sys.path]
        importlib.invalidate_caches()
        importlib.import_module("_shoal_spark._names").publish()
    return pickle.loads(function)
