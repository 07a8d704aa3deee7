"""What the import of a module runs, read from its syntax tree."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from typing import NamedTuple

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_DEFINITIONS = (*_FUNCTIONS, ast.ClassDef)
#: These decorators keep no reference to what they decorate.
_PLAIN_DECORATORS = frozenset(
    {"asynccontextmanager", "cache", "contextmanager", "dataclass", "final", "lru_cache", "overload"}
    | {"runtime_checkable", "singledispatch", "total_ordering", "unique", "wraps"}
)
#: Code with one of these names may read any variable of its module.
_LOOKUPS = frozenset({"eval", "exec", "globals"})


class Statement(NamedTuple):
    """A statement at the top level of a module."""

    #: The name of a function or class whose definition runs nothing, and which counts only if it is used.
    defines: str | None
    #: Its syntax, without comments and line numbers.
    syntax: str
    #: The variables and attributes that it names.
    names: frozenset[str]
    #: Whether it is there for a side effect, such as a library's setting, and not only to define a variable.
    has_effect: bool
    #: The variables, functions and classes that it binds.
    binds: frozenset[str]


def statements_of(tree: ast.Module) -> list[Statement]:
    return [
        Statement(
            _plain_name(its),
            ast.dump(its),
            frozenset(_mentioned(its)),
            any(map(_has_effect, _outside_definitions([its]))),
            frozenset(_bound_names(its)),
        )
        for its in _imported_part(tree.body)
    ]


def run_by_import(modules: list[list[Statement]]) -> list[str]:
    """For each of the modules, the syntax of what importing them all may run."""
    waiting = [its for module in modules for its in module]
    names: set[str | None] = {None}
    while reached := [its for its in waiting if its.defines in names or not _LOOKUPS.isdisjoint(names)]:
        waiting = [its for its in waiting if its.defines not in names and _LOOKUPS.isdisjoint(names)]
        names.update(*(its.names for its in reached))
    unused = set(map(id, waiting))
    return ["\n".join(its.syntax for its in module if id(its) not in unused) for module in modules]


def behind_effects(statements: list[Statement]) -> str:
    """The syntax of the statements with side effects, and of those that define what they use."""
    reached = [its for its in statements if its.has_effect]
    waiting = [its for its in statements if not its.has_effect]
    names = {name for its in reached for name in its.names}
    while new := [its for its in waiting if not names.isdisjoint(its.binds)]:
        waiting = [its for its in waiting if names.isdisjoint(its.binds)]
        names.update(*(its.names for its in new))
        reached += new
    return "\n".join(its.syntax for its in reached)


def handed_out_names(tree: ast.Module) -> frozenset[str] | None:
    """The variables of the code that an import may hand to a library; ``None`` if that may be any.

    A library calls such code without the function that was sent ever naming it::

        @pandas.api.extensions.register_series_accessor("money")
        class Money:
            def gross(self): return self.net * RATE         # RATE must go along
    """
    nodes = list(_outside_definitions(_imported_part(tree.body)))
    definitions: dict[str, list[ast.AST]] = {}
    waiting: list[ast.AST] = []
    for node in nodes:
        if isinstance(node, _DEFINITIONS):
            definitions.setdefault(node.name, []).append(node)
            if _has_effect(node):
                waiting.append(node)
    for node in filter(_hands_out, nodes):
        for part in ast.walk(node):
            if isinstance(part, ast.Lambda):
                waiting.append(part)
            elif isinstance(part, ast.Name):
                waiting += definitions.get(part.id, ())
    if any(not _LOOKUPS.isdisjoint(_variables(its)) for found in definitions.values() for its in found):
        return None
    names: set[str] = set()
    while waiting:
        node = waiting.pop()
        new = {*_variables(node), *([node.name] if isinstance(node, _DEFINITIONS) else [])} - names
        names |= new
        waiting += [its for name in new for its in definitions.get(name, ())]
    return frozenset(names)


def _imported_part(body: list[ast.stmt]) -> Iterator[ast.stmt]:
    for statement in body:
        is_main = isinstance(statement, ast.If) and ast.unparse(statement.test) == "__name__ == '__main__'"
        yield from statement.orelse if isinstance(statement, ast.If) and is_main else [statement]


def _outside_definitions(nodes: Iterable[ast.AST]) -> Iterator[ast.AST]:
    waiting = list(nodes)
    while waiting:
        node = waiting.pop()
        yield node
        if not isinstance(node, _DEFINITIONS):
            waiting += ast.iter_child_nodes(node)


def _bound_names(statement: ast.stmt) -> Iterator[str]:
    for node in _outside_definitions([statement]):
        if isinstance(node, _DEFINITIONS):
            yield node.name
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id


def _has_effect(node: ast.AST) -> bool:
    if isinstance(node, _DEFINITIONS):
        return any(_last_name(its) not in _PLAIN_DECORATORS for its in node.decorator_list)
    return _stores_in_object(node) or (isinstance(node, ast.Expr) and isinstance(node.value, ast.Call))


def _hands_out(node: ast.AST) -> bool:
    return _stores_in_object(node) or isinstance(node, ast.Call)


def _stores_in_object(node: ast.AST) -> bool:
    return isinstance(node, ast.Assign) and any(isinstance(it, (ast.Attribute, ast.Subscript)) for it in node.targets)


def _plain_name(node: ast.stmt) -> str | None:
    if isinstance(node, _FUNCTIONS):
        runs = node.decorator_list or any(isinstance(its, ast.Call) for its in ast.walk(node.args))
        return None if runs else node.name
    if isinstance(node, ast.ClassDef) and not (node.decorator_list or node.bases or node.keywords):
        return None if any(isinstance(its, ast.Call) for its in _outside_definitions(node.body)) else node.name
    return None


def _last_name(node: ast.expr) -> str | None:
    if isinstance(node, ast.Call):
        return _last_name(node.func)
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", None)


def _variables(node: ast.AST) -> Iterator[str]:
    return (its.id for its in ast.walk(node) if isinstance(its, ast.Name) and isinstance(its.ctx, ast.Load))


def _mentioned(node: ast.AST) -> Iterator[str]:
    yield from _variables(node)
    for part in ast.walk(node):
        if isinstance(part, ast.Attribute) and part.attr not in _LOOKUPS:
            yield part.attr
        elif isinstance(part, ast.alias) and part.asname:
            yield part.name
