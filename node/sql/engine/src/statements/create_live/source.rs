//! Makes the definition of a source from its columns and options.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field, Schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_sql::{DeclaredColumns, QueryPart, duration_us, quoted_text};
use shoal_tables::intake::{MessageContent, RecordRules, can_take};
use shoal_types::{Error, LiveDefinition, LiveKind, Result, WatermarkRule};

use super::records::{add_metadata, choose, take_rules};
use super::{Options, milliseconds, refuse_others, retention};
use crate::planner::live::{LiveFacts, set_columns};
use crate::statements::request::StatementRequest;

/// How long bad records stay if their source has no retention: a week.
const ERRORS_RETENTION_MS: u64 = 7 * 86_400_000;

/// The default of the option `max_ahead`: a day, which is more than a wrong time zone adds.
const MAX_AHEAD_US: i64 = 86_400_000_000;

pub(super) async fn define(
    request: &StatementRequest<'_>,
    columns: &DeclaredColumns,
    watermark: Option<&WatermarkRule>,
    primary_key: &[String],
    metadata: &BTreeMap<String, String>,
    mut options: Options,
    source: &mut LiveDefinition,
) -> Result<()> {
    if options.contains_key(LiveDefinition::PRIMARY_KEY) {
        return Err(Error::invalid("a source has no option primary_key", "write PRIMARY KEY (a, b) among its columns"));
    }
    source.retention_ms = retention(&mut options)?;
    let records = take_rules(&mut options, !primary_key.is_empty())?;
    let mut facts = LiveFacts { ignores_unknown: has_schemas(&records), records, ..LiveFacts::default() };
    take_changeable_options(&mut options, source, &mut facts)?;
    let max_ahead_us = max_ahead(&mut options, watermark.is_some())?;
    if !options.contains_key("connector") {
        refuse_others(
            &options,
            "a source without a connector",
            "retention, idle, max_ahead, binary and unknown_fields",
        )?;
    }
    source.options = options;

    let mut fields = declared_fields(request, columns).await?;
    let declared = Schema::new(fields.clone());
    if let Some(rule) = watermark {
        let time = &mut fields[request.column(&declared, &rule.column)?];
        if !matches!(time.data_type(), DataType::Timestamp(..)) {
            let what = format!("the watermark is for {}, which is {}", time.name(), sql_type_name(time.data_type()));
            return Err(Error::invalid(what, "declare the column as TIMESTAMP: it takes numbers since 1970 too"));
        }
        // A row without a time would be in no window, and not late either.
        time.set_nullable(false);
        source.watermark = Some(WatermarkRule { column: time.name().clone(), delay_us: rule.delay_us });
    }
    if !primary_key.is_empty() {
        let places = primary_key.iter().map(|name| request.column(&declared, name)).collect::<Result<Vec<_>>>()?;
        set_primary_key(source, &mut fields, &places)?;
    }
    add_metadata(source, &mut facts.records, &fields, metadata)?;
    set_columns(source, &Schema::new(fields))?;
    let time_columns = source.watermark.iter().map(|rule| rule.column.clone()).collect();
    LiveFacts { max_ahead_us, time_columns, ..facts }.write_into(source)
}

/// Applies and removes the options that `ALTER SOURCE` can change. The value `DEFAULT` unsets one.
pub(super) fn take_changeable_options(
    options: &mut Options,
    source: &mut LiveDefinition,
    facts: &mut LiveFacts,
) -> Result<()> {
    if options.get("idle").is_some_and(|value| value.eq_ignore_ascii_case("default")) {
        options.remove("idle");
        source.idle_ms = LiveDefinition::IDLE_UNSET;
    }
    source.idle_ms = milliseconds(options, "idle")?.unwrap_or(source.idle_ms);
    let choices = [("refuse", Some(false)), ("ignore", Some(true)), ("default", None)];
    if let Some(ignores) = choose(options, "unknown_fields", &choices)? {
        facts.has_chosen_unknown = ignores.is_some();
        facts.ignores_unknown = ignores.unwrap_or(has_schemas(&facts.records));
    }
    Ok(())
}

/// Schemas and tables get fields without asking their readers, so a source declares only those that it wants.
fn has_schemas(records: &RecordRules) -> bool {
    records.content != MessageContent::Text
}

pub(super) async fn declared_fields(request: &StatementRequest<'_>, columns: &DeclaredColumns) -> Result<Vec<Field>> {
    let declared = request.schema_of(&request.prepare(QueryPart::Columns, None).await?).await?;
    if let Some(field) = declared.fields().iter().find(|field| !can_take(field.data_type())) {
        let what =
            format!("the column {} is {}, which a source cannot hold", field.name(), sql_type_name(field.data_type()));
        let hint = match field.data_type() {
            DataType::FixedSizeList(..) => "declare the list without a length",
            _ => "declare it as VARCHAR, and convert it in a view",
        };
        return Err(Error::invalid(what, hint));
    }
    let declared_as = declared.fields().iter().zip(&columns.is_nullable);
    Ok(declared_as
        .map(|(field, is_nullable)| Field::new(field.name(), field.data_type().clone(), *is_nullable))
        .collect())
}

/// Defines the source that takes the bad records of a connector.
pub(super) fn errors_source(name: &str, of: &LiveDefinition) -> Result<LiveDefinition> {
    let statement = format!("CREATE SOURCE {} (origin VARCHAR, record VARCHAR, reason VARCHAR)", quoted_text(name));
    let mut errors = LiveDefinition::new(LiveKind::Source, statement);
    errors.retention_ms = Some(of.retention_ms.unwrap_or(ERRORS_RETENTION_MS));
    let fields = ["origin", "record", "reason"].map(|name| Field::new(name, DataType::Utf8View, true));
    set_columns(&mut errors, &Schema::new(fields.to_vec()))?;
    Ok(errors)
}

/// Makes the source's log one of changes.
fn set_primary_key(source: &mut LiveDefinition, fields: &mut [Field], places: &[usize]) -> Result<()> {
    if source.watermark.is_some() {
        let what = "a source with a primary key has no watermark: a row may change after its window has closed";
        return Err(Error::invalid(what, "leave out one of the two; a view can group by time without a watermark"));
    }
    if source.retention_ms.is_some() {
        let what = "a source with a primary key has no retention: it keeps the last row of each key";
        return Err(Error::invalid(what, "leave the option out, and remove old rows with DELETE FROM"));
    }
    for (at, place) in places.iter().enumerate() {
        let (name, of) = (fields[*place].name(), fields[*place].data_type());
        if places[..at].contains(place) {
            return Err(Error::invalid(format!("the primary key has the column {name} twice"), "leave one out"));
        }
        if of.is_floating() || of.is_nested() || matches!(of, DataType::Interval(_)) {
            let what = format!("the column {name} is {}, which cannot be in a primary key", sql_type_name(of));
            return Err(Error::invalid(what, "declare it as an integer, a DECIMAL or VARCHAR"));
        }
        fields[*place].set_nullable(false);
    }
    source.set_primary_key(places);
    Ok(())
}

fn max_ahead(options: &mut Options, has_watermark: bool) -> Result<Option<i64>> {
    match options.remove("max_ahead") {
        None => Ok(has_watermark.then_some(MAX_AHEAD_US)),
        Some(_) if !has_watermark => Err(Error::invalid(
            "max_ahead bounds the column of a watermark, and this source has none",
            "add WATERMARK FOR to its columns, or leave the option out",
        )),
        Some(text) if text.eq_ignore_ascii_case("none") => Ok(None),
        Some(text) => duration_us(&text, "the option max_ahead").map(Some),
    }
}
