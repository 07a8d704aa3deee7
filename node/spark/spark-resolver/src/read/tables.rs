//! The tables of a query: requested when it is parsed, and found in the session when it is resolved.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::common::{Result, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use shoal_arrow::error::external;
use shoal_engine::{TableRequest, declared_schema, table_files};
use shoal_spark_plan::{Expression, Plan, Query, RelationKind, StructField, with_stack};

use super::source::ReadSource;
use super::{FILE_METADATA, INPUT_FILE_NAME};
use crate::write::{target_name, target_request};

/// What is known of the sources of a query, by the addresses of their relations.
#[derive(Default)]
pub(crate) struct OpenedTables {
    sources: BTreeMap<usize, Arc<OpenedTable>>,
    /// The table that the query writes.
    pub target: Arc<OpenedTable>,
}

#[derive(Default)]
pub(crate) struct OpenedTable {
    name: String,
    /// `None` if there is no such table, or no file.
    provider: Option<Arc<dyn TableProvider>>,
    pub(super) files: Vec<String>,
    /// The columns as its log has them, with their comments.
    pub(super) declared: Option<SchemaRef>,
    pub(super) inferred: Option<Vec<StructField>>,
}

/// A relation that reads or parses.
pub(super) struct ReadingRelation<'a> {
    pub plan: &'a Plan,
    pub kind: &'a RelationKind,
    /// Relations that read the same have one number.
    pub number: usize,
}

/// Returns the readers of a plan and of its views, each after those that it depends on.
pub(super) fn readers(plan: &Plan) -> Vec<ReadingRelation<'_>> {
    fn collect<'a>(plan: &'a Plan, all: &mut Vec<ReadingRelation<'a>>) {
        for (_, relation) in plan.relations() {
            let kind = &relation.kind;
            let number = match kind {
                RelationKind::Table { .. } | RelationKind::Read(_) => all.iter().position(|known| known.kind == kind),
                RelationKind::Parse { .. } => None,
                RelationKind::View { plan, .. } => {
                    with_stack(|| collect(plan, all));
                    continue;
                }
                _ => continue,
            };
            all.push(ReadingRelation { plan, kind, number: number.unwrap_or(all.len()) });
        }
    }
    let mut all = Vec::new();
    collect(plan, &mut all);
    all
}

/// Returns the first reader of each number.
pub(super) fn distinct_readers(plan: &Plan) -> Vec<ReadingRelation<'_>> {
    let is_first = |(at, reader): &(usize, ReadingRelation<'_>)| *at == reader.number;
    readers(plan).into_iter().enumerate().filter(is_first).map(|(_, reader)| reader).collect()
}

fn table_name(number: usize) -> String {
    format!("table {number}")
}

/// Returns the tables that a query reads or writes. It checks their options.
pub(crate) fn table_requests(query: &Query) -> Result<Vec<TableRequest>> {
    let mut requests = Vec::from_iter(target_request(query)?);
    let asks = |it: &Expression| match it {
        Expression::Function { name, .. } => name == INPUT_FILE_NAME,
        Expression::Attribute { name, .. } => name.first().is_some_and(|first| first == FILE_METADATA),
        _ => false,
    };
    let with_names = query.plan.all_expressions().map_err(external)?.any(asks);
    for reader in distinct_readers(&query.plan) {
        let request = ReadSource::of(reader.kind, &query.settings)?.request(table_name(reader.number), with_names)?;
        requests.extend(request.map(|request| of_micro_batch(request, reader.kind)).transpose()?);
    }
    Ok(requests)
}

/// Narrows a request to the slice that a stream has put among a reader's options.
fn of_micro_batch(request: TableRequest, reader: &RelationKind) -> Result<TableRequest> {
    if let RelationKind::Table { options, .. } | RelationKind::Read(shoal_spark_plan::Read { options, .. }) = reader
        && let Some(slice) = options.get(shoal_spark_plan::StreamStep::DELTA_SLICE_OPTION)
    {
        let invalid = |why: serde_json::Error| shoal_spark_functions::error("INVALID_OPTIONS", why.to_string());
        return Ok(request.with_slice(serde_json::from_str(slice).map_err(invalid)?));
    }
    Ok(request)
}

impl OpenedTables {
    pub(crate) async fn open(query: &Query, session: &SessionState) -> Result<Self> {
        let (mut sources, mut tables) = (BTreeMap::new(), Vec::<Arc<OpenedTable>>::new());
        for reader in readers(&query.plan) {
            let table = match tables.get(reader.number) {
                Some(same) => Arc::clone(same),
                None => {
                    let inferred = query.plan.inference.schemas.get(&reader.number).cloned();
                    Arc::new(OpenedTable { inferred, ..OpenedTable::open(table_name(reader.number), session).await? })
                }
            };
            sources.insert(std::ptr::from_ref(reader.kind).addr(), Arc::clone(&table));
            tables.push(table);
        }
        Ok(Self { sources, target: Arc::new(OpenedTable::open(target_name(query).into(), session).await?) })
    }

    pub(super) fn of(&self, kind: &RelationKind) -> Option<Arc<OpenedTable>> {
        self.sources.get(&std::ptr::from_ref(kind).addr()).cloned()
    }
}

impl OpenedTable {
    pub(crate) fn has_default(&self, column: &str) -> bool {
        let field = self.declared.as_ref().and_then(|schema| schema.field_with_name(column).ok());
        field.is_some_and(|field| field.metadata().contains_key("CURRENT_DEFAULT"))
    }

    async fn open(name: String, session: &SessionState) -> Result<Self> {
        // A session without any table has no schema either.
        let provider = match session.schema_for_ref(TableReference::bare(name.as_str())) {
            Ok(schema) => schema.table(&name).await?,
            Err(_) => None,
        };
        let declared = declared_schema(session, &name)?;
        Ok(Self { files: table_files(session, &name), declared, name, provider, inferred: None })
    }

    pub(super) fn scan(&self) -> Result<Option<LogicalPlan>> {
        let name = TableReference::bare(self.name.as_str());
        let scan = |provider| LogicalPlanBuilder::scan(name, provider_as_source(provider), None)?.build();
        self.provider.clone().map(scan).transpose()
    }
}
