//! The acceptor of all registers of this peer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, call};
use shoal_ports::{RegisterPut, Store, WritePriority};
use shoal_register::{Acceptor, Change};
use shoal_types::{Ballot, BucketName, Error, LayoutId, RegisterKey, RegisterOp, RegisterReply, Result};

use crate::common::background::catch_blocking_panic;
use crate::common::disks::DiskCall;
use crate::common::fault_injection::InjectedBug;
use crate::common::shutdown::StopReason;
use crate::consensus::Consensus;
use crate::consensus::fence::Fence;
use crate::consensus::register_sums::BallotChange;

/// Operations that are made durable in one sync.
const BATCH_MAX: usize = 512;

/// Operations that wait for the sync under way; more are refused as busy.
pub(crate) const WAITING_MAX: usize = 16_384;

/// Messages to the [`AcceptorActor`].
pub enum AcceptorMsg {
    /// An operation of a peer, under that layout.
    Operate { layout: LayoutId, key: RegisterKey, op: RegisterOp, reply: RpcReplyPort<Result<RegisterReply>> },
    /// This layout is in force from now on. Once answered, operations under others are
    /// refused.
    Layout(Fence, RpcReplyPort<()>),
    /// The sync under way has ended.
    Synced,
    /// The checkpoint under way has ended.
    Checkpointed,
}

/// The acceptor of all registers of this peer. Operations that come while one
/// batch is synced form the next: many share a sync.
pub struct AcceptorActor;

struct QueuedOperation {
    layout: LayoutId,
    key: RegisterKey,
    op: RegisterOp,
    reply: RpcReplyPort<Result<RegisterReply>>,
}

/// The operations that wait, and the sync under way.
pub struct AcceptorState {
    consensus: Arc<Consensus>,
    fence: Fence,
    waiting: Vec<QueuedOperation>,
    syncing: bool,
    checkpointing: bool,
    /// Layout changes that wait for the sync under way.
    fences: Vec<(Fence, RpcReplyPort<()>)>,
}

impl Actor for AcceptorActor {
    type Msg = AcceptorMsg;
    type State = AcceptorState;
    type Arguments = AcceptorState;

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        state: AcceptorState,
    ) -> Result<AcceptorState, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut AcceptorState,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            AcceptorMsg::Operate { layout, key, op, reply } => {
                if state.waiting.len() >= WAITING_MAX {
                    let _ = reply.send(Err(Error::Busy { peer: state.consensus.me, retry_after_ms: 100 }));
                } else {
                    state.waiting.push(QueuedOperation { layout, key, op, reply });
                }
            }
            AcceptorMsg::Layout(fence, reply) => state.fences.push((fence, reply)),
            AcceptorMsg::Synced => {
                state.syncing = false;
                state.checkpoint(&myself);
            }
            AcceptorMsg::Checkpointed => state.checkpointing = false,
        }
        state.advance(&myself);
        state.consensus.waiting.set(state.waiting.len());
        Ok(())
    }
}

impl AcceptorState {
    /// An acceptor that refuses all operations until it is given a layout.
    pub fn new(consensus: &Arc<Consensus>) -> Self {
        Self {
            consensus: consensus.clone(),
            fence: Fence::default(),
            waiting: Vec::new(),
            syncing: false,
            checkpointing: false,
            fences: Vec::new(),
        }
    }

