use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, BodyDataStream};
use axum::extract::{FromRequest, Path, Request};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use serde::{Deserialize, Serialize};
use shoal_listener::BodyMemory;
use shoal_runtime::{ContentOptions, Peer, PutCondition, PutOutcome};
use shoal_types::{Error, Format, ObjectName, Result};
use tokio::sync::Mutex;

use super::read::ObjectRef;
use crate::caller::AsCaller;
use crate::query::{self, NoParameters, QueryString, RouteParameters};
use crate::reply::ErrorReply;
use crate::view::{ManifestView, ObjectPage, ObjectView, StoredView};
use crate::{APPEND_ID_HEADER, FORMAT_HEADER, condition, table_guard};

/// Names in one page of a listing, at most and by default.
const LIST_LIMIT_MAX: u32 = 1000;

/// For how long a refused body is still read, and thrown away, after the
/// refusal was sent: a connection that is closed while the client sends takes
/// the refusal with it. A client that has read it sends no more.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);

/// The query of a listing.
#[derive(Debug, Deserialize)]
pub(crate) struct ListQuery {
    #[serde(default)]
    prefix: String,
    after: Option<String>,
    limit: Option<u32>,
    /// Whether folder markers are listed in place of objects.
    #[serde(default)]
    markers: bool,
}

impl RouteParameters for ListQuery {
    const USAGE: &'static [&'static str] = &["prefix=TEXT", "after=NAME", "limit=N", "markers=true"];
}

/// `GET /v1/objects?prefix=&after=&limit=&markers=`.
pub(crate) async fn list(
    AsCaller(peer): AsCaller,
    QueryString(asked): QueryString<ListQuery>,
) -> Result<Json<ObjectPage>, ErrorReply> {
    let limit = query::limit(asked.limit, LIST_LIMIT_MAX)?;
    let (entries, more) = match asked.markers {
        true => peer.list_markers(&asked.prefix, asked.after.as_deref(), limit).await?,
        false => peer.list_without_contents(asked.prefix, asked.after, limit).await?,
    };
    Ok(Json(ObjectPage { objects: entries.iter().map(ObjectView::from).collect(), more }))
}

/// The query of a survey.
#[derive(Debug, Deserialize)]
pub(crate) struct SurveyQuery {
    folder: String,
    after: Option<String>,
}

impl RouteParameters for SurveyQuery {
    const USAGE: &'static [&'static str] = &["folder=NAME", "after=NAME"];
}

/// `GET /v1/survey?folder=&after=`.
pub(crate) async fn survey(
    AsCaller(peer): AsCaller,
    QueryString(asked): QueryString<SurveyQuery>,
) -> Result<Json<Vec<String>>, ErrorReply> {
    if asked.folder.trim_end_matches('/').is_empty() {
        return Err(Error::invalid("a survey needs a bucket or a folder", "name one: ?folder=trips/2026").into());
    }
    Ok(Json(peer.survey(&asked.folder, asked.after.as_deref()).await?))
}

/// The query of a look at an object.
#[derive(Debug, Deserialize)]
pub(crate) struct ManifestQuery {
    version: Option<String>,
    /// Whether its chunks are asked for.
    #[serde(default)]
    check: bool,
}

impl RouteParameters for ManifestQuery {
    const USAGE: &'static [&'static str] = &["version=ETAG", "check=true"];
}

/// `GET /v1/manifests/NAME?version=&check=`.
pub(crate) async fn manifest(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    QueryString(ManifestQuery { version, check }): QueryString<ManifestQuery>,
) -> Result<Json<ManifestView>, ErrorReply> {
    let source = ObjectRef::new(peer.clone(), name, version)?;
    let manifest = source.stat().await?;
    let mut view = ManifestView::new(source.name(), &manifest);
    if check {
        view.whole = Some(peer.is_whole(&manifest).await?);
    }
    Ok(Json(view))
}

