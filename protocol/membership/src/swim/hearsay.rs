//! No member is taken for dead on another's word alone: that one may have been away itself.
//!
//! Each member that hears of a suspicion tells the suspect, who refutes it directly. A report of a death counts only
//! if the suspect has been silent to this peer too. Any other is passed on to its subject, who is probed.

use std::collections::BTreeSet;
use std::time::Duration;

use foca::{Member, State};
use shoal_types::{PeerId, PeerMap};

use super::{Action, Swim, Timer, watch};
use crate::Identity;
use crate::updates::IdentityRef;

/// A slow member has this many times as long to refute a suspicion. A frozen guest must be declared dead before a
/// collection stops waiting for it: see "Guests" in `docs/design/gc.md`.
const SLOW_SUSPICION_FACTOR: u32 = 3;

/// The members that are suspected here.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    by_peer: PeerMap<Suspect>,
    /// See [`Swim::set_slow`].
    slow: BTreeSet<PeerId>,
    /// An injected bug: every report of a death counts.
    pub(super) believes_all: bool,
}

#[derive(Debug)]
struct Suspect {
    /// The turn of watching in which it became one.
    since_turn: usize,
    /// Whether a timer runs that declares it dead.
    is_timed: bool,
}

impl Swim {
    /// Sets whether a member has more time to refute a suspicion, as for a process that was wrongly declared dead.
    pub fn set_slow(&mut self, peer: PeerId, is_slow: bool) {
        _ = if is_slow { self.suspects.slow.insert(peer) } else { self.suspects.slow.remove(&peer) };
    }

    /// How much longer than others a member may stay suspected.
    pub(super) fn suspicion_extension(&self, peer: PeerId) -> Option<Duration> {
        self.suspects.slow.contains(&peer).then(|| self.suspect_to_down * (SLOW_SUSPICION_FACTOR - 1))
    }

    /// Notes a change of a member, and tells it if it is suspected.
    pub(super) fn note_suspicion(&mut self, member: &Member<Identity>) -> Option<Action> {
        if member.state() != State::Suspect {
            self.suspects.by_peer.swap_remove(&member.id().peer);
            return None;
        }
        self.suspects.by_peer.insert(member.id().peer, Suspect { since_turn: self.watch.turn(), is_timed: false });
        Some(watch::accuse(member))
    }

    /// Whether `from` reports the death of a member that this peer has not seen to be silent.
    pub(super) fn is_hearsay(&self, from: PeerId, heard: &Member<IdentityRef<'_>>) -> bool {
        let peer = heard.id().peer;
        let is_silent = |suspect: &Suspect| {
            let enough = self.suspect_to_down / 2 + self.suspicion_extension(peer).unwrap_or_default();
            self.watch.time_since(suspect.since_turn) >= enough
        };
        heard.state() == State::Down
            && peer != from
            && self.is_member(peer)
            && !self.suspects.by_peer.get(&peer).is_some_and(is_silent)
            && !self.suspects.believes_all
    }

    /// Finds out whether a member is dead, as another says.
    pub(super) fn check_hearsay(&mut self, peer: PeerId) -> Vec<Action> {
        let Some(member) = self.known.get(&peer).filter(|member| member.state() != State::Down).cloned() else {
            return Vec::new();
        };
        let mut actions = match self.suspects.by_peer.get_mut(&peer) {
            Some(Suspect { is_timed: true, .. }) => return Vec::new(),
            Some(suspect) => {
                suspect.is_timed = true;
                let timer = Timer::Suspicion { member: member.clone(), as_of: self.foca.identity().incarnation };
                vec![Action::After { delay: self.suspect_to_down / 2, timer }]
            }
            None => self.probe(peer),
        };
        if !actions.is_empty() {
            // If it lives, it becomes a later incarnation, which the reporter takes for alive.
            let dead = Member::new(member.id().clone(), member.incarnation(), State::Down);
            actions.push(Action::Send { to: peer, packet: watch::only(&dead) });
        }
        actions
    }
}
