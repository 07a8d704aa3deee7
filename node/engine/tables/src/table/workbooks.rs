//! Opens a table of workbooks: one sheet of each, read by one task.

use std::sync::Arc;

use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use shoal_types::Result;

use super::group::Split;
use super::records::unknown_as_text;
use super::types::merge;
use super::{ComputedColumns, Guesses, OpenTable, PathColumns, ScanFormat, TableSnapshot};
use crate::csv::Dialect;
use crate::scan::{Compression, Encoding, Reader, ScanFile};
use crate::snapshot::SnapshotStore;
use crate::spelling::merge_evidence;
use crate::workbook::{Survey, survey};

pub(super) async fn open(table: &TableSnapshot, store: &Arc<SnapshotStore>) -> Result<OpenTable> {
    // One after the other, since each is held in memory.
    let mut surveys = Vec::with_capacity(table.snapshots.len());
    for snapshot in &table.snapshots {
        surveys.push(survey(store, snapshot, &table.reference.options).await?);
    }
    let schema = Arc::new(unknown_as_text(&merge(surveys.iter().map(|survey| ("", &survey.schema)), true)?));
    let mut statistics = Statistics::new_unknown(&schema);
    statistics.num_rows = Precision::Inexact(surveys.iter().map(|survey| survey.rows).sum());
    let computed = ComputedColumns::of_files(&schema, surveys.iter().map(|survey| &survey.schema));
    let (mut guesses, mut files, mut splits) = (Guesses { computed, ..Guesses::default() }, Vec::new(), Vec::new());
    for (snapshot, Survey { region, spelled, text_fallbacks, .. }) in table.snapshots.iter().zip(surveys) {
        merge_evidence(&mut guesses.spelled, spelled);
        guesses.text_fallbacks.extend(text_fallbacks);
        splits.push(Split { file: files.len(), start: 0, end: snapshot.bytes });
        files.push(ScanFile {
            key: snapshot.key.clone(),
            columns: Vec::new(),
            dialect: Dialect::new(b','),
            compression: Compression::None,
            encoding: Encoding::Utf8,
            path_values: Vec::new(),
            region: Some(region),
        });
    }
    guesses.keep_spelled_texts(&schema, &table.reference.options);
    let scan_format = ScanFormat::Records { reader: Reader::Workbook, files };
    let (snapshots, paths) = (table.snapshots.clone(), PathColumns::default());
    Ok(OpenTable { schema, statistics, scan_format, snapshots, splits, guesses, paths })
}
