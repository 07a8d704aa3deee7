"""Generates expressions from templates. Each has one right value, which both engines compute exactly."""

import random
import re
from collections.abc import Sequence

from tables import TEXTS, Type, Value

LITERALS = {
    Type.INTEGER: ["0", "1", "2", "3", "7", "15", "200", "(-3)"],
    Type.DECIMAL: [f"CAST({number} AS DECIMAL(9, 2))" for number in ("0", "1.25", "19.95", "-2.1")],
    Type.FLOAT: [f"CAST({number} AS DOUBLE)" for number in ("0", "0.5", "6.125", "-1")],
    Type.TEXT: [f"'{text}'" for text in [*TEXTS, "article/3/of the catalogue"]],
    Type.DATE: [f"DATE '2024-{day}'" for day in ("01-31", "02-29", "03-01", "04-10")],
    Type.BOOLEAN: ["true", "false"],
}

# In a template, {TEXT} is an operand of that type. {T} is an operand and {L} a literal of the template's own type;
# in a condition, that is any one type. {COMPARE} and {NOT} are keywords.
OF_ANY_TYPE = [
    "coalesce({T}, {T})",
    "coalesce({T}, {L})",
    "nullif({T}, {L})",
    "CASE WHEN {BOOLEAN} THEN {T} END",
    "CASE WHEN {BOOLEAN} THEN {T} ELSE {T} END",
    "CASE {INTEGER} WHEN 1 THEN {T} WHEN 2 THEN {L} ELSE {T} END",
]
OF_NUMBERS = ["({T} + {T})", "({T} - {L})", "({T} * 3)", "abs({T})", "(0 - {T})", "least({T}, {T})"]
CONDITIONS = [
    *["({T} {COMPARE} {L})"] * 5,
    *["({T} = {L})"] * 2,
    *["({T} {COMPARE} {T})"] * 2,
    *["({T} IS {NOT}NULL)"] * 2,
    *["({BOOLEAN} OR {BOOLEAN})"] * 3,
    *["({BOOLEAN} AND {BOOLEAN})"] * 2,
    "(NOT {BOOLEAN})",
    "({BOOLEAN} IS {NOT}TRUE)",
    "({T} IS {NOT}DISTINCT FROM {T})",
    "({T} {NOT}BETWEEN {L} AND {T})",
    "({T} {NOT}IN ({L}, {L}, {L}, {L}))",
    "({T} {NOT}IN ({L}, NULL, {T}))",
    "({TEXT} {NOT}LIKE 'p%')",
    "({TEXT} ILIKE '%E_R%')",
]
TEMPLATES = {
    Type.INTEGER: [
        *OF_ANY_TYPE,
        *OF_NUMBERS,
        "({T} % 5)",
        "({T} / 3)",
        "length({TEXT})",
        "month({DATE})",
        "date_diff('day', {DATE}, {DATE})",
        "CAST(floor({FLOAT}) AS BIGINT)",
    ],
    Type.DECIMAL: [*OF_ANY_TYPE, *OF_NUMBERS, "({T} + CAST({INTEGER} AS DECIMAL(18, 0)))"],
    Type.FLOAT: [*OF_ANY_TYPE, *OF_NUMBERS, "floor({T})", "({T} + {INTEGER})"],
    Type.TEXT: [
        *OF_ANY_TYPE,
        "upper({T})",
        "({T} || {T})",
        "left({T}, 9)",
        "replace({T}, 'p', '')",
        "CAST({INTEGER} AS VARCHAR)",
    ],
    Type.DATE: [
        *OF_ANY_TYPE,
        "greatest({T}, {L})",
        "CAST({T} - INTERVAL '1 month' AS DATE)",
        "CAST(date_trunc('week', {T}) AS DATE)",
    ],
    Type.BOOLEAN: CONDITIONS,
}

COUNTS = ["count(*)", "count({ANY})"]
EXTREMES = ["min({T})", "max({T})"]
AGGREGATES = {
    Type.INTEGER: [*COUNTS, *EXTREMES, "CAST(sum({T}) AS BIGINT)"],
    Type.DECIMAL: [*EXTREMES, "sum({T})"],
    # The last bit of an average is not specified, so it is rounded at a point where no average lies.
    Type.FLOAT: [
        *EXTREMES,
        "sum({T})",
        *(f"floor(avg({{{of}}}) * 16 + 0.01373)" for of in ("T", "INTEGER", "DECIMAL")),
    ],
    Type.TEXT: EXTREMES,
    Type.DATE: EXTREMES,
    Type.BOOLEAN: ["bool_and({T})", "bool_or({T})"],
}
COMPARISONS = ["=", "<>", "<", "<=", ">", ">="]


class Expressions:
    """Generates expressions over some columns."""

    def __init__(self, dice: random.Random, columns: Sequence[Value]) -> None:
        self.dice, self.columns = dice, columns

    def column(self, type: Type | None = None) -> Value:
        """Picks a column, or a literal if there is none of this type."""
        fitting = [column for column in self.columns if type in (None, column.type)]
        if fitting:
            return self.dice.choice(fitting)
        type = type or Type.INTEGER
        return Value(f"CAST({self.dice.choice(LITERALS[type])} AS {type.value})", type)

    def value(self, type: Type | None = None, depth: int = 2) -> Value:
        column = self.column(type)
        if depth == 0 or self.dice.random() < (0.2 if type is Type.BOOLEAN else 0.75):
            return column
        return Value(self.fill(self.dice.choice(TEMPLATES[column.type]), column.type, depth - 1), column.type, 2)

    def condition(self) -> str:
        return self.value(Type.BOOLEAN).sql

    def aggregate(self, type: Type | None = None, over: str = "") -> Value:
        """Generates an aggregate function, or with ``over`` a window function."""
        type = type or self.column().type
        template = self.dice.choice(AGGREGATES[type])
        if not over and self.dice.random() < 0.15:
            template = re.sub(r"\b(count|sum)\((?=\{)", r"\1(DISTINCT ", template)
        clauses = " FILTER (WHERE {BOOLEAN})" * (self.dice.random() < (0.03 if over else 0.15)) + over
        # The first parenthesis to close is the aggregate's.
        return Value(self.fill(template.replace(")", ")" + clauses, 1), type, 1), type, 2)

    def fill(self, template: str, type: Type, depth: int) -> str:
        own = self.column().type if template in CONDITIONS else type

        def operand(placeholder: re.Match[str]) -> str:
            name = placeholder[1]
            keywords = {"COMPARE": COMPARISONS, "NOT": ["", "NOT "], "L": LITERALS[own]}
            if name in keywords:
                return self.dice.choice(keywords[name])
            return self.value({"T": own, "ANY": None, **Type.__members__}[name], depth).sql

        return re.sub(r"\{([A-Z]+)\}", operand, template)

    def order(self, values: Sequence[Value]) -> str:
        """Generates sort keys. Each says where NULL goes, since the engines differ in that."""
        directions = [f"{way} NULLS {place}" for way in ("ASC", "DESC") for place in ("FIRST", "LAST")]
        return ", ".join(f"{value.sql} {self.dice.choice(directions)}" for value in values)
