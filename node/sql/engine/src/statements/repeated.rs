//! Lets a statement know its own effect when a job's next coordinator plans it again.
//!
//! All plans of one job have one id. Log entries, views and schemas carry the id that wrote them.

use std::sync::Arc;

use arrow::array::RecordBatch;
use bytes::Bytes;
use serde_json::Value;
use shoal_delta::{HistoryEntry, TransactionStatus};
use shoal_ports::{CommitSearch, Planning};
use shoal_sql::{Parameters, Session, TableAction, TableName, parse_table_statement, table_folder};
use shoal_types::{JobPlan, QuerySource, Result};
use uuid::{Builder, Uuid};

use super::request::StatementRequest;
use super::transaction::is_commit;
use super::{CatalogChange, ForeignDefinition};
use crate::catalog::{Catalog, CatalogEntry};
use crate::front_end::{SqlQuery, WriteFormat};
use crate::state::Planner;
use crate::writer::{RowCounts, change_summary};

/// Returns the id of a statement's transaction: that of its job as a UUID, or a random one without a job.
pub(super) fn transaction_id(planning: &Arc<dyn Planning>) -> String {
    planning.job().map_or_else(|| Uuid::new_v4().to_string(), |job| uuid_of(job.as_bytes()))
}

pub(super) fn uuid_of(seed: &[u8]) -> String {
    let mut bytes = [0; 16];
    blake3::Hasher::new().update(seed).finalize_xof().fill(&mut bytes);
    Builder::from_random_bytes(bytes).into_uuid().to_string()
}

/// Returns the job that answers with what an earlier plan of the statement has committed, if one has.
pub(super) async fn earlier_commit(request: &StatementRequest<'_>, action: &TableAction) -> Result<Option<JobPlan>> {
    if commits(action) { own_commit(request).await } else { Ok(None) }
}

/// Finds this job's commit, for statements that always commit.
pub(super) async fn own_commit(request: &StatementRequest<'_>) -> Result<Option<JobPlan>> {
    if !request.is_repeated() {
        return Ok(None);
    }
    // The statement goes on from this version. Its commit finds the id in any later one.
    let Some(CatalogEntry::Table(table)) = request.catalog.entry(&request.name.folder).await? else { return Ok(None) };
    let Some(commit) = table.log.find_transaction(&request.id).await? else { return Ok(None) };
    request.answer(&summary_of(request.name, &commit)?).map(Some)
}

/// Searches the log of the table that a source writes for the commit of its job.
pub(crate) async fn find_commit(
    planner: &Planner,
    source: &QuerySource,
    since_ms: u64,
    planning: &Arc<dyn Planning>,
) -> Result<CommitSearch> {
    if is_commit(source) {
        return Ok(CommitSearch::Absent);
    }
    let (catalog, source) = &Catalog::of_source(planner, planning, source).await?;
    if let Some(search) = Box::pin(super::database_write::find_commit(catalog, source, since_ms)).await? {
        return Ok(search);
    }
    let Some((name, title)) = written_table(planner, source)? else { return Ok(CommitSearch::Untraceable) };
    if catalog.is_private(&name.folder) || catalog.live(&name.folder).await?.is_some() {
        return Ok(CommitSearch::Untraceable);
    }
    let log = catalog.log(&name.folder)?;
    Ok(match log.transaction_status(&transaction_id(planning), since_ms.cast_signed()).await? {
        TransactionStatus::Committed(commit) => {
            CommitSearch::Found(planner.constant_job(&title, &summary_of(&name, &commit)?, planning)?)
        }
        TransactionStatus::NotCommitted => CommitSearch::Absent,
        TransactionStatus::CleanedUp => CommitSearch::Untraceable,
    })
}

/// Whether a source that has met a conflict is planned again: it changes rows, outside of a transaction.
pub(crate) fn may_follow_conflict(source: &QuerySource) -> bool {
    let changes_rows = || {
        let (text, parameters) = Parameters::decode(source)?;
        let action = parse_table_statement(&text, &parameters)?.map(|statement| statement.action);
        let is_alone = Session::of_source(source)?.is_none_or(|session| session.transaction.is_none());
        Result::<bool>::Ok(is_alone && matches!(action, Some(TableAction::ChangeRows(_) | TableAction::Insert(_))))
    };
    SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str()) && changes_rows() == Ok(true)
}

/// Returns the table to which a source adds a version, and the title of its job.
fn written_table(planner: &Planner, source: &QuerySource) -> Result<Option<(TableName, String)>> {
    if [CatalogChange::FRONT_END, ForeignDefinition::FRONT_END].contains(&source.front_end.as_str()) {
        return Ok(None);
    }
    if SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str()) {
        let (text, parameters) = Parameters::decode(source)?;
        let statement = parse_table_statement(&text, &parameters)?.filter(|statement| commits(&statement.action));
        return Ok(statement.map(|statement| (statement.name, text.to_string())));
    }
    let parsed = planner.front_ends.parse(source)?;
    let write = parsed.write().filter(|write| matches!(write.format, WriteFormat::Table { .. }));
    let folder = write.and_then(|write| table_folder(std::slice::from_ref(&write.folder)));
    Ok(folder.map(|folder| (TableName::of_folder(&folder), parsed.text().to_owned())))
}

/// Returns the answer of the statement that has made a commit.
fn summary_of(table: &TableName, commit: &HistoryEntry) -> Result<RecordBatch> {
    let metrics: Value = serde_json::from_str(&commit.metrics).unwrap_or_default();
    let [inserted, updated, deleted] =
        ["numInsertedRows", "numUpdatedRows", "numDeletedRows"].map(|key| metrics[key].as_i64().unwrap_or(0));
    change_summary(&table.shown, Some(commit.version), RowCounts { inserted, updated, deleted })
}

/// Whether the statement adds a version to a table that exists afterwards.
fn commits(action: &TableAction) -> bool {
    matches!(
        action,
        TableAction::CreateTable(_)
            | TableAction::Insert(_)
            | TableAction::ChangeRows(_)
            | TableAction::CloneTable(_)
            | TableAction::Alter(_)
            | TableAction::Comment { .. }
            | TableAction::Optimize(_)
            | TableAction::Restore(_)
            | TableAction::Undrop { .. }
    )
}

/// Whether a file exists with this content. Content with the statement's id is the statement's own.
pub(super) async fn is_written(request: &StatementRequest<'_>, name: &str, content: &Bytes) -> Result<bool> {
    let store = request.catalog.store()?;
    match store.find(name).await? {
        Some(file) => Ok(store.read(&file).await? == *content),
        None => Ok(false),
    }
}
