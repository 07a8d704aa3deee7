//! The comments of columns. Spark keeps them in a column's JSON metadata, and a table in its Arrow fields.

use std::collections::BTreeMap;

use arrow::datatypes::Field;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use serde_json::{Value as Json, json};

use crate::column::SparkColumn;

const KEY: &str = "comment";

/// Gives each field of the written rows the comment of the column of its name. A table takes those of new columns.
pub(super) fn with_comments(rows: LogicalPlan, columns: &[SparkColumn]) -> Result<LogicalPlan> {
    let comments: BTreeMap<_, _> = columns.iter().filter_map(|it| Some((it.name.as_str(), comment(it)?))).collect();
    if comments.is_empty() {
        return Ok(rows);
    }
    let fields = rows.schema().columns().into_iter().map(|field| {
        let name = field.name.clone();
        let metadata = comments.get(name.as_str()).map(|text| BTreeMap::from([(KEY.to_owned(), text.clone())]).into());
        Expr::Column(field).alias_with_metadata(name, metadata)
    });
    LogicalPlanBuilder::from(rows).project(fields)?.build()
}

/// Returns Spark's metadata for a field of a table.
pub(crate) fn stored_metadata(field: &Field) -> Option<String> {
    field.metadata().get(KEY).map(|text| json!({ KEY: text.as_str() }).to_string())
}

fn comment(column: &SparkColumn) -> Option<String> {
    let metadata: Json = serde_json::from_str(column.metadata.as_deref()?).ok()?;
    Some(metadata.get(KEY)?.as_str()?.to_owned())
}
