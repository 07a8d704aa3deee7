"""Tables for the eye: at the prompt and in a notebook."""

from __future__ import annotations

import html
import shutil
import sys
import unicodedata
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

#: Rows that are shown; of more, the first and the last half.
ROWS_MAX = 20
#: Letters of a cell that are shown, in a terminal and on a page.
CELL_LETTERS_MAX = 60
PAGE_CELL_LETTERS_MAX = 300


def text_table(table: pa.Table, is_whole: bool) -> str:
    """A table drawn with lines, as wide as the terminal."""
    return draw_text(
        table.schema.names, _cells(table, is_whole, CELL_LETTERS_MAX), _right_aligned(table), _count(table, is_whole)
    )


def html_table(table: pa.Table, is_whole: bool) -> str:
    """The same for a notebook."""
    cells = _cells(table, is_whole, PAGE_CELL_LETTERS_MAX)
    return draw_html(table.schema.names, cells, _right_aligned(table), _count(table, is_whole))


def draw_text(names: Sequence[str], rows: Sequence[Sequence[str]], right: Sequence[bool], footer: str) -> str:
    """Rows of text below their names, in columns; those that do not fit are left out, and said to be."""
    cells = [[_one_line(name) for name in names], *[[_one_line(cell) for cell in row] for row in rows]]
    widths = [max(_width(row[at]) for row in cells) for at in range(len(names))]
    room = shutil.get_terminal_size((100, 24)).columns
    shown = len(widths)
    while shown > 1 and sum(widths[:shown]) + 3 * shown + 1 > room:
        shown -= 1
    widths = widths[:shown]

    def line(left: str, middle: str, end: str) -> str:
        return left + middle.join("─" * (width + 2) for width in widths) + end

    def row_text(row: Sequence[str]) -> str:
        padded = [
            " " * (width - _width(cell)) + cell if is_right else cell + " " * (width - _width(cell))
            for cell, width, is_right in zip(row, widths, right)
        ]
        return "│ " + " │ ".join(padded) + " │"

    body = [row_text(row) for row in cells[1:]]
    if shown < len(names):
        left_out = ", ".join(cells[0][shown:])
        footer += f"; the terminal has no room for the columns {left_out}"
    lines = [line("┌", "┬", "┐"), row_text(cells[0]), line("├", "┼", "┤"), *body, line("└", "┴", "┘"), footer]
    return _printable("\n".join(lines))


def _printable(table: str) -> str:
    """Falls back to ASCII lines if standard output lacks box drawing, as a redirected one does on Windows."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    try:
        table.encode(encoding)
    except UnicodeEncodeError:
        plain = table.translate(str.maketrans("─│┌┬┐├┼┤└┴┘", "-|+++++++++"))
        return plain.encode(encoding, "backslashreplace").decode(encoding)
    return table


def draw_html(names: Sequence[str], rows: Sequence[Sequence[str]], right: Sequence[bool], footer: str) -> str:
    """The same as HTML."""

    def row(cells: Sequence[str], tag: str) -> str:
        styles = [f' style="text-align: {"right" if is_right else "left"}"' for is_right in right]
        return "".join(f"<{tag}{style}>{html.escape(cell)}</{tag}>" for cell, style in zip(cells, styles))

    body = "".join(f"<tr>{row(cells, 'td')}</tr>" for cells in rows)
    head = f"<thead><tr>{row(names, 'th')}</tr></thead>"
    return f"<div><table>{head}<tbody>{body}</tbody></table><small>{html.escape(footer)}</small></div>"


def _count(table: pa.Table, is_whole: bool) -> str:
    if not is_whole:
        return f"the first of more than {table.num_rows:,} rows"
    return f"{table.num_rows:,} row" + ("" if table.num_rows == 1 else "s")


def _cells(table: pa.Table, is_whole: bool, letters_max: int) -> list[list[str]]:
    if table.num_rows <= ROWS_MAX or not is_whole:
        return _texts(table.slice(0, ROWS_MAX), letters_max)
    half = ROWS_MAX // 2
    first, last = table.slice(0, half), table.slice(table.num_rows - half)
    return [*_texts(first, letters_max), ["…"] * table.num_columns, *_texts(last, letters_max)]


def _texts(table: pa.Table, letters_max: int) -> list[list[str]]:
    columns = [[_text(value, letters_max) for value in column.to_pylist()] for column in table.columns]
    return [list(row) for row in zip(*columns)]


def _text(value: Any, letters_max: int) -> str:
    text = "NULL" if value is None else str(value)
    return text if len(text) <= letters_max else text[: letters_max - 1] + "…"


def _right_aligned(table: pa.Table) -> list[bool]:
    kinds = (pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal)
    return [any(kind(field.type) for kind in kinds) for field in table.schema]


def _one_line(text: str) -> str:
    """A text without what would break the drawing or drive the terminal."""
    return "".join(letter if letter.isprintable() else "␤" if letter == "\n" else "·" for letter in text)


def _width(text: str) -> int:
    """How many places of a terminal a text takes."""
    wide = sum(unicodedata.east_asian_width(letter) in "WF" for letter in text)
    return len(text) + wide - sum(unicodedata.combining(letter) != 0 for letter in text)
