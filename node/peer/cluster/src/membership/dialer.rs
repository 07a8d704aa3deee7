//! Creates links to the peers that should have one.

use std::sync::Arc;

use shoal_membership::{Action, Identity};
use shoal_messages::Gossip;
use shoal_types::{Layout, PeerId};

use crate::membership::members::MembersState;
use crate::membership::role::is_outdated;

/// Ticks between attempts to link a peer.
const RETRY_TICKS: u64 = 5;

/// Given and remembered addresses that are dialled in one attempt, while there is no
/// link at all.
const DIALS: usize = 8;

/// Members that are dialled in one tick. Others wait for the next.
const REACHES: usize = 16;

/// Members of the layout, never seen so far, that are dialled in one attempt.
const REACHES_ABSENT: usize = 4;

/// Ticks between two dials of former members.
const FORMER_MEMBER_TICKS: u64 = 50;

/// Linked peers that get another announcement in one attempt.
const ANNOUNCEMENTS: usize = 8;

/// How often a change of this peer's own description is sent to all others.
pub(super) const PRESENTATIONS: u32 = 10;

/// Members that get it again in each attempt after that.
const PRESENTED: usize = 8;

impl MembersState {
    pub(super) fn tick(&mut self) -> Vec<Action> {
        self.ticks += 1;
        self.swim.set_wall_clock(self.membership.ports.clock.wall_ms());
        self.look_at_layout();
        self.relays.tick();
        let mut actions = Vec::new();
        if self.ticks % RETRY_TICKS == 1 {
            self.refusals.at(self.ticks);
            if self.links == 0 {
                self.dial_some();
            }
            for turns in [&mut self.strangers, &mut self.unlinked, &mut self.absent] {
                turns.begin_round();
            }
            // An announcement may be lost: it is repeated until the peer is a member.
            for peer in self.strangers.next(ANNOUNCEMENTS) {
                if let Some(met) = self.met.get(&peer) {
                    actions.extend(self.swim.announce(Identity::of(&met.info)));
                }
            }
            self.present();
            for peer in self.absent.next(REACHES_ABSENT) {
                self.reach(peer, self.book.get(peer));
            }
        }
        if self.ticks.is_multiple_of(FORMER_MEMBER_TICKS) {
            self.reach_former_member();
        }
        for peer in self.unlinked.next(REACHES) {
            self.reach(peer, self.swim.get(peer).map(|(identity, _)| &identity.addresses));
        }
        let note = self.book.due(self.membership.ports.clock.now());
        self.write_book(note);
        actions
    }

    /// Dials the remembered peers in turn that the layout has dropped. One that returns cannot dial through a NAT.
    fn reach_former_member(&self) {
        let Some(layout) = &self.layout.1 else { return };
        let is_former = |peer| !self.is_linked(peer) && !self.swim.is_member(peer) && !is_in(layout, peer);
        let former = self.book.select(is_former);
        if let Some(turn) = (self.ticks / FORMER_MEMBER_TICKS).checked_rem(former.len() as u64) {
            let (peer, addresses) = former[turn as usize];
            self.reach(peer, Some(addresses));
        }
    }

    /// Dials some of the known addresses, whatever peer is there.
    pub(super) fn dial_some(&self) {
        let remembered = self.book.iter().flat_map(|(_, addresses)| addresses.iter());
        for addresses in [
            self.membership.config.join.iter().collect::<Vec<_>>(),
            self.found.iter().chain(remembered).collect::<Vec<_>>(),
        ] {
            for n in 0..addresses.len().min(DIALS) {
                let chosen = match addresses.len() {
                    few if few <= DIALS => n,
                    many => (self.membership.random() % many as u64) as usize,
                };
                self.membership.ports.transport.dial(addresses[chosen].clone());
            }
        }
    }

    /// Sends this peer's own description: to all others for a while after it has
    /// changed, then to the next proposers until the layout contains it.
    pub(super) fn present(&mut self) {
        let (info, layout) = (self.membership.info(), self.layout.1.clone());
        let is_known = layout.as_ref().and_then(|layout| layout.member(info.id));
        let is_known = is_known.is_some_and(|member| !info.leaves && !is_outdated(member, &info));
        let linked: Vec<PeerId> = if self.presentations > 0 {
            self.presentations -= 1;
            self.met.iter().filter(|(_, met)| met.linked).map(|(peer, _)| *peer).collect()
        } else if let Some(layout) = layout.filter(|_| !is_known && info.revision > self.first_revision) {
            let members = layout.members.iter().map(|member| member.id);
            members.filter(|peer| self.is_linked(*peer)).take(PRESENTED).collect()
        } else {
            return;
        };
        for peer in linked {
            self.gossip(peer, &Gossip::Info(Box::new((*info).clone())));
        }
    }

    /// Sends a message, which makes the transport dial the known addresses.
    pub(super) fn reach(&self, peer: PeerId, addresses: Option<&Arc<[String]>>) {
        if let Some(addresses) = addresses.filter(|addresses| !addresses.is_empty()) {
            self.membership.ports.transport.learn(peer, addresses);
        }
        if let Some(layout) = &self.layout.1 {
            let (mesh, version, replicas) = (layout.mesh, layout.version, layout.replicas);
            self.gossip(peer, &Gossip::Layout { mesh, version, replicas });
        }
    }

    /// Finds the members of a new layout that are unreachable.
    pub(super) fn look_at_layout(&mut self) {
        let version = self.membership.layout.version();
        if version == self.layout.0 {
            return;
        }
        let before = std::mem::replace(&mut self.layout, (version, self.membership.layout())).1;
        for layout in before.iter().chain(&self.layout.1.clone()) {
            for member in layout.groups().flatten() {
                self.sort_in(member.id);
            }
        }
    }

    /// Puts a peer into the sets to announce to, or to dial.
    pub(super) fn sort_in(&mut self, peer: PeerId) {
        if peer == self.membership.me {
            return;
        }
        let (linked, is_member) = (self.is_linked(peer), self.swim.is_member(peer));
        let is_wanted = || self.layout.1.as_ref().is_some_and(|layout| is_in(layout, peer));
        self.strangers.set(peer, linked && !is_member);
        self.unlinked.set(peer, !linked && is_member);
        self.absent.set(peer, !linked && !is_member && is_wanted());
    }
}

/// Whether a peer is in a layout, or in the one that it replaces.
fn is_in(layout: &Layout, peer: PeerId) -> bool {
    layout.groups().any(|group| group.binary_search_by_key(&peer, |member| member.id).is_ok())
}
