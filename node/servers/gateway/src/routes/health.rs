use axum::Json;
use axum::response::Response;
use futures::StreamExt;
use serde::Deserialize;
use shoal_runtime::CheckupUpdate;
use shoal_types::Result;

use crate::caller::AsCaller;
use crate::lines::{self, Line};
use crate::query::{QueryString, RouteParameters};
use crate::reply::ErrorReply;
use crate::routes::members::MemberQuery;
use crate::view::{ErrorView, HealthProgressView, HealthView, LoopView};

/// The query of a look at the mesh.
#[derive(Debug, Deserialize)]
pub(crate) struct HealthQuery {
    #[serde(default)]
    quick: bool,
}

impl RouteParameters for HealthQuery {
    const USAGE: &'static [&'static str] = &["quick=true"];
}

/// `GET /v1/loops?member=`: the background loops of this peer, or of another.
pub(crate) async fn loops(
    QueryString(query): QueryString<MemberQuery>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<LoopView>>, ErrorReply> {
    peer.caller().check_admin("see the background loops")?;
    let member = query.resolve(&peer).await?;
    if member != peer.id() {
        return Ok(Json(peer.metrics_of(member).await?.loops.into_iter().map(LoopView::of_report).collect()));
    }
    Ok(Json(peer.background_loops().into_iter().map(LoopView::from).collect()))
}

/// `GET /v1/health?quick=`: [lines], the last a [`HealthView`]. A whole look
/// goes through all names; it ends when the client goes.
pub(crate) async fn health(
    AsCaller(peer): AsCaller,
    QueryString(query): QueryString<HealthQuery>,
) -> Result<Response, ErrorReply> {
    peer.caller().check_admin("check the health of all data")?;
    let told = peer.checkup(query.quick).map(|update| match update {
        Ok(CheckupUpdate::Progress { names, chunks }) => Line::Progress(HealthProgressView { names, chunks }),
        Ok(CheckupUpdate::Report(checkup)) => Line::Report(HealthView::from(&*checkup)),
        Err(error) => Line::Error(ErrorView::from(&error)),
    });
    Ok(lines::answer(told.boxed()))
}
