//! Shares a peer's GPUs and memory out among the processes of all jobs.
//!
//! A process keeps its share until it has ended, since an idle one still holds its model. A task that finds no room
//! ends idle processes, or waits. The processes of one task use one share: they may wait for each other's output.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use shoal_ports::{Program, TaskIo};
use shoal_types::ProgramNeeds;
use tokio::time::Instant;

use crate::offer::ProgramOffer;
use crate::waiting::{Worker, WorkerPool};

/// One GPU, in the unit of shares.
pub(crate) const WHOLE_GPU: u32 = 1000;

/// How often a waiting task looks for room.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// An idle process is left to its job for so long, unless another has waited for [`TURN`]. Two jobs would otherwise
/// load their models anew for each task.
const GRACE: Duration = Duration::from_millis(300);
const TURN: Duration = Duration::from_secs(30);

/// What this peer has, and who holds it.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) offer: ProgramOffer,
    ledger: Mutex<Ledger>,
}

#[derive(Debug, Default)]
struct Ledger {
    shares: Vec<Weak<Share>>,
    /// The shares of processes that were ended to make room, and are not gone yet.
    ending: Vec<Weak<Share>>,
    claims: Vec<Weak<Claim>>,
}

/// What is set aside for a process. Dropping it gives that back.
#[derive(Debug)]
pub(crate) struct Share {
    /// Places in the offer.
    pub(crate) gpus: Vec<usize>,
    milli_gpus: u32,
    memory_bytes: u64,
}

/// A task's use of a share.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) share: Arc<Share>,
    /// Whether another process of the task owns the share. This one must then end with its work.
    pub(crate) is_borrowed: bool,
    /// The address of the task's [`TaskIo`].
    task: usize,
}

impl Share {
    pub(crate) fn is_for(&self, needs: &ProgramNeeds) -> bool {
        (self.milli_gpus, self.memory_bytes) == (needs.milli_gpus, needs.memory_bytes)
    }
}

impl Resources {
    pub(crate) fn new(offer: ProgramOffer) -> Self {
        Self { offer, ledger: Mutex::default() }
    }

    /// Waits for a share, if the needs take one. They must fit the offer. The share comes with its idle process if
    /// that runs `reusable`.
    pub(crate) async fn claim(
        &self,
        needs: &ProgramNeeds,
        io: &Arc<dyn TaskIo>,
        reusable: Option<&Program>,
        pool: &WorkerPool,
    ) -> Option<(Arc<Claim>, Option<Worker>)> {
        if needs.milli_gpus == 0 && needs.memory_bytes == 0 {
            return None;
        }
        let (task, began) = (Arc::as_ptr(io).cast::<()>().addr(), Instant::now());
        loop {
            let kept = pool.kept.notified();
            let grace = if began.elapsed() < TURN { GRACE } else { Duration::ZERO };
            if let Some(claimed) = self.try_claim(needs, task, reusable, pool, grace) {
                return Some(claimed);
            }
            let _ = tokio::time::timeout(LOOK_EVERY, kept).await;
        }
    }

    fn try_claim(
        &self,
        needs: &ProgramNeeds,
        task: usize,
        reusable: Option<&Program>,
        pool: &WorkerPool,
        grace: Duration,
    ) -> Option<(Arc<Claim>, Option<Worker>)> {
        let mut ledger = self.ledger.lock();
        ledger.shares.retain(|share| share.strong_count() > 0);
        ledger.ending.retain(|share| share.strong_count() > 0);
        ledger.claims.retain(|claim| claim.strong_count() > 0);
        let lender =
            ledger.claims.iter().filter_map(Weak::upgrade).find(|it| it.task == task && it.share.is_for(needs));
        let worker = reusable.filter(|_| lender.is_none()).and_then(|program| pool.take_holder(program, needs, grace));
        let share = match lender.as_ref().map(|it| &it.share).or(worker.as_ref().and_then(Worker::share)) {
            Some(share) => share.clone(),
            None => self.reserve(&mut ledger, needs, pool, grace)?,
        };
        let claim = Arc::new(Claim { share, is_borrowed: lender.is_some(), task });
        ledger.claims.push(Arc::downgrade(&claim));
        Some((claim, worker))
    }

    /// Makes a new share. Without room, it ends as few idle processes as will make some, and returns `None`.
    fn reserve(
        &self,
        ledger: &mut Ledger,
        needs: &ProgramNeeds,
        pool: &WorkerPool,
        grace: Duration,
    ) -> Option<Arc<Share>> {
        let mut held: Vec<Arc<Share>> = ledger.shares.iter().filter_map(Weak::upgrade).collect();
        if let Some(share) = self.place(needs, &held).map(Arc::new) {
            ledger.shares.push(Arc::downgrade(&share));
            return Some(share);
        }
        let idle = pool.idle_shares(grace);
        held.retain(|share| {
            let is_ending = ledger.ending.iter().any(|it| std::ptr::eq(it.as_ptr(), Arc::as_ptr(share)));
            !is_ending && !idle.iter().any(|it| Arc::ptr_eq(it, share))
        });
        self.place(needs, &held)?;
        for share in idle.into_iter().rev() {
            held.push(share.clone());
            if self.place(needs, &held).is_none() {
                held.pop();
                pool.end_holder(&share);
                ledger.ending.push(Arc::downgrade(&share));
            }
        }
        None
    }

    /// A share beside those that are held. Parts of a GPU go to the one with the most room.
    pub(crate) fn place(&self, needs: &ProgramNeeds, held: &[Arc<Share>]) -> Option<Share> {
        let (milli_gpus, memory_bytes) = (needs.milli_gpus, needs.memory_bytes);
        let (mut free, mut free_bytes) = (vec![WHOLE_GPU; self.offer.gpus.len()], self.offer.memory_bytes);
        for share in held {
            share.gpus.iter().for_each(|at| free[*at] = free[*at].saturating_sub(share.milli_gpus));
            free_bytes = free_bytes.saturating_sub(share.memory_bytes);
        }
        let mut gpus: Vec<usize> = (0..free.len()).filter(|at| free[*at] >= milli_gpus.min(WHOLE_GPU)).collect();
        gpus.sort_by_key(|at| Reverse(free[*at]));
        let gpus = gpus.get(..milli_gpus.div_ceil(WHOLE_GPU) as usize)?.to_vec();
        (memory_bytes <= free_bytes).then_some(Share { gpus, milli_gpus, memory_bytes })
    }
}
