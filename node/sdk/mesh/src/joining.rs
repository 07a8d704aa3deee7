//! Waits until a peer that has started is in its mesh.

use std::time::Duration;

use futures::FutureExt;
use shoal_runtime::{Peer, StopReason};
use shoal_types::{Error, Result};
use tokio::time::{Instant, sleep};

use crate::host::invite::Invite;

/// How long a new peer looks for the mesh of its invite.
pub(crate) const JOIN_TIME_MAX: Duration = Duration::from_secs(20);

/// How long a peer then waits for its links to all members, so that its first job has them.
const LINK_TIME_MAX: Duration = Duration::from_secs(2);

pub(crate) const POLL: Duration = Duration::from_millis(20);

/// A member that returns (`knows_mesh`) does not wait for the others, which may all be down.
pub async fn wait_until_joined(peer: &Peer, invite: Option<&Invite>, knows_mesh: bool) -> Result<()> {
    let is_returning = knows_mesh && peer.layout().is_some_and(|layout| layout.involves(peer.id()));
    let is_new_mesh = invite.is_none() && peer.layout().is_some();
    if !is_returning && !is_new_mesh && !wait_until(peer, JOIN_TIME_MAX, || has_joined(peer)).await? {
        let notices = peer.status().await?.notices.join("; ");
        let addresses = invite.map(|invite| format!(" at {}", invite.addresses.join(", "))).unwrap_or_default();
        let cause = if notices.is_empty() { String::new() } else { format!(": {notices}") };
        let what = format!("the mesh{addresses} was not joined within {} s{cause}", JOIN_TIME_MAX.as_secs());
        let hint = "a mesh admits a member only while most of its own are alive; see 'shoal status' at one of its peers, \
                    or at a guest: shoal up -d --guest --invite";
        return Err(Error::invalid(what, hint));
    }
    wait_until(peer, LINK_TIME_MAX, || is_linked_to_all(peer)).await.map(drop)
}

/// Returns whether the condition came to hold in time. Fails if the peer stops.
async fn wait_until<F: Future<Output = Result<bool>>>(
    peer: &Peer,
    limit: Duration,
    holds: impl Fn() -> F,
) -> Result<bool> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(reason) = peer.stopped().now_or_never() {
            return Err(stop_error(reason).unwrap_or(Error::Cancelled));
        }
        let has_held = holds().await?;
        if has_held || Instant::now() >= deadline {
            return Ok(has_held);
        }
        sleep(POLL).await;
    }
}

/// A peer that finds nobody forms a mesh of its own, so a layout alone proves nothing.
async fn has_joined(peer: &Peer) -> Result<bool> {
    let members = peer.status().await?.members;
    let (Some(layout), live) = (peer.layout(), peer.live()) else { return Ok(false) };
    let is_in = layout.involves(peer.id()) || members.iter().any(|member| member.is_self && member.info.is_guest);
    Ok(is_in && live.iter().any(|other| layout.involves(*other)))
}

async fn is_linked_to_all(peer: &Peer) -> Result<bool> {
    let (members, live) = (peer.layout().map(|layout| layout.everyone()).unwrap_or_default(), peer.live());
    Ok(members.iter().all(|member| *member == peer.id() || live.contains(member)))
}

/// Why a peer has stopped, unless it was asked to stop or to leave.
pub(crate) fn stop_error(reason: StopReason) -> Option<Error> {
    match reason {
        StopReason::Asked | StopReason::Left => None,
        StopReason::Refused(error) => Some(error),
        StopReason::Failed(why) => Some(Error::invalid(format!("the peer has stopped: {why}"), "")),
    }
}
