//! `INSERT … ON CONFLICT`, which runs as a MERGE on the chosen key.

use arrow::datatypes::Field;
use shoal_delta::{Isolation, TableKey, TableMetadata};
use shoal_sql::{ConflictKeys, ConflictTarget, Insert, QueryPart, TargetDefinition};
use shoal_types::{Error, JobPlan, Result};

use super::change_rows::plan_checked;
use super::declared_keys::{has_columns, key_columns};
use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::front_end::ChangeShape;
use crate::planner::FileSelection;
use crate::postgres::never_rounds;
use crate::session::values::stored_value::computed_columns;

/// Returns the columns of each key that an `ON CONFLICT` is about. It may be none if the clause names none.
pub(super) fn conflict_keys(
    request: &StatementRequest<'_>,
    table: &TableMetadata,
    insert: &Insert,
) -> Result<Vec<Vec<String>>> {
    let Some(clause) = &insert.on_conflict else { return Ok(Vec::new()) };
    let mut keys = table.keys()?.into_iter().filter(TableKey::is_unique);
    let (key, wanted) = match &clause.target {
        ConflictTarget::AllKeys => return Ok(keys.map(|key| key.columns).collect()),
        ConflictTarget::OnlyKey => {
            let keys: Vec<_> = keys.map(|key| key.columns).collect();
            let what = format!("an upsert must know its key, and {} has {} unique keys", request.name, keys.len());
            let hint = "name a primary or unique key: INSERT … ON CONFLICT (id) DO UPDATE SET …";
            return if keys.len() == 1 { Ok(keys) } else { Err(Error::invalid(what, hint)) };
        }
        ConflictTarget::Constraint(name) => (keys.find(|key| key.name.eq_ignore_ascii_case(name)), name.clone()),
        ConflictTarget::Columns(names) => {
            let columns = key_columns(request, &*table.schema()?, names)?;
            (keys.find(|key| has_columns(key, &columns)), format!("on ({})", columns.join(", ")))
        }
    };
    key.map(|key| vec![key.columns]).ok_or_else(|| {
        let what = format!("ON CONFLICT needs a primary or unique key, and {} has no key {wanted}", request.name);
        Error::invalid(what, "declare it with ALTER TABLE … ADD UNIQUE, or use MERGE")
    })
}

/// Plans an INSERT whose query has `width` columns.
pub(super) async fn plan(
    request: &StatementRequest<'_>,
    (table, definition): (&CatalogTable, TargetDefinition),
    (insert, keys): (&Insert, Vec<Vec<String>>),
    (mapping, width): (ColumnMapping, usize),
) -> Result<JobPlan> {
    let schema = table.snapshot.metadata.schema()?;
    let is_converted = |field: &Field| !field.data_type().is_nested() && !never_rounds(field);
    let types = schema.fields().iter().map(|it| is_converted(it).then(|| it.data_type().to_string()));
    let computed = computed_columns(&table.snapshot.metadata, &keys.concat(), &mapping.sources)?;
    let conflict = ConflictKeys { keys, sources: mapping.sources, types: types.collect(), computed, width };
    let definition = TargetDefinition { conflict: Some(conflict), ..definition };
    let shape = ChangeShape::of(&*insert.as_merge(&definition)?);
    table.snapshot.check_writable(shape.removes_rows)?;
    let columns = schema.fields().iter().map(|field| field.name().clone()).collect();
    let no_files = Some((table, FileSelection { only: Some(&[]), with_row_ids: false }));
    let checked = request.prepare_for(definition, QueryPart::ChangedRows(columns), no_files).await?;
    request.schema_of(&checked).await?;
    Box::pin(plan_checked(request, &shape, (table, None, Isolation::ReadsKeys), checked)).await
}
