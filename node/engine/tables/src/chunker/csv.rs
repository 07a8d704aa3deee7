//! Finds cuts in CSV files.

use super::limits::CutLimits;
use super::scan::{BoundaryRule, BoundaryScan, FindCut};
use crate::csv::{HEAD_BYTES, separator};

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
