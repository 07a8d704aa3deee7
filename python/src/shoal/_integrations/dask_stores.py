"""Moves the writes of ``dask.array.store`` into the program. Importing it needs Dask.

On a peer, a store would fill a copy of its target, and its lock would exclude no other process. Dask fuses each
store with the tasks that compute its chunk, so such tasks are split::

    before:  fused(load, add, store)
    after:   fused(load, add) on a peer  ->  store in the program
"""

from __future__ import annotations

import itertools
import uuid
from collections.abc import Hashable, Mapping
from typing import Any

from dask._task_spec import Alias, DataNode, GraphNode, Task, TaskRef, _execute_subgraph
from dask.utils import key_split

#: For Dask's functions that access a store's target: the positions of the target and of the lock.
_ACCESSES = {"load_store_chunk": (1, 4), "load_chunk": (0, 2)}
#: The arrays of these packages refer to external storage, so a copy writes to the same place.
_STORAGE_PACKAGES = frozenset({"zarr", "tiledb"})


def split_stores(tasks: Mapping[Hashable, Any]) -> tuple[dict[Hashable, Any], set[Hashable]]:
    """Returns an equivalent graph, and the keys of its tasks that must run in the program."""
    top = _Scope(tasks)
    splitter = _Splitter(dict(tasks))
    for key, task in tasks.items():
        if top.has_local_store(task):
            splitter.tasks[key] = Alias(key, splitter.add(top, key, task))
    return splitter.tasks, splitter.local_keys


def has_local_store(task: Any, inputs: Mapping[Hashable, Any]) -> bool:
    """Whether a task with these input values has a store that must run in the program."""
    return _Scope({key: DataNode(key, value) for key, value in inputs.items()}).has_local_store(task)


class _Scope:
    """The keys of a graph, or of the subgraph of a fused task."""

    def __init__(self, nodes: Mapping[Hashable, Any], parent: _Scope | None = None) -> None:
        self.nodes = nodes
        self.parent = parent
        #: A subgraph's parameters. Their values are expressions in the parent's scope.
        self.arguments: dict[Hashable, Any] = {}
        #: The keys in the new graph of the nodes that have been moved there.
        self.moved: dict[Hashable, Hashable] = {}

    def enter(self, fused: Any) -> _Scope:
        nodes, _output, parameters, *arguments = fused.args
        scope = _Scope(nodes, self)
        scope.arguments = dict(zip(parameters, arguments))
        return scope

    def has_local_store(self, node: Any) -> bool:
        if not isinstance(node, Task):
            return False
        if node.func is _execute_subgraph:
            inner = self.enter(node)
            return any(map(inner.has_local_store, inner.nodes.values()))
        # The function may be any callable, with any attributes.
        if type(node.func) is not type(_execute_subgraph) or node.func.__name__ not in _ACCESSES:
            return False
        if not str(node.func.__module__).startswith("dask.array"):
            return False
        target_at, lock_at = _ACCESSES[node.func.__name__]
        lock = node.args[lock_at] if lock_at < len(node.args) else node.kwargs.get("lock")
        return bool(self._constant(lock)) or not _is_external_storage(self._constant(node.args[target_at]))

    def _constant(self, expression: Any) -> Any:
        """The value of an expression, or its task if it has to be computed."""
        if isinstance(expression, DataNode):
            return expression.value
        key = _referenced_key(expression)
        if self.parent is not None and key in self.arguments:
            return self.parent._constant(self.arguments[key])
        return self._constant(self.nodes[key]) if key in self.nodes else expression


class _Splitter:
    """Moves stores out of fused tasks, and keeps the other nodes of those tasks fused."""

    def __init__(self, tasks: dict[Hashable, Any]) -> None:
        self.tasks = tasks
        self.local_keys: set[Hashable] = set()
        self._token = uuid.uuid4().hex
        self._numbers = itertools.count()

    def add(self, scope: _Scope, key: Hashable, node: Any) -> Hashable:
        """Adds an expression of a scope to the graph. Returns its key there."""
        if (target := _referenced_key(node)) is not None:
            return self._move(scope, target)
        is_local = scope.has_local_store(node)
        if is_local and node.func is _execute_subgraph:
            return self._move(scope.enter(node), node.args[1])
        new_key = key_split(key), self._token, next(self._numbers)
        if isinstance(node, DataNode) or not isinstance(node, GraphNode):
            self.tasks[new_key] = DataNode(new_key, node.value if isinstance(node, DataNode) else node)
            return new_key
        members, inputs = {new_key: node}, list(node.dependencies)
        if is_local:
            self.local_keys.add(new_key)
        else:
            inputs = _absorb_dependencies(scope, members, inputs)
        references = [TaskRef(self._move(scope, dependency)) for dependency in inputs]
        self.tasks[new_key] = Task(new_key, _execute_subgraph, members, new_key, tuple(inputs), *references)
        return new_key

    def _move(self, scope: _Scope, key: Hashable) -> Hashable:
        if scope.parent is None:
            return key
        if key not in scope.moved:
            if key in scope.arguments:
                scope.moved[key] = self.add(scope.parent, key, scope.arguments[key])
            else:
                scope.moved[key] = self.add(scope, key, scope.nodes[key])
        return scope.moved[key]


def _absorb_dependencies(scope: _Scope, members: dict[Any, Any], waiting: list[Hashable]) -> list[Hashable]:
    """Adds the nodes of a subgraph that its members need, up to its stores. Returns the keys that remain inputs."""
    inputs: dict[Hashable, None] = {}
    while waiting:
        key = waiting.pop()
        if key in members:
            continue
        if isinstance(scope.arguments.get(key), DataNode):
            members[key] = scope.arguments[key]
        elif scope.parent is None or key in scope.arguments or scope.has_local_store(scope.nodes[key]):
            inputs[key] = None
        else:
            members[key] = scope.nodes[key]
            waiting += members[key].dependencies
    return list(inputs)


def _referenced_key(expression: Any) -> Any:
    if isinstance(expression, Alias):
        return expression.target
    return expression.key if isinstance(expression, TaskRef) else None


def _is_external_storage(target: Any) -> bool:
    if type(target).__module__.partition(".")[0] not in _STORAGE_PACKAGES:
        return False
    # Zarr 2 wraps a dict in a KVStore.
    store_name = type(getattr(target, "store", None)).__name__
    return "Memory" not in store_name and store_name != "KVStore"
