//! Decides when a joint layout may end and the old owners are released.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_placement::FaultTolerance;
use shoal_types::{Error, Layout, LayoutId, PeerId, Result};

use crate::common::fault_injection::InjectedBug;
use crate::layout::Layouts;

/// Members asked at once whether they have sent their data.
const ASKED_AT_ONCE: usize = 16;

impl Layouts {
    /// Whether a joint layout may end: every live member has sent all of its data to
    /// every other live member, and the unreachable ones are so few, or in so few
    /// zones, that no name was known to them alone.
    ///
    /// Members that are `elsewhere`, in another mesh, hold nothing of this one.
    /// `unready`, the member that was not done last time, is asked first.
    pub(crate) async fn can_leave_joint(
        &self,
        layout: &Layout,
        elsewhere: &BTreeSet<PeerId>,
        unready: Option<PeerId>,
    ) -> Result<()> {
        if self.has_injected(InjectedBug::SettleTooEarly) {
            return Ok(());
        }
        let mut away = self.unavailable_members(layout).peers;
        away.extend(elsewhere);
        away.extend(self.sick_members_away(layout).await);
        for (group, rule) in layout.groups_with_rules() {
            let acceptors = match self.has_injected(InjectedBug::CountsWeightless) {
                true => layout.register_owners().min(group.len()),
                false => layout.register_owners_among(group),
            };
            let tolerated = acceptors.saturating_sub(1) / 2;
            let missing =
                FaultTolerance::new(group, rule, acceptors).outage(|peer| away.contains(&peer)).missing_acceptors();
            if missing > tolerated {
                return Err(Error::NoQuorum {
                    what: format!("some names, before letting go of layout {}", layout.version),
                    answered: (acceptors - missing) as u32,
                    needed: (acceptors - tolerated) as u32,
                });
            }
        }
        let first = unready.filter(|peer| layout.involves(*peer));
        let others = layout.everyone().into_iter().filter(|peer| Some(*peer) != first);
        let asked: Vec<PeerId> = first.into_iter().chain(others).filter(|peer| !away.contains(peer)).collect();
        let answers = stream::iter(asked).map(|peer| self.require_rebalanced(peer, layout.id(), &away));
        answers.buffered(ASKED_AT_ONCE).try_for_each(|()| std::future::ready(Ok(()))).await
    }

    /// An error unless a peer has sent all of its data to everybody but the unreachable
    /// members.
    async fn require_rebalanced(&self, peer: PeerId, layout: LayoutId, away: &BTreeSet<PeerId>) -> Result<()> {
        match self.call(peer, Request::RebalanceStatus(layout)).await? {
            Response::RebalanceStatus(Some(missed)) if missed.iter().all(|peer| away.contains(peer)) => Ok(()),
            Response::RebalanceStatus(_) => {
                Err(Error::NotReady { peer, why: "it is still sending its data to the new owners".into() })
            }
            _ => Err(self.unexpected("its rebalance status")),
        }
    }
}
