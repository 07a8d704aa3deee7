//! Decides when a repair round runs, and what it looks at.
//!
//! A round makes sure that the owners of every register and chunk here have them. It
//! runs while the layout is joint, before the old owners are released; when a member
//! comes or goes; and at regular intervals. While the cluster is stable, Merkle trees
//! make that cheap. See `docs/design/repair.md`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use shoal_cluster::common::background;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::layout::unavailable::UnavailableMembers;
use shoal_types::{Error, Layout, LayoutId, PeerId};

use crate::repair::Repair;
use crate::repair::round::RoundScope;

/// Ticks between checks under a settled layout, so that one round serves many changes.
const LOOK_TICKS: u32 = 5;

/// The longest pause after a disk error: the disk is as full or broken a moment later.
const REFUSED_WAIT: Duration = Duration::from_secs(10);

/// The pause after a round that failed for another reason, in ticks, from the second
/// failure on. It doubles up to [`REFUSED_WAIT`].
const FAILED_WAIT_TICKS: u32 = 5;

/// The last round that succeeded.
struct CompletedRound {
    layout: LayoutId,
    /// Members that could not be sent anything.
    absent: UnavailableMembers,
}

impl Repair {
    /// Runs rounds for as long as the peer lives: when members or layout have changed,
    /// and when one is due.
    pub async fn run_rounds(self: Arc<Self>) {
        let (clock, timing) = (self.ports.clock.clone(), self.config.timing.clone());
        let mut done: Option<CompletedRound> = None;
        let mut due = Duration::ZERO;
        // Failures in a row under the same layout.
        let mut failures = (None, 0);
        // A flapping member ends a round only once in an interval.
        let mut ends_from = Duration::ZERO;
        loop {
            let seen = (self.members.version(), self.layout.version());
            let (mut next, mut is_over) = (due, true);
            // A peer that has left makes one more round: it may have been unreachable
            // when it was released.
            let concerns = |layout: &Layout| layout.involves(self.me) || self.info().leaves;
            if let Some(layout) = self.layout().filter(|layout| concerns(layout)) {
                let absent = &self.unwritable_members(&layout);
                let is_new = |done: &CompletedRound| done.layout != layout.id() || done.absent.gone != absent.gone;
                let (is_new, may_end) = (done.as_ref().is_none_or(is_new), clock.now() >= ends_from);
                if failures.0 != Some(layout.id()) {
                    failures = (Some(layout.id()), 0);
                }
                if let Some(scope) = scope(done.as_ref(), &layout, self.me, absent, clock.now() >= due) {
                    let skips = done.is_some() && self.has_injected(InjectedBug::SkipsRepair);
                    let round =
                        if skips { Ok(()) } else { self.run_round(&layout, absent, scope, is_new, may_end).await };
                    match background::record_round(round) {
                        Ok(()) => {
                            failures.1 = 0;
                            self.layouts.rebalance_status.set_disk_error(None);
                            if !matches!(scope, RoundScope::Differing { .. }) {
                                let missed = absent.peers.iter().copied().collect();
                                self.layouts.rebalance_status.complete(layout.id(), missed);
                            }
                            if !matches!(scope, RoundScope::Since(_)) {
                                due = clock.now() + timing.repair_interval;
                            }
                            done = Some(CompletedRound { layout: layout.id(), absent: absent.clone() });
                            next = due;
                        }
                        Err(error) => {
                            tracing::info!(%error, "repair round incomplete");
                            let (is_of_a_disk, is_ours) = (
                                is_of_a_disk(&error),
                                matches!(&error, Error::NotReady { peer, .. } if *peer == self.me),
                            );
                            let refused = is_of_a_disk.then(|| (layout.id(), error));
                            self.layouts.rebalance_status.set_disk_error(refused);
                            let wait = match is_of_a_disk {
                                true => REFUSED_WAIT,
                                false => failed_wait(timing.tick, failures.1),
                            };
                            failures.1 += u32::from(!is_ours);
                            if is_ours {
                                ends_from = clock.now() + timing.repair_interval;
                            }
                            (next, is_over) = (clock.now() + wait.min(timing.repair_interval), false);
                        }
                    }
                }
            } else {
                next = clock.now() + timing.repair_interval;
            }
            if is_over {
                self.progress.end();
            }
            // Many changes come at once; only a joint layout waits for this peer.
            clock.sleep(timing.tick).await;
            if self.layout.version() == seen.1 && self.layout().is_some_and(|layout| !layout.is_joint()) {
                let layout = std::pin::pin!(self.layout.after(seen.1));
                select(layout, clock.sleep(timing.tick * (LOOK_TICKS - 1))).await;
            }
            let changed = std::pin::pin!(async {
                let members = std::pin::pin!(self.members.after(seen.0));
                let layout = std::pin::pin!(self.layout.after(seen.1));
                select(members, layout).await;
            });
            let wait = next.saturating_sub(clock.now());
            if !wait.is_zero() {
                select(changed, clock.sleep(wait)).await;
            }
        }
    }
}

