//! Asks other members for their clocks: periodically, and before an operation if the time is in doubt.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use futures::{FutureExt, StreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_types::{PeerId, Result};

use super::estimate::{Company, Sample};
use crate::common::ServiceFuture;
use crate::common::background::record_round;
use crate::common::fault_injection::InjectedMemberBug;
use crate::common::node::Node;

/// The other members that one round asks, in a mesh of any size.
const SAMPLES_MAX: usize = 8;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(60);

/// The pause while this machine's clock is corrected, or the median is in dispute.
const UNSETTLED_PAUSE: Duration = Duration::from_secs(5);

/// The least time between two rounds.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The members whose clocks a peer asks for: those that follow it in the order of ids, live ones first.
#[derive(Default)]
struct Sources {
    live: Vec<PeerId>,
    absent: Vec<PeerId>,
    is_member: bool,
}

impl Node {
    /// Keeps the mesh time up to date for as long as the peer runs.
    pub async fn run_clock_sampling(self: Arc<Self>) {
        loop {
            let sources = self.clock_sources();
            let has_worked = self.sample_clocks(&sources, &[]).await || sources.live.is_empty();
            let _ = record_round(has_worked.then_some(()).ok_or("no live member has reported its clock"));
            self.ports.clock.sleep(PAUSE_MIN).await;
            let pause = if self.time.read(|estimate| estimate.is_settled()) { PAUSE } else { UNSETTLED_PAUSE };
            let jumped = pin!(self.time.jumped.notified());
            let has_grown = pin!(self.await_more_sources(sources.live.len()));
            select(self.ports.clock.sleep(pause - PAUSE_MIN), select(jumped, has_grown)).await;
        }
    }

    /// Compares this peer's clock with the members', unless it has done so since its start and its last jump.
    ///
    /// Returns whether that has corrected the time, so that timestamps taken before are wrong. If no member answers,
    /// further calls return at once until the member table changes.
    pub async fn check_clock(&self) -> bool {
        self.is_clock_check_due() && self.check_clock_now().await
    }

    /// Returns [the time for expiry](super::MeshClock::expiry_ms), after a check of the clock if one is due.
    ///
    /// # Errors
    /// [`Error::NotReady`](shoal_types::Error::NotReady) if no member has reported its clock since this peer started.
    pub async fn checked_expiry_ms(&self) -> Result<u64> {
        self.check_clock().await;
        match self.time.expiry_ms() {
            0 => Err(self.not_ready("no other member has told it the time yet")),
            expiry_ms => Ok(expiry_ms),
        }
    }

    fn is_clock_check_due(&self) -> bool {
        self.time.read(|estimate| estimate.needs_samples())
            && Some(self.members.version()) != *self.time.unanswered_at.lock()
    }

    fn check_clock_now(&self) -> ServiceFuture<'_, bool> {
        Box::pin(async move {
            let steps = self.time.read(|estimate| estimate.steps);
            let _sampling = self.time.sampling.lock().await;
            if self.is_clock_check_due() {
                let members = self.members.version();
                let sources = self.clock_sources();
                // A peer that has just started reaches members before its failure detector knows them.
                let absent = if sources.live.len() < 2 { &sources.absent[..] } else { &[] };
                let has_answer = self.sample_clocks(&sources, absent).await;
                *self.time.unanswered_at.lock() = (!has_answer).then_some(members);
            }
            self.time.read(|estimate| estimate.steps) != steps
        })
    }

    /// Runs one round among the live sources and `further` ones. Returns whether any has answered.
    async fn sample_clocks(&self, sources: &Sources, further: &[PeerId]) -> bool {
        if self.has_member_bug(InjectedMemberBug::TrustsOwnClock) {
            self.time.read(|estimate| estimate.set_company(Company::Alone));
        }
        let calls: Vec<_> = sources.live.iter().chain(further).map(|peer| self.sample_clock(*peer).boxed()).collect();
        let mut answers = stream::iter(calls).buffer_unordered(SAMPLES_MAX);
        let mut samples = Vec::new();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(sample) => samples.push(sample),
                Err(error) => tracing::debug!(%error, "a member's clock is unknown"),
            }
            if self.time.read(|estimate| estimate.has_majority(&samples, sources.live.len(), sources.is_member)) {
                break;
            }
        }
        // A guest's clock counts only against a single one of several members, which may be the wrong one.
        let machine_votes = sources.is_member || samples.len() == 1 && sources.live.len() + sources.absent.len() > 1;
        let changed_correction_ms = self.time.read(|estimate| {
            let is_news = estimate.needs_samples() || estimate.correction_ms() == 0;
            estimate.adopt(&samples, machine_votes);
            Some(estimate.correction_ms()).filter(|ms| is_news && *ms != 0 && !samples.is_empty())
        });
        if let Some(correction_ms) = changed_correction_ms {
            tracing::warn!(%correction_ms, "this machine's clock differs from the members' median, which is used instead");
        }
        !samples.is_empty()
    }

    async fn sample_clock(&self, peer: PeerId) -> Result<Sample> {
        self.require_not_given_up(peer)?;
        let asked = self.ports.clock.now();
        let answer = self.ports.transport.call(peer, Request::Time.encode()?, self.config.timing.call).await?;
        let Response::Time { machine_ms, agreed_ms } = Response::decode(&answer)? else {
            return Err(self.unexpected("a request for the time"));
        };
        Ok(Sample { asked, answered: self.ports.clock.now(), machine_ms, agreed_ms })
    }

    /// Returns when more than `known` sources are live, if so few cannot outvote a wrong clock.
    async fn await_more_sources(&self, known: usize) {
        if known > 2 {
            return std::future::pending().await;
        }
        loop {
            let members = pin!(self.members.after(self.members.version()));
            let layout = pin!(self.layout.after(self.layout.version()));
            if self.clock_sources().live.len() > known {
                return;
            }
            select(members, layout).await;
        }
    }

    fn clock_sources(&self) -> Sources {
        let Some(layout) = self.layout() else { return Sources::default() };
        let mut sources = Sources { is_member: layout.involves(self.me), ..Sources::default() };
        let followers = layout.groups().flat_map(|group| {
            let (before, after) = group.split_at(group.partition_point(|member| member.id <= self.me));
            after.iter().chain(before).map(|member| member.id).filter(|peer| *peer != self.me)
        });
        self.members.look(|table| {
            for peer in followers {
                let list = if table.is_live(peer) { &mut sources.live } else { &mut sources.absent };
                if list.len() < SAMPLES_MAX && !list.contains(&peer) {
                    list.push(peer);
                }
                if sources.live.len() == SAMPLES_MAX {
                    break;
                }
            }
        });
        sources.absent.truncate(SAMPLES_MAX - sources.live.len());
        sources
    }
}
