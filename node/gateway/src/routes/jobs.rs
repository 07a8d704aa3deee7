use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use shoal_runtime::Peer;
use shoal_types::{Error, JobId, ProgramLog};

use crate::query::{Asked, Nothing};
use crate::reply::Failure;
use crate::view::{JobView, LogView, RunReport};

/// `GET /v1/jobs`: newest first, without their events.
pub(crate) async fn list(_: Asked<Nothing>, State(peer): State<Peer>) -> Result<Json<Vec<JobView>>, Failure> {
    Ok(Json(peer.jobs().await?.iter().map(JobView::brief).collect()))
}

/// `GET /v1/jobs/ID`.
pub(crate) async fn show(
    _: Asked<Nothing>,
    State(peer): State<Peer>,
    Path(id): Path<String>,
) -> Result<Json<JobView>, Failure> {
    Ok(Json(JobView::from(&peer.job(parse(&id)?).await?)))
}

/// `GET /v1/jobs/ID/logs`: what its programs wrote to their standard error.
pub(crate) async fn logs(
    _: Asked<Nothing>,
    State(peer): State<Peer>,
    Path(id): Path<String>,
) -> Result<Json<Vec<LogView>>, Failure> {
    let id = parse(&id)?;
    let logs = peer.program_logs(id).await;
    if logs.is_empty() {
        // Whether there is such a job.
        peer.job(id).await?;
    }
    let view =
        |peer: String| move |log: ProgramLog| LogView { peer: peer.clone(), program: log.program, stderr: log.text };
    Ok(Json(logs.into_iter().flat_map(|(peer, logs)| logs.into_iter().map(view(peer.to_string()))).collect()))
}

/// `GET /v1/jobs/ID/report`: what its programs reported, once it has finished.
pub(crate) async fn report(
    _: Asked<Nothing>,
    State(peer): State<Peer>,
    Path(id): Path<String>,
) -> Result<Json<RunReport>, Failure> {
    Ok(Json(peer.program_report(parse(&id)?).await?.into()))
}

/// `DELETE /v1/jobs/ID`: cancels it.
pub(crate) async fn cancel(
    _: Asked<Nothing>,
    State(peer): State<Peer>,
    Path(id): Path<String>,
) -> Result<StatusCode, Failure> {
    peer.cancel(parse(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn parse(id: &str) -> Result<JobId, Error> {
    id.parse().map_err(|error| Error::invalid(format!("{error}"), "see the jobs with: shoal job ls"))
}
