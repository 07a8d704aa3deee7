//! Chooses the reader of a table, and lets it find the schema, statistics and splits.

use std::sync::Arc;

use datafusion::execution::cache::cache_manager::FileMetadataCache;
use shoal_arrow::table_kind::TableKind;
use shoal_types::{Error, Format, Result};

use super::{
    OpenTable, ScanFormat, TableSnapshot, blocks, delta, format_of, hive_transactions, orc, parquet, records, workbooks,
};
use crate::scan::{RecordFormat, RejectOutput};
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::workbook;

/// Determines a table's schema, statistics and splits.
pub async fn open_table(
    table: &TableSnapshot,
    store: &Arc<SnapshotStore>,
    footers: &Arc<FileMetadataCache>,
    split_bytes: u64,
) -> Result<OpenTable> {
    if let Some(log) = &table.delta {
        return delta::open(table, log, footers);
    }
    hive_transactions::check_folders(table)?;
    let as_orc = RecordFormat::Orc { has_instants: table.reference.options.is_as_in_spark };
    let reader = match table.reference.kind {
        TableKind::Parquet => return parquet::open(table, store, footers).await,
        TableKind::Avro => RecordFormat::Avro,
        TableKind::Csv => RecordFormat::Csv,
        TableKind::Json => RecordFormat::Json,
        TableKind::Text => {
            table.reference.options.records.map_or(RecordFormat::Lines { with_file: false }, RecordFormat::Records)
        }
        TableKind::Lines => RecordFormat::Lines { with_file: true },
        TableKind::Words => RecordFormat::Words,
        TableKind::Workbook => RecordFormat::Workbook,
        TableKind::Orc => as_orc,
        TableKind::Columns => RecordFormat::Columns,
        TableKind::ByName if orc::is_orc(table, store).await? => as_orc,
        TableKind::ByName if has_workbooks(table, store).await? => RecordFormat::Workbook,
        TableKind::ByName => match common_format(table)? {
            (_, Format::Parquet) => return parquet::open(table, store, footers).await,
            (_, Format::Csv) => RecordFormat::Csv,
            (_, Format::Json) => RecordFormat::Json,
            (_, Format::Text) => RecordFormat::Lines { with_file: false },
            (_, Format::Avro) => RecordFormat::Avro,
            (_, Format::Arrow) => RecordFormat::Arrow,
            (snapshot, Format::Bytes | Format::Gzip | Format::Zstd | Format::Bzip2) => {
                return Err(Error::invalid(
                    format!("{} has no format that can be queried", snapshot.name),
                    "say how to read it: read_parquet('…'), read_csv('…'), read_json('…') or read_text('…')",
                ));
            }
        },
    };
    let open = match reader {
        RecordFormat::Avro | RecordFormat::Arrow | RecordFormat::Columns => blocks::open(table, reader, store).await?,
        RecordFormat::Orc { has_instants } => orc::open(table, has_instants, store).await?,
        RecordFormat::Workbook => workbooks::open(table, store).await?,
        _ => records::open(table, reader, store, split_bytes).await?,
    };
    if table.reference.options.lists_rejects {
        return open.rejects(RejectOutput::Records, |_| true);
    }
    let in_files: Vec<Vec<String>> = match &open.scan_format {
        ScanFormat::Records { reader: RecordFormat::Csv, files } => {
            files.iter().map(|file| file.columns.clone()).collect()
        }
        ScanFormat::Records {
            reader:
                RecordFormat::Json
                | RecordFormat::Avro
                | RecordFormat::Arrow
                | RecordFormat::Workbook
                | RecordFormat::Orc { .. },
            ..
        } => {
            vec![open.schema.fields().iter().map(|field| field.name().clone()).collect()]
        }
        ScanFormat::Records { reader: RecordFormat::Records(_), .. } => vec![Vec::new()],
        // The functions for lines and words have fixed columns.
        _ => return Ok(open),
    };
    Ok(open.with_paths(table, |name| in_files.iter().all(|file| file.iter().any(|its| its == name))))
}

/// Whether a table is one of workbooks, by the names of its files or else by the first bytes of the first.
async fn has_workbooks(table: &TableSnapshot, store: &SnapshotStore) -> Result<bool> {
    let is_workbook = |file: &&FileSnapshot| workbook::is_named(&file.name) && format_of(file) == Format::Bytes;
    let other = table.snapshots.iter().find(|file| format_of(file) != Format::Bytes);
    match (table.snapshots.iter().find(is_workbook), other, table.snapshots.first()) {
        (Some(one), Some(other), _) => Err(Error::invalid(
            format!(
                "{} is a workbook, and {} is {}: no table of both",
                one.name,
                other.name,
                format_of(other).as_str()
            ),
            "name those of one format, as in 'b/*.xlsx'",
        )),
        (None, None, Some(first)) => Ok(workbook::has_magic(&store.read(first, 0..first.bytes.min(4)).await?)),
        (one, ..) => Ok(one.is_some()),
    }
}

/// Returns a table's format and the first file that has it. Files of unknown format, such as `a.log.1` or parts without
/// an extension, are read like the others.
fn common_format(table: &TableSnapshot) -> Result<(&FileSnapshot, Format)> {
    let first = table.snapshots.first().ok_or_else(|| Error::bug("a table of no files"))?;
    let mut known = table
        .snapshots
        .iter()
        .map(|snapshot| (snapshot, format_of(snapshot)))
        .filter(|(_, format)| *format != Format::Bytes);
    let Some((snapshot, format)) = known.next() else { return Ok((first, Format::Bytes)) };
    match known.find(|(_, other)| *other != format) {
        None => Ok((snapshot, format)),
        Some((other, its)) => Err(Error::invalid(
            format!(
                "{} is {}, and {} is {}: no table of both",
                snapshot.name,
                format.as_str(),
                other.name,
                its.as_str()
            ),
            "name those of one format, as in 'b/*.csv', or say how to read them all: read_csv('…'), lines('…')",
        )),
    }
}
