//! `ALTER SOURCE`. It rewrites no row: a segment that lacks an added column has NULL there.

use arrow::datatypes::{Field, Schema};
use shoal_sql::AlterSource;
use shoal_types::{Error, JobPlan, LiveDefinition, LiveKind, Result};

use super::change_column::change_column;
use super::records::add_metadata;
use super::source::{declared_fields, take_changeable_options};
use super::{Options, refuse_others};
use crate::catalog::CatalogEntry;
use crate::planner::live::{LiveFacts, columns_of, set_columns};
use crate::session::values::lossless::find_column;
use crate::statements::request::StatementRequest;

pub(in crate::statements) async fn alter_source(
    request: &StatementRequest<'_>,
    alter: &AlterSource,
) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.live_store()?);
    if alter.if_exists && request.catalog.entry(&name.folder).await?.is_none() {
        return request.summary(None);
    }
    let mut source = match request.catalog.require(name).await? {
        CatalogEntry::Live(live) if live.definition.kind == LiveKind::Source => live,
        other => {
            let hint = "a table has ALTER TABLE, and a view CREATE OR REPLACE";
            return Err(Error::invalid(format!("the {} {name} is no source", other.kind()), hint));
        }
    };
    let declared = match alter.columns.is_nullable.is_empty() {
        true => Vec::new(),
        false => declared_fields(request, &alter.columns).await?,
    };
    loop {
        let altered = match (&alter.change, &alter.options) {
            (Some(change), _) => change_column(request, change, declared.first(), &source).await?,
            (None, Some(options)) => set_options(request, options.clone(), &source.definition)?,
            (None, None) => widen(request, alter, &declared, &source.definition)?,
        };
        let Some(altered) = altered else { break };
        if store.alter_source(&name.folder, source, altered).await? {
            break;
        }
        // Another statement has changed it meanwhile.
        let found = store.find(&name.folder).await?.filter(|found| found.definition.kind == LiveKind::Source);
        source = found.ok_or_else(|| Error::not_found(format!("the source {name} was dropped"), ""))?;
    }
    request.summary(None)
}

/// Returns `None` if the source has these options already.
fn set_options(
    request: &StatementRequest<'_>,
    mut options: Options,
    source: &LiveDefinition,
) -> Result<Option<LiveDefinition>> {
    let statement = request.text.trim().trim_end_matches(';').into();
    let (mut altered, mut facts) = (LiveDefinition { statement, ..source.clone() }, LiveFacts::of(source)?);
    take_changeable_options(&mut options, &mut altered, &mut facts)?;
    refuse_others(&options, "ALTER SOURCE … SET", "idle and unknown_fields")?;
    facts.write_into(&mut altered)?;
    Ok((!altered.has_same_rules(source)).then_some(altered))
}

/// Returns `None` if there is nothing to add.
fn widen(
    request: &StatementRequest<'_>,
    alter: &AlterSource,
    declared: &[Field],
    source: &LiveDefinition,
) -> Result<Option<LiveDefinition>> {
    let statement = request.text.trim().trim_end_matches(';');
    let (columns, mut added) = (columns_of(source)?, Vec::new());
    let is_own = request.is_repeated() && source.statement.contains(statement);
    for (field, may_exist) in declared.iter().zip(&alter.may_exist) {
        if find_column(&columns, field.name()).is_none() {
            added.push(field.clone());
        } else if !may_exist && !is_own {
            let what = format!("{} has a column {} already", request.name, field.name());
            return Err(Error::invalid(what, "choose another name, or say ADD COLUMN IF NOT EXISTS"));
        }
    }
    if added.is_empty() {
        return Ok(None);
    }
    let (mut wider, mut facts) =
        (LiveDefinition { statement: statement.into(), ..source.clone() }, LiveFacts::of(source)?);
    added.iter().try_for_each(|field| facts.history.check_unused(field.name(), None))?;
    add_metadata(&mut wider, &mut facts.records, &added, &alter.metadata)?;
    facts.records.added_columns += added.len();
    let fields: Vec<Field> = columns.fields().iter().map(|field| Field::clone(field)).chain(added).collect();
    set_columns(&mut wider, &Schema::new(fields))?;
    facts.write_into(&mut wider)?;
    Ok(Some(wider))
}
