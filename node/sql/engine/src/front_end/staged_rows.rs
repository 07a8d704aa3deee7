//! The front end that writes the rows which a Rust pipeline has staged, to a table or as Parquet.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::common::{Result as DfResult, ToDFSchema, internal_datafusion_err};
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{EmptyRelation, LogicalPlan, LogicalPlanBuilder};
use shoal_arrow::table_kind::TableKind;
use shoal_columns::{StagedWrite, WriteTarget};
use shoal_formats::columns::to_batch;
use shoal_sql::TableName;
use shoal_types::{Error, Result, wire};

use super::{FrontEnd, ParsedQuery, TableOptions, TableRequest, WriteCodec, WriteFormat, WriteMode, WriteRequest};

const STAGED_TABLE: &str = "staged";

pub(super) struct StagedRowsFrontEnd;

struct StagedRows {
    text: String,
    schema: SchemaRef,
    /// Empty if the write is only checked.
    tables: Vec<TableRequest>,
    write: WriteRequest,
}

impl FrontEnd for StagedRowsFrontEnd {
    fn name(&self) -> &str {
        StagedWrite::FRONT_END
    }

    fn parse(&self, bytes: &[u8]) -> Result<Box<dyn ParsedQuery>> {
        let StagedWrite { name, target, columns, staged } = wire::decode(bytes)?;
        let table = || {
            Ok::<_, Error>((
                TableName::parse(&name)?.folder,
                WriteFormat::Table { if_missing: None, adds_columns: false },
            ))
        };
        let files = || (name.clone(), WriteFormat::Parquet(WriteCodec::Snappy));
        let is_taken = || {
            let hint = "name another folder, or replace its files with overwrite_parquet";
            Error::invalid(format!("there is something in '{name}' already"), hint)
        };
        let ((folder, format), mode) = match target {
            WriteTarget::AppendTable => (table()?, WriteMode::Append),
            WriteTarget::OverwriteTable => (table()?, WriteMode::Overwrite),
            WriteTarget::ReplaceTable => (table()?, WriteMode::Replace),
            WriteTarget::StoreParquet => (files(), WriteMode::Fail(is_taken())),
            WriteTarget::OverwriteParquet => (files(), WriteMode::Overwrite),
        };
        let request = |folder: String| {
            let mut request = TableRequest::new(STAGED_TABLE, vec![folder]);
            (request.reference.kind, request.folder) = (TableKind::Columns, None);
            request
        };
        let verb = if staged.is_some() { "write" } else { "check" };
        Ok(Box::new(StagedRows {
            text: format!("{verb} the rows of a pipeline for {name}"),
            schema: to_batch(columns).map_err(|error| Error::bug(error.to_string()))?.schema(),
            tables: staged.into_iter().map(request).collect(),
            write: WriteRequest {
                folder,
                format,
                mode,
                partition_by: Vec::new(),
                is_gathered: false,
                file_rows_max: None,
            },
        }))
    }
}

#[async_trait]
impl ParsedQuery for StagedRows {
    fn text(&self) -> &str {
        &self.text
    }

    fn tables(&self) -> &[TableRequest] {
        &self.tables
    }

    async fn logical_plan(&self, session: &SessionState) -> DfResult<LogicalPlan> {
        if self.tables.is_empty() {
            let schema = Arc::clone(&self.schema).to_dfschema_ref()?;
            return Ok(LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema }));
        }
        let table = session.schema_for_ref(STAGED_TABLE)?.table(STAGED_TABLE).await?;
        let table = table.ok_or_else(|| internal_datafusion_err!("the staged rows are not in the session"))?;
        LogicalPlanBuilder::scan(STAGED_TABLE, provider_as_source(table), None)?.build()
    }

    fn write(&self) -> Option<&WriteRequest> {
        Some(&self.write)
    }

    fn table_options(&self) -> TableOptions {
        TableOptions {
            is_only_checked: self.tables.is_empty(),
            drops_keys: true,
            is_exact: true,
            ..TableOptions::default()
        }
    }
}
