//! `COPY … TO 'postgres://…'`, and the writes to databases that other front ends ask for.

use std::sync::Arc;

use shoal_database::{DatabaseUrl, DatabaseWrite, IfTableExists};
use shoal_formats::write::WriteOptions;
use shoal_ports::CommitSearch;
use shoal_sql::{Parameters, TableAction, TableStatement, is_database_url, parse_table_statement};
use shoal_types::{Error, ErrorCode, JobPlan, QuerySource, Result};

use super::CatalogChange;
use super::repeated::transaction_id;
use crate::catalog::Catalog;
use crate::front_end::{QueryDerivation, SqlQuery};
use crate::planner::Sink;

/// Returns the write to a database that a statement is, if it is one.
pub(super) fn of_statement(statement: &TableStatement) -> Result<Option<DatabaseWrite>> {
    let (TableAction::Copy(copy), true) = (&statement.action, is_database_url(&statement.name.folder)) else {
        return Ok(None);
    };
    let url = DatabaseUrl::parse(&statement.name.folder)?;
    if let Some((option, _)) = copy.options.iter().find(|(option, _)| option != "OVERWRITE") {
        let hint = "it creates the table or appends to it; (OVERWRITE) replaces its rows";
        return Err(Error::invalid(format!("COPY to a database has no option {option}"), hint));
    }
    let overwrites = WriteOptions::default().with(&copy.options)?.overwrites == Some(true);
    Ok(Some(DatabaseWrite::new(url, if overwrites { IfTableExists::Overwrite } else { IfTableExists::Append })))
}

pub(super) async fn plan(
    catalog: &Catalog<'_>,
    source: &QuerySource,
    write: &DatabaseWrite,
    task_memory_bytes: u64,
) -> Result<JobPlan> {
    let Catalog { planner, planning, .. } = catalog;
    catalog.check_database_access(&write.url)?;
    planning.check_write(&write.url.to_string())?;
    if catalog.is_in_transaction() {
        let hint = "ROLLBACK could not undo it: run it after COMMIT, or turn autocommit on";
        return Err(Error::invalid("COPY to a database cannot run inside a transaction", hint)
            .with_code(ErrorCode::ActiveTransaction));
    }
    let query = match SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str()) {
        true => Box::pin(catalog.prepare_sql(source, QueryDerivation::rows(), None)).await?.0,
        false => Box::pin(catalog.prepare_source(source)).await?,
    };
    let given = Box::pin(catalog.schema_of(&query)).await?;
    let mut write = write.clone();
    write.zone = write.zone.or(catalog.with_session(|session| session.settings.time_zone.clone()).flatten());
    let planned = Box::pin(planner.databases.plan_write(&write, transaction_id(planning), &given)).await?;
    query.database_tables()?.iter().try_for_each(|input| planned.check_input(input))?;
    Ok(Box::pin(planner.plan_job(&query, task_memory_bytes, planning, Sink::Database(Arc::new(planned)))).await?.job)
}

/// Asks the database whether the job's write was made. Returns `None` if the source writes to none.
pub(super) async fn find_commit(
    catalog: &Catalog<'_>,
    source: &QuerySource,
    since_ms: u64,
) -> Result<Option<CommitSearch>> {
    let Catalog { planner, planning, .. } = catalog;
    let (write, title) = match source.front_end.as_str() {
        CatalogChange::FRONT_END | super::ForeignDefinition::FRONT_END => return Ok(None),
        name if SqlQuery::FRONT_ENDS.contains(&name) => {
            let (text, parameters) = Parameters::decode(source)?;
            (parse_table_statement(&text, &parameters)?.as_ref().map_or(Ok(None), of_statement)?, text)
        }
        _ => planner.front_ends.parse(source).map(|query| (query.database_write().cloned(), query.text().into()))?,
    };
    let Some(write) = write else { return Ok(None) };
    catalog.check_database_access(&write.url)?;
    let age_ms = (catalog.now_us() / 1000).unsigned_abs().saturating_sub(since_ms);
    Ok(Some(match planner.databases.find_write(&write, &transaction_id(planning)).await? {
        Some(answer) => CommitSearch::Found(planner.constant_job(&title, &answer, planning)?),
        None if age_ms < DatabaseWrite::TRACEABLE_MS => CommitSearch::Absent,
        None => CommitSearch::Untraceable,
    }))
}
