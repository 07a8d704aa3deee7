//! Ranges of cells, such as `B2:D100`.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// A rectangle of cells. Rows and columns count from 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CellRange {
    pub rows: RangeInclusive<u32>,
    pub columns: RangeInclusive<u32>,
}

impl CellRange {
    pub(super) const ALL: Self = Self { rows: 0..=u32::MAX, columns: 0..=u32::MAX };

    /// Parses `B2:D100`. What is left out is open: `B2:D`, `B:D`, `2:100`, `B2:`, `B2`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = text.trim().replace('$', "");
        let (start, end) = text.split_once(':').unwrap_or((&text, ""));
        let ((top, left), (bottom, right)) = (corner(start)?, corner(end)?);
        let rows = top.unwrap_or(0)..=bottom.unwrap_or(u32::MAX);
        let columns = left.unwrap_or(0)..=right.unwrap_or(u32::MAX);
        (!start.is_empty() && !rows.is_empty() && !columns.is_empty()).then_some(Self { rows, columns })
    }
}

/// Parses the row and the column of `B2`, either of which may be missing.
fn corner(text: &str) -> Option<(Option<u32>, Option<u32>)> {
    let (letters, digits) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
    if letters.len() > 3 {
        return None;
    }
    let column = letters.bytes().fold(0, |column, letter| column * 26 + u32::from(letter.to_ascii_uppercase() - b'@'));
    let row = if digits.is_empty() { None } else { Some(digits.parse::<u32>().ok()?.checked_sub(1)?) };
    Some((row, column.checked_sub(1)))
}

/// Returns the name of a cell, such as `AB7`.
pub(super) fn cell_name(row: u32, column: u32) -> String {
    let (mut name, mut rest) = ((u64::from(row) + 1).to_string(), Some(column));
    while let Some(column) = rest {
        name.insert(0, char::from(b'A' + (column % 26) as u8));
        rest = (column / 26).checked_sub(1);
    }
    name
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_range_goes_right_and_down() {
        assert_eq!(CellRange::parse("$b$2:D"), Some(CellRange { rows: 1..=u32::MAX, columns: 1..=3 }));
        assert_eq!(["", "D1:B2", "A0", "A5:B2", "ABCD1", "Sheet1!A1"].map(CellRange::parse), [const { None }; 6]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_cell_is_found_by_its_name(row in 0u32..1 << 20, column in 0u32..1 << 14) {
            prop_assert_eq!(corner(&cell_name(row, column)), Some((Some(row), Some(column))));
        }
    }
}
