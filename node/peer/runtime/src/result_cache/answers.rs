//! Reuses the answers of queries, for jobs with the same plan. See `docs/guides/query/result-cache.md`.
//!
//! A plan names the content of all that it reads, so its hash names its answer, and nothing is ever invalidated.
//! Planning has checked the caller's rights by then.
//!
//! ```text
//!   coordinator ── Find ──▶ keeper ── Found ────▶ the plan is replaced
//!                                  ── Pending ──▶ an equal job runs: ask again
//!                                  ── Claimed ──▶ compute, and send the outcome
//! ```

mod cache;
mod claim;
mod keepers;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_messages::Request;
use shoal_types::{JobPlan, PeerId, ResultKey, wire};

use self::cache::{AnswerCache, CLAIM_TIME, KeeperReply, KeeperRequest};
pub(crate) use self::claim::Claim;
use crate::capabilities::KnownCapabilities;

/// The pause before a job asks again for a pending answer. It doubles from the first to the second.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The answers that this peer keeps, and what it knows of other keepers.
pub(crate) struct KeptAnswers {
    node: Arc<Node>,
    capabilities: Arc<KnownCapabilities>,
    is_stopping: AtomicBool,
    /// `None` until the host sets a budget.
    cache: Mutex<Option<AnswerCache>>,
    /// The peers that are not asked, and until when.
    skipped: Mutex<BTreeMap<PeerId, Duration>>,
}

/// The result of looking for a plan's answer.
pub(crate) enum Lookup {
    Hit(Vec<Bytes>),
    /// With a claim if the keeper wants the answer.
    Miss(Option<Claim>),
}

impl KeptAnswers {
    pub(crate) fn new(node: &Arc<Node>, capabilities: &Arc<KnownCapabilities>) -> Self {
        Self {
            node: node.clone(),
            capabilities: capabilities.clone(),
            is_stopping: AtomicBool::new(false),
            cache: Mutex::default(),
            skipped: Mutex::default(),
        }
    }

    /// From now on, a dropped claim sends nothing to its keeper.
    pub(crate) fn begin_to_stop(&self) {
        self.is_stopping.store(true, Relaxed);
    }

    /// Starts anew with this budget. With 0 this peer neither keeps answers nor asks for any.
    pub(crate) fn limit(&self, bytes_max: u64) {
        *self.cache.lock() = Some(AnswerCache::new(bytes_max));
    }

    /// Drops all answers, and refuses those that are being computed.
    pub(crate) fn forget(&self) {
        self.cache.lock().iter_mut().for_each(AnswerCache::clear);
    }

    /// Asks the keeper of a plan's answer. Any failure is a miss.
    pub(crate) async fn find_answer(self: &Arc<Self>, plan: &JobPlan, memory_bytes: u64) -> Lookup {
        let key = self.may_reuse(plan).then(|| key_of(plan, memory_bytes));
        let Some(key) = key.flatten() else { return Lookup::Miss(None) };
        let (until, mut pause) = (self.ports.clock.now() + CLAIM_TIME, PAUSE_MIN);
        while self.ports.clock.now() < until {
            let keeper = self.answer_keeper(key);
            match self.ask_keeper(keeper, key, KeeperRequest::Find).await {
                Ok(KeeperReply::Found(answer)) => return wire::decode(&answer).map_or(Lookup::Miss(None), Lookup::Hit),
                Ok(KeeperReply::Claimed) => return Lookup::Miss(Some(Claim::new(self, keeper, key))),
                Ok(KeeperReply::Pending) => {
                    self.ports.clock.sleep(pause).await;
                    pause = PAUSE_MAX.min(pause * 2);
                }
                Ok(KeeperReply::Off) if keeper != self.me => self.skip_keeper(keeper),
                Ok(KeeperReply::Off | KeeperReply::Nothing) => break,
                Err(error) => {
                    tracing::debug!(%error, keeper = %keeper.short(), "a keeper of answers does not reply");
                    self.skip_keeper(keeper);
                    break;
                }
            }
        }
        Lookup::Miss(None)
    }

    /// Tells all live peers to drop their answers. It waits for none: no plan names purged data any more.
    pub(crate) fn purge_answers(&self) {
        if self.cache.lock().is_none() {
            return;
        }
        self.forget();
        for peer in self.capabilities.same_build().into_keys().filter(|peer| *peer != self.me) {
            let node = self.node.clone();
            self.spawn("forget answers", async move {
                if let Err(error) = node.call(peer, Request::AnswersForget).await {
                    tracing::debug!(%error, peer = %peer.short(), "a peer has not dropped its answers");
                }
            });
        }
    }

    fn may_reuse(&self, plan: &JobPlan) -> bool {
        let is_on = self.cache.lock().as_ref().is_some_and(AnswerCache::is_on);
        let mut traits = plan.stages.iter().rev().map(|stage| self.ports.compute.stage_traits(stage));
        is_on && traits.all(|traits| traits.is_ok_and(|traits| traits.is_reusable))
    }
}

/// Titles do not count. The memory of tasks does: it decides what spills, and so the order of rows.
fn key_of(plan: &JobPlan, memory_bytes: u64) -> Option<ResultKey> {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&wire::encode(&(&plan.engine, memory_bytes)).ok()?);
    for stage in &plan.stages {
        hasher.update(&wire::encode(&(stage.partitions, stage.buckets, &stage.inputs, stage.fragment.len())).ok()?);
        hasher.update(&stage.fragment);
    }
    Some(ResultKey::from_bytes(*hasher.finalize().as_bytes()))
}

impl Deref for KeptAnswers {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
