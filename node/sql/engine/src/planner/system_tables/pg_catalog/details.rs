//! Finds the columns, comments and size of a relation, and remembers them while its files stay the same.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use arrow::datatypes::Schema;
use shoal_delta::Snapshot;
use shoal_sql::postgres::{ColumnType, Detail, query_of_view, quote_ident};
use shoal_sql::{INFORMATION_SCHEMA, SqlDialect, TableName};
use shoal_types::{ErrorClass, QuerySource, Result};

use super::listing::Found;
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};
use crate::front_end::QueryDerivation;
use crate::relations::pg_catalog::{Column, Details};

/// A sample has so many files from the start of a folder, and from its end.
const SAMPLED_FILES: usize = 4;

impl Catalog<'_> {
    /// A folder of files that the client has not named is described by a sample, unless its columns are known.
    pub(super) async fn details(&self, folder: &str, found: &Found, detail: Detail, is_named: bool) -> Result<Details> {
        let stored = async {
            match self.listed_entry(folder).await? {
                Some(CatalogEntry::Table(table)) => table_details(folder, &table.snapshot),
                _ => Ok(Details::default()),
            }
        };
        or_nothing(match (found, detail) {
            (_, Detail::Name) | (Found::Files(_), Detail::Definition) => Ok(Details::default()),
            (Found::Table(None), _) => stored.await,
            (Found::Table(Some(version)), _) => self.remembered(folder, *version, stored).await,
            (Found::Files(version), _) => {
                let is_known = self.planner.relation_details.0.get(folder).is_some_and(|(known, _)| known == *version);
                let is_sampled = !is_named && !is_known;
                let version = if is_sampled { !*version } else { *version };
                self.remembered(folder, version, Box::pin(self.file_details(folder, is_sampled))).await
            }
            (Found::Entry(CatalogEntry::Table(table)), _) => table_details(folder, &table.snapshot),
            (Found::Entry(CatalogEntry::View(view, _)), _) => Box::pin(self.view_details(folder, view, detail)).await,
            (Found::Entry(CatalogEntry::Live(live)), _) => {
                crate::planner::live::columns_of(&live.definition).map(|schema| {
                    let query = query_of_view(&live.definition.statement).map(str::to_owned);
                    Details { query, bytes: live.stand_in().bytes, ..with_columns(&schema) }
                })
            }
        })
    }

    async fn remembered(
        &self,
        folder: &str,
        version: u64,
        make: impl Future<Output = Result<Details>>,
    ) -> Result<Details> {
        let cache = &self.planner.relation_details.0;
        if let Some((_, details)) = cache.get(folder).filter(|(known, _)| *known == version) {
            return Ok(details);
        }
        make.await.inspect(|details| cache.insert(folder.to_owned(), (version, details.clone())))
    }

    async fn file_details(&self, folder: &str, is_sampled: bool) -> Result<Details> {
        let source = QuerySource::sql(&format!("FROM {}", TableName::of_folder(folder).as_sql()));
        let mut query = self.prepare_source(&source).await?;
        for table in query.tables.iter_mut().filter(|table| is_sampled && table.delta.is_none()) {
            let end = table.snapshots.len().saturating_sub(SAMPLED_FILES);
            table.snapshots.drain(SAMPLED_FILES.min(end)..end);
        }
        Ok(with_columns(&*self.schema_of(&query).await?))
    }

    async fn view_details(&self, folder: &str, view: &ViewDefinition, detail: Detail) -> Result<Details> {
        // Shoal's own information_schema would plan all views again.
        let is_postgres = view.settings.as_ref().is_some_and(|settings| settings.dialect == SqlDialect::Postgres);
        let may_plan = is_postgres || !view.statement.to_lowercase().contains(INFORMATION_SCHEMA);
        let mut columns = match may_plan && (detail == Detail::Columns || !view.column_comments.is_empty()) {
            true => or_nothing(self.planned_columns(folder, view).await)?.columns,
            false => Vec::new(),
        };
        columns.iter_mut().for_each(|column| column.comment = view.column_comments.get(&column.name).cloned());
        let query = query_of_view(&view.statement).filter(|_| !view.is_external).map(str::to_owned);
        Ok(Details { comment: view.comment.clone(), query, columns, ..Details::default() })
    }

    /// The view's tables are looked up each time, with the caller's rights.
    async fn planned_columns(&self, folder: &str, view: &ViewDefinition) -> Result<Details> {
        // In a copy of the session, so that they do not become part of its snapshot.
        let session = self.with_session(|session| session.clone().into());
        let apart = Catalog { session, ..Catalog::new(self.planner, self.planning) };
        let catalog = if self.is_in_transaction() { &apart } else { self };
        let query = catalog.prepare_view(view, QueryDerivation::columns()).await?;
        let version = BuildHasherDefault::<DefaultHasher>::default().hash_one(query.cache_key(0)?);
        self.remembered(folder, version, async { Ok(with_columns(&*catalog.schema_of(&query).await?)) }).await
    }
}

/// A relation that cannot be read, such as a view whose tables are gone, has no details.
fn or_nothing(details: Result<Details>) -> Result<Details> {
    details.or_else(|error| if error.class() == ErrorClass::User { Ok(Details::default()) } else { Err(error) })
}

fn with_columns(schema: &Schema) -> Details {
    let columns = schema.fields().iter().map(|field| Column::new(field.name(), ColumnType::of_field(field))).collect();
    Details { columns, ..Details::default() }
}

fn table_details(folder: &str, Snapshot { metadata, files, .. }: &Snapshot) -> Result<Details> {
    let (schema, mut columns) = (metadata.schema()?, Vec::new());
    let identities = metadata.identity_columns()?;
    for (field, rules) in schema.fields().iter().zip(metadata.column_rules()?) {
        let column_type = rules.length().map_or_else(|| ColumnType::of_field(field), ColumnType::varchar);
        let (is_required, comment) = (!field.is_nullable(), field.metadata().get("comment").cloned());
        let default = rules.default.map(|text| shoal_sql::shown_rule(&text, &schema));
        let is_numbered = identities.iter().any(|it| it.column == *field.name());
        let default = default.or_else(|| is_numbered.then(|| serial_default(folder, field.name())));
        columns.push(Column { is_required, comment, default, ..Column::new(field.name(), column_type) });
    }
    let (bytes, rows) = (files.iter().map(|file| file.bytes).sum(), files.iter().map(|file| file.live_rows).sum());
    Ok(Details { comment: metadata.comment.clone(), query: None, bytes, rows, columns })
}

/// Returns the default of a `serial` column in PostgreSQL, by which tools know that the server numbers the rows.
fn serial_default(folder: &str, column: &str) -> String {
    let table = folder.rsplit('/').next().unwrap_or_default();
    format!("nextval('{}'::regclass)", quote_ident(&format!("{table}_{column}_seq")).replace('\'', "''"))
}
