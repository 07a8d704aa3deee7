//! `CREATE TABLE … FROM FILES`: the Parquet files in a folder become a table, and stay as they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::StringArray;
use arrow::datatypes::Schema;
use futures::{StreamExt, TryStreamExt, stream};
use parquet::file::metadata::{FooterTail, ParquetMetaDataReader};
use shoal_delta::{DataFile, Isolation, partition_value};
use shoal_formats::hive::partition_pairs;
use shoal_ports::{StoredFile, TableFile};
use shoal_sql::CreateTable;
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_types::{Error, JobPlan, Result};

use super::create_table::{declared_fields, metadata, name_is_taken};
use super::request::{StatementRequest, rows_in};
use crate::writer::{RowCounts, assign, change_summary};

const FOOTERS_AT_ONCE: usize = 16;

pub(super) async fn plan(request: &StatementRequest<'_>, create: &CreateTable) -> Result<JobPlan> {
    let (catalog, folder) = (request.catalog, &request.name.folder);
    if let Some(entry) = catalog.entry(folder).await? {
        return Err(name_is_taken(request, &entry));
    }
    let has_no_rules = |it: &&shoal_sql::DeclaredColumns| {
        it.checks.is_empty()
            && !it.is_nullable.contains(&false)
            && it.rules.iter().all(|rules| *rules == Default::default())
    };
    let Some(columns) = create.columns.as_ref().filter(has_no_rules).filter(|_| !catalog.is_private(folder)) else {
        let what = "FROM FILES takes only names and types, outside of a transaction";
        return Err(Error::invalid(what, "add lengths, defaults and constraints afterwards, by ALTER TABLE"));
    };
    super::OutputChange::CreateTable.check(folder, catalog.planning).await?;
    let schema = Schema::new(declared_fields(request, columns).await?);
    let table = metadata(request, create, &schema)?;
    let mut stored = catalog.store()?.list(folder, None).await?;
    let path_of = |file: &StoredFile| file.file.name.get(folder.len() + 1..).unwrap_or_default().to_owned();
    stored.retain(|file| file.bytes > 0 && !path_of(file).split('/').any(TableFile::is_hidden));
    let adopt = async |file: &StoredFile| {
        let values = partition_values(&path_of(file), &table.partition_columns, &schema)?;
        Result::<_>::Ok(DataFile::existing(path_of(file), file, values, count_rows(request, file).await?))
    };
    let mut transaction = request.begin("CONVERT", None, Isolation::Replaces);
    let files = Vec::from_iter(stored.iter().map(|file| adopt(file)));
    transaction.restored = stream::iter(files).buffered(FOOTERS_AT_ONCE).boxed().try_collect().await?;
    transaction.metadata = Some(table.clone());
    let inserted = rows_in(&transaction.restored);
    let version =
        catalog.log(folder)?.commit(&transaction, &[], &[("numInsertedRows", inserted.unsigned_abs())]).await?;
    request.answer(&change_summary(&request.name.shown, Some(version), RowCounts { inserted, ..RowCounts::default() })?)
}

fn partition_values(path: &str, columns: &[String], schema: &Schema) -> Result<BTreeMap<String, Option<String>>> {
    let (names, texts): (Vec<_>, Vec<_>) = partition_pairs(path).unzip();
    if !names.iter().map(|it| it.to_lowercase()).eq(columns.iter().map(|it| it.to_lowercase())) {
        let what =
            format!("the file '{path}' is partitioned by ({}), not by ({})", names.join(", "), columns.join(", "));
        return Err(Error::invalid(what, "name the columns of its folders with PARTITIONED BY, in their order"));
    }
    let value = |(column, text): (&String, Option<String>)| {
        let field = schema.field_with_name(column).map_err(|error| Error::bug(error.to_string()))?;
        let text = Arc::new(StringArray::from(vec![text.filter(|text| !text.is_empty())])) as _;
        Ok((column.clone(), partition_value(&assign(&text, field.data_type(), column)?, 0)?))
    };
    columns.iter().zip(texts).map(value).collect()
}

async fn count_rows(request: &StatementRequest<'_>, file: &StoredFile) -> Result<u64> {
    let store = SnapshotStore::new([], ByteSource::Planning(Arc::clone(request.catalog.planning)));
    let snapshot = FileSnapshot::new(file.file.clone())?;
    let no_parquet = || Error::invalid(format!("'{}' is no Parquet file", file.file.name), "move it out of the folder");
    let end = file.bytes.checked_sub(8).ok_or_else(no_parquet)?;
    let tail = FooterTail::try_from(&store.read(&snapshot, end..file.bytes).await?[..]).map_err(|_| no_parquet())?;
    let start = end.checked_sub(tail.metadata_length() as u64).ok_or_else(no_parquet)?;
    let footer =
        ParquetMetaDataReader::decode_metadata(&store.read(&snapshot, start..end).await?).map_err(|_| no_parquet())?;
    Ok(footer.row_groups().iter().map(|group| group.num_rows().unsigned_abs()).sum())
}
