"""Finds the paths in a statement of Spark SQL."""

from __future__ import annotations

import re
from collections.abc import Callable

_TOKEN = re.compile(r"""(?s)--[^\n]*|/\*.*?\*/|'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|`(?:[^`]|``)*`|\w+|\S""")
_FORMATS = {"parquet", "csv", "json", "orc", "text", "avro", "delta", "binaryfile"}
_BEFORE_TABLE = {
    *("from", "join", "into", "table", "update", "using", "overwrite", "exists", "clone", "like", "delta", "in"),
    *("vacuum", "optimize", "restore", "history", "detail", "describe", "desc", "extended", "formatted"),
    *("tblproperties", "partitions"),
}
_BEFORE_QUOTED_TABLE = (["vacuum"], ["optimize"], ["restore"], ["restore", "table"])
_DESCRIPTIONS = (["history"], ["detail"])
_VERBS_WITH_LOCATIONS = {"create", "replace", "alter", "insert", "load"}
_PATH_OPTIONS = {"path", "basepath"}


def with_paths(text: str, move: Callable[[str], str]) -> str:
    tokens = [it for it in _TOKEN.finditer(text) if not it[0].startswith(("--", "/*"))]
    words, pieces, copied = [it[0].lower() for it in tokens], [], 0
    #: The word before each open parenthesis.
    enclosing: list[str] = []
    for at, token in enumerate(tokens):
        if token[0] == "(":
            enclosing.append(words[at - 1] if at else "")
        elif token[0] == ")":
            del enclosing[-1:]
        elif len(token[0]) > 2 and _is_path(words, at, enclosing):
            pieces += [text[copied : token.start() + 1], move(token[0][1:-1])]
            copied = token.end() - 1
    return "".join(pieces) + text[copied:]


def _is_path(words: list[str], at: int, enclosing: list[str]) -> bool:
    third, second, last = ["", "", "", *words[max(at - 3, 0) : at]][-3:]
    if words[at][0] == "`":
        # A table of a query may be called json or delta, and have a column in backticks.
        is_table = third in _BEFORE_TABLE or "/" in words[at]
        return last == "." and second.strip("`") in _FORMATS and is_table
    if words[at][0] not in "'\"":
        return False
    if at <= 2 and (words[:at] in _BEFORE_QUOTED_TABLE or words[1:at] in _DESCRIPTIONS):
        return True
    if words[0] not in _VERBS_WITH_LOCATIONS:
        return False
    if enclosing == ["options"]:
        return (second if last == "=" else last).strip("'\"`") in _PATH_OPTIONS
    return not enclosing and last in ("location", "directory", "inpath")
