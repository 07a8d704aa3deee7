//! Makes a table of the records that `ignore_errors` skips in another.

use std::sync::Arc;

use datafusion::common::Statistics;
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_types::{Error, Result};

use super::{OpenTable, PathColumns, ScanFormat, Split, TypeGuesses};
use crate::scan::{RejectOutput, RejectScan};
use crate::spelling::as_decoded;

impl OpenTable {
    /// Whether its scans skip the records that do not fit.
    pub(super) fn ignores_errors(&self) -> bool {
        matches!(&self.scan_format, ScanFormat::Records { files, .. } if files.iter().any(|file| file.dialect.drops))
    }

    /// Returns the table of the rejects of the wanted files, or of their counts.
    pub(super) fn rejects(&self, output: RejectOutput, is_wanted: impl Fn(usize) -> bool) -> Result<Self> {
        let ScanFormat::Records { reader, files } = &self.scan_format else {
            return Err(Error::bug("only CSV and JSON have rejects"));
        };
        let in_files: Vec<usize> = (0..self.schema.fields().len() - self.paths.fields.len()).collect();
        let columns = self.schema.project(&in_files).map_err(|error| Error::bug(error.to_string()))?;
        let rejects = RejectScan {
            output,
            columns: encode_schema(&as_decoded(&columns, &self.guesses.scanned_texts)).map_err(planning_error)?,
            told: self.guesses.told.clone(),
            unseen: self.guesses.unseen.clone(),
            texts: self.guesses.scanned_texts.clone(),
        };
        let mut files = files.clone();
        for file in &mut files {
            file.dialect.drops = true;
            file.path_values.clear();
        }
        let mut splits: Vec<Split> = self.splits.iter().filter(|split| is_wanted(split.file)).copied().collect();
        if output == RejectOutput::Records {
            // Only a scan from the start of a file knows the numbers of its lines.
            splits.dedup_by_key(|split| split.file);
            splits.iter_mut().for_each(|split| (split.start, split.end) = (0, self.snapshots[split.file].bytes));
        }
        let schema = Arc::new(output.schema());
        Ok(Self {
            statistics: Statistics::new_unknown(&schema),
            schema,
            scan_format: ScanFormat::Rejects { reader: *reader, files, rejects },
            snapshots: self.snapshots.clone(),
            splits,
            guesses: TypeGuesses::default(),
            paths: PathColumns::default(),
        })
    }
}
