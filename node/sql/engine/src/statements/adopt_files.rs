//! `CREATE TABLE … FROM FILES`: the Parquet files in a folder become a table, and stay as they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::StringArray;
use arrow::datatypes::{DataType, FieldRef, Fields, Schema};
use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::errors::ParquetError;
use parquet::file::metadata::PageIndexPolicy;
use shoal_arrow::error::find_mesh_error;
use shoal_arrow::parquet_footer::fetch_footer;
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::{DataFile, Isolation, partition_value, storable_type};
use shoal_formats::hive::partition_pairs;
use shoal_ports::{StoredFile, TableFile};
use shoal_sql::{CreateTable, IfExists};
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_types::{Error, ErrorCode, JobPlan, Result};

use super::create_table::{declared_fields, metadata};
use super::request::{StatementRequest, rows_in};
use crate::catalog::CatalogEntry;
use crate::planner::tables::delta_table::refuse_lake_folder;
use crate::session::values::assign::assign;
use crate::writer::{RowCounts, change_summary};

const FOOTERS_AT_ONCE: usize = 16;

pub(super) async fn plan(request: &StatementRequest<'_>, create: &CreateTable) -> Result<JobPlan> {
    let (catalog, folder) = (request.catalog, &request.name.folder);
    match (catalog.entry(folder).await?, create.if_exists) {
        (Some(CatalogEntry::Table(table)), IfExists::Keep) => return request.summary(Some(table.snapshot.version)),
        (Some(entry), _) => {
            let what = format!("the {} {} exists already", entry.kind(), request.name);
            return Err(Error::invalid(what, "FROM FILES takes plain files; ALTER TABLE changes a table's columns")
                .with_code(ErrorCode::DuplicateName));
        }
        (None, _) => {}
    }
    let has_no_rules = |it: &&shoal_sql::DeclaredColumns| {
        it.checks.is_empty()
            && it.keys.is_empty()
            && it.identities.is_empty()
            && !it.is_nullable.contains(&false)
            && it.rules.iter().all(|rules| *rules == Default::default())
    };
    let Some(columns) = create.columns.as_ref().filter(has_no_rules).filter(|_| !catalog.is_private(folder)) else {
        let what = "FROM FILES takes only names and types, outside of a transaction";
        return Err(Error::invalid(what, "add lengths, defaults and constraints afterwards, by ALTER TABLE"));
    };
    crate::planner::output_guard::OutputChange::CreateTable.check(folder, catalog.planning).await?;
    let schema = Schema::new(declared_fields(request, columns).await?);
    let table = metadata(request, create, &schema)?;
    let mut stored = catalog.store()?.list(folder, None).await?;
    let path_of = |file: &StoredFile| file.file.name.get(folder.len() + 1..).unwrap_or_default().to_owned();
    stored.retain(|file| file.bytes > 0 && !path_of(file).split('/').any(TableFile::is_hidden));
    if stored.is_empty() {
        let hint = "check the name; UNDROP TABLE brings back the files of a dropped table";
        return Err(Error::not_found(format!("there are no files in '{folder}'"), hint));
    }
    let listed = Vec::from_iter(stored.iter().map(|file| file.file.clone()));
    refuse_lake_folder(folder, &listed, catalog.planning).await?;
    let adopt = async |file: &StoredFile| {
        let values = partition_values(&path_of(file), &table.partition_columns, &schema)?;
        let (rows, columns) = read_footer(request, file).await?;
        let found = check_columns(columns.fields(), schema.fields(), &file.file.name)?;
        Result::<_>::Ok((DataFile::existing(path_of(file), file, values, rows), found))
    };
    let mut transaction = request.begin("CONVERT", None, Isolation::Replaces);
    let files = Vec::from_iter(stored.iter().map(|file| adopt(file)));
    let files: Vec<_> = stream::iter(files).buffered(FOOTERS_AT_ONCE).boxed().try_collect().await?;
    let is_stored = |at: usize| files.iter().any(|(_, found)| found.contains(&at));
    let mut names = schema.fields().iter().map(|field| field.name()).enumerate();
    if let Some((_, name)) = names.find(|(at, name)| !is_stored(*at) && !table.partition_columns.contains(name)) {
        let what = format!("no file in '{folder}' has the column {name}");
        return Err(Error::invalid(what, "check its name, or add it afterwards by ALTER TABLE"));
    }
    transaction.restored = files.into_iter().map(|(file, _)| file).collect();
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

/// Fails if the table would lose or change a column of the file. Returns the places of the file's columns in the table.
fn check_columns(in_file: &Fields, declared: &Fields, file: &str) -> Result<Vec<usize>> {
    let place = |column: &FieldRef| {
        let found = declared.find(column.name()).filter(|(_, it)| holds(it.data_type(), column.data_type()));
        found.map(|(at, _)| at).ok_or_else(|| {
            let (name, kind) = (column.name().replace('"', "\"\""), sql_type_name(column.data_type()));
            let what = format!("'{file}' has the column \"{name}\" {kind}, which the table would lose or change");
            Error::invalid(what, "declare it with these capitals and this type, or copy the rows into a new table")
        })
    };
    in_file.iter().map(place).collect()
}

fn holds(declared: &DataType, stored: &DataType) -> bool {
    use DataType::{Binary, Decimal128, Float32, Float64, List, Map, Null, Struct, Timestamp, Utf8};
    let is_wider = || declared.primitive_width() >= stored.primitive_width();
    match (declared, stored) {
        (_, Null) | (Float64, Float32) | (Timestamp(..), Timestamp(..)) | (Utf8, Binary) => true,
        (List(item), List(stored)) => holds(item.data_type(), stored.data_type()),
        (Map(entry, _), Map(stored, _)) => match (entry.data_type(), stored.data_type()) {
            (Struct(pair), Struct(stored)) => pair.iter().zip(stored).all(|(a, b)| holds(a.data_type(), b.data_type())),
            _ => false,
        },
        (Struct(fields), Struct(stored)) => check_columns(stored, fields, "").is_ok(),
        (Decimal128(digits, places), Decimal128(stored_digits, stored_places)) => {
            places >= stored_places && digits.saturating_sub_signed(*places - stored_places) >= *stored_digits
        }
        _ if declared.is_signed_integer() && stored.is_signed_integer() => is_wider(),
        _ => declared == stored || storable_type(stored).as_ref() == Some(declared),
    }
}

/// Returns the number of a file's rows, and its columns.
async fn read_footer(request: &StatementRequest<'_>, file: &StoredFile) -> Result<(u64, Schema)> {
    let store = SnapshotStore::new([], ByteSource::Planning(Arc::clone(request.catalog.planning)));
    let snapshot = FileSnapshot::new(file.file.clone())?;
    let unreadable = |error: ParquetError| {
        let what = format!("'{}' is no Parquet file that can be read: {error}", file.file.name);
        find_mesh_error(&error.into()).unwrap_or_else(|| Error::invalid(what, "move it out of the folder"))
    };
    let read = |range| store.read(&snapshot, range).map_err(|error| ParquetError::External(error.into()));
    let footer = fetch_footer(file.bytes, None, PageIndexPolicy::Skip, read).await.map_err(unreadable)?;
    let columns = parquet_to_arrow_schema(footer.file_metadata().schema_descr(), None).map_err(unreadable)?;
    Ok((footer.row_groups().iter().map(|group| group.num_rows().unsigned_abs()).sum(), columns))
}
