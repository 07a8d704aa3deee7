use axum::http::StatusCode;
use axum::{Extension, Json};

use crate::Api;
use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{ExaminationView, StatusView};

/// `POST /v1/secret/rotate`: nobody is told the new one here.
pub(crate) async fn rotate_secret(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<StatusCode, ErrorReply> {
    peer.rotate_secret().await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `GET /v1/examinations`: what every live member says of this peer.
pub(crate) async fn examinations(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<ExaminationView>>, ErrorReply> {
    peer.caller().check_admin("examine the members")?;
    Ok(Json(peer.examine().await.iter().map(ExaminationView::from).collect()))
}

/// `GET /v1/status`. Takes up to a second longer while a peer does not say how far it
/// is with moving data, or whether it runs programs.
pub(crate) async fn status(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Extension(api): Extension<Api>,
) -> Result<Json<StatusView>, ErrorReply> {
    let status = peer.status().await?;
    let (moving, program_peers, faces) =
        futures::future::join3(peer.moving(status.moving), peer.program_peers(), peer.faces()).await;
    let view = StatusView::of(&status, moving?.as_ref()).with_program_peers(&program_peers).with_faces(faces);
    let cache = peer.remote_cache();
    let remote_cache = Some(crate::view::RemoteCacheView { bytes: cache.bytes, bytes_max: cache.bytes_max });
    Ok(Json(StatusView { remote_cache, local_access: api.local_access(), ..view }))
}
