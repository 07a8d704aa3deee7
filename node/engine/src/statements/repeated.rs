//! Lets a statement know its own effect when a job's next coordinator plans it again.
//!
//! All plans of one job have one id. Log entries, views and schemas carry the id that wrote them.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value;
use shoal_ports::Planning;
use shoal_sql::TableAction;
use shoal_types::{JobPlan, Result};
use uuid::{Builder, Uuid};

use super::request::StatementRequest;
use crate::catalog::CatalogEntry;
use crate::writer::{RowCounts, change_summary};

/// Returns the id of a statement's transaction: that of its job as a UUID, or a random one without a job.
pub(super) fn transaction_id(planning: &Arc<dyn Planning>) -> String {
    let Some(job) = planning.job() else { return Uuid::new_v4().to_string() };
    let mut bytes = [0; 16];
    blake3::Hasher::new().update(job.as_bytes()).finalize_xof().fill(&mut bytes);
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
    let metrics: Value = serde_json::from_str(&commit.metrics).unwrap_or_default();
    let [inserted, updated, deleted] =
        ["numInsertedRows", "numUpdatedRows", "numDeletedRows"].map(|key| metrics[key].as_i64().unwrap_or(0));
    let summary = change_summary(&request.name.shown, Some(commit.version), RowCounts { inserted, updated, deleted })?;
    request.answer(&summary).map(Some)
}

/// Whether the statement adds a version to a table that exists afterwards.
fn commits(action: &TableAction) -> bool {
    matches!(
        action,
        TableAction::CreateTable(_)
            | TableAction::Insert(_)
            | TableAction::ChangeRows(_)
            | TableAction::AddColumns { .. }
            | TableAction::Comment { .. }
            | TableAction::Optimize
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
