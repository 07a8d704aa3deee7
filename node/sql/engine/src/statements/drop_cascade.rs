//! `DROP` of several names, and with `CASCADE` or `RESTRICT`. All names are checked before the first is dropped.

use shoal_sql::{Dependents, DropKind, DropNames, TableName};
use shoal_types::{Error, JobPlan, Result};

use super::drop;
use super::repeated::uuid_of;
use super::request::StatementRequest;
use crate::catalog::CatalogEntry;

/// Answers as the drop of the first name does.
pub(super) async fn plan(request: &StatementRequest<'_>, statement: &DropNames) -> Result<JobPlan> {
    let (catalog, &DropNames { kind, retain_ms, dependents, .. }) = (request.catalog, statement);
    let (mut named, mut implied) = (Vec::new(), Vec::new());
    let mut macros = Vec::new();
    for name in [request.name].into_iter().chain(&statement.others) {
        catalog.check_change(name)?;
        match kind {
            DropKind::Schema => {
                implied.extend(contents(&request.about(name), statement).await?);
                macros
                    .extend(super::macros::of_dropped_schema(catalog, name, dependents == Dependents::Cascade).await?);
            }
            _ => named.extend(exists(&request.about(name), statement).await?.then(|| name.folder.clone())),
        }
    }
    named.extend(implied.iter().map(|(name, _)| name.folder.clone()));
    if dependents != Dependents::Keep {
        for folder in catalog.dependent_views(&named).await? {
            let Some(view @ (CatalogEntry::View(..) | CatalogEntry::Live(_))) = catalog.listed_entry(&folder).await?
            else {
                continue;
            };
            let name = TableName::of_folder(&folder);
            if dependents == Dependents::Restrict {
                let what = format!("the {} {name} depends on what would be dropped", view.kind());
                return Err(Error::invalid(what, "say CASCADE to drop it too, or leave out RESTRICT to keep it"));
            }
            catalog.check_change(&name)?;
            implied.push((name, view));
        }
    }
    let live = implied.iter().find(|(_, entry)| matches!(entry, CatalogEntry::Live(_)));
    if let Some((name, entry)) = live.filter(|_| catalog.is_in_transaction()) {
        let what = format!("the {} {name} cannot be dropped inside a transaction", entry.kind());
        return Err(Error::invalid(what, "run the statement after COMMIT"));
    }
    Box::pin(super::referenced_keys::release_tables(request, &named, dependents == Dependents::Cascade)).await?;
    // Readers go before what they read, so a statement that is repeated finds all that are left.
    for (name, entry) in implied.iter().rev() {
        let request = &part(request, name);
        match entry {
            CatalogEntry::Live(live) => Box::pin(drop::live(request, live.definition.kind, true, true)).await?,
            _ => Box::pin(drop::plan_released(request, kind_of(entry), true, None)).await?,
        };
        catalog.forget(&name.folder);
    }
    for file in &macros {
        catalog.store()?.remove(file).await?;
    }
    for name in &statement.others {
        Box::pin(drop::plan_released(&part(request, name), kind, true, retain_ms)).await?;
    }
    Box::pin(drop::plan_released(request, kind, true, retain_ms)).await
}

/// Each table gets an id of its own, which names it in the trash.
fn part<'a>(request: &StatementRequest<'a>, name: &'a TableName) -> StatementRequest<'a> {
    StatementRequest { id: uuid_of(format!("{}{}", request.id, name.folder).as_bytes()), ..request.about(name) }
}

fn kind_of(entry: &CatalogEntry) -> DropKind {
    if entry.keywords() == "VIEW" { DropKind::View } else { DropKind::Table }
}

/// Fails unless the statement can drop this table or view, or may pass it over.
async fn exists(request: &StatementRequest<'_>, statement: &DropNames) -> Result<bool> {
    match request.catalog.require(request.name).await {
        Err(Error::NotFound { .. }) if statement.if_exists || request.is_repeated() => Ok(false),
        Ok(entry) if matches!(entry, CatalogEntry::Live(_)) || kind_of(&entry) != statement.kind => {
            Err(drop::other_kind(request, &entry, if statement.kind == DropKind::Table { "table" } else { "view" }))
        }
        entry => entry.map(|_| true),
    }
}

/// Returns what goes with a schema.
async fn contents(request: &StatementRequest<'_>, statement: &DropNames) -> Result<Vec<(TableName, CatalogEntry)>> {
    let (catalog, schema) = (request.catalog, request.name);
    let entries = catalog.entries_in(&schema.folder).await?;
    let may_be_missing = statement.if_exists || request.is_repeated();
    let is_empty = entries.is_empty() && catalog.macros_in(&schema.folder).await?.is_empty();
    if is_empty && !may_be_missing && !catalog.is_schema_created(&schema.folder).await? {
        return Err(drop::no_schema(schema));
    }
    let checked = |(name, entry): (String, CatalogEntry)| {
        if statement.dependents != Dependents::Cascade {
            return Err(drop::schema_in_use(schema, &name, &entry));
        }
        let name = TableName::of_folder(&format!("{}/{name}", schema.folder));
        catalog.check_change(&name).map(|()| (name, entry))
    };
    entries.into_iter().map(checked).collect()
}
