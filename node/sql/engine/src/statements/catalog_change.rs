//! Changes of the catalogue that other front ends ask for, without any text of SQL.

use serde::{Deserialize, Serialize};
use shoal_sql::{DropKind, INFORMATION_SCHEMA, TableAction, TableName, TableStatement, table_folder};
use shoal_types::{Error, JobPlan, Query, QuerySource, Result, wire};

use super::managed_tables::check_droppable;
use super::table_statement;
use crate::catalog::Catalog;
use crate::writer::{RowCounts, change_summary};

/// The front end of [`schema_drop_check`].
pub(super) const DROP_CHECK: &str = "drop-check";

/// Creates or drops a name, as the statement of SQL does. Names are taken as they are, capitals included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogChange {
    CreateSchema { name: String, if_not_exists: bool },
    DropSchema { name: String, if_exists: bool },
    DropTable { schema: String, name: String, if_exists: bool },
    DropView { schema: String, name: String, if_exists: bool },
}

impl CatalogChange {
    pub(crate) const FRONT_END: &str = "catalog";

    /// Returns the source of the job that makes the change.
    /// If it `purges`, a dropped table is deleted at once and cannot be undropped.
    pub fn to_source(&self, purges: bool) -> Result<QuerySource> {
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: wire::encode(&(self, purges))? })
    }
}

/// Returns the source of a job that fails unless a [`CatalogChange`] may drop all that a schema has. It changes nothing.
///
/// Given the folder of a table, it checks that table alone.
pub fn schema_drop_check(schema: &str) -> QuerySource {
    QuerySource { front_end: DROP_CHECK.into(), bytes: schema.to_owned().into() }
}

pub(super) async fn plan_drop_check(catalog: &Catalog<'_>, source: &QuerySource) -> Result<JobPlan> {
    let schema = String::from_utf8_lossy(&source.bytes);
    if schema.contains('/') {
        check_droppable(catalog, &TableName::of_folder(&schema)).await?;
    } else {
        for (name, _) in catalog.entries_in(&schema).await? {
            check_droppable(catalog, &TableName::of_folder(&format!("{schema}/{name}"))).await?;
        }
    }
    let answer = change_summary(&schema, None, RowCounts::default())?;
    catalog.planner.constant_job(&format!("check DROP SCHEMA {schema}"), &answer, catalog.planning)
}

/// Returns the folder of the table `schema.name`.
///
/// # Errors
/// [`Error::Invalid`] if no table can have that name.
pub fn catalog_folder(schema: &str, name: &str) -> Result<String> {
    let is_visible =
        !schema.starts_with(['_', '.']) && !shoal_sql::is_reserved_name(name) && schema != INFORMATION_SCHEMA;
    table_folder(&[schema.to_owned(), name.to_owned()]).filter(|_| is_visible).ok_or_else(|| {
        let hint = "a name has none of / * ?, does not begin with . or _shoal, and is not in information_schema";
        Error::invalid(format!("{schema}.{name} cannot be the name of a table"), hint)
    })
}

pub(crate) async fn plan_catalog_change(catalog: &Catalog<'_>, source: &QuerySource) -> Result<JobPlan> {
    let table = |schema: &str, name: &str| catalog_folder(schema, name).map(|folder| TableName::of_folder(&folder));
    let schema = |name: String| match catalog_folder(&name, "table") {
        Ok(_) => Ok(TableName { folder: name.clone(), shown: name }),
        Err(error) => Err(Error::invalid(format!("{name} cannot be the name of a schema"), error.hint())),
    };
    let (change, purges): (CatalogChange, bool) = wire::decode(&source.bytes)?;
    let drop = |kind, if_exists| TableAction::Drop { kind, if_exists, retain_ms: purges.then_some(0) };
    let (words, name, action) = match change {
        CatalogChange::CreateSchema { name, if_not_exists } => {
            ("CREATE SCHEMA", schema(name)?, TableAction::CreateSchema { if_not_exists })
        }
        CatalogChange::DropSchema { name, if_exists } => {
            ("DROP SCHEMA", schema(name)?, drop(DropKind::Schema, if_exists))
        }
        CatalogChange::DropTable { schema, name, if_exists } => {
            check_droppable(catalog, &table(&schema, &name)?).await?;
            ("DROP TABLE", table(&schema, &name)?, drop(DropKind::Table, if_exists))
        }
        CatalogChange::DropView { schema, name, if_exists } => {
            ("DROP VIEW", table(&schema, &name)?, drop(DropKind::View, if_exists))
        }
    };
    let (title, statement) = (format!("{words} {name}"), TableStatement { name, action });
    Box::pin(table_statement::plan(catalog, source, &title, &statement, Query::TASK_MEMORY_BYTES)).await
}
