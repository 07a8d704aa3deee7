//! `SHOW CREATE TABLE`: the statement that would define a table or view again.

use std::sync::Arc;

use arrow::array::StringArray;
use arrow::datatypes::FieldRef;
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::TableMetadata;
use shoal_sql::{quoted_name, quoted_text};
use shoal_types::{JobPlan, Result};

use super::request::{StatementRequest, batch};
use crate::catalog::CatalogEntry;

pub(super) async fn plan(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let statement = match request.catalog.require(request.name).await? {
        CatalogEntry::Table(table) => create_table(&request.name.as_sql(), &table.snapshot.metadata)?,
        CatalogEntry::View(view, _) => view.statement.clone(),
        CatalogEntry::Live(live) => live.definition.statement.clone(),
    };
    request.answer(&batch([("statement", Arc::new(StringArray::from(vec![statement])))])?)
}

fn create_table(name: &str, metadata: &TableMetadata) -> Result<String> {
    let comment =
        |text: Option<&String>| text.map_or_else(String::new, |text| format!(" COMMENT {}", quoted_text(text)));
    let column = |field: &FieldRef| {
        let (name, data_type) = (quoted_name(field.name()), sql_type_name(field.data_type()));
        let not_null = if field.is_nullable() { "" } else { " NOT NULL" };
        format!("  {name} {data_type}{not_null}{}", comment(field.metadata().get("comment")))
    };
    let clause = |words: &str, items: Vec<String>| match items.is_empty() {
        true => String::new(),
        false => format!(" {words} ({})", items.join(", ")),
    };
    let properties =
        metadata.properties.iter().map(|(key, value)| format!("{} = {}", quoted_text(key), quoted_text(value)));
    Ok(format!(
        "CREATE TABLE {name} (\n{}\n){}{}{}",
        metadata.schema()?.fields().iter().map(column).collect::<Vec<_>>().join(",\n"),
        clause("PARTITIONED BY", metadata.partition_columns.iter().map(|name| quoted_name(name)).collect()),
        comment(metadata.comment.as_ref()),
        clause("TBLPROPERTIES", properties.collect()),
    ))
}
