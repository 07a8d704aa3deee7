//! Keeps a peer that has forgotten its promises from voting: see `docs/design/witnesses.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::{FutureExt, join_all, select, select_ok};
use shoal_messages::{Call, PromiseHistory, PromiseMark, Reply};
use shoal_types::{Layout, PeerId, Result};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use super::Consensus;
use super::witness_note::{WitnessNote, refusal};
use crate::common::fault_injection::InjectedMemberBug;
use crate::common::shutdown::StopReason;
use crate::common::{ServiceFuture, lock};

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

/// The most peers whose marks are kept.
const SEEN_MAX: usize = 256;

/// This peer as a witness of others, and before its own witnesses.
#[derive(Default)]
pub(super) struct Witnesses {
    /// Its history is never ahead of the disk.
    note: Mutex<WitnessNote>,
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
    /// Notes that a promise is on disk, which the next mark covers.
    pub(super) fn note_promise(&self) {
        self.has_promised.store(true, Relaxed);
        self.changed.notify_one();
    }
}

impl Consensus {
    /// Reads the marks of earlier runs.
    ///
    /// # Errors
    /// Those of the store, and a refusal if this directory was found to have forgotten.
    pub async fn load_witnesses(&self) -> Result<()> {
        let (store, me) = (self.ports.store.clone(), self.me);
        *lock(&self.witnesses.note) = self.blocking(move || WitnessNote::read(&*store, me)).await?;
        Ok(())
    }

    /// Whether this peer stops because it has forgotten. Another process may run under its identity.
    pub fn has_forgotten(&self) -> bool {
        lock(&self.witnesses.note).refused == Some(self.me)
    }

    /// Returns once this peer may answer `from` out of its registers. Only the first calls of a run wait.
    ///
    /// # Errors
    /// [`Error::NotReady`](shoal_types::Error::NotReady) if it has forgotten, or cannot ask.
    pub async fn await_confirmation(&self, from: PeerId) -> Result<()> {
        let is_lone = || from == self.me && self.own_witnesses().is_empty();
        if self.witnesses.is_confirmed.load(Relaxed) || is_lone() { Ok(()) } else { self.confirm(from).await }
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
        if self.has_forgotten() { Err(refusal(self.me)) } else { Ok(()) }
    }

    /// Answers [`Call::Witness`]. The caller judges, since its report may have been overtaken by a later one.
    pub fn witness(&self, from: PeerId, history: &PromiseHistory, mut alive: Vec<PeerId>) -> Reply {
        alive.truncate(WITNESSES);
        self.members.look(|table| alive.retain(|peer| table.entries.get(peer).is_some_and(|entry| !entry.is_gone())));
        // A former member may remember what a restore of all others has undone.
        let Some(layout) = self.layout().filter(|layout| layout.involves(self.me)) else {
            return Reply::Witness { seen: None, alive };
        };
        let seen = &mut lock(&self.witnesses.note).seen;
        let before = seen.get(&from).copied();
        if let Some(last) = history.last()
            && before.is_none_or(|before| before != last && history.contains(before))
        {
            if before.is_none() {
                seen.retain(|peer, _| layout.involves(*peer));
            }
            if before.is_some() || seen.len() < SEEN_MAX {
                seen.insert(from, last);
                self.witnesses.has_seen.store(true, Relaxed);
                self.witnesses.changed.notify_one();
            }
        }
        Reply::Witness { seen: seen.get(&from).copied(), alive }
    }

    /// Stores marks, and reports them to the witnesses. It sets no timer while nothing changes.
    pub async fn run_witnesses(self: Arc<Self>) {
        let (run, mut reported) = (self.random(), BTreeMap::<PeerId, PromiseMark>::new());
        while !self.is_guest() && !self.has_forgotten() {
            let (members, layout) = (self.members.version(), self.layout.version());
            let witnesses = self.own_witnesses();
            let has_worked = !witnesses.is_empty()
                && self.await_confirmation(self.me).await.is_ok()
                && (self.store_marks(run).await | self.report_mark(&witnesses, &mut reported).await);
            if has_worked {
                self.ports.clock.sleep(MARK_PAUSE).await;
                continue;
            }
            let (members, layout) = (pin!(self.members.after(members)), pin!(self.layout.after(layout)));
            match witnesses.is_empty() {
                true => _ = layout.await,
                false => _ = select(pin!(self.witnesses.changed.notified()), select(members, layout)).await,
            }
        }
    }