    fn advance(&mut self, myself: &ActorRef<AcceptorMsg>) {
        if self.syncing {
            return;
        }
        for (fence, reply) in self.fences.drain(..) {
            self.fence = fence;
            *self.consensus.fence.lock() = fence;
            let _ = reply.send(());
        }
        let mut batch = Vec::new();
        while batch.is_empty() && !self.waiting.is_empty() {
            for waiting in self.waiting.drain(..fit_together(&self.waiting)) {
                match self.fence.admits(self.consensus.me, &waiting.key, waiting.layout) {
                    Ok(()) => batch.push(waiting),
                    Err(_) if self.consensus.has_injected(InjectedBug::NoFence) => batch.push(waiting),
                    Err(error) => {
                        let _ = waiting.reply.send(Err(error));
                    }
                }
            }
        }
        if batch.is_empty() {
            return;
        }
        self.syncing = true;
        if self.consensus.has_injected(InjectedBug::PromiseNotSynced) {
            return self.answer_too_early(myself.clone(), batch);
        }
        let (consensus, myself) = (self.consensus.clone(), myself.clone());
        let pending = consensus.disks.begin(DiskCall::RegisterWrite);
        self.consensus.ports.spawner.blocking(Box::new(move || {
            let written = catch_blocking_panic(|| {
                let store = consensus.ports.store.clone();
                let (mut changes, answers) = decide(&*store, batch);
                consensus.sums.record(std::mem::take(&mut changes.ballots));
                match keep(&*store, &changes).inspect_err(|_| consensus.sums.discard()) {
                    Err(Error::DiskFull { .. }) => keep_by_priority(&*store, &changes, answers),
                    synced => answer(answers, &synced),
                }
                if !changes.puts.is_empty() {
                    consensus.witnesses.note_promise();
                }
            });
            drop(pending);
            if let Err(error) = written {
                // What the store holds of this batch is unknown.
                return consensus.shutdown.notify(StopReason::Failed(format!("its registers actor failed: {error}")));
            }
            // The actor may have stopped; then nothing follows.
            let _ = myself.cast(AcceptorMsg::Synced);
        }));
    }

    /// Has the store move its log into the database, in the background.
    fn checkpoint(&mut self, myself: &ActorRef<AcceptorMsg>) {
        if self.checkpointing || !self.consensus.ports.store.register_needs_checkpoint() {
            return;
        }
        self.checkpointing = true;
        let (store, myself) = (self.consensus.ports.store.clone(), myself.clone());
        self.consensus.ports.spawner.blocking(Box::new(move || {
            if let Err(error) = catch_blocking_panic(|| store.register_checkpoint()).flatten() {
                tracing::warn!(%error, "could not checkpoint the register log");
            }
            let _ = myself.cast(AcceptorMsg::Checkpointed);
        }));
    }

    /// An injected bug: it answers before it writes.
    fn answer_too_early(&self, myself: ActorRef<AcceptorMsg>, batch: Vec<QueuedOperation>) {
        let consensus = self.consensus.clone();
        self.consensus.spawn("late sync", async move {
            let store = consensus.ports.store.clone();
            let decided = consensus
                .blocking(move || {
                    let (changes, answers) = decide(&*store, batch);
                    answer(answers, &Ok(()));
                    Ok(changes)
                })
                .await;
            consensus.ports.clock.sleep(Duration::from_millis(30 + consensus.random() % 70)).await;
            if let Ok(changes) = decided {
                let store = consensus.ports.store.clone();
                let _ = consensus.blocking(move || keep(&*store, &changes)).await;
            }
            let _ = myself.cast(AcceptorMsg::Synced);
        });
    }
}

/// Answers that wait until their promises are on disk.
type UnsyncedReplies = Vec<(Result<RegisterReply>, RpcReplyPort<Result<RegisterReply>>, RegisterKey)>;

/// The changes of one batch.
struct BatchChanges {
    puts: BTreeMap<RegisterKey, RegisterPut>,
    forgotten: Vec<RegisterKey>,
    /// Raised by those.
    horizon: Ballot,
    ballots: Vec<BallotChange>,
}

/// How many waiting operations fit into one batch. An operation on a register that an
/// earlier one deletes must wait for the next.
fn fit_together(waiting: &[QueuedOperation]) -> usize {
    let mut forgotten = BTreeSet::new();
    for (count, QueuedOperation { key, op, .. }) in waiting.iter().take(BATCH_MAX).enumerate() {
        if forgotten.contains(key) {
            return count;
        }
        if let RegisterOp::Forget { .. } = op {
            forgotten.insert(key);
        }
    }
    waiting.len().min(BATCH_MAX)
}

/// The changes and answers of a batch.
fn decide(store: &dyn Store, batch: Vec<QueuedOperation>) -> (BatchChanges, UnsyncedReplies) {
    let mut changes =
        BatchChanges { puts: BTreeMap::new(), forgotten: Vec::new(), horizon: Ballot::ZERO, ballots: Vec::new() };
    let mut answers = Vec::with_capacity(batch.len());
    for QueuedOperation { key, op, reply, .. } in batch {
        answers.push((changes.handle(store, key.clone(), &op), reply, key));
    }
    (changes, answers)
}

