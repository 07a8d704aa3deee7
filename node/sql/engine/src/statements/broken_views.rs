//! Tells which views and sinks a `DROP` leaves without their table.

use shoal_sql::{DropKind, Session, TableName};
use shoal_types::{JobPlan, Result};

use super::request::StatementRequest;
use crate::front_end::SqlQuery;
use crate::planner::with_answer_metadata;

const NAMES_MAX: usize = 5;

pub(super) async fn warn_of_broken_views(
    request: &StatementRequest<'_>,
    kind: DropKind,
    names: &[&TableName],
    dropping: impl Future<Output = Result<JobPlan>>,
) -> Result<JobPlan> {
    let (catalog, mut folders) = (request.catalog, Vec::new());
    // Other front ends pass no warning on.
    if kind != DropKind::Schema && SqlQuery::FRONT_ENDS.contains(&request.source.front_end.as_str()) {
        for name in names {
            folders.extend(catalog.entry(&name.folder).await.ok().flatten().map(|_| name.folder.clone()));
        }
    }
    let readers =
        if folders.is_empty() { Vec::new() } else { catalog.dependent_views(&folders).await.unwrap_or_default() };
    let job = Box::pin(dropping).await?;
    if readers.is_empty() {
        return Ok(job);
    }
    let mut shown = Vec::from_iter(readers.iter().take(NAMES_MAX).map(|it| TableName::of_folder(it).shown)).join(", ");
    if readers.len() > NAMES_MAX {
        shown += &format!(" and {} more", readers.len() - NAMES_MAX);
    }
    let warning = format!("what was dropped is needed by {shown}: create it again, or drop those too");
    with_answer_metadata(job, Session::WARNING_KEY, warning)
}
