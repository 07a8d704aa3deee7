//! `SHOW CREATE TABLE`: the statement that would define a table or view again.

use std::sync::Arc;

use arrow::array::StringArray;
use arrow::datatypes::FieldRef;
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::{ColumnRules, TableMetadata};
use shoal_sql::postgres::DeclaredType;
use shoal_sql::{quoted_name, quoted_text, shown_check, shown_rule};
use shoal_types::{JobPlan, Result};

use super::declared_keys::{shown_identity, shown_keys};
use super::request::{StatementRequest, batch};
use crate::catalog::CatalogEntry;

pub(super) async fn plan(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let statement = match request.catalog.require(request.name).await? {
        CatalogEntry::Table(table) => {
            let keys = Box::pin(shown_keys(request.catalog, &request.name.folder, &table.snapshot.metadata)).await?;
            create_table(&request.name.as_sql(), &table.snapshot.metadata, keys)?
        }
        CatalogEntry::View(view, _) => view.statement.clone(),
        CatalogEntry::Live(live) => live.definition.statement.clone(),
    };
    request.answer(&batch([("statement", Arc::new(StringArray::from(vec![statement])))])?)
}

fn create_table(name: &str, metadata: &TableMetadata, keys: Vec<String>) -> Result<String> {
    let comment =
        |text: Option<&String>| text.map_or_else(String::new, |text| format!(" COMMENT {}", quoted_text(text)));
    let (schema, identities) = (metadata.schema()?, metadata.identity_columns()?);
    let column = |(field, rules): (&FieldRef, ColumnRules)| {
        let sized = rules.length().and(rules.sized_type).map(|sized| sized.to_uppercase());
        let sized = sized.or_else(|| field.metadata().get(DeclaredType::KEY).cloned());
        let (name, data_type) = (quoted_name(field.name()), sized.unwrap_or_else(|| sql_type_name(field.data_type())));
        let not_null = if field.is_nullable() { "" } else { " NOT NULL" };
        let default = rules.default.map(|text| format!(" DEFAULT {}", shown_rule(&text, &schema)));
        let generation = rules.generation.map(|text| format!(" GENERATED ALWAYS AS ({})", shown_rule(&text, &schema)));
        let identity = identities.iter().find(|it| it.column == *field.name()).map(shown_identity);
        let value = default.or(generation).or(identity).unwrap_or_default();
        format!("  {name} {data_type}{not_null}{value}{}", comment(field.metadata().get("comment")))
    };
    let mut lines: Vec<_> = schema.fields().iter().zip(metadata.column_rules()?).map(column).collect();
    lines.extend(keys);
    for (name, condition) in metadata.checks() {
        lines.push(format!("  CONSTRAINT {} CHECK ({})", quoted_name(&name), shown_check(&condition, &schema)));
    }
    lines.extend(metadata.invariants()?.iter().map(|(_, text)| format!("  CHECK ({})", shown_check(text, &schema))));
    let clause = |words: &str, items: Vec<String>| match items.is_empty() {
        true => String::new(),
        false => format!(" {words} ({})", items.join(", ")),
    };
    let properties =
        metadata.declared_properties().map(|(key, value)| format!("{} = {}", quoted_text(key), quoted_text(value)));
    Ok(format!(
        "CREATE TABLE {name} (\n{}\n){}{}{}",
        lines.join(",\n"),
        clause("PARTITIONED BY", metadata.partition_columns.iter().map(|name| quoted_name(name)).collect()),
        comment(metadata.comment.as_ref()),
        clause("TBLPROPERTIES", properties.collect()),
    ))
}
