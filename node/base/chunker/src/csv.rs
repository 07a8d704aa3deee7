//! Finds cuts in CSV files.

use super::limits::CutLimits;
use super::scan::{BoundaryRule, BoundaryScan, FindCut};
use shoal_text::csv::delimiter::{HEAD_BYTES, separator};

/// Finds cuts in a CSV file, after sniffing the delimiter from its first bytes.
pub(super) struct CsvScan {
    name: String,
    limits: CutLimits,
    scan: Option<BoundaryScan>,
}

impl CsvScan {
    pub(super) fn new(name: &str, limits: CutLimits) -> Self {
        Self { name: name.to_owned(), limits, scan: None }
    }
}

impl FindCut for CsvScan {
    fn cut(&mut self, bytes: &[u8], at_end: bool) -> Option<usize> {
        if self.scan.is_none() && (at_end || bytes.len() >= HEAD_BYTES) {
            let rule = BoundaryRule::Csv { delimiter: separator(&self.name, bytes, at_end) };
            self.scan = Some(BoundaryScan::new(rule, self.limits));
        }
        self.scan.as_mut()?.cut(bytes, at_end)
    }

    fn restart(&mut self, at: usize) {
        if let Some(scan) = &mut self.scan {
            scan.restart(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::scan::ends_record;
    use shoal_text::csv::Quotes;

    proptest! {
        #[test]
        fn the_last_boundary_of_a_text_in_pieces_is_that_of_the_whole(text in "(\u{feff})?[a,\"\r\n]{0,40}", piece in 1usize..9) {
            let text = text.as_bytes();
            let mut quotes = Quotes::new(b',');
            let ends = text.chunks(piece).enumerate().filter_map(|(at, bytes)| Some(at * piece + quotes.advance(bytes)?));
            let end = ends.fold(0, usize::max);
            let rule = BoundaryRule::Csv { delimiter: b',' };
            let last = (0..=text.len()).rev().find(|to| *to == 0 || text[to - 1] == b'\n' && ends_record(rule, &text[..*to]));
            prop_assert_eq!(Some(end), last);
        }
    }
}
