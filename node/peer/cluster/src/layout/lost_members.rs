//! Removes a member that an operator has declared lost, also if the mesh then bears fewer failures.

use shoal_placement::FaultTolerance;
use shoal_types::{Error, PeerId, Result};

use crate::layout::Layouts;
use crate::layout::manager::{LayoutMsg, LayoutState};
use crate::layout::tolerance;

impl Layouts {
    /// Has this peer propose a layout without a dead member. It tries until that is decided, the member returns or
    /// this peer stops. No name is written, so a full disk does not prevent it.
    ///
    /// # Errors
    /// [`Error::Invalid`] unless the member is dead or stopped; [`Error::NoQuorum`] if the others cannot decide.
    pub fn remove_lost(&self, peer: PeerId) -> Result<()> {
        let layout = self.require_layout()?;
        let absent = self.unavailable_members(&layout);
        let Some(member) = layout.member(peer).filter(|_| absent.gone.contains(&peer)) else {
            if !self.is_live(peer) && layout.member(peer).is_none() {
                return Ok(());
            }
            let hint = "one that runs hands its data over: shoal leave, without --lost; one that has just died \
                        counts as dead within ten seconds";
            return Err(Error::invalid(format!("peer {} is not dead", peer.short()), hint));
        };
        if !layout.involves(self.me) {
            let hint = "run the command on a member or a guest; in Rust, a guest calls Peer::remove_lost_member";
            return Err(Error::invalid("this peer is no member, and has no vote", hint));
        }
        let voters = layout.voters();
        let acceptors = layout.register_owners_among(voters);
        let away = voters.iter().filter(|voter| absent.peers.contains(&voter.id)).count();
        let missing = FaultTolerance::new(voters, layout.voters_rule(), acceptors)
            .outage(|it| absent.peers.contains(&it))
            .missing_acceptors();
        let quorums = [
            (voters.len(), away, voters.len().saturating_sub(1) / 2),
            (acceptors, missing, tolerance::failures_borne(&layout, acceptors)),
        ];
        if let Some((all, away, borne)) = quorums.into_iter().find(|(_, away, borne)| away > borne) {
            let (answered, needed) = ((all - away) as u32, (all - borne) as u32);
            return Err(Error::NoQuorum { what: format!("the removal of {}", member.name), answered, needed });
        }
        let _ = self.actor.require(self)?.cast(LayoutMsg::RemoveLost(peer));
        Ok(())
    }
}

impl LayoutState {
    /// Forgets the lost members that are removed, or have returned.
    pub(super) fn prune_lost(&mut self) {
        let (layouts, layout, before) = (&self.layouts, &self.layout, self.lost.len());
        let is_member = |peer| layout.as_ref().is_some_and(|layout| layout.member(peer).is_some());
        self.lost.retain(|peer| is_member(*peer) && !layouts.is_live(*peer));
        if self.lost.len() < before {
            self.next_change = None;
        }
    }
}