    /// Returns whether there was something to store.
    async fn store_marks(&self, run: u64) -> bool {
        let state = &self.witnesses;
        // A start counts once it is confirmed: from then on a copy of the stopped peer is outdated.
        let is_new =
            || state.is_confirmed.load(Relaxed) && lock(&state.note).history.last().is_none_or(|it| it.run != run);
        let advances = state.has_promised.swap(false, Relaxed) || is_new();
        if !state.has_seen.swap(false, Relaxed) && !advances {
            return false;
        }
        let (mut note, store) = (lock(&state.note).clone(), self.ports.store.clone());
        if advances {
            note.history.advance(run);
        }
        let write = move || match store.usage()?.free_bytes < FREE_BYTES_MIN {
            true => Ok(None),
            false => note.write(&*store).map(|()| Some(note.history)),
        };
        match self.blocking(write).await {
            Ok(Some(history)) => lock(&state.note).history = history,
            Ok(None) => tracing::debug!("the disk has no room for the marks of promises"),
            Err(error) => tracing::debug!(%error, "could not store the marks of promises"),
        }
        true
    }

    /// Returns whether a live witness lacked the latest mark.
    async fn report_mark(&self, witnesses: &[PeerId], reported: &mut BTreeMap<PeerId, PromiseMark>) -> bool {
        let Some(last) = lock(&self.witnesses.note).history.last() else { return false };
        reported.retain(|peer, mark| *mark == last && witnesses.contains(peer) && self.is_live(*peer));
        let behind = witnesses.iter().copied().filter(|peer| self.is_live(*peer) && !reported.contains_key(peer));
        let answers = join_all(behind.map(|peer| async move { (peer, self.ask_witness(peer, &[]).await) })).await;
        reported.extend(answers.iter().filter(|(_, answer)| answer.is_ok()).map(|(peer, _)| (*peer, last)));
        !answers.is_empty()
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

    /// Reports the history, and stops this peer if a later mark was seen. Returns those of `witnesses` that live.
    async fn ask_witness(&self, peer: PeerId, witnesses: &[PeerId]) -> Result<Vec<PeerId>> {
        self.require_not_given_up(peer)?;
        let history = lock(&self.witnesses.note).history.clone();
        let call = Call::Witness { history, witnesses: witnesses.to_vec() }.encode()?;
        let reply = Reply::decode(&self.ports.transport.call(peer, call, self.config.timing.call).await?)?;
        // An earlier release is no witness.
        let Reply::Witness { seen, alive } = reply else { return Ok(Vec::new()) };
        let lacks = |mark| !lock(&self.witnesses.note).history.contains(mark);
        if seen.is_some_and(lacks) && !self.has_member_bug(InjectedMemberBug::IgnoresWitnesses) {
            self.stop_as_forgetful();
        }
        Ok(alive)
    }

    fn stop_as_forgetful(&self) {
        self.witnesses.is_confirmed.store(false, Relaxed);
        let note = &mut *lock(&self.witnesses.note);
        if note.refused.replace(self.me) == Some(self.me) {
            return;
        }
        let (note, node) = (note.clone(), self.node.clone());
        self.ports.spawner.blocking(Box::new(move || {
            // At its next start no witness may be there.
            if let Err(error) = note.write(&*node.ports.store) {
                tracing::warn!(%error, "could not store that this peer has forgotten its promises");
            }
            node.shutdown.notify(StopReason::Refused(refusal(node.me)));
        }));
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
