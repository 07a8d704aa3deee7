//! Rewrites a table with other types for some of its columns, as a commit of its own before a write.

use arrow::datatypes::{DataType, Field};
use shoal_delta::{Isolation, TableMetadata};
use shoal_sql::QueryPart;
use shoal_types::{QuerySource, Result};
use uuid::Uuid;

use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery, Sink};
use crate::session::values::row_rules::{RowRule, RowRules};
use crate::writer::JudgedRows;

/// The statement of the rewrite. Its query reads the given table, whatever name it has.
const ALL_ROWS: &str = "OPTIMIZE all.rows";

impl StatementRequest<'_> {
    /// Prepares the query of all rows of the table.
    pub(super) async fn all_rows(&self, table: &CatalogTable) -> Result<PreparedQuery> {
        let request = StatementRequest { source: &QuerySource::sql(ALL_ROWS), text: ALL_ROWS, ..self.about(self.name) };
        request.prepare(QueryPart::Rows, Some((table, FileSelection::default()))).await
    }

    /// Replaces the table's files and its definition. `rows` is the query of [`Self::all_rows`].
    ///
    /// Any concurrent write conflicts with it. Afterwards, the catalogue looks the table up again.
    pub(super) async fn rewrite_as(
        &self,
        table: &CatalogTable,
        rows: &PreparedQuery,
        metadata: TableMetadata,
    ) -> Result<()> {
        table.snapshot.check_writable(true)?;
        let request = StatementRequest { id: Uuid::new_v4().to_string(), ..self.about(self.name) };
        let mut transaction = request.begin("CHANGE COLUMN", Some(&table.snapshot), Isolation::Replaces);
        transaction.removed.clone_from(&table.snapshot.files);
        transaction.metadata = Some(metadata.clone());
        let columns = metadata.schema()?.fields().len();
        let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
        let mut write = request.table_rewrite(&metadata, mapping, transaction, 0)?;
        (write.rules, write.judged) = (RowRules::of(&metadata, |_| true)?, JudgedRows::All);
        let (old, new) = (table.snapshot.metadata.schema()?, metadata.schema()?);
        for (was, field) in old.fields().iter().zip(new.fields()) {
            if (was.data_type(), field.data_type()) == (&DataType::Int64, &DataType::Float64) {
                let condition =
                    format!("abs(`{}`) < {}", field.name().replace('`', "``"), 1u64 << f64::MANTISSA_DIGITS);
                write.rules.rules.push(RowRule::Check {
                    name: format!("{} is exact as a DOUBLE", field.name()),
                    condition: format!("coalesce({condition}, true)"),
                });
            }
        }
        let job = request.job(rows, Sink::Write(write.into())).await?;
        let outcome = self.catalog.planning.evaluate(job).await;
        self.catalog.forget(&self.name.folder);
        outcome.map(drop)
    }
}

/// Returns the definition in which the columns at these positions have the types of the fields.
pub(super) fn with_types<'a>(
    table: &TableMetadata,
    columns: impl IntoIterator<Item = (usize, &'a Field)>,
) -> Result<TableMetadata> {
    let typed =
        |all: TableMetadata, (at, field)| all.with_column_type(at, &super::create_table::storable_field(field)?);
    columns.into_iter().try_fold(table.clone(), typed)
}
