"""What a notebook shows, from a real kernel."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError

SLOW = "SELECT count(*) AS n FROM generate_series(1, 15000) a JOIN generate_series(1, 15000) b ON a.value < b.value"


def _run(folder: Path, *cells: str) -> Any:
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells])
    client = NotebookClient(notebook, timeout=120, kernel_name="python3", resources={"metadata": {"path": str(folder)}})
    return client.execute()


def test_an_answer_is_a_table_on_the_page(folder: Path) -> None:
    notebook = _run(folder, "import shoal", "shoal.sql(\"SELECT 'Oslo' AS city, 7 AS n\")")
    shown = notebook.cells[1].outputs[0]["data"]
    assert "<td" in shown["text/html"] and "Oslo" in shown["text/html"]
    assert "│ Oslo │ 7 │" in shown["text/plain"]


def test_a_long_query_has_a_bar_that_goes_once_rows_come(folder: Path) -> None:
    show_at_once = "import shoal, shoal._transport.progress\nshoal._transport.progress.SHOWN_AFTER_SECONDS = 0.0"
    notebook = _run(folder, show_at_once, f"answer = shoal.sql('{SLOW}')\nanswer.rows()")
    bar, rows = notebook.cells[1].outputs
    assert bar["data"]["text/html"] == ""
    assert rows["data"]["text/plain"] == "[(112492500,)]"


def test_an_error_is_short_and_names_the_place(folder: Path) -> None:
    with pytest.raises(CellExecutionError) as caught:
        _run(folder, "import shoal\nshoal.sql('SELECT 1 AS a, nothing')")
    assert "^" in str(caught.value) and "nothing" in str(caught.value)
    assert "_session.py" not in str(caught.value)
