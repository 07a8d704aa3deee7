//! `POST /v1/sql`: a query, and its answer as it comes.

mod accept;
mod arrow;
mod records;

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::BytesRejection;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use shoal_runtime::{Answer, Peer, UnpublishedObject};
use shoal_types::{Error, ErrorCode, JobOptions, JobWork, Query, QuerySource, Result};

use self::accept::{AnswerForm, RECORDS_TYPE};
use crate::caller::AsCaller;
use crate::job_options::JobParameters;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::routes::rows;
use crate::{JOB_HEADER, REPEATED_HEADER};

/// The longest body of a `/v1/sql` request, in bytes. Long lists of literals
/// are written by programs; larger ones belong into a table.
pub(super) const SQL_BYTES_MAX: usize = 1 << 20;

/// The longest body with a session. That has up to 4 MiB, and twice as much once it is escaped.
pub(super) const WITH_SESSION_BYTES_MAX: usize = SQL_BYTES_MAX + (8 << 20);

/// The engine's front ends that read `session` too: for one statement, and for several.
const IN_SESSION: &str = "sql-in-session";
const SCRIPT: &str = "sql-script";

/// The engine's front end for SQL with parameters. It reads `sql` and `params` of a request's body.
const WITH_PARAMETERS: &str = "sql-with-parameters";

/// The body of the request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SqlRequest {
    pub(crate) sql: String,
    /// The values of the placeholders, as they were written: a number keeps all of its digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) params: Option<Box<RawValue>>,
    /// The memory that one task may use, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) task_memory: Option<u64>,
    /// Names in the statement, and the objects that they stand for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tables: BTreeMap<String, String>,
    /// The session as the last answer gave it; the empty text is a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<String>,
    /// Whether `sql` has several statements, which run as one job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) script: bool,
}

impl SqlRequest {
    pub(crate) fn of(query: &Query) -> Self {
        let (sql, tables) = (query.sql.clone(), query.tables.clone());
        Self { sql, task_memory: Some(query.task_memory_bytes), tables, ..Self::default() }
    }
}

/// The answer of `POST /v1/sql/tables`.
#[derive(Debug, Serialize)]
pub(crate) struct TablesView {
    tables: Vec<String>,
}

/// The tables that a statement reads, as it names them; none where it is wrong.
pub(crate) async fn tables(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<TablesView>, ErrorReply> {
    let tables = peer.tables_of(parse(body)?.sql).await?;
    Ok(Json(TablesView { tables }))
}

/// The answer is a stream of [records](crate::record), or of Arrow alone, or the
/// first rows as JSON, where the client asks for that. A client that closes the
/// connection drops the stream, and so cancels the query.
pub(crate) async fn sql(
    QueryString(parameters): QueryString<JobParameters>,
    AsCaller(peer): AsCaller,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ErrorReply> {
    let peer = peer.with_terms(parameters.terms()?);
    peer.check_waiter()?;
    let options = parameters.into_options(&headers)?;
    let request = parse(body)?;
    let source = source_of(&request)?;
    let mut query = Query { tables: request.tables, ..Query::new(request.sql) };
    if let Some(bytes) = request.task_memory {
        query.task_memory_bytes = bytes;
    }
    let work = match source {
        Some(source) => JobWork::Source { source, query },
        None => JobWork::Query(query),
    };
    submit(&peer, &headers, work, options, Vec::new()).await
}

/// Starts a job, and responds with its answer; or with its id, if it is detached.
pub(super) async fn submit(
    peer: &Peer,
    headers: &HeaderMap,
    work: JobWork,
    options: JobOptions,
    files: Vec<UnpublishedObject>,
) -> Result<Response, ErrorReply> {
    let answer = peer.submit(work, options, files).await?;
    let repeated = answer.is_repeated.then_some([(REPEATED_HEADER, "true")]);
    if !options.is_detached {
        return Ok((repeated, respond(headers, answer).await?).into_response());
    }
    let id = answer.job.to_string();
    let headers = [(JOB_HEADER, id.clone()), ("location", format!("/v1/jobs/{id}"))];
    Ok((StatusCode::ACCEPTED, headers, repeated, Json(serde_json::json!({ "id": id }))).into_response())
}

/// Returns the source of a request that is more than the text of one statement.
fn source_of(request: &SqlRequest) -> Result<Option<QuerySource>> {
    let front_end = match request {
        SqlRequest { script: true, .. } => SCRIPT,
        SqlRequest { session: Some(_), .. } => IN_SESSION,
        SqlRequest { params: Some(_), .. } => WITH_PARAMETERS,
        _ => return Ok(None),
    };
    // The front end reads no more, and the rest may differ when the request is repeated.
    let (sql, params) = (request.sql.clone(), request.params.clone());
    let request = SqlRequest { sql, params, session: request.session.clone(), ..SqlRequest::default() };
    let json = serde_json::to_vec(&request).map_err(|error| Error::bug(format!("writing a query as JSON: {error}")))?;
    Ok(Some(QuerySource { front_end: front_end.into(), bytes: json.into() }))
}

/// The answer of a job, as the client asks for it.
pub(super) async fn respond(headers: &HeaderMap, answer: Answer) -> Result<Response, ErrorReply> {
    let job = HeaderValue::try_from(answer.job.to_string())
        .map_err(|error| Error::bug(format!("a job id that is no header: {error}")))?;
    let (body, content_type) = match AnswerForm::accepted(headers) {
        AnswerForm::Json => return Ok(rows::gather(answer.updates).await?.into_response()),
        AnswerForm::Arrow => (arrow::body(answer.updates).await?, arrow::CONTENT_TYPE),
        AnswerForm::Records => (Body::from_stream(records::body(answer.updates)), RECORDS_TYPE),
    };
    let mut response = body.into_response();
    response.headers_mut().insert(JOB_HEADER, job);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    Ok(response)
}

fn parse(body: Result<Bytes, BytesRejection>) -> Result<SqlRequest, ErrorReply> {
    let too_long = || {
        let what = format!("the query is longer than {SQL_BYTES_MAX} bytes");
        let error = Error::invalid(what, "put long lists of values into an object and join with it");
        ErrorReply::with_status(StatusCode::PAYLOAD_TOO_LARGE, error)
    };
    let body = body.map_err(|error| match error.status() {
        StatusCode::PAYLOAD_TOO_LARGE => too_long(),
        _ => Error::invalid(format!("the query did not arrive: {}", error.body_text()), "").into(),
    })?;
    let request = serde_json::from_slice::<SqlRequest>(&body);
    let session = request.as_ref().ok().and_then(|request| request.session.as_deref()).unwrap_or_default();
    if body.len() > SQL_BYTES_MAX + session.len() + session.matches(['"', '\\']).count() {
        return Err(too_long());
    }
    request.map_err(|error| not_a_query(&error.to_string(), r#"send {"sql": "select 1"}, as JSON"#).into())
}

/// Refuses a body, for the reason that serde gives.
pub(super) fn not_a_query(why: &str, hint: &str) -> Error {
    let code = why.starts_with("unknown field").then_some(ErrorCode::UnknownField);
    Error::invalid(format!("the body is not a query: {why}"), hint).with_code(code)
}
