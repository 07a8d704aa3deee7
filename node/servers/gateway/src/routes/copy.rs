use axum::Json;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use shoal_runtime::CopyVersion;
use shoal_types::{Error, Etag, ObjectName};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::ObjectView;
use crate::{condition, table_guard};

/// What is to get another name.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CopyRequest {
    pub(crate) from: ObjectName,
    pub(crate) to: ObjectName,
    /// Only while `from` has this ETag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<Etag>,
    /// The version of `from` whose ETag begins so, of now or of before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) former: Option<String>,
}

/// `POST /v1/copy`: 201 once the content of one name has another name too. The
/// conditions of a PUT are those on the new name.
pub(crate) async fn copy(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(StatusCode, Json<ObjectView>), ErrorReply> {
    let CopyRequest { from, to, version, former } = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body is no copy: {error}"), r#"send {"from": "b/x", "to": "b/y"}, as JSON"#)
    })?;
    let version = match (version, former) {
        (None, None) => CopyVersion::Now,
        (Some(etag), None) => CopyVersion::NowIf(etag),
        (None, Some(former)) => CopyVersion::Of(former),
        (Some(_), Some(_)) => {
            return Err(Error::invalid("a copy of two versions", "send 'version', or 'former'").into());
        }
    };
    table_guard::check_write(&peer, &to, &headers).await?;
    let manifest = peer.copy(from, to.clone(), version, condition::of_write(&headers)?).await?;
    Ok((StatusCode::CREATED, Json(ObjectView::new(&to, &manifest))))
}
