//! `SET`, `RESET`, `USE`, `DISCARD ALL` and `SELECT set_config(…)`.

use arrow::array::{ArrayRef, new_null_array};
use arrow::datatypes::DataType;
use shoal_arrow::answer_reader::read_frames;
use shoal_sql::{Parameters, SettingStatement, may_write, parse_setting_statement, set_config_calls};
use shoal_types::{Error, ErrorCode, QuerySource, Result};

use crate::catalog::Catalog;

/// Runs a statement that only changes settings or variables.
pub(super) async fn run(catalog: &Catalog<'_>, source: &QuerySource, task_memory_bytes: u64) -> Result<()> {
    let (text, parameters) = Parameters::decode(source)?;
    let statement = parse_setting_statement(&text, &parameters)?;
    if let SettingStatement::Use(schema) = &statement
        && !catalog.has_schema(schema).await?
    {
        return Err(Error::not_found(format!("there is no schema {schema}"), "make it with CREATE SCHEMA")
            .with_code(ErrorCode::UndefinedSchema));
    }
    let SettingStatement::SetVariable(name) = &statement else { return change(catalog, &statement) };
    let value = evaluate(catalog, source, task_memory_bytes).await?;
    catalog.with_session(|session| session.change_lasting(|it| it.set_variable(name, &value))).unwrap_or(Ok(()))
}

/// Computes the value of a `SET VARIABLE`.
async fn evaluate(catalog: &Catalog<'_>, source: &QuerySource, task_memory_bytes: u64) -> Result<ArrayRef> {
    let query = Box::pin(catalog.prepare_source(source)).await?;
    let job = Box::pin(catalog.planner.plan_cached(&query, task_memory_bytes, catalog.planning)).await?;
    let (_, batches) = read_frames(catalog.planning.evaluate(job).await?)?;
    let mut values = batches.iter().flat_map(|batch| batch.columns()).filter(|values| !values.is_empty());
    match (values.next(), values.next()) {
        (None, _) => Ok(new_null_array(&DataType::Null, 1)),
        (Some(value), None) if value.len() == 1 => Ok(value.clone()),
        _ => Err(Error::invalid("the value of the variable has more than one row", "collect them with list(…)")),
    }
}

/// Makes the changes that a query asks for by `set_config()`.
pub(super) fn run_set_config(catalog: &Catalog<'_>, source: &QuerySource, text: &str) -> Result<()> {
    if !text.to_ascii_lowercase().contains("set_config") {
        return Ok(());
    }
    set_config_calls(text, &Parameters::decode(source)?.1)?.iter().try_for_each(|it| change(catalog, it))
}

/// Refuses a single statement that writes, if its session only reads.
pub(super) fn check_read_only(catalog: &Catalog<'_>, source: &QuerySource) -> Result<()> {
    let only_reads = catalog.with_session(|session| session.transaction.is_none() && session.settings.is_read_only());
    if only_reads == Some(true) && may_write(source) {
        let hint = "SET default_transaction_read_only = off, or BEGIN READ WRITE";
        return Err(Error::invalid("nothing can be changed in a read-only transaction", hint)
            .with_code(ErrorCode::ReadOnlyTransaction));
    }
    Ok(())
}

fn change(catalog: &Catalog<'_>, statement: &SettingStatement) -> Result<()> {
    catalog.with_session(|session| session.change_settings(statement)).unwrap_or(Ok(()))
}
