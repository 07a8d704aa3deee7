//! Two members compare their histories, and decide whether they may vote together.

use std::sync::atomic::Ordering::Relaxed;

use shoal_messages::{PromiseHistory, PromiseMark, Request, Response};
use shoal_types::{PeerId, Result};

use super::WITNESSES;
use crate::common::fault_injection::InjectedMemberBug;
use crate::common::shutdown::StopReason;
use crate::consensus::Consensus;
use crate::consensus::witness_note::{HistoryVerdict, divergence, refusal};

/// The most peers whose marks are kept.
const SEEN_MAX: usize = 256;

/// A peer outlives a diverged one only if it has run longer by this much, which covers the message's way.
const SENIORITY_MS_MIN: u64 = 1_000;

/// The other member's side of a comparison.
struct Testimony<'a> {
    history: &'a PromiseHistory,
    /// The latest mark that it has of this peer.
    seen: Option<PromiseMark>,
    uptime_ms: u64,
}

impl Consensus {
    /// Answers [`Request::Witness`].
    pub fn witness(
        &self,
        from: PeerId,
        history: &PromiseHistory,
        mut alive: Vec<PeerId>,
        seen: Option<PromiseMark>,
        uptime_ms: u64,
    ) -> Response {
        alive.truncate(WITNESSES);
        self.members.look(|table| alive.retain(|peer| table.entries.get(peer).is_some_and(|entry| !entry.is_gone())));
        // A former member may remember what a restore of all others has undone.
        let is_member = self.is_member(from);
        let testimony = Testimony { history, seen: seen.filter(|_| is_member), uptime_ms };
        let agrees = self.compare(from, self.mark_of(from), &testimony);
        if let Some(link) = self.witnesses.link(from).filter(|_| agrees && is_member) {
            link.agrees.store(true, Relaxed);
        }
        let history = self.witnesses.note.lock().history.clone();
        Response::Witness { seen: self.mark_of(from), alive, history, uptime_ms: self.uptime_ms() }
    }

    /// Compares histories with a peer, and fails unless they agree. Returns those of `witnesses` that live.
    pub(super) async fn ask_witness(&self, peer: PeerId, witnesses: &[PeerId]) -> Result<Vec<PeerId>> {
        self.require_not_given_up(peer)?;
        let link = self.witnesses.link(peer);
        // A mark that arrives during the call may be later than the history in the reply.
        let known = self.mark_of(peer);
        let history = self.witnesses.note.lock().history.clone();
        let reported = history.last();
        let call =
            Request::Witness { history, witnesses: witnesses.to_vec(), seen: known, uptime_ms: self.uptime_ms() };
        let reply = self.ports.transport.call(peer, call.encode()?, self.config.timing.call).await?;
        let Response::Witness { seen, alive, history, uptime_ms } = Response::decode(&reply)? else {
            return Err(self.unexpected("a comparison of histories"));
        };
        if !self.compare(peer, known, &Testimony { history: &history, seen, uptime_ms }) {
            return Err(self.not_ready(&format!("its history differs from that of peer {}", peer.short())));
        }
        if let Some(link) = link {
            link.agrees.store(true, Relaxed);
            *link.reported.lock() = reported;
        }
        Ok(alive)
    }

    /// The latest mark that this peer has seen of another. Only members testify.
    pub(super) fn mark_of(&self, peer: PeerId) -> Option<PromiseMark> {
        let mark = self.witnesses.note.lock().seen.get(&peer).copied();
        mark.filter(|_| self.is_member(self.me))
    }

    pub(super) fn is_member(&self, peer: PeerId) -> bool {
        self.layout().is_some_and(|layout| layout.involves(peer))
    }

    /// Returns whether each history holds the mark that the other side knows. If not, this peer may stop.
    fn compare(&self, peer: PeerId, known: Option<PromiseMark>, theirs: &Testimony<'_>) -> bool {
        if self.has_member_bug(InjectedMemberBug::IgnoresWitnesses) {
            return true;
        }
        let we_lack = theirs.seen.is_some_and(|mark| !self.witnesses.note.lock().history.contains(mark));
        let they_lack = known.is_some_and(|mark| !theirs.history.contains(mark));
        match (we_lack, they_lack) {
            (false, false) => self.remember_mark(peer, theirs.history),
            // They find that out from the same exchange.
            (false, true) => {}
            (true, false) => self.stop_as_forgetful(peer),
            (true, true) => self.yield_unless_senior(peer, theirs.uptime_ms),
        }
        !we_lack && !they_lack
    }

    fn remember_mark(&self, peer: PeerId, history: &PromiseHistory) {
        let Some(layout) = self.layout().filter(|layout| layout.involves(self.me)) else { return };
        let Some(last) = history.last() else { return };
        let seen = &mut self.witnesses.note.lock().seen;
        match seen.get(&peer) {
            Some(before) if *before == last || !history.contains(*before) => return,
            Some(_) => {}
            None => seen.retain(|peer, _| layout.involves(*peer)),
        }
        seen.insert(peer, last);
        if seen.len() > SEEN_MAX {
            // The members whose witness this peer is precede it, and its own witnesses follow it. Both are kept.
            let dropped = seen.range(self.me..).chain(seen.iter()).nth(WITNESSES).map(|(peer, _)| *peer);
            seen.retain(|peer, _| Some(*peer) != dropped);
        }
        self.witnesses.has_seen.store(true, Relaxed);
        self.witnesses.changed.notify_one();
    }

    /// Neither of two diverged members can prove that it is the original, so no verdict is stored.
    fn yield_unless_senior(&self, peer: PeerId, their_uptime_ms: u64) {
        let member = self.describe_member(peer);
        if self.uptime_ms() > their_uptime_ms.saturating_add(SENIORITY_MS_MIN) {
            tracing::warn!(member, "refused a member that runs from a diverged copy of this mesh");
            return;
        }
        let error = divergence(self.me, &member);
        if self.witnesses.stop_voting(&error) {
            self.shutdown.notify(StopReason::Refused(error));
        }
    }

    fn stop_as_forgetful(&self, witness: PeerId) {
        if !self.witnesses.stop_voting(&refusal(self.me)) {
            return;
        }
        self.witnesses.note.lock().refused = Some(self.me);
        let note = self.witnesses.note.lock().clone();
        let verdict = HistoryVerdict { witness: Some(self.describe_member(witness)) };
        let node = self.node.clone();
        self.ports.spawner.blocking(Box::new(move || {
            // At its next start no witness may be there.
            let store = &*node.ports.store;
            if let Err(error) = note.write(store).and_then(|()| verdict.write(store)) {
                tracing::warn!(%error, "could not store that this peer has forgotten its promises");
            }
            node.shutdown.notify(StopReason::Refused(refusal(node.me)));
        }));
    }

    /// A copy has the name and the id of its original, so only the address tells them apart.
    pub(super) fn describe_member(&self, peer: PeerId) -> String {
        let Some(info) = self.witnesses.link(peer).map(|link| link.info.clone()) else {
            return format!("peer {}", peer.short());
        };
        match info.addresses.first() {
            Some(address) => format!("{} at {address}", info.name),
            None => info.name.clone(),
        }
    }

    fn uptime_ms(&self) -> u64 {
        u64::try_from(self.ports.clock.now().saturating_sub(self.started).as_millis()).unwrap_or(u64::MAX)
    }
}
