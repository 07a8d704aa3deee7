use axum::body::Bytes;
use axum::extract::Path;
use axum::http::StatusCode;
use serde::Deserialize;
use shoal_runtime::Peer;
use shoal_types::{Error, MemberStatus, PeerId, RoleChange};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString, RouteParameters};
use crate::reply::ErrorReply;

/// The shortest beginning of an id that names a peer.
const PREFIX_MIN: usize = 4;

/// The query of a route that describes one peer, by default the one that is asked.
#[derive(Debug, Deserialize)]
pub(crate) struct MemberQuery {
    member: Option<String>,
}

impl RouteParameters for MemberQuery {
    const USAGE: &'static [&'static str] = &["member=WHO"];
}

impl MemberQuery {
    pub(super) async fn resolve(&self, peer: &Peer) -> Result<PeerId, Error> {
        resolve(self.member.as_deref().unwrap_or("self"), peer).await
    }
}

/// `POST /v1/members/WHO/role`: has a member take another part in keeping the
/// data. WHO is `self`, a name, or an id or its beginning.
pub(crate) async fn change_role(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(who): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let change: RoleChange = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body is no change of a member: {error}"), r#"send {"weight": 200}, as JSON"#)
    })?;
    peer.change_role(resolve(&who, &peer).await?, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /v1/members/WHO`: removes a dead member from the layout.
pub(crate) async fn remove_lost(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(who): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.remove_lost_member(resolve(&who, &peer).await?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The member that the WHO of a route names.
pub(super) async fn resolve(who: &str, peer: &Peer) -> Result<PeerId, Error> {
    if who == "self" { Ok(peer.id()) } else { find(who, &peer.status().await?.members) }
}

/// The one member that is meant.
pub(super) fn find(who: &str, members: &[MemberStatus]) -> Result<PeerId, Error> {
    let named: Vec<&MemberStatus> = members.iter().filter(|member| member.info.name == who).collect();
    let prefixed = || members.iter().filter(|member| member.id.to_string().starts_with(who)).collect();
    let found = match named.is_empty() {
        true if who.len() >= PREFIX_MIN => prefixed(),
        _ => named,
    };
    let shown: String = who.chars().take(80).filter(|c| !c.is_control()).collect();
    match found[..] {
        [member] => Ok(member.id),
        [] => Err(Error::not_found(
            format!("there is no member '{shown}'"),
            "see the members with: shoal status; name one by its name or the beginning of its id",
        )),
        _ => Err(Error::invalid(
            format!("{} members are called '{shown}'", found.len()),
            "name it by its id, which shoal status shows",
        )),
    }
}
