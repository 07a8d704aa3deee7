use axum::body::Bytes;
use axum::response::Response;
use futures::StreamExt;
use serde::{Deserialize, Serialize};
use shoal_runtime::{RecoveryCommand, RecoveryUpdate};
use shoal_types::{Error, PeerId, Status};

use crate::caller::AsCaller;
use crate::lines::{self, Line};
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::routes::members;
use crate::view::{ErrorView, RecoveryProgressView, RecoveryView};

/// Which members are lost, and whether to give them up.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RecoverRequest {
    /// Names, or ids or their beginnings. A preview may leave them out.
    pub(crate) lost: Vec<String>,
    pub(crate) confirm: bool,
}

/// `POST /v1/recover`: [lines], the last a [`RecoveryView`]. Without `confirm` it changes nothing.
pub(crate) async fn recover(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    peer.caller().check_admin("recover the mesh")?;
    let RecoverRequest { lost, confirm } = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body is no recovery: {error}"), r#"send {"lost": ["peer-2"]}, as JSON"#)
    })?;
    let status = peer.status().await?;
    let lost: Vec<PeerId> = lost.iter().map(|who| find(who, &status)).collect::<Result<_, _>>()?;
    let asked = match confirm {
        true => RecoveryCommand::Confirm { lost },
        false => RecoveryCommand::Preview { lost: Some(lost).filter(|lost| !lost.is_empty()) },
    };
    let told = peer.recover(asked).map(|update| match update {
        Ok(RecoveryUpdate::Progress { objects }) => Line::Progress(RecoveryProgressView { objects }),
        Ok(RecoveryUpdate::Report(report)) => Line::Report(RecoveryView::from(&*report)),
        Err(error) => Line::Error(ErrorView::from(&error)),
    });
    Ok(lines::answer(told.boxed()))
}

/// The layout counts first: it has the names of members that this peer has never met.
fn find(who: &str, status: &Status) -> Result<PeerId, Error> {
    let members = status.layout.iter().flat_map(|layout| layout.groups().flatten());
    let mut named: Vec<PeerId> = members.filter(|member| member.name == who).map(|member| member.id).collect();
    named.sort();
    named.dedup();
    match named[..] {
        [peer] => Ok(peer),
        _ => who.parse().or_else(|_| members::find(who, &status.members)),
    }
}
