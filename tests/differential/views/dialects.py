"""One text for both engines. Where they differ, it has both spellings: «Shoal's¦DuckDB's»."""

import re

CHOICE = re.compile("«([^¦]*)¦([^»]*)»")


def either(ours: str, theirs: str) -> str:
    return f"«{for_shoal(ours)}¦{for_duckdb(theirs)}»"


def only_duckdb(text: str) -> str:
    return either("", text)


def for_shoal(text: str) -> str:
    return CHOICE.sub(r"\1", text)


def for_duckdb(text: str) -> str:
    return CHOICE.sub(r"\2", text)


def seconds(count: int) -> str:
    return f"INTERVAL '{count} seconds'"


def shifted(time: str, count: int) -> str:
    return f"{time} {'-' if count < 0 else '+'} {seconds(abs(count))}" if count else time
