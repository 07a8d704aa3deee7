"""The cases in which Shoal answers otherwise than both PostgreSQL and DuckDB, each with its reason."""

from __future__ import annotations

from conversion_cases import Case

TEXTS = {"word", "digits", "spelled"}
NUMBERS = {"small", "whole", "big", "price", "fine", "single", "ratio", "7", "8.37", "20260105"}
TIMES = {"opens", "seen", "sent", "pause"}

#: The contexts that make one column of two values.
MERGING = {"CASE THEN", "coalesce", "nullif", "greatest", "list", "UNION", "EXCEPT", "lag"}

COMPARING = {"=", "<", ">=", "IS DISTINCT FROM", "BETWEEN", "IN", "CASE WHEN", "JOIN"}

#: These formats have no moments, and JSON has no times at all.
TIMES_AS_TEXT = {"'kinds/a.csv'": {"sent"}, "'kinds/a.xlsx'": {"sent"}, "'kinds/a.jsonl'": {"born", "seen", "sent"}}


def reason(case: Case, dialect: str, is_refused: bool) -> str | None:
    """Why a case is excepted, if it is. `is_refused` says that both oracles refuse it."""
    operands = set(case.operands)
    has_text = any(name in TEXTS or name.startswith("'") for name in operands)
    if operands & TIMES_AS_TEXT.get(case.source or "", set()) and (is_refused or case.context not in COMPARING):
        return "a time that its file has as text is text, but in comparisons and in order"
    if is_refused:
        if has_text:
            return "a text is read as the value beside it, or makes text of a column, as released"
        if case.context in {"+", "-"} and "born" in operands and operands & {"big", "20260105"}:
            return "days are added as any whole number, since that of a file is a BIGINT"
        if case.context == "+" and operands == {"opens"}:
            return "two times of day add up to an interval, as released"
        return None
    may_be_text = operands & TEXTS or "raw" in operands or not operands & {"'7'", "'8.37'"}
    if has_text and may_be_text and operands & (NUMBERS | {"raw"}) and case.context in MERGING:
        return "a column of text or a word in one column with numbers or bytes makes text of them, as released"
    if has_text and case.context == "INSERT" and case.source in TIMES_AS_TEXT:
        return "a value of CSV or JSON is stored in a VARCHAR as it was written"
    if "single" in operands or "8.37" in operands and dialect == "shoal" and case.context == "%":
        return "a REAL, and a literal with a point, keep their released types"
    if dialect == "shoal" and operands & TIMES and (case.context == "||" or case.context == "INSERT" and has_text):
        return "a time as text has its released spelling"
    return None
