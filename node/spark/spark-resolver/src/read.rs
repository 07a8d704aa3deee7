//! Reads files and tables.
//!
//! ```text
//! parse:    each Read and Table ─▶ Source ─▶ TableRequest
//! settle:   CSV and JSON without a schema ─▶ two small queries ─▶ Plan::inference
//! resolve:  the session's table ─▶ records ─▶ parsed columns, and those of partition folders
//! ```

mod columns;
mod file_name;
mod inference;
mod listing;
mod options;
mod partitions;
mod records;
mod source;
mod tables;

use datafusion::common::{Result, internal_datafusion_err};
use shoal_spark_functions::error;
use shoal_spark_plan::{RelationKind, StructField};

pub(crate) use self::columns::{check_distinct, unsupported_type};
pub(crate) use self::file_name::{FILE_METADATA, INPUT_FILE_NAME};
pub(crate) use self::inference::settle;
pub use self::listing::{listing_read, with_listed_files};
pub(crate) use self::options::OptionList;
pub use self::options::plain_path;
pub use self::source::table_version;
use self::source::{ReadSource, SourceFiles, SourceFormat};
pub(crate) use self::source::{StoredName, format_of};
pub(crate) use self::tables::{OpenedTable, OpenedTables, table_requests};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl<'a> Resolver<'a> {
    /// Resolves a `Table`, a `Read` or a `Parse`.
    pub(crate) fn read(&mut self, kind: &'a RelationKind) -> Result<ResolvedRelation> {
        let table = self.tables.of(kind).ok_or_else(|| internal_datafusion_err!("a table was not opened"))?;
        match ReadSource::of(kind, self.settings)? {
            ReadSource::Stored { name, .. } => {
                let mut rows = self.stored(&table)?.ok_or_else(|| name.not_found())?;
                rows.columns.iter_mut().for_each(|column| column.qualifier = name.qualifier());
                Ok(rows)
            }
            ReadSource::Lake { folder, .. } => self.stored(&table)?.ok_or_else(|| {
                error("PATH_NOT_FOUND", format!("There is no Delta table at {}.", shoal_types::shown_url(&folder)))
            }),
            ReadSource::Database(url) => {
                self.stored(&table)?.ok_or_else(|| internal_datafusion_err!("{url} was not opened"))
            }
            ReadSource::Files(files) => self.files(&files, &table),
            ReadSource::Column { input, format, schema } => {
                let (plan, record) = self.records_in_column(input)?;
                let columns = schema.or(table.inferred.as_deref()).unwrap_or_default();
                check_distinct(columns.iter().map(|column| column.name.as_str()), self.settings)?;
                let (plan, values) = self.parse(plan, record, &format, columns)?;
                self.with_columns_of(plan, columns.iter().cloned().zip(values).collect())
            }
        }
    }

    /// The columns of the files come first, and then those of their folders.
    fn files(&mut self, files: &SourceFiles<'_>, table: &OpenedTable) -> Result<ResolvedRelation> {
        let Some(scan) = table.scan()? else { return self.no_files(files) };
        let partitions = self.partition_columns(files, table, &scan)?;
        let settings = self.settings;
        let is_data =
            |column: &&StructField| partitions.iter().all(|(it, _)| !settings.same_name(&it.name, &column.name));
        let given: Option<Vec<_>> = files.schema.map(|schema| schema.iter().filter(is_data).cloned().collect());
        let (plan, mut columns) = match &files.format {
            SourceFormat::Typed(kind) => {
                let columns = self.typed_columns(&scan, *kind, given.as_deref())?;
                (scan, columns)
            }
            SourceFormat::Text => (scan, records::text_column(given)?),
            SourceFormat::Records(format) => {
                let columns = given.or_else(|| table.inferred.clone()).unwrap_or_default();
                let (plan, record) = records::rows_of_files(scan, format)?;
                let (plan, values) = self.parse(plan, record, format, &columns)?;
                (plan, columns.into_iter().zip(values).collect())
            }
        };
        check_distinct(columns.iter().map(|(column, _)| column.name.as_str()), settings)?;
        for partition in partitions {
            match columns.iter_mut().find(|(column, _)| settings.same_name(&column.name, &partition.0.name)) {
                Some(column) => *column = partition,
                None => columns.push(partition),
            }
        }
        self.with_file_name(plan, columns)
    }
}
