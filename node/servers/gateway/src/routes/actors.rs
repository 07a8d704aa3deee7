//! `/v1/actors`: a POST runs a process whose standard input is the request's body, and whose output is the answer.
//!
//! The answer is made of frames: a letter, a length in four bytes (little-endian), and so many bytes.

use std::convert::Infallible;

use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use serde::Deserialize;
use shoal_runtime::ActorList;
use shoal_types::{Error, ProgramNeeds, Result};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString, RouteParameters};
use crate::reply::ErrorReply;
use crate::routes::objects::StreamedBody;
use crate::view::ErrorView;

/// The first frame: the name of the peer that runs the process.
const PEER: u8 = b'P';
/// A piece of its output.
const OUTPUT: u8 = b'O';
/// The last frame, if it has failed: the error as JSON.
const ERROR: u8 = b'E';

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ActorParameters {
    command: String,
    name: Option<String>,
    memory: Option<u64>,
    packages: Option<String>,
    gpus: Option<String>,
    reserve_memory: u64,
    labels: String,
}

impl RouteParameters for ActorParameters {
    const USAGE: &'static [&'static str] = &[
        "command=TEXT",
        "name=TEXT",
        "memory=BYTES",
        "packages=LOCK",
        "gpus=N",
        "reserve_memory=BYTES",
        "labels=NAME=VALUE,…",
    ];
}

pub(crate) async fn run(
    QueryString(asked): QueryString<ActorParameters>,
    AsCaller(peer): AsCaller,
    StreamedBody(body): StreamedBody,
) -> Result<Response, ErrorReply> {
    let mut needs = ProgramNeeds::default();
    needs.packages = asked.packages;
    needs.milli_gpus = asked.gpus.as_deref().map_or(Ok(0), ProgramNeeds::parse_gpus)?;
    needs.memory_bytes = asked.reserve_memory;
    needs.labels = asked.labels.split_terminator(',').map(ProgramNeeds::parse_label).collect::<Result<_>>()?;
    let input =
        body.into_data_stream().map_err(|error| Error::invalid(format!("the request broke off: {error}"), "")).boxed();
    let (host, output) = peer.run_actor(asked.name, asked.command, asked.memory, needs, input).await?;
    let frames = stream::iter([frame(PEER, host.as_bytes())]).chain(output.map(|piece| match piece {
        Ok(bytes) => frame(OUTPUT, &bytes),
        Err(error) => frame(ERROR, &serde_json::to_vec(&ErrorView::from(&error)).unwrap_or_default()),
    }));
    Ok(([(CONTENT_TYPE, "application/octet-stream")], Body::from_stream(frames.map(Ok::<_, Infallible>)))
        .into_response())
}

/// `GET /v1/actors`.
pub(crate) async fn list(_: QueryString<NoParameters>, AsCaller(peer): AsCaller) -> Json<ActorList> {
    Json(peer.actors().await)
}

/// `DELETE /v1/actors/ID`.
pub(crate) async fn kill(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(id): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.kill_actor(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn frame(kind: u8, bytes: &[u8]) -> Bytes {
    [[kind].as_slice(), (bytes.len() as u32).to_le_bytes().as_slice(), bytes].concat().into()
}
