//! The tables of `information_schema`, made from the catalogue when a query names them.

use arrow::datatypes::SchemaRef;
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{CATALOG, ViewBody};
use shoal_types::{Error, ErrorClass, ErrorCode, Result};

use crate::catalog::{Catalog, CatalogEntry};
use crate::front_end::QueryDerivation;

type Row = Vec<Option<String>>;

const NAME: [&str; 3] = ["table_catalog", "table_schema", "table_name"];

pub(crate) async fn rows(catalog: &Catalog<'_>, table: &str) -> Result<ViewBody> {
    let more: &[&str] = match table {
        "tables" => &["table_type", "comment"],
        "views" => &["view_definition"],
        "columns" => &["column_name", "ordinal_position", "data_type", "is_nullable", "comment"],
        "schemata" => return schemata(catalog).await,
        _ => {
            let what = format!("there is no table information_schema.{table}");
            return Err(
                Error::not_found(what, "it has: schemata, tables, views, columns").with_code(ErrorCode::UndefinedTable)
            );
        }
    };
    let mut rows = Vec::new();
    for schema in catalog.folders("").await? {
        for (name, entry) in catalog.entries_in(&schema).await? {
            let tails = match (table, &entry) {
                ("tables", _) => vec![table_row(&entry)],
                ("columns", _) => column_rows(catalog, &entry).await?,
                (_, CatalogEntry::View(view, _)) if !view.is_external => vec![vec![Some(view.statement.clone())]],
                (_, CatalogEntry::Live(live)) if live.definition.mode.is_some() => {
                    vec![vec![Some(live.definition.statement.clone())]]
                }
                _ => Vec::new(),
            };
            let head = [CATALOG, &schema, &name].map(|part| Some(part.to_owned()));
            rows.extend(tails.into_iter().map(|tail| [&head[..], &tail].concat()));
        }
    }
    let columns = NAME.iter().chain(more).map(|name| ((*name).to_owned(), *name == "ordinal_position")).collect();
    Ok(ViewBody::Rows { columns, rows })
}

/// A schema is a folder at the top that has a table or a view, or that was created as one.
async fn schemata(catalog: &Catalog<'_>) -> Result<ViewBody> {
    let mut rows = Vec::new();
    for schema in catalog.folders("").await? {
        let is_created = catalog.is_schema_created(&schema).await.unwrap_or(false);
        if is_created || !catalog.entries_in(&schema).await?.is_empty() {
            rows.push(vec![Some(CATALOG.to_owned()), Some(schema)]);
        }
    }
    Ok(ViewBody::Rows { columns: vec![("catalog_name".into(), false), ("schema_name".into(), false)], rows })
}

fn table_row(entry: &CatalogEntry) -> Row {
    let (kind, comment) = match entry {
        CatalogEntry::Table(table) => ("BASE TABLE", &table.snapshot.metadata.comment),
        CatalogEntry::View(view, _) => (if view.is_external { "EXTERNAL" } else { "VIEW" }, &view.comment),
        CatalogEntry::Live(live) => (live.definition.kind.keywords(), &None),
    };
    vec![Some(kind.to_owned()), comment.clone()]
}

async fn column_rows(catalog: &Catalog<'_>, entry: &CatalogEntry) -> Result<Vec<Row>> {
    let schema = match columns_of(catalog, entry).await {
        Ok(schema) => schema,
        // A view whose tables are gone has no columns.
        Err(error) if error.class() == ErrorClass::User => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let row = |(at, field): (usize, &arrow::datatypes::FieldRef)| {
        let comment = match entry {
            CatalogEntry::Table(_) => field.metadata().get("comment"),
            CatalogEntry::View(view, _) => view.column_comments.get(field.name()),
            CatalogEntry::Live(_) => None,
        };
        let is_nullable = if field.is_nullable() { "YES" } else { "NO" };
        let known = [field.name().clone(), (at + 1).to_string(), sql_type_name(field.data_type()), is_nullable.into()];
        known.into_iter().map(Some).chain([comment.cloned()]).collect()
    };
    Ok(schema.fields().iter().enumerate().map(row).collect())
}

async fn columns_of(catalog: &Catalog<'_>, entry: &CatalogEntry) -> Result<SchemaRef> {
    match entry {
        CatalogEntry::Table(table) => table.snapshot.metadata.schema(),
        CatalogEntry::Live(live) => crate::planner::live::columns_of(&live.definition),
        // Planning a view of information_schema would come back here.
        CatalogEntry::View(view, _) if view.statement.to_lowercase().contains(shoal_sql::INFORMATION_SCHEMA) => {
            Err(Error::invalid("a view of information_schema", ""))
        }
        CatalogEntry::View(view, _) => {
            let query = catalog.prepare_view(view, QueryDerivation::columns()).await?;
            catalog.schema_of(&query).await
        }
    }
}
