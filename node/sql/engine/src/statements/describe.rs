//! `DESCRIBE`: the names and types of the columns of a query, without running it.

use std::sync::Arc;

use arrow::array::{RecordBatch, StringArray};
use arrow::datatypes::SchemaRef;
use shoal_arrow::type_names::sql_type_name;
use shoal_ports::Planning;
use shoal_types::{JobPlan, Result};

use super::request::batch;
use crate::catalog::Catalog;
use crate::planner::PreparedQuery;
use crate::state::Planner;

pub(super) async fn plan(planner: &Planner, query: &PreparedQuery, planning: &Arc<dyn Planning>) -> Result<JobPlan> {
    let schema = Catalog::new(planner, planning).schema_of(query).await?;
    planner.constant_job(query.parsed.text(), &column_rows(&schema)?, planning)
}

fn column_rows(schema: &SchemaRef) -> Result<RecordBatch> {
    let fields = schema.fields().iter();
    let names = StringArray::from_iter_values(fields.clone().map(|field| field.name().clone()));
    let types = StringArray::from_iter_values(fields.clone().map(|field| sql_type_name(field.data_type())));
    let nulls = StringArray::from_iter_values(fields.map(|field| if field.is_nullable() { "YES" } else { "NO" }));
    batch([("column_name", Arc::new(names)), ("column_type", Arc::new(types)), ("null", Arc::new(nulls))])
}
