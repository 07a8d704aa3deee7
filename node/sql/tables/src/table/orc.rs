//! Opens ORC tables. Each stripe is a split.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::stats::Precision;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_orc::{MAGIC, OrcFile, Stripe};
use shoal_types::{Error, Format, Result};

use super::group::Split;
use super::parquet::shared_fields::shared_fields;
use super::records::bad;
use super::supertype::unite_schemas;
use super::{ComputedColumns, OpenTable, TableSnapshot, blocks, format_of, hive_transactions};
use crate::scan::{RecordFormat, orc_tail};
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// Tails read at the same time.
const TAILS_AT_ONCE: usize = 16;

pub(super) fn is_named(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, ending)| ending.eq_ignore_ascii_case("orc"))
}

/// Whether a table is ORC, by the names of its files or else by the first bytes of the first. Hive's have no ending.
pub(super) async fn is_orc(table: &TableSnapshot, store: &SnapshotStore) -> Result<bool> {
    let named = table.snapshots.iter().find(|file| is_named(&file.name) && format_of(file) == Format::Bytes);
    let other = table.snapshots.iter().find(|file| format_of(file) != Format::Bytes);
    match (named, other, table.snapshots.iter().find(|file| file.bytes >= MAGIC.len() as u64)) {
        (Some(one), Some(other), _) => Err(Error::invalid(
            format!("{} is orc, and {} is {}: no table of both", one.name, other.name, format_of(other).as_str()),
            "name those of one format, as in 'b/*.orc'",
        )),
        (None, None, Some(first)) => Ok(store.read(first, 0..MAGIC.len() as u64).await? == MAGIC),
        (named, ..) => Ok(named.is_some()),
    }
}

pub(super) async fn open(table: &TableSnapshot, has_instants: bool, store: &Arc<SnapshotStore>) -> Result<OpenTable> {
    let tail = |(file, snapshot): (usize, FileSnapshot)| async move {
        orc_tail(store, &snapshot, has_instants).await.map(|tail| (file, tail))
    };
    // Hive leaves a file without bytes, or without columns, for a bucket without rows.
    let files: Vec<_> = table.snapshots.iter().cloned().enumerate().filter(|(_, file)| file.bytes > 0).collect();
    let mut tails = stream::iter(files).map(tail).buffered(table.files_at_once(TAILS_AT_ONCE));
    let (mut schemas, mut splits, mut rows) = (Vec::<(&str, Schema)>::new(), Vec::new(), 0);
    while let Some((file, OrcFile { schema, stripes, .. })) = tails.try_next().await? {
        let snapshot = &table.snapshots[file];
        hive_transactions::check_columns(table, &snapshot.name, &schema)?;
        let schema = blocks::columns(&schema).map_err(|error| bad(snapshot, error.to_string(), ""))?;
        if !schema.fields().is_empty() && schemas.last().is_none_or(|(_, last)| *last != schema) {
            schemas.push((&snapshot.name, schema));
        }
        splits.extend(stripes.iter().map(|stripe: &Stripe| Split {
            file,
            start: stripe.start,
            end: stripe.footer.end,
        }));
        rows += stripes.iter().map(|stripe| stripe.rows as usize).sum::<usize>();
    }
    let Some((_, first)) = schemas.first().cloned() else {
        return Err(Error::invalid("the ORC files are empty, and do not say their columns", "name a file with rows"));
    };
    let told = &table.reference.options;
    // The front end for Spark matches both kinds of files with a schema that it is given.
    if !told.is_as_in_spark || told.has_columns_of_first {
        check_named_alike(&schemas)?;
    }
    for (_, schema) in schemas.iter_mut().filter(|_| told.has_columns_of_first) {
        *schema = Schema::new(shared_fields(schema.fields(), first.fields(), told.is_case_sensitive));
    }
    let schema = unite_schemas(schemas.iter().map(|(name, schema)| (*name, schema)))?;
    let computed = ComputedColumns::of_files(&schema, schemas.iter().map(|(_, schema)| schema));
    let mut open = blocks::table_of(table, RecordFormat::Orc { has_instants }, Arc::new(schema), splits, computed);
    open.statistics.num_rows = Precision::Inexact(rows);
    Ok(open)
}

/// Hive 1 stores no names of columns. Matched by name with later files, its rows would be all NULL.
fn check_named_alike(schemas: &[(&str, Schema)]) -> Result<()> {
    let is_nameless = |(_, schema): &&(&str, Schema)| schema.field(0).name() == "_col0";
    match (schemas.iter().find(is_nameless), schemas.iter().find(|file| !is_nameless(file))) {
        (Some((old, _)), Some((new, _))) => Err(Error::invalid(
            format!("{new} names its columns, and {old} only numbers them (_col0, …): no table of both"),
            "query them apart and put these together with UNION ALL, or give spark.read the table's schema",
        )),
        _ => Ok(()),
    }
}
