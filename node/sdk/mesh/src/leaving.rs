//! Stops a peer. A temporary member first leaves its mesh, which would otherwise wait for it for ever.

use std::time::Duration;

use shoal_runtime::Peer;
use shoal_types::{Error, Layout, Result, RoleChange};
use tempfile::TempDir;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::{Instant, timeout};

use crate::host::StartedPeer;
use crate::joining::stop_error;

/// How long a temporary member tries to hand its data over.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(300);

/// How often it checks that the handover can still finish, and how many checks in a row may fail.
const CHECK_EVERY: Duration = Duration::from_millis(200);
const FAILED_CHECKS_MAX: u32 = 5;

/// A peer, with its directory if that is temporary.
type Running = (StartedPeer, Option<TempDir>);

pub(crate) async fn stop((started, temporary): Running) {
    started.peer.record_ended_jobs().await;
    if temporary.is_some()
        && should_leave(&started.peer)
        && let Err(error) = hand_over(&started.peer).await
    {
        tracing::warn!(%error, "this temporary member stops without having left its mesh");
    }
    started.stop().await;
    drop(temporary);
}

/// Stops a peer that was dropped. A temporary member or a coordinator is awaited where that blocks no task,
/// as at the end of `main`.
pub(crate) fn stop_on_drop(running: Running, runtime: &Handle) {
    let may_block = runtime.runtime_flavor() == RuntimeFlavor::MultiThread && tokio::task::try_id().is_none();
    let leaves = running.1.is_some() && should_leave(&running.0.peer);
    let waits = may_block && (leaves || running.0.peer.coordinates_jobs());
    let (alive, ended) = std::sync::mpsc::channel::<()>();
    runtime.spawn(async move {
        stop(running).await;
        drop(alive);
    });
    if waits {
        // A runtime that shuts down also drops the sender.
        let _ = ended.recv_timeout(HANDOVER_TIME_MAX);
    }
}

fn should_leave(peer: &Peer) -> bool {
    let layout = peer.layout().filter(|layout| layout.involves(peer.id()));
    layout.is_some_and(|layout| OtherMembers::of(peer, &layout).need_handover())
}

async fn hand_over(peer: &Peer) -> Result<()> {
    let deadline = Instant::now() + HANDOVER_TIME_MAX;
    peer.change_role(peer.id(), RoleChange { leaves: Some(true), ..RoleChange::default() }).await?;
    let mut failed_checks = 0;
    while Instant::now() < deadline {
        if let Ok(reason) = timeout(CHECK_EVERY, peer.stopped()).await {
            return stop_error(reason).map_or(Ok(()), Err);
        }
        failed_checks = if can_finish(peer).await? { 0 } else { failed_checks + 1 };
        if failed_checks == FAILED_CHECKS_MAX {
            return Err(Error::invalid("too few members stay to take over its data", ""));
        }
    }
    Err(Error::Timeout { what: "handing its data over".into(), ms: HANDOVER_TIME_MAX.as_millis() as u64 })
}

/// Whether the others have a quorum, and one of them stays. The members of a trial often stop together.
async fn can_finish(peer: &Peer) -> Result<bool> {
    let members = peer.status().await?.members;
    let live = peer.live();
    let mut reachable = members.iter().filter(|member| member.in_layout && live.contains(&member.id));
    let has_successor = reachable.any(|member| !member.info.leaves && member.info.weight > 0);
    Ok(has_successor && peer.layout().is_some_and(|layout| OtherMembers::of(peer, &layout).have_quorum()))
}

/// The members of the layout, without this peer.
struct OtherMembers {
    all: usize,
    live: usize,
}

impl OtherMembers {
    fn of(peer: &Peer, layout: &Layout) -> Self {
        let mut others = layout.everyone();
        others.retain(|member| *member != peer.id());
        Self { all: others.len(), live: peer.live().iter().filter(|live| others.contains(live)).count() }
    }

    fn have_quorum(&self) -> bool {
        2 * self.live > self.all
    }

    /// A handover may wait a minute for an absent member. That is worth it only if the quorum depends on it.
    fn need_handover(&self) -> bool {
        let lose_quorum = 2 * self.live <= self.all + 1;
        self.have_quorum() && (self.live == self.all || lose_quorum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beside_absent_members_a_handover_is_made_only_to_save_the_quorum() {
        let cases =
            [(0, 0, false), (1, 1, true), (4, 4, true), (1, 0, false), (2, 1, false), (3, 2, true), (4, 3, false)];
        for (all, live, expected) in cases {
            assert_eq!(OtherMembers { all, live }.need_handover(), expected, "{live} of {all}");
        }
    }
}
