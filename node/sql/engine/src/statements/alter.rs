//! `ALTER TABLE` and `COMMENT ON`. Each is one commit.

mod draft;
mod rows;

use arrow::datatypes::{Field, Schema};
use shoal_delta::{Isolation, TableKey, TableMetadata};
use shoal_sql::{AlterTable, TableChange, TableName};
use shoal_types::{Error, JobPlan, Result};

use self::draft::TableDraft;
use super::create_table::declared_fields;
use super::request::StatementRequest;
use super::{declared_keys, referenced_keys};
use crate::catalog::{CatalogEntry, CatalogTable, ViewDefinition};
use crate::front_end::QueryDerivation;

pub(super) async fn plan(request: &StatementRequest<'_>, alter: &AlterTable) -> Result<JobPlan> {
    // `OWNER TO` the caller changes nothing, also in a view.
    if *alter == AlterTable::default() {
        return request.catalog.require(request.name).await.and_then(|_| request.summary(None));
    }
    let table = match request.catalog.table(request.name).await {
        Err(Error::NotFound { .. }) if alter.if_exists => return request.summary(None),
        table => table?,
    };
    let declares = !alter.columns.is_nullable.is_empty();
    let declared = if declares { declared_fields(request, &alter.columns).await? } else { Vec::new() };
    let (mut draft, mut operations) =
        (TableDraft::new(request, &table.snapshot, declared, &alter.columns.rules)?, Vec::new());
    for (position, change) in alter.changes.iter().enumerate() {
        match change {
            TableChange::DropCheck { name, .. } if drop_key(&mut draft.metadata, name)? => {
                operations.push("DROP CONSTRAINT")
            }
            _ => operations.extend(draft.apply(position, change)?),
        }
    }
    let kept_keys = draft.metadata.keys()?;
    Box::pin(declared_keys::declare(request, &mut draft.metadata, &alter.columns)).await?;
    let adds_keys = draft.metadata.keys()? != kept_keys;
    operations.extend(adds_keys.then_some("ADD CONSTRAINT"));
    declared_keys::check_columns(&draft.metadata)?;
    operations.dedup();
    let operation = match operations[..] {
        [] => return request.summary(Some(table.snapshot.version)),
        [operation] => operation,
        _ => "ALTER TABLE",
    };
    rows::check_defaults(&table, &draft).await?;
    let has_checked_rows = rows::check_nulls(request, &table, &draft).await?;
    Box::pin(release_dropped_keys(request, &table, &mut draft.metadata, alter.cascades)).await?;
    if draft.rewrites {
        return rows::rewrite(request, &table, operation, draft).await;
    }
    if draft.may_break_rules {
        return Box::pin(rows::check_in_place(request, &table, operation, draft)).await;
    }
    // Rows that come meanwhile are not checked.
    let isolation = if has_checked_rows || adds_keys { Isolation::Replaces } else { Isolation::BlindAppend };
    commit(request, &table, (operation, isolation), draft.metadata).await
}

/// Drops the unique key of a name from the table of its schema that has it.
pub(super) async fn drop_index(request: &StatementRequest<'_>, if_exists: bool, cascades: bool) -> Result<JobPlan> {
    let (schema, name) = request.name.folder.rsplit_once('/').unwrap_or(("", &request.name.folder));
    let is_meant = |key: &TableKey| key.reference().is_none() && key.name.eq_ignore_ascii_case(name);
    let mut tables = Vec::new();
    for (table, entry) in request.catalog.entries_in(schema).await? {
        if matches!(entry, CatalogEntry::Table(it) if it.snapshot.metadata.keys().is_ok_and(|keys| keys.iter().any(is_meant)))
        {
            tables.push(TableName::of_folder(&format!("{schema}/{table}")));
        }
    }
    match &tables[..] {
        [] if if_exists || request.is_repeated() => request.summary(None),
        [] => {
            let hint = "an index that is not unique is never stored: say DROP INDEX IF EXISTS";
            Err(Error::not_found(format!("there is no unique index {}", request.name), hint))
        }
        [table] => {
            request.catalog.check_change(table)?;
            let changes = vec![TableChange::DropCheck { name: name.to_owned(), if_exists }];
            Box::pin(plan(&request.about(table), &AlterTable { changes, cascades, ..AlterTable::default() })).await
        }
        [one, other, ..] => {
            let what = format!("both {one} and {other} have a key {name}");
            Err(Error::invalid(what, "say ALTER TABLE … DROP CONSTRAINT"))
        }
    }
}

