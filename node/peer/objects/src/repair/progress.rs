//! The progress of repair on this peer.

use std::time::Duration;

use parking_lot::Mutex;
use shoal_types::{Layout, LayoutId, RecoveryStats};

use crate::repair::Repair;

/// The progress of the current round, if there is one.
#[derive(Default)]
pub(crate) struct RecoveryTracker(Mutex<Option<RepairPass>>);

struct RepairPass {
    layout: LayoutId,
    is_joint: bool,
    /// By the monotonic clock.
    began: Duration,
    so_far: RecoveryStats,
}

impl RecoveryTracker {
    /// Begins a round. If one under the same layout has failed before it, the copies
    /// that it sent still count.
    pub(crate) fn begin(&self, layout: &Layout, now: Duration) {
        let mut pass = self.0.lock();
        let before = pass.take().filter(|before| before.layout == layout.id());
        let (began, so_far) = match before {
            Some(RepairPass { began, so_far: RecoveryStats { copies_brought, bytes_brought, .. }, .. }) => {
                (began, RecoveryStats { copies_brought, bytes_brought, ..RecoveryStats::default() })
            }
            None => (now, RecoveryStats::default()),
        };
        *pass = Some(RepairPass { layout: layout.id(), is_joint: layout.is_joint(), began, so_far });
    }

    /// All work is done.
    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    pub(crate) fn note(&self, change: impl FnOnce(&mut RecoveryStats)) {
        if let Some(pass) = &mut *self.0.lock() {
            change(&mut pass.so_far);
        }
    }

    /// The progress so far. `None` if nobody has to wait for this peer: a round under a
    /// settled layout that found nothing missing does not count.
    pub(crate) fn moving(&self, now: Duration) -> Option<RecoveryStats> {
        let pass = self.0.lock();
        let RepairPass { is_joint, began, so_far, .. } = pass.as_ref()?;
        let moves = *is_joint || so_far.copies_brought > 0 || so_far.copies_missing > 0;
        let since_ms = u64::try_from(now.saturating_sub(*began).as_millis()).unwrap_or(u64::MAX);
        moves.then_some(RecoveryStats { since_ms, ..*so_far })
    }
}

/// Whether the peer that reports these statistics is sending copies, or has yet to finish its scan.
pub(super) fn has_copies_to_send(stats: &RecoveryStats) -> bool {
    stats.copies_missing > 0 || stats.chunks_looked_at == 0 || stats.chunks_looked_at < stats.chunks_held
}

impl Repair {
    /// How far this peer is with sending chunks to their owners.
    pub fn recovery(&self) -> Option<RecoveryStats> {
        self.progress.moving(self.ports.clock.now())
    }
}

#[cfg(test)]
mod tests {
    use shoal_cluster::membership::role;
    use shoal_mocks::info;
    use shoal_types::MeshId;

    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Version 1 with one member, and 2, by which another takes its place.
    fn layouts() -> (Layout, Layout) {
        let settled = Layout::first(MeshId::from_bytes([1; 16]), role::member_of(&info(1)), 3);
        let joint = settled.enter_joint(vec![role::member_of(&info(2))]);
        (settled, joint)
    }

    #[test]
    fn a_pass_that_finds_nothing_missing_moves_nothing_but_while_the_layout_is_joint() {
        let ((settled, joint), progress) = (layouts(), RecoveryTracker::default());
        assert_eq!(progress.moving(seconds(1)), None);
        progress.begin(&settled, seconds(1));
        progress.note(|moving| moving.chunks_held = 3);
        assert_eq!(progress.moving(seconds(2)), None);
        progress.note(|moving| moving.copies_missing = 1);
        let found = RecoveryStats { chunks_held: 3, copies_missing: 1, since_ms: 2_000, ..RecoveryStats::default() };
        assert_eq!(progress.moving(seconds(3)), Some(found));
        progress.begin(&joint, seconds(4));
        assert_eq!(progress.moving(seconds(5)), Some(RecoveryStats { since_ms: 1_000, ..RecoveryStats::default() }));
        progress.end();
        assert_eq!(progress.moving(seconds(6)), None);
    }

    #[test]
    fn a_peer_has_copies_to_send_until_its_scan_has_ended_and_none_is_missing() {
        let is_busy = |chunks_looked_at, chunks_held, copies_missing| {
            has_copies_to_send(&RecoveryStats { chunks_looked_at, chunks_held, copies_missing, ..Default::default() })
        };
        assert!(is_busy(0, 0, 0) && is_busy(1_000, 1_500, 0) && is_busy(1_500, 1_500, 1));
        assert!(!is_busy(1_500, 1_500, 0));
    }

    #[test]
    fn a_pass_that_is_tried_again_keeps_what_was_brought_and_since_when() {
        let ((settled, joint), progress) = (layouts(), RecoveryTracker::default());
        let some = RecoveryStats {
            copies_brought: 2,
            bytes_brought: 20,
            copies_missing: 5,
            chunks_looked_at: 7,
            names_settled: 1,
            ..RecoveryStats::default()
        };
        progress.begin(&joint, seconds(1));
        progress.note(|moving| *moving = some);
        progress.begin(&joint, seconds(2));
        let kept = RecoveryStats { copies_brought: 2, bytes_brought: 20, since_ms: 2_000, ..RecoveryStats::default() };
        assert_eq!(progress.moving(seconds(3)), Some(kept));
        // Under another layout all begins anew.
        progress.begin(&settled, seconds(4));
        assert_eq!(progress.moving(seconds(5)), None);
    }
}
