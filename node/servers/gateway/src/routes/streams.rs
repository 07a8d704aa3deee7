//! `/v1/streams`: the state of sources, materialized views and sinks. `/v1/sql/watch`: when they change.

use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::BytesRejection;
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ObjectName};

use crate::caller::AsCaller;
use crate::lines::{self, Line};
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{ErrorView, OwnedStreamView};

/// The least time between two notices to a watcher.
const CHANGES_APART: Duration = Duration::from_millis(20);

/// The body of `POST /v1/sql/watch`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WatchRequest {
    pub(crate) sql: String,
}

/// `GET /v1/streams`.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<OwnedStreamView>>, ErrorReply> {
    Ok(Json(peer.live_reports().await?.into_iter().map(OwnedStreamView::from).collect()))
}

/// `GET /v1/streams/NAME`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<Json<OwnedStreamView>, ErrorReply> {
    Ok(Json(peer.live_report(ObjectName::new(name)?).await?.into()))
}

/// `POST /v1/sql/watch`: a line at once, and another whenever something that the query reads may have changed.
/// A query that begins after a line sees every change before that line.
pub(crate) async fn watch(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ErrorReply> {
    let refused = |why: String| super::sql::not_a_query(&why, r#"send {"sql": "select 1"}"#);
    let body = body.map_err(|error| refused(error.body_text()))?;
    let WatchRequest { sql } = serde_json::from_slice(&body).map_err(|error| refused(error.to_string()))?;
    let names = peer.tables_of(sql).await?;
    let first = peer.live_version(names.clone()).await?;
    let changes = stream::try_unfold(first, move |seen| {
        let (peer, names) = (peer.clone(), names.clone());
        async move {
            tokio::time::sleep(CHANGES_APART).await;
            peer.live_changed(&seen).await?;
            Ok::<_, Error>(Some(((), peer.live_version(names).await?)))
        }
    });
    let lines = stream::iter([Ok(())]).chain(changes).enumerate().map(|(number, change)| match change {
        Ok(()) => Line::<usize, ()>::Progress(number),
        Err(error) => Line::Error(ErrorView::from(&error)),
    });
    Ok(lines::answer(lines.boxed()))
}
