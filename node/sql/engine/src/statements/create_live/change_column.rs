//! Drops, renames or widens a column of a source. Its stored rows stay as they are.

use arrow::datatypes::{DataType, Field, Schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{SourceChangeKind, SourceColumnChange, TableName};
use shoal_types::{Error, Live, LiveDefinition, LiveKind, Result};

use crate::planner::live::{LiveFacts, columns_of, set_columns};
use crate::session::values::lossless::find_column;
use crate::statements::request::StatementRequest;

/// Returns `None` if there is nothing to change.
pub(super) async fn change_column(
    request: &StatementRequest<'_>,
    SourceColumnChange { column, kind }: &SourceColumnChange,
    declared: Option<&Field>,
    source: &Live,
) -> Result<Option<LiveDefinition>> {
    let (statement, columns) = (request.text.trim().trim_end_matches(';'), columns_of(&source.definition)?);
    let is_own = request.is_repeated() && source.definition.statement.ends_with(statement);
    if is_own || *kind == (SourceChangeKind::Drop { if_exists: true }) && find_column(&columns, column).is_none() {
        return Ok(None);
    }
    let place = request.column(&columns, column)?;
    let mut fields: Vec<Field> = columns.fields().iter().map(|field| Field::clone(field)).collect();
    let mut altered = LiveDefinition { statement: statement.into(), ..source.definition.clone() };
    let (mut facts, name) = (LiveFacts::of(&altered)?, columns.field(place).name());
    let key = altered.primary_key().unwrap_or_default();
    let refuse = |why: &str| {
        let what = format!("the column {name} of {} {why}", request.name);
        Err(Error::invalid(what, "create another source for that"))
    };
    if altered.watermark.as_ref().is_some_and(|rule| rule.column == *name) {
        return refuse("has its watermark");
    } else if facts.records.metadata.contains_key(name) {
        return refuse("is METADATA");
    }
    match (kind, declared) {
        (SourceChangeKind::Drop { .. }, _) if key.contains(&place) => return refuse("is in its primary key"),
        (SourceChangeKind::Drop { .. }, _) if fields.len() == 1 => return refuse("is its only one"),
        (SourceChangeKind::Drop { .. }, _) => {
            facts.records.added_columns -= usize::from(place + facts.records.added_columns >= fields.len());
            facts.history.note_drop(fields.remove(place).name(), place);
            if !key.is_empty() {
                altered.set_primary_key(&Vec::from_iter(key.iter().map(|at| at - usize::from(*at > place))));
            }
        }
        (SourceChangeKind::Rename { to }, _) => {
            if to == name || find_column(&columns, to).is_some_and(|other| other != place) {
                return Err(Error::invalid(
                    format!("{} has a column {to} already", request.name),
                    "choose another name",
                ));
            }
            facts.history.check_unused(to, Some(name))?;
            facts.history.note_rename(name, to);
            fields[place].set_name(to);
        }
        (SourceChangeKind::Widen, declared) => {
            let from = columns.field(place).data_type();
            let to = declared.ok_or_else(|| Error::bug("a change of type has no type"))?.data_type();
            if sql_type_name(from) == sql_type_name(to) {
                return Ok(None);
            }
            if !holds_all(to, from) || to.is_floating() && key.contains(&place) {
                let what = format!("{name} is {}, and cannot become {}", sql_type_name(from), sql_type_name(to));
                let hint = "a number can get a type that holds all its values, such as BIGINT for INT; else convert it in a view";
                return Err(Error::invalid(what, hint));
            }
            facts.history.has_widened = true;
            fields[place].set_data_type(to.clone());
        }
    }
    check_readers(request, source, name, kind).await?;
    set_columns(&mut altered, &Schema::new(fields))?;
    facts.write_into(&mut altered)?;
    Ok(Some(altered))
}

/// Refuses if a view has kept rows that depend on the column, or a sink has told others its name.
async fn check_readers(
    request: &StatementRequest<'_>,
    source: &Live,
    column: &str,
    change: &SourceChangeKind,
) -> Result<()> {
    for reader in &source.readers {
        let found = request.catalog.live_store()?.find(reader.name.as_str()).await?;
        let Some(Live { definition, .. }) = found.as_deref().filter(|found| found.id == reader.id) else { continue };
        let has_column = definition.columns.iter().any(|(name, _)| name.eq_ignore_ascii_case(column));
        let depends = match definition.kind {
            LiveKind::View => has_column || LiveFacts::of(definition)?.may_name(definition, column),
            _ => {
                let writes_table = definition.connector().is_some_and(|it| it.eq_ignore_ascii_case("delta"));
                has_column && !writes_table && matches!(change, SourceChangeKind::Rename { .. })
            }
        };
        if depends {
            let (kind, name) = (definition.kind, TableName::of_folder(reader.name.as_str()));
            let what = format!("the {kind} {name} reads the column {column} of {}", request.name);
            return Err(Error::invalid(
                what,
                format!("DROP {} {name}, and create it again afterwards", kind.keywords()),
            ));
        }
    }
    Ok(())
}

/// Whether a type has every number of another.
fn holds_all(wider: &DataType, other: &DataType) -> bool {
    use DataType::*;
    // The digits before and after the point that all its numbers fit into.
    let digits = |of: &DataType| match of {
        Int8 => Some((3, 0)),
        Int16 => Some((5, 0)),
        Int32 => Some((10, 0)),
        Int64 => Some((19, 0)),
        Decimal128(precision, scale) | Decimal256(precision, scale) => {
            Some((i16::from(*precision) - i16::from(*scale), *scale))
        }
        _ => None,
    };
    match (wider, other) {
        (Float64, Int8 | Int16 | Int32 | Float32) => true,
        _ if wider.is_integer() && !other.is_integer() => false,
        _ => digits(wider).zip(digits(other)).is_some_and(|(wider, other)| wider.0 >= other.0 && wider.1 >= other.1),
    }
}
