//! Recognises a title above a sheet's header, which would otherwise be read as the header and rows.

use super::cell::Cell;
use super::range::cell_name;
use super::sheet::{Row, WorkbookFault};
use crate::csv::shorten_value;

/// The header is looked for in this many rows with values.
pub(super) const TOP_ROWS: usize = 50;

/// Fails if the first rows of a sheet, each with its number, begin with a title.
pub(super) fn reject_title(top: &[(u32, Row)]) -> Result<(), WorkbookFault> {
    let Some((_, Cell::Text(title))) = top.first().and_then(|(_, row)| row.first()) else { return Ok(()) };
    let header = header_below_lines(top, title).or_else(|| header_below_one_cell(top));
    let Some((at, [(left, _), ..])) = header.map(|(at, row)| (at, &row[..])) else { return Ok(()) };
    Err(WorkbookFault::new(
        format!(
            "it begins with '{}', which looks like a title above the row that names the columns",
            shorten_value(title)
        ),
        format!(
            "say where the table begins: read_xlsx('…', range => '{}'); if that is the header: header => true",
            cell_name(*at, *left)
        ),
    ))
}

/// Finds a row of names below narrower lines, each a text, or a label and its value.
fn header_below_lines<'a>(top: &'a [(u32, Row)], title: &str) -> Option<&'a (u32, Row)> {
    let wider_than = |cells: usize| top.iter().position(|(_, row)| row.len() > cells);
    let (above, [header, below @ ..]) = top.split_at(wider_than(2).or_else(|| wider_than(1))?) else { return None };
    let is_name = |(_, cell): &(u32, Cell)| matches!(cell, Cell::Text(_)) || cell.is_year();
    let is_set_apart = above.last()?.0 + 1 < header.0 || title.trim_end().ends_with(':');
    let has_values_below = below.first().is_some_and(|(_, row)| !row.iter().all(is_name));
    let are_lines = above.iter().all(|(_, row)| row.first().is_some_and(is_name));
    (are_lines && header.1.iter().all(is_name) && (is_set_apart || has_values_below)).then_some(header)
}

/// Takes the second row for the header if the first has one cell.
fn header_below_one_cell(top: &[(u32, Row)]) -> Option<&(u32, Row)> {
    let [(_, first), second, ..] = top else { return None };
    let ([(column, _)], [(left, _), _, more @ ..]) = (&first[..], &second.1[..]) else { return None };
    // One name above the second of two columns is the header of a table with an index.
    (column <= left || !more.is_empty()).then_some(second)
}
