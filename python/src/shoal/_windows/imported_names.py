"""Finds the variables that a module's source imports from modules that depend on the operating system."""

from __future__ import annotations

import ast
import functools
import importlib
import linecache
import warnings
from collections.abc import Iterator, Mapping
from typing import Any

#: Modules whose constants have other values on Unix.
CONSTANT_MODULES = ("errno", "locale", "mmap", "signal", "socket")

_MODULES = ("ntpath", "os", "os.path", *CONSTANT_MODULES)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)


def imported_names(module: Mapping[str, Any], line: int = 0) -> Mapping[str, str]:
    """Maps variables to their origins, such as ``os.path:sep``. ``module`` has the module's variables.

    With a line, the variables of the functions around that line are included.
    """
    file = module.get("__file__")
    if isinstance(file, str):
        return _scan(("".join(linecache.getlines(file)),), line)
    # IPython keeps the cells that have run. A line does not identify a function among them.
    return {} if line else _scan(tuple(module.get("_ih", ())), 0)


@functools.lru_cache(maxsize=256)
def _scan(sources: tuple[str, ...], line: int) -> Mapping[str, str]:
    bindings = dict(binding for source in sources for binding in _bindings_in(_parse(source), line))
    return {name: origin for name, origin in bindings.items() if origin}


@functools.lru_cache(maxsize=256)
def _parse(source: str) -> ast.Module:
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            return ast.parse(source)
    except (SyntaxError, ValueError, RecursionError):
        return ast.parse("")


def _bindings_in(scope: ast.AST, line: int) -> Iterator[tuple[str, str | None]]:
    """Yields each name with its origin, or with ``None`` if it is assigned. Inner scopes come last."""
    inner_scopes = []
    waiting = list(ast.iter_child_nodes(scope))[::-1]
    while waiting:
        node = waiting.pop()
        if isinstance(node, (*_FUNCTIONS, ast.ClassDef)):
            if node.lineno <= line <= (node.end_lineno or 0):
                inner_scopes.append(node)
        elif isinstance(node, ast.Import):
            yield from ((alias.asname or alias.name, "ntpath:") for alias in node.names if alias.name == "ntpath")
        elif isinstance(node, ast.ImportFrom) and node.module in _MODULES and not node.level:
            for alias in node.names:
                names = _public_names(node.module) if alias.name == "*" else [alias.name]
                yield from ((alias.asname or name, f"{node.module}:{name}") for name in names)
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id, None
        elif isinstance(node, ast.arg):
            yield node.arg, None
        else:
            waiting += list(ast.iter_child_nodes(node))[::-1]
    for inner in inner_scopes:
        yield from _bindings_in(inner, line)


def _public_names(name: str) -> list[str]:
    module = importlib.import_module(name)
    return getattr(module, "__all__", [its for its in vars(module) if not its.startswith("_")])
