//! The processor time, memory and links of peers.

use axum::Json;
use axum::extract::Path;

use super::members;
use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{LinkView, UsageView};

/// `GET /v1/usage`: of all peers that answer within a second.
pub(crate) async fn usage(_: QueryString<NoParameters>, AsCaller(peer): AsCaller) -> Json<Vec<UsageView>> {
    Json(peer.mesh_usage().await.into_iter().map(|(id, usage)| UsageView::new(id, usage)).collect())
}

/// `GET /v1/members/WHO/links`: as that member measures them now.
pub(crate) async fn links(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(who): Path<String>,
) -> Result<Json<Vec<LinkView>>, ErrorReply> {
    let member = members::resolve(&who, &peer).await?;
    Ok(Json(peer.links_of(member).await?.into_iter().map(LinkView::from).collect()))
}