/// The query of a put.
#[derive(Debug, Deserialize)]
pub(crate) struct PutQuery {
    /// The options by which queries read the object.
    read: Option<String>,
}

impl RouteParameters for PutQuery {
    const USAGE: &'static [&'static str] = &["read=OPTIONS"];
}

/// `PUT /v1/objects/NAME?read=`: 201 once the object is durable. With
/// `Content-MD5` the content must have that MD5 (RFC 1864).
pub(crate) async fn put(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    query: Result<QueryString<PutQuery>, ErrorReply>,
    headers: HeaderMap,
    StreamedBody(body): StreamedBody,
) -> Result<Response, ErrorReply> {
    with_body(body, |body| async move {
        let QueryString(query) = query?;
        let stored = put_object(&peer, name, query.read, &headers, body).await?;
        described(StatusCode::CREATED, &stored.object.etag, &stored)
    })
    .await
}

/// Bytes that are to be a part of what is there (RFC 9110, section 14.5) must
/// not become all of it.
fn whole(headers: &HeaderMap) -> Result<()> {
    match headers.contains_key(header::CONTENT_RANGE) {
        true => Err(Error::invalid(
            "a part of an object cannot be put in its place (Content-Range)",
            "PUT all of it, or append with POST",
        )),
        false => Ok(()),
    }
}

async fn put_object(
    peer: &Peer,
    name: String,
    reading: Option<String>,
    headers: &HeaderMap,
    body: BoxStream<'static, Result<Bytes>>,
) -> Result<StoredView> {
    let name = ObjectName::new(name)?;
    whole(headers)?;
    table_guard::check_write(peer, &name, headers).await?;
    let conditional = condition::of_write(headers)?;
    let options = ContentOptions { format: format_of(headers)?, md5: condition::md5(headers)?, reading };
    let PutOutcome { manifest, there_bytes } = peer.put(name.clone(), options, conditional, body).await?;
    Ok(StoredView { object: ObjectView::new(&name, &manifest), there_bytes })
}

/// `POST /v1/objects/NAME`: 200 once the body is behind what there was. The
/// header `x-shoal-append-id` makes it safe to send again.
pub(crate) async fn append(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    query: Result<QueryString<NoParameters>, ErrorReply>,
    headers: HeaderMap,
    StreamedBody(body): StreamedBody,
) -> Result<Response, ErrorReply> {
    with_body(body, |body| async move {
        query?;
        let object = append_to(&peer, name, &headers, body).await?;
        described(StatusCode::OK, &object.etag, &object)
    })
    .await
}

async fn append_to(
    peer: &Peer,
    name: String,
    headers: &HeaderMap,
    body: BoxStream<'static, Result<Bytes>>,
) -> Result<ObjectView> {
    let name = ObjectName::new(name)?;
    whole(headers)?;
    table_guard::check_write(peer, &name, headers).await?;
    let version = condition::of_append(headers)?;
    let id = condition::id(headers, APPEND_ID_HEADER)?.unwrap_or_else(|| peer.new_append_id());
    let manifest = peer.append(name.clone(), format_of(headers)?, id, version, body).await?;
    Ok(ObjectView::new(&name, &manifest))
}

/// The format that a request names.
pub(super) fn format_of(headers: &HeaderMap) -> Result<Option<Format>> {
    headers.get(FORMAT_HEADER).map(|value| value.to_str().unwrap_or("").parse()).transpose()
}

/// What was written as an answer, its ETag as a header too.
fn described(status: StatusCode, etag: &str, written: &impl Serialize) -> Result<Response, ErrorReply> {
    let etag = HeaderValue::try_from(format!("\"{etag}\""))
        .map_err(|error| Error::bug(format!("an etag that is no header: {error}")))?;
    Ok((status, [(header::ETAG, etag)], Json(written)).into_response())
}

/// The query of a removal.
#[derive(Debug, Deserialize)]
pub(crate) struct RemoveQuery {
    /// With all versions that there were before.
    #[serde(default)]
    purge: bool,
    /// Only the former versions whose ETag begins so.
    version: Option<String>,
}

