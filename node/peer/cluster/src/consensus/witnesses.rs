//! Keeps a peer that has forgotten its promises from voting: see `docs/design/witnesses.md`.

mod comparison;
mod links;
mod recovered_copy;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{FutureExt, join_all, select, select_ok};
use parking_lot::Mutex;
use shoal_types::{Error, Layout, PeerId, Result};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use super::Consensus;
use super::witness_note::WitnessNote;
use crate::common::ServiceFuture;
use crate::common::background::record_round;

/// The witnesses of a member: so many that follow it in the order of ids.
const WITNESSES: usize = 6;

/// The shortest time between two marks. A rollback by less may go unnoticed.
const MARK_PAUSE: Duration = Duration::from_secs(1);

/// How long the first vote waits for witnesses: less than the call that asks for it.
const ASK_TIME_MAX: Duration = Duration::from_secs(2);

/// The pause before a living witness that was not reached is asked again.
const ASK_PAUSE: Duration = Duration::from_millis(100);

/// How long a start waits for a first link by the addresses that it was given.
const JOIN_TIME_MAX: Duration = Duration::from_secs(1);

/// Marks leave the last room of a disk to layouts.
const FREE_BYTES_MIN: u64 = 16 << 10;

/// This peer as a witness of others, and before its own witnesses.
#[derive(Default)]
pub(super) struct Witnesses {
    /// Its history is never ahead of the disk.
    note: Mutex<WitnessNote>,
    links: Mutex<links::Links>,
    /// Why this run may not vote any more.
    refusal: OnceLock<Error>,
    /// Whether witnesses have found no fault with this run.
    is_confirmed: AtomicBool,
    /// Held while they are asked. It has the version of the member table at which none answered.
    asking: AsyncMutex<Option<u64>>,
    /// The rounds of asking that have ended.
    rounds: AtomicU64,
    has_promised: AtomicBool,
    has_seen: AtomicBool,
    changed: Notify,
}

impl Witnesses {
    /// Ends this run's votes. Returns whether this is the first reason for that.
    fn stop_voting(&self, why: &Error) -> bool {
        self.refusal.set(why.clone()).is_ok()
    }

    /// Notes that a promise is on disk, which the next mark covers.
    pub(super) fn note_promise(&self) {
        self.has_promised.store(true, Relaxed);
        self.changed.notify_one();
    }
}

impl Consensus {
    /// Reads the marks of earlier runs. `is_member` says whether the stored layout includes this peer.
    ///
    /// # Errors
    /// Those of the store, and a refusal if this directory was found to have forgotten.
    pub async fn load_witnesses(&self, is_member: bool) -> Result<()> {
        let (store, me) = (self.ports.store.clone(), self.me);
        *self.witnesses.note.lock() = self.blocking(move || WitnessNote::load(&*store, me, is_member)).await?;
        Ok(())
    }

    /// Whether this peer stops because it has forgotten or diverged. Another process may run under its identity.
    pub fn has_forgotten(&self) -> bool {
        self.witnesses.refusal.get().is_some()
    }

    /// Returns once this peer may answer `from` out of its registers. Only the first calls of a run wait.
    ///
    /// # Errors
    /// [`Error::NotReady`](shoal_types::Error::NotReady) if either has forgotten, or it cannot ask.
    pub async fn await_confirmation(&self, from: PeerId) -> Result<()> {
        let is_lone = || from == self.me && self.own_witnesses().is_empty();
        self.await_common_history(from).await?;
        let may_vote = !self.has_forgotten() && (self.witnesses.is_confirmed.load(Relaxed) || is_lone());
        if may_vote { Ok(()) } else { self.confirm(from).await }
    }

    /// Waits until the witnesses within reach have answered a peer that starts.
    ///
    /// # Errors
    /// The refusal, if it has forgotten.
    pub async fn await_first_witnesses(&self) -> Result<()> {
        let seen = self.members.version();
        if self.await_confirmation(self.me).await.is_ok()
            && !self.witnesses.is_confirmed.load(Relaxed)
            && !self.config.join.is_empty()
            && !self.own_witnesses().is_empty()
        {
            select(pin!(self.members.after(seen)), self.ports.clock.sleep(JOIN_TIME_MAX)).await;
            let _ = self.await_confirmation(self.me).await;
        }
        self.witnesses.refusal.get().cloned().map_or(Ok(()), Err)
    }

    /// Stores marks, and reports them to the witnesses. It sets no timer while nothing changes.
    pub async fn run_witnesses(self: Arc<Self>) {
        let run = self.random();
        while !self.is_guest() && !self.has_forgotten() {
            let (members, layout) = (self.members.version(), self.layout.version());
            let witnesses = self.own_witnesses();
            let has_worked = !witnesses.is_empty()
                && self.await_confirmation(self.me).await.is_ok()
                && (self.store_marks(run).await | self.report_mark(&witnesses).await);
            if has_worked {
                self.ports.clock.sleep(MARK_PAUSE).await;
                continue;
            }
            let (members, layout) = (pin!(self.members.after(members)), pin!(self.layout.after(layout)));
            let changed = pin!(self.witnesses.changed.notified());
            // In a large mesh the members change all the time, which matters only while a peer is waited for.
            let is_waiting = !self.witnesses.is_confirmed.load(Relaxed) || !self.peers_behind(&witnesses).is_empty();
            match (witnesses.is_empty(), is_waiting) {
                (true, _) => _ = layout.await,
                (false, true) => _ = select(changed, select(members, layout)).await,
                (false, false) => _ = select(changed, layout).await,
            }
        }
    }

