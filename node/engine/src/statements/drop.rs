//! `DROP TABLE`, `DROP VIEW` and `DROP SCHEMA`. Only files that Shoal has written for the name are removed.

use shoal_sql::DropKind;
use shoal_types::{Error, JobPlan, Result};

use super::table_statement::{Request, new_id, rows_in};
use crate::catalog::{Entry, SCHEMA_FILE};
use crate::writer::{RowCounts, change_summary};

pub(super) async fn plan(request: &Request<'_>, kind: DropKind, if_exists: bool) -> Result<JobPlan> {
    let (name, catalog) = (request.name, request.catalog);
    if kind == DropKind::Schema {
        return schema(request, if_exists).await;
    }
    let entry = match catalog.require(name).await {
        Err(Error::NotFound { .. }) if if_exists => {
            catalog.log(&name.folder)?.finish_drop().await?;
            return request.summary(None);
        }
        entry => entry?,
    };
    match (&entry, kind) {
        (Entry::Table(table), DropKind::Table) => {
            table.log.drop_table(&table.snapshot, &new_id()).await?;
            let counts = RowCounts { deleted: rows_in(&table.snapshot.files), ..RowCounts::default() };
            request.answer(&change_summary(&name.shown, None, counts)?)
        }
        (Entry::View(view, file), _) if view.is_external == (kind == DropKind::Table) => {
            catalog.store()?.remove(file).await?;
            request.summary(None)
        }
        _ => {
            let (said, right) = if kind == DropKind::Table { ("table", "VIEW") } else { ("view", "TABLE") };
            Err(Error::invalid(format!("the {} {name} is no {said}", entry.kind()), format!("say DROP {right} {name}")))
        }
    }
}

async fn schema(request: &Request<'_>, if_exists: bool) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.store()?);
    if let Some((first, entry)) = request.catalog.entries_in(&name.folder).await?.first() {
        return Err(Error::invalid(
            format!("the schema {name} has the {} {first}", entry.kind()),
            "drop what it has first",
        ));
    }
    match store.find(&format!("{}/{SCHEMA_FILE}", name.folder)).await? {
        Some(file) => store.remove(&file).await?,
        None if if_exists => {}
        None => {
            let hint = "one that CREATE SCHEMA has not made ends with its last table";
            return Err(Error::not_found(format!("there is no schema {name}"), hint));
        }
    }
    request.summary(None)
}
