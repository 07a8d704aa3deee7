"""Tells the statements that only read, and so may be sent twice, from those that write or need a session."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import groupby, islice

_QUERIES = {"SELECT", "FROM", "VALUES"}
_READING = {*_QUERIES, "TABLE", "PIVOT", "UNPIVOT", "DESCRIBE", "DESC", "SHOW", "SUMMARIZE", "EXPLAIN"}
#: The statements that PostgreSQL allows inside `WITH`.
_WRITING = {"INSERT", "UPDATE", "DELETE", "MERGE"}

_OF_SESSION = re.compile(
    r"(BEGIN|START|COMMIT|END|ROLLBACK|ABORT|SAVEPOINT|RELEASE|SET|RESET|USE|DISCARD"
    r"|(CREATE( OR REPLACE)?|DROP)( LOCAL| GLOBAL)? (TEMP|TEMPORARY|MACRO|FUNCTION))\b"
)
_ENDING = re.compile(r"(?:(COMMIT|END)|ROLLBACK|ABORT)( WORK| TRANSACTION)?( AND NO CHAIN)?( ;)*")

_TOKEN = re.compile(
    r"""[eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | `[^`]*` | --[^\n]* | /\*
        | \$(?P<tag>\w*)\$.*?\$(?P=tag)\$ | \w+ | \S""",
    re.DOTALL | re.VERBOSE,
)
_COMMENT_MARK = re.compile(r"/\*|\*/")


def only_reads(query: str) -> bool:
    """Whether a statement is known to only read."""
    return _first_keyword(query) in _READING


def is_plain_query(query: str) -> bool:
    """Whether a statement is a query that can give its rows to `INSERT` or `CREATE TABLE … AS`."""
    return _first_keyword(query) in _QUERIES


def needs_session(query: str) -> bool:
    """Whether a statement may change its session."""
    return "set_config" in query.lower() or bool(_OF_SESSION.match(" ".join(islice(_tokens(query), 5))))


def ending_of(query: str) -> str | None:
    """``COMMIT`` or ``ROLLBACK``, if a statement ends its transaction."""
    found = _ENDING.fullmatch(" ".join(islice(_tokens(query), 8)))
    return None if found is None else "COMMIT" if found[1] else "ROLLBACK"


def statements_of(script: str) -> list[str]:
    """The statements between the semicolons of a text."""
    runs = (list(run) for is_end, run in groupby(_matches(script), lambda token: token[0] == ";") if not is_end)
    return [script[run[0].start() : run[-1].end()] for run in runs]


def _first_keyword(query: str) -> str:
    """The first keyword after comments and a `WITH` clause."""
    tokens = _tokens(query)
    first = next(tokens, "")
    while first in ("(", "WITH"):
        first = next(tokens, "") if first == "(" else _after_named_queries(tokens)
    return first


def _after_named_queries(tokens: Iterator[str]) -> str:
    """The token behind `name [(columns)] AS (query), …`; none if one of the queries writes."""
    depth, before = 0, ""
    for token in tokens:
        if before == "(" and token in _WRITING:
            break
        if before == ")" and depth == 0 and token not in (",", "AS"):
            return token
        depth += (token == "(") - (token == ")")
        before = token
    return ""


def _tokens(query: str) -> Iterator[str]:
    """The tokens in capitals, without comments."""
    return (token[0].upper() for token in _matches(query))


def _matches(query: str) -> Iterator[re.Match[str]]:
    at = 0
    while token := _TOKEN.search(query, at):
        at = token.end()
        if token[0] == "/*":
            at = _end_of_comment(query, at)
        elif not token[0].startswith("--"):
            yield token


def _end_of_comment(query: str, at: int) -> int:
    """Comments nest."""
    depth = 1
    for mark in _COMMENT_MARK.finditer(query, at):
        depth += 1 if mark[0] == "/*" else -1
        if not depth:
            return mark.end()
    return len(query)
