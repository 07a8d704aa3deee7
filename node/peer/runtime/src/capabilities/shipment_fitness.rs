//! Asks peers whether they can run a shipment, and remembers their answers for all of its jobs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use shoal_messages::{Capability, Request, Response, release_of};
use shoal_types::{Error, ErrorClass, Fitness, PeerId, Shipment};

use super::KnownCapabilities;
use super::executors::Executor;
use super::runners::RunnerSurvey;

/// The pauses before a peer is asked again: after a lasting reason, and after a failure that may pass.
const UNFIT_PAUSE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The answers about a shipment are forgotten when no job has needed them for so long.
const ANSWERS_KEPT: Duration = Duration::from_secs(600);

/// How long a new job waits for the first fit peer, and then for the others. It starts without those that are late.
const FIRST_ANSWER_WAIT: Duration = Duration::from_secs(10);
const LATER_ANSWERS_WAIT: Duration = Duration::from_secs(1);
const ANSWERS_POLL: Duration = Duration::from_millis(5);

/// The most reasons in an error, and the most peers that it names for each.
const REASONS_MAX: usize = 8;
const PEERS_NAMED_MAX: usize = 3;

/// The answers of peers, by the id of the shipment.
#[derive(Default)]
pub(crate) struct ShipmentAnswers(Mutex<BTreeMap<String, Answers>>);

#[derive(Default)]
struct Answers {
    by_peer: BTreeMap<PeerId, Answer>,
    first_ready: Option<Duration>,
    last_used: Duration,
}

struct Answer {
    incarnation: u64,
    fitness: Fitness,
    /// `None` while a question is open, and once the peer is ready.
    ask_at: Option<Duration>,
}

impl KnownCapabilities {
    /// Returns what is known now, and sends the questions that are due.
    pub(super) fn survey_fitness(self: &Arc<Self>, shipment: &Arc<Shipment>) -> RunnerSurvey {
        let ready = self.peers_with(&Capability::shipment(&shipment.id));
        let mut survey = RunnerSurvey { ready, unfit: self.engines_of_other_releases(), ..Default::default() };
        for (peer, executor) in self.peers_with(&Capability::engine()) {
            match self.shipment_fitness(peer, executor.incarnation, shipment) {
                Fitness::Ready { .. } => _ = survey.ready.insert(peer, executor),
                Fitness::Unfit(error) => _ = survey.unfit.insert(peer, error),
                _ => survey.preparing.push(peer),
            }
        }
        if let Some(answers) = self.shipment_answers.0.lock().get(&shipment.id) {
            let mut fit = answers.by_peer.iter().filter(|(_, answer)| matches!(answer.fitness, Fitness::Ready { .. }));
            survey.misses_fit_peer = fit.any(|(peer, _)| !survey.ready.contains_key(peer));
        }
        survey
    }

    /// Waits briefly for the first answers about a shipment. The quickest peer would otherwise get all tasks.
    pub(crate) async fn await_fitness(self: &Arc<Self>, shipment: &Arc<Shipment>) -> RunnerSurvey {
        let began = self.ports.clock.now();
        loop {
            let survey = self.survey_fitness(shipment);
            let first_ready = self.shipment_answers.0.lock().get(&shipment.id).and_then(|answers| answers.first_ready);
            let deadline = first_ready.map_or(began + FIRST_ANSWER_WAIT, |ready| ready + LATER_ANSWERS_WAIT);
            if survey.preparing.is_empty() || self.ports.clock.now() >= deadline {
                return survey;
            }
            self.ports.clock.sleep(ANSWERS_POLL).await;
        }
    }

    /// Asks all peers again if all have refused earlier, because the user may have followed their hints since.
    pub(crate) async fn recheck_refusals(self: &Arc<Self>, shipment: &Arc<Shipment>) {
        if !self.survey_fitness(shipment).is_refused() {
            return;
        }
        let deadline = self.ports.clock.now() + FIRST_ANSWER_WAIT;
        let ask = |(peer, executor): (PeerId, Executor)| async move {
            let mut fitness = Fitness::Preparing;
            while fitness == Fitness::Preparing && self.ports.clock.now() < deadline {
                fitness = self.ask_shipment_fitness(peer, shipment).await;
            }
            self.remember_fitness(peer, executor.incarnation, shipment, fitness);
        };
        join_all(self.peers_with(&Capability::engine()).into_iter().map(ask)).await;
    }

