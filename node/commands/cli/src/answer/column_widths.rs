//! Fits a table into the width of a terminal by truncating and omitting columns.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// No column is truncated to fewer characters than this.
const CUT_WIDTH_MIN: usize = 12;

/// Marks omitted text and omitted columns.
const ELLIPSIS: &str = "…";

/// The columns that are shown, with their widths.
pub(super) struct ColumnWidths {
    /// The index and width of each column. `None` stands for the omitted columns in the middle.
    columns: Vec<Option<(usize, usize)>>,
    left_out: usize,
    is_cut: bool,
}

/// The width of a line with columns of these widths, borders included.
fn line_width(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + 3).sum::<usize>() + 1
}

/// Fits the columns into `line` characters. Truncates the widest first, then omits those in the middle.
pub(super) fn fit_columns(widths: &[usize], line: usize) -> ColumnWidths {
    if line_width(widths.iter().copied()) <= line {
        return ColumnWidths::all(widths);
    }
    let widest = widths.iter().copied().max().unwrap_or(0);
    let cut = |most: usize| widths.iter().map(move |width| (*width).min(most));
    let fits = (CUT_WIDTH_MIN..widest).rev().find(|most| line_width(cut(*most)) <= line);
    let most = fits.unwrap_or(CUT_WIDTH_MIN);
    let mut shown: Vec<(usize, usize)> = cut(most).enumerate().collect();
    let mut left_out = 0;
    // Keep both ends: the first column identifies the row, and the last is often the result.
    while fits.is_none() && shown.len() > 2 && line_width(shown.iter().map(|(_, width)| *width).chain([1])) > line {
        shown.remove(shown.len() / 2);
        left_out += 1;
    }
    let mut columns: Vec<Option<(usize, usize)>> = Vec::with_capacity(shown.len() + 1);
    let mut next = 0;
    for (at, width) in shown {
        if at > next {
            columns.push(None);
        }
        columns.push(Some((at, width)));
        next = at + 1;
    }
    ColumnWidths { columns, left_out, is_cut: widest > most }
}

impl ColumnWidths {
    pub(super) fn all(widths: &[usize]) -> Self {
        let columns = widths.iter().copied().enumerate().map(Some).collect();
        Self { columns, left_out: 0, is_cut: false }
    }

    pub(super) fn widths(&self) -> impl Iterator<Item = usize> {
        self.columns.iter().map(|column| column.map_or(1, |(_, width)| width))
    }

    /// Returns the visible cells of a row, each with its column's width.
    pub(super) fn cells(&self, row: &[String]) -> Vec<(String, usize)> {
        let cell = |column: &Option<(usize, usize)>| match column {
            Some((at, width)) => (cut(&row[*at], *width), *width),
            None => (ELLIPSIS.to_owned(), 1),
        };
        self.columns.iter().map(cell).collect()
    }

    /// A note for the user on omitted columns or truncated text.
    pub(super) fn note(&self) -> Option<String> {
        match (self.left_out, self.is_cut) {
            (0, false) => None,
            (0, true) => Some("long texts are cut".into()),
            (1, _) => Some("1 column is left out".into()),
            (several, _) => Some(format!("{several} columns are left out")),
        }
    }
}

/// Truncates each line of `text` to `most` terminal columns.
fn cut(text: &str, most: usize) -> String {
    if text.split('\n').all(|line| line.width() <= most) {
        return text.to_owned();
    }
    let cut_line = |line: &str| {
        if line.width() <= most {
            return line.to_owned();
        }
        let mut room = most.saturating_sub(1);
        let letters = line.chars().take_while(|letter| {
            let width = letter.width().unwrap_or(0);
            let has_room = width <= room;
            room = room.saturating_sub(width);
            has_room
        });
        letters.chain(ELLIPSIS.chars()).collect()
    };
    text.split('\n').map(cut_line).collect::<Vec<String>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_widest_columns_are_cut_and_then_those_in_the_middle_left_out() {
        let widths = |fitted: &ColumnWidths| fitted.widths().collect::<Vec<_>>();
        let narrow = fit_columns(&[3, 100, 20], 60);
        assert_eq!((widths(&narrow), narrow.left_out), (vec![3, 27, 20], 0));
        assert_eq!(widths(&fit_columns(&[3, 4], 80)), [3, 4]);
        let many = fit_columns(&[30; 20], 80);
        assert!(line_width(many.widths()) <= 80 && many.left_out == 15, "{} left out", many.left_out);
        assert_eq!(many.cells(&vec!["y".repeat(30); 20])[0].0, format!("{}…", "y".repeat(11)));
    }

    #[test]
    fn a_text_is_cut_where_a_wide_letter_would_stand_out() {
        assert_eq!(cut("日本語", 4), "日…");
        assert_eq!(cut("ab\nabcdef", 4), "ab\nabc…");
    }
}