impl RouteParameters for RemoveQuery {
    const USAGE: &'static [&'static str] = &["purge=true", "version=ETAG"];
}

/// `DELETE /v1/objects/NAME?purge=&version=`: 204, or 404 when there was none;
/// with `If-Match` 412 when it is another version. The header
/// `x-shoal-request-id` makes it safe to send again.
pub(crate) async fn remove(
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    QueryString(query): QueryString<RemoveQuery>,
    headers: HeaderMap,
) -> Result<StatusCode, ErrorReply> {
    let name = ObjectName::new(name)?;
    let conditional = condition::of_delete(&headers)?;
    let was_there = match (&conditional.condition, query.version) {
        (_, None) if !query.purge => peer.remove(name.clone(), conditional).await?,
        (PutCondition::Always, Some(version)) => {
            remove_version(&peer, name, version).await?;
            return Ok(StatusCode::NO_CONTENT);
        }
        (PutCondition::Always, None) => peer.purge(name.clone()).await? > 0,
        _ => {
            return Err(Error::invalid("a condition on what is removed for good", "leave out If-Match").into());
        }
    };
    if was_there {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(Error::not_found(format!("there is no object '{name}'"), "see what there is with: shoal ls").into())
    }
}

/// Removes the former versions whose ETag begins with `version`.
async fn remove_version(peer: &Peer, name: ObjectName, version: String) -> Result<()> {
    if peer.purge_version(name.clone(), version.clone()).await? > 0 {
        return Ok(());
    }
    let is_present = match peer.stat(name.clone()).await {
        Ok(now) => now.etag.0.starts_with(&version),
        Err(Error::NotFound { .. }) => false,
        Err(error) => return Err(error),
    };
    let hint = match is_present {
        true => format!("it is what the name stands for now, which goes with: shoal rm {name}"),
        false => format!("see which there are with: shoal ls --versions {name}"),
    };
    Err(Error::not_found(format!("'{name}' has no former version '{version}'"), hint))
}

/// A body of any length. The listener charges only its buffers, and not each byte as with other bodies.
pub(crate) struct StreamedBody(pub(crate) Body);

impl<S: Sync> FromRequest<S> for StreamedBody {
    type Rejection = Infallible;

    async fn from_request(request: Request, _: &S) -> Result<Self, Infallible> {
        if let Some(memory) = request.extensions().get::<BodyMemory>() {
            memory.stream(0);
        }
        Ok(Self(request.into_body()))
    }
}

/// Hands a body to what stores it. If that fails, the rest is drained, so that the client hears why.
pub(super) async fn with_body<T, F: Future<Output = Result<T, ErrorReply>>>(
    body: Body,
    store: impl FnOnce(BoxStream<'static, Result<Bytes>>) -> F,
) -> Result<T, ErrorReply> {
    let body = Arc::new(Mutex::new(body.into_data_stream()));
    let stored = store(read(body.clone())).await;
    if stored.is_err() {
        tokio::spawn(drain(body));
    }
    stored
}

/// The body's bytes. A client that goes away in the middle is an error, so
/// that half an object is never stored.
fn read(body: Arc<Mutex<BodyDataStream>>) -> BoxStream<'static, Result<Bytes>> {
    stream::unfold(body, |body| async move {
        let piece = body.lock().await.next().await?;
        let piece = piece.map_err(|error| {
            Error::invalid(format!("the object's bytes broke off: {error}"), "nothing was stored; send it again")
        });
        Some((piece, body))
    })
    .boxed()
}

/// Reads what is left of a refused body.
async fn drain(body: Arc<Mutex<BodyDataStream>>) {
    let rest = async {
        let mut body = body.lock().await;
        while let Some(Ok(_)) = body.next().await {}
    };
    // Whoever sends on for longer has not listened, and is cut off.
    let _ = tokio::time::timeout(DRAIN_TIME_MAX, rest).await;
}