    /// Returns the latest answer of this incarnation of a peer, and asks it in the background if that is due.
    fn shipment_fitness(self: &Arc<Self>, peer: PeerId, incarnation: u64, shipment: &Arc<Shipment>) -> Fitness {
        let now = self.ports.clock.now();
        let mut all = self.shipment_answers.0.lock();
        if !all.contains_key(&shipment.id) {
            all.retain(|_, answers| now < answers.last_used + ANSWERS_KEPT);
        }
        let answers = all.entry(shipment.id.clone()).or_default();
        answers.last_used = now;
        let unasked = || Answer { incarnation, fitness: Fitness::Preparing, ask_at: Some(now) };
        let answer = answers.by_peer.entry(peer).or_insert_with(unasked);
        if answer.incarnation != incarnation {
            *answer = unasked();
        }
        if answer.ask_at.take_if(|at| *at <= now).is_some() {
            let known = self.clone();
            let shipment = shipment.clone();
            self.spawn("shipment fitness", async move {
                let fitness = known.ask_shipment_fitness(peer, &shipment).await;
                known.remember_fitness(peer, incarnation, &shipment, fitness);
            });
        }
        answer.fitness.clone()
    }

    /// Asks a peer, perhaps this one. A peer that is not reached is unfit with an error that may pass.
    async fn ask_shipment_fitness(self: &Arc<Self>, peer: PeerId, shipment: &Arc<Shipment>) -> Fitness {
        match self.call(peer, Request::ShipmentFitness { shipment: shipment.clone() }).await {
            Ok(Response::Fitness(fitness)) => fitness,
            Ok(_) => Fitness::Unfit(self.unexpected("a question about a shipment")),
            Err(error) => Fitness::Unfit(error),
        }
    }

    /// The error of a job that no peer can run. It gives each reason once.
    pub(crate) fn no_fit_peer(&self, shipment: &Shipment, survey: &RunnerSurvey) -> Error {
        let what = format!("no peer can run the shipped program '{}'", shipment.program);
        if survey.unfit.is_empty() {
            let hint = "start one with: shoal up --allow-exec; or run the tasks here with Tasks::also_in_process";
            return Error::invalid(format!("{what}: no peer of shoal up is reachable"), hint);
        }
        let mut by_reason = BTreeMap::<_, Vec<PeerId>>::new();
        for (peer, error) in &survey.unfit {
            by_reason.entry((error.to_string(), error.hint())).or_default().push(*peer);
        }
        let mut parts = vec![what];
        let mut hints = Vec::new();
        for ((reason, hint), peers) in by_reason.into_iter().take(REASONS_MAX) {
            let mut names: Vec<_> = peers.iter().take(PEERS_NAMED_MAX).map(|peer| self.describe_peer(*peer)).collect();
            if peers.len() > PEERS_NAMED_MAX {
                names.push(format!("and {} more", peers.len() - PEERS_NAMED_MAX));
            }
            parts.push(format!("{}: {reason}", names.join(", ")));
            if !hint.is_empty() && !hints.contains(&hint) {
                hints.push(hint);
            }
        }
        Error::invalid(parts.join("; "), hints.join("; "))
    }

    fn remember_fitness(&self, peer: PeerId, incarnation: u64, shipment: &Shipment, fitness: Fitness) {
        let now = self.ports.clock.now();
        let mut all = self.shipment_answers.0.lock();
        let Some(Answers { by_peer, first_ready, .. }) = all.get_mut(&shipment.id) else { return };
        let Some(answer) = by_peer.get_mut(&peer).filter(|answer| answer.incarnation == incarnation) else { return };
        answer.ask_at = match &fitness {
            Fitness::Ready { .. } => {
                first_ready.get_or_insert(now);
                None
            }
            Fitness::Unfit(error) if error.class() == ErrorClass::Retry => Some(now + RETRY_PAUSE),
            Fitness::Unfit(_) => Some(now + UNFIT_PAUSE),
            _ => Some(now),
        };
        // A peer keeps its reason while it tries again, so that no job waits forever for one that always fails slowly.
        if fitness != Fitness::Preparing {
            answer.fitness = fitness;
        }
    }

    /// The live peers of `shoal up` that run another release. Their versions have no hash of capabilities.
    fn engines_of_other_releases(&self) -> BTreeMap<PeerId, Error> {
        let own = release_of(&self.config.info.version);
        let reason = |version: &str| {
            let what = format!("it runs release {version} of Shoal, and the program was built with {own}");
            Error::invalid(what, "use the same release for shoal-mesh and for the peers")
        };
        self.members.look(|table| {
            let versions = table.live().filter_map(|(peer, entry)| Some((peer, entry.info.as_ref()?.version.as_str())));
            let others = versions.filter(|(_, version)| *version != own && release_of(version) == *version);
            others.map(|(peer, version)| (peer, reason(version))).collect()
        })
    }
}