impl BatchChanges {
    fn handle(&mut self, store: &dyn Store, key: RegisterKey, op: &RegisterOp) -> Result<RegisterReply> {
        let before = self.puts.get(&key);
        let state = match before {
            Some(put) => Some(put.entry.clone()),
            None => store.register_get(&key)?,
        };
        let horizon = self.horizon.max(store.register_horizon()?);
        let (answer, change) = Acceptor::handle(state.as_ref(), horizon, &key, op);
        let accepted = state.as_ref().map_or(Ballot::ZERO, |state| state.accepted);
        let after = match &change {
            Some(Change::Keep(entry)) => entry.accepted,
            Some(Change::Forget { .. }) => Ballot::ZERO,
            None => accepted,
        };
        if after != accepted {
            self.ballots.push(BallotChange { key: key.clone(), before: accepted, after });
        }
        match change {
            Some(Change::Keep(entry)) => {
                let accepts = state.is_none_or(|state| state.accepted != entry.accepted);
                let accepts = accepts && entry.accepted != Ballot::ZERO;
                let accepts = accepts || before.is_some_and(|put| put.accepts);
                self.puts.insert(key, RegisterPut { entry, accepts });
            }
            Some(Change::Forget { horizon }) => {
                self.horizon = horizon;
                self.puts.remove(&key);
                self.forgotten.push(key);
            }
            None => {}
        }
        Ok(answer)
    }
}

/// Writes the changes of a batch: one sync, and another if registers are deleted. If
/// the batch is never answered, what is on disk does no harm.
fn keep(store: &dyn Store, changes: &BatchChanges) -> Result<()> {
    if !changes.puts.is_empty() {
        let puts: Vec<RegisterPut> = changes.puts.values().cloned().collect();
        store.register_put(&puts)?;
    }
    if changes.forgotten.is_empty() { Ok(()) } else { store.register_forget(&changes.forgotten, changes.horizon) }
}

/// Writes what a full disk still takes of a batch, so that puts beside a removal do not fail it.
fn keep_by_priority(store: &dyn Store, changes: &BatchChanges, mut answers: UnsyncedReplies) {
    for priority in WritePriority::ALL.into_iter().rev() {
        let puts: Vec<RegisterPut> = changes.puts.values().filter(|put| put.priority() == priority).cloned().collect();
        let keys: BTreeSet<&RegisterKey> = puts.iter().map(|put| &put.entry.key).collect();
        let theirs: UnsyncedReplies = answers.extract_if(.., |(.., key)| keys.contains(&*key)).collect();
        if !puts.is_empty() {
            answer(theirs, &store.register_put(&puts));
        }
    }
    let is_done = changes.forgotten.is_empty();
    answer(answers, &if is_done { Ok(()) } else { store.register_forget(&changes.forgotten, changes.horizon) });
}

fn answer(answers: UnsyncedReplies, synced: &Result<()>) {
    for (answer, reply, _) in answers {
        // The caller may have given up.
        let _ = reply.send(synced.clone().and(answer));
    }
}

impl Consensus {
    /// Runs one operation at this peer's acceptor.
    pub async fn accept(&self, layout: LayoutId, key: RegisterKey, op: RegisterOp) -> Result<RegisterReply> {
        if op == RegisterOp::Read {
            return self.read_accepted(layout, key, &op).await;
        }
        self.require_no_hang(DiskCall::RegisterWrite)?;
        let registers = self.actor.require(self)?.clone();
        call!(registers, |reply| AcceptorMsg::Operate { layout, key, op, reply })
            .map_err(|_| self.not_ready("its registers have stopped"))?
    }

    /// Waits until the store shows all operations that have reached the acceptor.
    pub async fn flush(&self, layout: LayoutId) -> Result<()> {
        self.require_no_hang(DiskCall::RegisterWrite)?;
        let (key, op) = (RegisterKey::Bucket(BucketName::new(BucketName::SYSTEM)?), RegisterOp::Read);
        let registers = self.actor.require(self)?.clone();
        call!(registers, |reply| AcceptorMsg::Operate { layout, key, op, reply })
            .map_err(|_| self.not_ready("its registers have stopped"))?
            .map(drop)
    }

