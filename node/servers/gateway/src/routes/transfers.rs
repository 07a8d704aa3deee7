use axum::body::Bytes;
use axum::response::Response;
use futures::{StreamExt, stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Transfer, TransferUpdate};

use crate::caller::AsCaller;
use crate::lines::{self, Line};
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{ErrorView, TransferProgressView, TransferView};

/// The files in one line of a listing.
const FILES_PER_LINE: usize = 1_000;

/// One file to copy. Each side is a URL or the name of an object.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransferRequest {
    pub(crate) from: String,
    pub(crate) to: String,
}

/// The file at a URL, or all files below it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RemoteListRequest {
    pub(crate) url: String,
    #[serde(default)]
    pub(crate) recursive: bool,
}

/// `POST /v1/transfers`: [lines], the last a [`TransferView`]. When the client goes, the transfer stops.
pub(crate) async fn transfer(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let TransferRequest { from, to } = parse(&body, r#"{"from": "s3://lake/x", "to": "b/x"}"#)?;
    let updates = peer.transfer(Transfer { from: from.parse()?, to: to.parse()? })?;
    let told = updates.map(|update| match update {
        Ok(TransferUpdate::Progress(bytes)) => Line::Progress(TransferProgressView { bytes }),
        Ok(TransferUpdate::Done(done)) => Line::Report(TransferView::from(done)),
        Err(error) => Line::Error(ErrorView::from(&error)),
    });
    Ok(lines::answer(told.boxed()))
}

/// `POST /v1/transfers/list`: [lines] of remote files, the last their number. It is a POST because
/// a URL may hold a token, and so that no web page can make the peer reach out.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let RemoteListRequest { url, recursive } = parse(&body, r#"{"url": "s3://lake/sales", "recursive": true}"#)?;
    let files = peer.remote_files(&url, recursive).await?;
    let report = stream::iter([Line::Report(files.len())]);
    Ok(lines::answer(stream::iter(files).chunks(FILES_PER_LINE).map(Line::Progress).chain(report).boxed()))
}

fn parse<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, Error> {
    serde_json::from_slice(body)
        .map_err(|error| Error::invalid(format!("the body is not understood: {error}"), format!("send {example}")))
}