    /// Returns whether there was something to store.
    async fn store_marks(&self, run: u64) -> bool {
        let state = &self.witnesses;
        // A start counts once it is confirmed: from then on a copy of the stopped peer is outdated.
        let is_new =
            || state.is_confirmed.load(Relaxed) && state.note.lock().history.last().is_none_or(|it| it.run != run);
        let advances = state.has_promised.swap(false, Relaxed) || is_new();
        if !state.has_seen.swap(false, Relaxed) && !advances {
            return false;
        }
        let (mut note, store) = (state.note.lock().clone(), self.ports.store.clone());
        if advances {
            note.history.advance(run);
        }
        let write = move || match store.usage()?.free_bytes < FREE_BYTES_MIN {
            true => Ok(None),
            false => note.write(&*store).map(|()| Some(note.history)),
        };
        match record_round(self.blocking(write).await) {
            Ok(Some(history)) => state.note.lock().history = history,
            Ok(None) => tracing::debug!("the disk has no room for the marks of promises"),
            Err(error) => tracing::debug!(%error, "could not store the marks of promises"),
        }
        true
    }

    /// Returns whether a live member lacked a mark.
    async fn report_mark(&self, witnesses: &[PeerId]) -> bool {
        let is_reachable = |peer: &PeerId| self.is_live(*peer) && self.witnesses.link(*peer).is_some();
        let behind = self.peers_behind(witnesses).into_iter().filter(is_reachable);
        !join_all(behind.map(|peer| self.ask_witness(peer, &[]))).await.is_empty()
    }

    /// The peers that have to be sent the last mark.
    fn peers_behind(&self, witnesses: &[PeerId]) -> BTreeSet<PeerId> {
        let last = self.witnesses.note.lock().history.last();
        last.map(|last| self.witnesses.peers_without(last, witnesses)).unwrap_or_default()
    }

    fn confirm(&self, from: PeerId) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let state = &self.witnesses;
            let rounds = state.rounds.load(Relaxed);
            let mut unanswered_at = state.asking.lock().await;
            let members = self.members.version();
            let is_known = match from == self.me {
                true => *unanswered_at == Some(members),
                false => unanswered_at.is_some() && state.rounds.load(Relaxed) > rounds + 1,
            };
            if !is_known && !state.is_confirmed.load(Relaxed) && !self.has_forgotten() {
                let witnesses = self.own_witnesses();
                let has_answer = self.ask_witnesses(&witnesses, from).await;
                *unanswered_at = (!has_answer).then_some(members);
                state.rounds.fetch_add(1, Relaxed);
                if has_answer && !witnesses.is_empty() && !self.has_forgotten() {
                    state.is_confirmed.store(true, Relaxed);
                    state.changed.notify_one();
                }
            }
            match *unanswered_at {
                _ if self.has_forgotten() => Err(self.not_ready("it has forgotten what it promised, and stops")),
                // Alone it makes no majority with others.
                Some(_) if from != self.me => Err(self.not_ready("it has started, and no member has answered it yet")),
                Some(_) | None => Ok(()),
            }
        })
    }

    /// Takes the first answer of any member, and then those of all witnesses that it or this peer takes for alive.
    /// Returns whether any came.
    async fn ask_witnesses(&self, witnesses: &[PeerId], from: PeerId) -> bool {
        let has_answer = AtomicBool::new(false);
        let round = async {
            let other = (from != self.me).then_some(from).or_else(|| self.members.look(|it| it.live_holders().next()));
            let asked: BTreeSet<PeerId> = witnesses.iter().copied().chain(other).collect();
            if asked.is_empty() {
                return Ok(());
            }
            let ask = |peer| self.ask_witness(peer, witnesses).map(move |alive| alive.map(|it| (peer, it))).boxed();
            let ((first, alive), _) = select_ok(asked.into_iter().map(ask)).await?;
            has_answer.store(true, Relaxed);
            let others =
                witnesses.iter().filter(|peer| **peer != first && (alive.contains(peer) || self.is_live(**peer)));
            join_all(others.map(|peer| async move {
                while !self.has_forgotten() && self.ask_witness(*peer, &[]).await.is_err() {
                    self.ports.clock.sleep(ASK_PAUSE).await;
                }
            }))
            .await;
            Ok(())
        };
        // A witness that is frozen, or has just died, keeps nobody from voting.
        let _ = self.timeout("asking the witnesses", ASK_TIME_MAX, round).await;
        has_answer.load(Relaxed)
    }

    fn own_witnesses(&self) -> Vec<PeerId> {
        self.layout().map(|layout| witnesses_of(&layout, self.me)).unwrap_or_default()
    }
}

/// The members that follow a peer in its group. A peer outside the layout has none.
fn witnesses_of(layout: &Layout, peer: PeerId) -> Vec<PeerId> {
    let followers = layout.groups().find_map(|group| {
        let at = group.binary_search_by_key(&peer, |member| member.id).ok()?;
        Some(group[at + 1..].iter().chain(&group[..at]))
    });
    followers.into_iter().flatten().take(WITNESSES).map(|member| member.id).collect()
}
