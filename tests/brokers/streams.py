"""Sources, views and sinks in one bucket, as a user of `shoal` sees them."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from harness import Peer, Rows

#: How long a stream may take to show what is expected.
PATIENCE_SECONDS = 90.0


def eventually(look: Callable[[], Any], expected: Any) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while (found := look()) != expected and time.monotonic() < until:
        time.sleep(0.2)
    assert found == expected


def numbers(values: Iterable[int]) -> list[bytes]:
    """Records for a source with the one column `n`."""
    return [json.dumps({"n": n}).encode() for n in values]


@dataclass
class Streams:
    """In statements and names, `@` stands for the bucket."""

    peer: Peer
    bucket: str
    created: list[tuple[str, str]] = field(default_factory=list)

    def named(self, text: str) -> str:
        return text.replace("@/", f"{self.bucket}/")

    def run(self, *args: str, stdin: bytes = b"") -> str:
        return str(self.peer.shoal.run(*map(self.named, args), stdin=stdin))

    def create(self, kind: str, name: str, rest: str) -> None:
        self.run("sql", f"CREATE {kind} '{name}' {rest}")
        self.created.append((kind, name))

    def drop_all(self) -> None:
        while self.created:
            self.run("sql", "DROP {} '{}'".format(*self.created.pop()))

    def append(self, name: str, rows: list[dict[str, Any]]) -> None:
        lines = "".join(json.dumps(row) + "\n" for row in rows)
        self.run("append", "-", name, stdin=lines.encode())

    def rows(self, query: str) -> Rows:
        return self.peer.shoal.rows(self.named(query))

    def error(self, statement: str) -> str:
        return str(self.peer.shoal.error(self.named(statement)))

    def state(self, name: str) -> Any:
        return json.loads(self.run("stat", name, "--json"))

    def shows(self, query: str, expected: Rows) -> None:
        eventually(lambda: self.rows(query), expected)

    def holds(self, name: str, values: Iterable[int]) -> None:
        """Waits until the column `n` has each of these values once, and no other."""
        self.shows(f"SELECT n FROM '{name}' ORDER BY n", [(n,) for n in sorted(values)])

    def fails_with(self, name: str, words: str) -> str:
        """Waits until the error of a source or sink has these words, and returns it."""

        def look() -> str:
            error = str(self.state(name)["error"])
            return words if words in error else error

        eventually(look, words)
        return str(self.state(name)["error"])

    def recovers(self, name: str) -> None:
        eventually(lambda: self.state(name)["error"], None)