/// Removes the key of a name, and returns whether there was one.
fn drop_key(table: &mut TableMetadata, name: &str) -> Result<bool> {
    let mut keys = table.keys()?;
    let was_there = keys.extract_if(.., |key| key.name.eq_ignore_ascii_case(name)).count() > 0;
    table.set_keys(&keys);
    Ok(was_there)
}

/// Refuses to drop a key that a foreign key references. With `cascades`, it drops that foreign key.
async fn release_dropped_keys(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    changed: &mut TableMetadata,
    cascades: bool,
) -> Result<()> {
    let (old, mut keys) = (&table.snapshot.metadata, changed.keys()?);
    let dropped: Vec<_> = old.keys()?.into_iter().filter(|key| keys.iter().all(|it| it.id != key.id)).collect();
    keys.retain(|key| !cascades || dropped.iter().all(|it| key.referenced_id() != Some(&it.id)));
    changed.set_keys(&keys);
    let own = &request.name.folder;
    referenced_keys::release_keys(request, (own, old), &dropped, std::slice::from_ref(own), cascades).await
}

pub(super) async fn comment(
    request: &StatementRequest<'_>,
    column: Option<&str>,
    text: Option<&str>,
) -> Result<JobPlan> {
    let text = text.map(str::to_owned);
    match (request.catalog.require(request.name).await?, column) {
        (CatalogEntry::Table(table), None) => {
            let mut metadata = table.snapshot.metadata.clone();
            metadata.comment = text;
            commit(request, &table, ("SET TBLPROPERTIES", Isolation::BlindAppend), metadata).await
        }
        (CatalogEntry::Table(table), Some(column)) => {
            let schema = table.snapshot.metadata.schema()?;
            let (mut fields, at) = (fields_of(&schema), request.column(&schema, column)?);
            fields[at].metadata_mut().remove("comment");
            fields[at].metadata_mut().extend(text.map(|text| ("comment".to_owned(), text)));
            let metadata = table.snapshot.metadata.with_schema(&Schema::new(fields))?;
            commit(request, &table, ("CHANGE COLUMN", Isolation::BlindAppend), metadata).await
        }
        (entry @ CatalogEntry::Live(_), _) => {
            let what = format!("the {} {} has no comments", entry.kind(), request.name);
            Err(Error::invalid(what, "write them into its statement with --, and SHOW CREATE shows them"))
        }
        (CatalogEntry::View(view, _), column) => {
            let mut view = ViewDefinition::clone(&view);
            if let Some(column) = column {
                let source = view.source()?;
                let (query, _) = request.catalog.prepare_sql(&source, QueryDerivation::rows(), None).await?;
                let schema = request.schema_of(&query).await?;
                let column = schema.field(request.column(&schema, column)?).name();
                view.column_comments.remove(column);
                view.column_comments.extend(text.map(|text| (column.clone(), text)));
            } else {
                view.comment = text;
            }
            request.catalog.replace_view(&request.name.folder, &view).await?;
            request.summary(None)
        }
    }
}

fn fields_of(schema: &Schema) -> Vec<Field> {
    schema.fields().iter().map(|field| Field::clone(field)).collect()
}

async fn commit(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    (operation, isolation): (&str, Isolation),
    metadata: TableMetadata,
) -> Result<JobPlan> {
    table.snapshot.check_writable(false)?;
    let mut transaction = request.begin(operation, Some(&table.snapshot), isolation);
    transaction.metadata = Some(metadata);
    request.summary(Some(request.commit(&table.log, &transaction, &[]).await?))
}
