//! `/v1/appends/NAME`: rows into a source, and out of a log.

use std::time::Duration;

use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::json::WriterBuilder;
use arrow::json::writer::LineDelimited;
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde::Deserialize;
use shoal_budget::{Account, FREE_BYTES, Purpose};
use shoal_types::{AppendReceipt, Error, Format, ObjectName, Result};

use super::objects::{StreamedBody, format_of, with_body};
use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString, RouteParameters};
use crate::reply::{ErrorBody, ErrorReply};
use crate::view::ErrorView;
use crate::{APPEND_ID_HEADER, log_parts, parse_request_id};

/// A follower without new rows is sent a sign of life this often, so that a broken connection is noticed.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);

/// The hidden column that only the engine needs.
const WATERMARK_COLUMN: &str = "_watermark";

/// `POST /v1/appends/NAME`: 200 once the rows are durable, and every query sees them.
pub(crate) async fn append(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    query: Result<QueryString<NoParameters>, ErrorReply>,
    headers: HeaderMap,
    StreamedBody(body): StreamedBody,
) -> Result<Json<AppendReceipt>, ErrorReply> {
    with_body(body, |body| async move {
        query?;
        let id = headers.get(APPEND_ID_HEADER).map(|id| parse_request_id(&String::from_utf8_lossy(id.as_bytes())));
        let format = format_of(&headers)?.or_else(|| format_of_media_type(&headers));
        Ok(Json(peer.append_rows(ObjectName::new(name)?, format, id.transpose()?, body).await?))
    })
    .await
}

/// Other types say nothing: curl sends that of a form by default.
fn format_of_media_type(headers: &HeaderMap) -> Option<Format> {
    let media_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?.split(';').next()?;
    match media_type.trim().to_ascii_lowercase().as_str() {
        "text/csv" => Some(Format::Csv),
        "application/json" | "application/x-ndjson" | "application/jsonl" => Some(Format::Json),
        "application/vnd.apache.arrow.stream" | "application/vnd.apache.arrow.file" => Some(Format::Arrow),
        "application/vnd.apache.parquet" => Some(Format::Parquet),
        _ => None,
    }
}

/// The query of a tail.
#[derive(Debug, Deserialize)]
pub(crate) struct TailQuery {
    after: Option<u64>,
    #[serde(default)]
    follow: bool,
}

impl RouteParameters for TailQuery {
    const USAGE: &'static [&'static str] = &["after=N", "follow=true"];
}

/// `GET /v1/appends/NAME?after=&follow=`: JSON lines, or [parts of Arrow](log_parts) if the client accepts them.
pub(crate) async fn tail(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    QueryString(TailQuery { after, follow }): QueryString<TailQuery>,
    headers: HeaderMap,
) -> Result<Response, ErrorReply> {
    let is_arrow = headers.get(header::ACCEPT).is_some_and(|accepted| accepted == log_parts::CONTENT_TYPE);
    let form = if is_arrow { TailForm::Parts } else { TailForm::JsonLines };
    let log = peer.tail(ObjectName::new(name)?, after, follow).await?;
    let pieces = stream::unfold(Some((log, peer.account(Purpose::Tails))), move |state| async move {
        let (mut log, memory) = state?;
        let pieces = match tokio::time::timeout(HEARTBEAT_EVERY, log.next()).await {
            Err(_) => form.heartbeat(),
            Ok(rows) => match rows? {
                Ok(rows) if rows.rows.count == 0 => form.heartbeat(),
                Ok(rows) => form.encode(rows.rows.bytes, &memory).await,
                Err(error) => Err(error),
            },
        };
        Some(match pieces {
            Ok(pieces) => (pieces, Some((log, memory))),
            Err(error) => (form.error(&error), None),
        })
    });
    let body = Body::from_stream(pieces.flat_map(stream::iter).map(Ok::<_, Error>));
    Ok(([(header::CONTENT_TYPE, form.content_type())], body).into_response())
}

#[derive(Clone, Copy)]
enum TailForm {
    Parts,
    JsonLines,
}

impl TailForm {
    const fn content_type(self) -> &'static str {
        match self {
            Self::Parts => log_parts::CONTENT_TYPE,
            Self::JsonLines => "application/x-ndjson",
        }
    }

    async fn encode(self, rows: Bytes, memory: &Account) -> Result<Vec<Bytes>> {
        let Self::JsonLines = self else { return log_parts::part(rows) };
        let lines = tokio::task::spawn_blocking(move || json_lines(&rows)).await;
        let lines = lines.map_err(|error| Error::bug(format!("writing rows as JSON: {error}")))?;
        let refused = |error| Error::invalid(format!("the rows are not written as JSON: {error}"), "use shoal tail");
        let lines = lines.map_err(refused)?;
        // A follower that keeps up needs no memory. The lines of any other may exceed what is left, but only once.
        let mut charge = memory.charge(usize::from(lines.len() > FREE_BYTES))?;
        charge.force(lines.capacity().saturating_sub(FREE_BYTES));
        Ok(vec![charge.attach(lines.into())])
    }

    fn heartbeat(self) -> Result<Vec<Bytes>> {
        match self {
            Self::Parts => log_parts::part(Bytes::new()),
            Self::JsonLines => Ok(vec![Bytes::from_static(b"\n")]),
        }
    }

    /// Encodes the error that ends a tail. In JSON, only this line has no `_append`.
    fn error(self, error: &Error) -> Vec<Bytes> {
        let Self::JsonLines = self else { return log_parts::error(error) };
        let json = serde_json::to_vec(&ErrorBody { error: ErrorView::from(error) }).unwrap_or_default();
        vec![json.into(), Bytes::from_static(b"\n")]
    }
}

fn json_lines(rows: &[u8]) -> Result<Vec<u8>, ArrowError> {
    let mut writer = WriterBuilder::new().with_explicit_nulls(true).build::<_, LineDelimited>(Vec::new());
    for batch in StreamReader::try_new(rows, None)? {
        let mut batch = batch?;
        if let Ok(column) = batch.schema().index_of(WATERMARK_COLUMN) {
            batch.remove_column(column);
        }
        writer.write(&batch)?;
    }
    writer.finish()?;
    Ok(writer.into_inner())
}
