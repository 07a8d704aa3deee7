//! Opens a table of workbooks: one sheet of each, read by one task.

use std::sync::Arc;

use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use shoal_types::Result;

use super::group::Split;
use super::records::unknown_as_text;
use super::types::merge;
use super::{ComputedColumns, OpenTable, PathColumns, ScanFormat, TableSnapshot, TypeGuesses};
use crate::csv::CsvDialect;
use crate::scan::{Compression, Encoding, RecordFormat, ScanFile};
use crate::snapshot::SnapshotStore;
use crate::spelling::TableEvidence;
use crate::workbook::{SheetSummary, summarize};

pub(super) async fn open(table: &TableSnapshot, store: &Arc<SnapshotStore>) -> Result<OpenTable> {
    // One after the other, since each is held in memory.
    let mut summaries = Vec::with_capacity(table.snapshots.len());
    for snapshot in &table.snapshots {
        summaries.push(summarize(store, snapshot, &table.reference.options).await?);
    }
    let schema = Arc::new(unknown_as_text(&merge(summaries.iter().map(|summary| ("", &summary.schema)), true)?));
    let mut statistics = Statistics::new_unknown(&schema);
    statistics.num_rows = Precision::Inexact(summaries.iter().map(|summary| summary.rows).sum());
    let computed = ComputedColumns::of_files(&schema, summaries.iter().map(|summary| &summary.schema));
    let (mut guesses, mut files, mut splits) =
        (TypeGuesses { computed, ..TypeGuesses::default() }, Vec::new(), Vec::new());
    let mut evidence = TableEvidence::default();
    for (snapshot, SheetSummary { region, texts, text_fallbacks, .. }) in table.snapshots.iter().zip(summaries) {
        texts.into_iter().for_each(|(name, found)| evidence.add(vec![name], &snapshot.name, found));
        guesses.text_fallbacks.extend(text_fallbacks);
        splits.push(Split { file: files.len(), start: 0, end: snapshot.bytes });
        files.push(ScanFile {
            key: snapshot.key.clone(),
            columns: Vec::new(),
            dialect: CsvDialect::new(b','),
            compression: Compression::None,
            encoding: Encoding::Utf8,
            path_values: Vec::new(),
            region: Some(region),
        });
    }
    let scan_format = ScanFormat::Records { reader: RecordFormat::Workbook, files };
    let (snapshots, paths) = (table.snapshots.clone(), PathColumns::default());
    let mut open = OpenTable { schema, statistics, scan_format, snapshots, splits, guesses, paths };
    open.infer_text_types(table, evidence);
    Ok(open)
}