/// What the next round has to look at, if there is to be one. Only rounds that ask for
/// everything count when a layout is to settle, or when this peer leaves.
fn scope<'a>(
    done: Option<&'a CompletedRound>,
    layout: &Layout,
    me: PeerId,
    absent: &UnavailableMembers,
    is_due: bool,
) -> Option<RoundScope<'a>> {
    let is_at_rest = absent.is_empty() && !layout.is_joint() && layout.involves(me);
    match done.filter(|done| done.layout == layout.id()) {
        Some(done) if !is_due && done.absent == *absent => None,
        Some(done) if is_at_rest => Some(RoundScope::Differing { back: &done.absent.peers }),
        Some(done) if !is_due => Some(RoundScope::Since(&done.absent)),
        Some(_) | None => Some(RoundScope::Everything),
    }
}

/// The pause after so many failures.
fn failed_wait(tick: Duration, failures: u32) -> Duration {
    match failures.checked_sub(1) {
        None => Duration::ZERO,
        Some(doublings) => (tick * FAILED_WAIT_TICKS).saturating_mul(1 << doublings.min(16)).min(REFUSED_WAIT),
    }
}

/// Whether the error is that of one disk, so that others may go on.
pub(super) fn is_of_a_disk(error: &Error) -> bool {
    matches!(error, Error::DiskFull { .. } | Error::DiskFailed { .. })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use shoal_cluster::membership::role;
    use shoal_mocks::info;
    use shoal_types::MeshId;

    use super::*;

    #[test]
    fn sums_do_for_all_passes_but_the_first_while_all_is_at_rest() {
        let settled = Layout::first(MeshId::from_bytes([1; 16]), role::member_of(&info(1)), 3);
        let joint = settled.enter_joint(vec![role::member_of(&info(2))]);
        let me = PeerId::from_bytes([1; 32]);
        let other = BTreeSet::from([PeerId::from_bytes([2; 32])]);
        let (nobody, somebody) = (
            UnavailableMembers::default(),
            UnavailableMembers { peers: other.clone(), gone: other.clone(), awaited: BTreeSet::new() },
        );
        let unlinked = UnavailableMembers { gone: BTreeSet::new(), ..somebody.clone() };
        let done = |layout: &Layout, absent: &UnavailableMembers| CompletedRound {
            layout: layout.id(),
            absent: absent.clone(),
        };
        let at_rest = done(&settled, &nobody);
        assert_eq!(scope(Some(&at_rest), &settled, me, &nobody, false), None);
        assert_eq!(
            scope(Some(&at_rest), &settled, me, &nobody, true),
            Some(RoundScope::Differing { back: &nobody.peers })
        );
        // A member goes, is unavailable for long, and comes back.
        assert_eq!(scope(Some(&at_rest), &settled, me, &somebody, false), Some(RoundScope::Since(&nobody)));
        assert_eq!(scope(Some(&at_rest), &settled, me, &somebody, true), Some(RoundScope::Everything));
        let alone = done(&settled, &somebody);
        assert_eq!(scope(Some(&alone), &settled, me, &somebody, false), None);
        assert_eq!(scope(Some(&alone), &settled, me, &somebody, true), Some(RoundScope::Everything));
        // Others have a link to it and take it for alive.
        assert_eq!(scope(Some(&alone), &settled, me, &unlinked, false), Some(RoundScope::Since(&somebody)));
        for is_due in [false, true] {
            assert_eq!(
                scope(Some(&alone), &settled, me, &nobody, is_due),
                Some(RoundScope::Differing { back: &other })
            );
        }
        // A peer that has left must know that all of it was asked for.
        let left = PeerId::from_bytes([9; 32]);
        assert_eq!(scope(Some(&alone), &settled, left, &nobody, false), Some(RoundScope::Since(&somebody)));
        // The first pass under a layout, and all under a joint one.
        assert_eq!(scope(None, &settled, me, &nobody, true), Some(RoundScope::Everything));
        let moved = done(&joint, &nobody);
        assert_eq!(scope(Some(&moved), &settled, me, &nobody, false), Some(RoundScope::Everything));
        assert_eq!(scope(Some(&at_rest), &joint, me, &nobody, false), Some(RoundScope::Everything));
        assert_eq!(scope(Some(&moved), &joint, me, &nobody, true), Some(RoundScope::Everything));
        assert_eq!(scope(Some(&moved), &joint, me, &somebody, false), Some(RoundScope::Since(&nobody)));
    }
}
