use axum::Json;
use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Deserialize;
use shoal_runtime::JobListOptions;
use shoal_types::{Error, JobId, PeerId, ProgramLog};

use super::sql;
use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString, RouteParameters};
use crate::reply::ErrorReply;
use crate::view::{JobDetailsView, JobView, ListedJobView, LogView, PlanView, RemovedJobsView, RunReport, StatusView};

#[derive(Debug, Deserialize)]
pub(crate) struct Listing {
    /// Only the jobs that peers have in memory, which is cheap enough to poll.
    #[serde(default)]
    recent: bool,
}

impl RouteParameters for Listing {
    const USAGE: &'static [&'static str] = &["recent=true"];
}

/// `GET /v1/jobs`: newest first, without their events.
pub(crate) async fn list(
    QueryString(asked): QueryString<Listing>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<ListedJobView>>, ErrorReply> {
    let jobs = peer.list_jobs(JobListOptions::default().recent_only(asked.recent)).await;
    let listed = jobs
        .iter()
        .map(|(job, key)| ListedJobView { job: JobView::brief(job), key: key.as_ref().map(ToString::to_string) });
    Ok(Json(listed.collect()))
}

/// `GET /v1/jobs/ID`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<Json<JobDetailsView>, ErrorReply> {
    let details = peer.job_details(parse(&id)?).await?;
    let members = match details.waits.is_empty() {
        true => Vec::new(),
        false => StatusView::of(&peer.status().await?, None).members,
    };
    let name = |peer: PeerId| {
        let id = peer.to_string();
        members.iter().find(|member| member.id == id).map_or_else(|| peer.short(), |member| member.name.clone())
    };
    // A job is shown even if nobody can tell its key any more.
    let key = peer.job_key(details.summary.id).await.ok().flatten().map(|key| key.to_string());
    Ok(Json(JobDetailsView { key, ..JobDetailsView::new(&details, name) }))
}

/// `GET /v1/jobs/ID/plan`: its stages with their inputs, rows and times.
pub(crate) async fn plan(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<Json<PlanView>, ErrorReply> {
    Ok(Json(peer.job_graph(parse(&id)?).await?.into()))
}

/// `GET /v1/jobs/ID/result`: its events, and after its end the stored answer. Closing the connection cancels nothing.
pub(crate) async fn result(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ErrorReply> {
    sql::respond(&headers, peer.job_result(parse(&id)?).await?).await
}

/// `GET /v1/jobs/ID/logs`: what its programs wrote to their standard error.
pub(crate) async fn logs(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<Json<Vec<LogView>>, ErrorReply> {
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
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<Json<RunReport>, ErrorReply> {
    Ok(Json(peer.program_report(parse(&id)?).await?.into()))
}

/// `DELETE /v1/jobs/ID`: cancels it.
pub(crate) async fn cancel(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.cancel(parse(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /v1/jobs/ID/record`: removes a job that has ended, with its stored answer.
pub(crate) async fn remove(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.remove_job(parse(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /v1/job-records`: removes all jobs that have ended.
pub(crate) async fn remove_all(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<RemovedJobsView>, ErrorReply> {
    let jobs = peer.remove_all_jobs().await?;
    let [removed, left] = [jobs.removed, jobs.left].map(|ids| ids.iter().map(JobId::to_string).collect());
    Ok(Json(RemovedJobsView { removed, left }))
}

fn parse(id: &str) -> Result<JobId, Error> {
    id.parse().map_err(|error| Error::invalid(format!("{error}"), "see the jobs with: shoal job ls"))
}