    /// Answers a read without waiting for the batch: it changes nothing, and the store
    /// shows only what is on disk. The fence is checked before and after, so the answer
    /// is from a moment at which this layout was in force.
    async fn read_accepted(&self, layout: LayoutId, key: RegisterKey, op: &RegisterOp) -> Result<RegisterReply> {
        let is_in_force = || match self.has_injected(InjectedBug::NoFence) {
            true => Ok(()),
            false => self.fence.lock().admits(self.me, &key, layout),
        };
        is_in_force()?;
        // Handing the read to another thread costs more than the read.
        let state = match self.ports.store.register_get_recent(&key) {
            Some(recent) => Some(recent),
            None => {
                let (store, asked) = (self.ports.store.clone(), key.clone());
                self.on_disk(DiskCall::RegisterRead, move || store.register_get(&asked)).await?
            }
        };
        is_in_force()?;
        // The horizon does not matter to a read.
        Ok(Acceptor::handle(state.as_ref(), Ballot::ZERO, &key, op).0)
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Network, Store as Kept, info, ports};
    use shoal_types::{MeshId, PeerId, PrepareReply, RegisterEntry};

    use super::*;
    use crate::common::config::PeerConfig;
    use crate::common::node::Node;

    const LAYOUT: LayoutId = LayoutId { mesh: MeshId::from_bytes([1; 16]), version: 3 };

    fn ballot(counter: u64) -> Ballot {
        Ballot { counter, proposer: PeerId::from_bytes([1; 32]) }
    }

    fn waiting(name: &str, op: RegisterOp) -> QueuedOperation {
        let (reply, _) = ractor::concurrency::oneshot();
        QueuedOperation { layout: LAYOUT, key: RegisterKey::Object(name.parse().unwrap()), op, reply: reply.into() }
    }

    #[test]
    fn whoever_asks_for_what_another_has_forgotten_comes_after_it() {
        let read = |name| waiting(name, RegisterOp::Read);
        let forget = |name| waiting(name, RegisterOp::Forget { ballot: ballot(1) });
        for (queue, expected) in [
            (vec![read("b/x"), forget("b/x"), read("b/y")], 3),
            (vec![forget("b/x"), read("b/y"), read("b/x"), read("b/y")], 2),
            (vec![forget("b/x"), forget("b/x")], 1),
            (vec![], 0),
        ] {
            assert_eq!(fit_together(&queue), expected);
        }
    }

    /// Each batch without an admitted operation was a recursive call: many operations
    /// under an old layout overflowed the stack.
    #[tokio::test]
    async fn however_many_are_refused_one_after_the_other_takes_no_more_stack() {
        let (events, _inbound) = tokio::sync::mpsc::channel(1);
        let config = PeerConfig::new(info(7));
        let network = Arc::new(Network::new(config.info.id, events));
        let consensus = Arc::new(Consensus::new(&Arc::new(Node::new(config, ports(network)))));
        let (myself, _) = Actor::spawn(None, AcceptorActor, AcceptorState::new(&consensus)).await.unwrap();
        let mut state = AcceptorState::new(&consensus);
        state.waiting = (0..WAITING_MAX).map(|_| waiting("b/x", RegisterOp::Forget { ballot: ballot(1) })).collect();
        state.advance(&myself);
        assert!(state.waiting.is_empty() && !state.syncing);
        myself.stop(None);
    }

    #[test]
    fn what_is_forgotten_in_a_batch_is_the_horizon_of_what_comes_later_in_it() {
        let store = Kept::default();
        let held = RegisterEntry {
            key: RegisterKey::Object("b/x".parse().unwrap()),
            promised: ballot(7),
            accepted: ballot(5),
            value: None,
        };
        store.register_put(&[held.into()]).unwrap();
        let batch = vec![
            waiting("b/x", RegisterOp::Forget { ballot: ballot(5) }),
            waiting("b/y", RegisterOp::Prepare { ballot: ballot(7) }),
            waiting("b/y", RegisterOp::Prepare { ballot: ballot(8) }),
        ];
        let (changes, answers) = decide(&store, batch);
        let conflict = PrepareReply::Conflict { seen: ballot(7) };
        assert_eq!(answers[1].0, Ok(RegisterReply::Prepare(conflict)));
        assert_eq!((changes.forgotten.len(), changes.puts.len(), changes.horizon), (1, 1, ballot(7)));
        keep(&store, &changes).unwrap();
        assert_eq!(store.register_get(&changes.forgotten[0]).unwrap(), None);
    }
}
