//! The client of one job: it asks peers until it has the answer, and checks that.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::oneshot;
use shoal_runtime::{Answer, Peer, Update};
use shoal_types::{
    Error, ErrorClass, ErrorCode, Fingerprint, JobEvent, JobId, JobOptions, JobState, JobWork, Query, RequestId, Result,
};

use crate::compute::{ClientKind, JobSpec, decode_answer, fingerprint, write_answer};
use crate::host::HostId;
use crate::ledger::{JobEnd, JobRecord, Work};
use crate::random::Random;
use crate::world::World;

/// Between a request that failed for no fault of the user's and the next.
const AGAIN: Duration = Duration::from_secs(1);

/// A detached client looks for its job if no peer has coordinated it for so long.
const UNATTENDED: Duration = Duration::from_secs(20);

pub(super) struct JobClient {
    world: World,
    /// Its place in the ledger.
    number: usize,
    spec: Arc<JobSpec>,
    /// The rows that the job computes.
    expected: Fingerprint,
    random: Random,
}

/// Why a request gave no answer.
enum Setback {
    /// It cannot be answered as it was asked.
    Refused(Error),
    /// The job has failed, because peers, links or disks did.
    JobFailed(Error),
    /// The write may have been made. The same request settles that.
    Unknown(Error),
    /// The peer that was asked could not tell. The job may go on.
    PeerFailed(String),
}

impl From<Error> for Setback {
    fn from(error: Error) -> Self {
        match error.class() {
            _ if error.is_unknown_outcome() => Self::Unknown(error),
            ErrorClass::Retry => Self::PeerFailed(error.to_string()),
            ErrorClass::User | ErrorClass::Bug => Self::Refused(error),
        }
    }
}

impl JobClient {
    /// Asks for a job now.
    pub(super) fn start(world: &World, spec: Arc<JobSpec>, expected: Fingerprint, work: Work) {
        let now = world.now();
        world.tell(None, format!("job '{}' is asked for", spec.title));
        let number = {
            let records = &mut world.state().ledger.jobs.records;
            records.push(JobRecord::new(spec.title.clone(), now, work));
            records.len() - 1
        };
        let random = world.random(&[603, number as u64]);
        let mut client = Self { world: world.clone(), number, spec, expected, random };
        tokio::spawn(async move {
            let end = client.until_answered().await;
            let world = &client.world;
            world.tell(None, format!("job '{}' ended: {end:?}", client.spec.title));
            let now = world.now();
            world.state().ledger.jobs.records[number].end = Some((now, end));
        });
    }

    async fn until_answered(&mut self) -> JobEnd {
        let mut request = 0;
        loop {
            // Each request has a table of its own, whose log tells what has become of it.
            let table = self.spec.output.as_ref().map(|folder| format!("{folder}/{}-{request}", self.number));
            self.world.state().ledger.jobs.tables.extend(table.clone());
            match self.request(request, table.clone()).await {
                Ok(answer) => return self.judge(answer, table).await,
                Err(Setback::Refused(error)) => return JobEnd::Failed(error.to_string()),
                Err(Setback::JobFailed(error)) => {
                    self.world.note_failure("job", &error);
                    self.world.tell(None, format!("job '{}' has failed, and starts anew: {error}", self.spec.title));
                    let jobs = &mut self.world.state().ledger.jobs;
                    jobs.records[self.number].failure.get_or_insert(error.to_string());
                    jobs.failed_writes.extend(table.map(|table| (table, error.to_string())));
                }
                Err(Setback::Unknown(_) | Setback::PeerFailed(_)) => {}
            }
            self.world.state().ledger.jobs.records[self.number].is_awaited = false;
            self.world.sleep(AGAIN).await;
            request += 1;
        }
    }

    /// One request, at as many peers as it takes.
    async fn request(&mut self, request: u64, output: Option<String>) -> Result<Fingerprint, Setback> {
        let query = Query::new(JobSpec { output, ..(*self.spec).clone() }.to_toml()?);
        let id = RequestId::from_bytes((((self.number as u128) << 64) | u128::from(request)).to_be_bytes());
        let (kind, number) = (self.spec.client, self.number);
        let mut options = JobOptions {
            request_id: (kind != ClientKind::StartsOver).then_some(id),
            is_detached: kind == ClientKind::Detaches,
            ..JobOptions::default()
        };
        let mut detached = None;
        loop {
            let (world, work) = (self.world.clone(), JobWork::Query(query.clone()));
            let outcome = match detached {
                Some(job) => {
                    self.stay_away(job).await;
                    self.at_any_peer(move |peer| fetch(world, peer, job)).await
                }
                None if options.is_detached => {
                    let job = self.at_any_peer(move |peer| async move {
                        Ok(submit(&world, number, &peer, work, options).await?.job)
                    });
                    match job.await {
                        Ok(job) => {
                            detached = Some(job);
                            continue;
                        }
                        Err(setback) => Err(setback),
                    }
                }
                None => {
                    let answer = self.at_any_peer(move |peer| async move {
                        let answer = submit(&world, number, &peer, work, options).await?;
                        read(&world, &peer, answer).await
                    });
                    answer.await
                }
            };
            match outcome {
                Err(Setback::PeerFailed(why)) if kind != ClientKind::StartsOver => {
                    self.world.tell(None, format!("job '{}' has to be asked for again: {why}", self.spec.title));
                }
                Err(Setback::Unknown(error)) => {
                    self.world.tell(None, format!("job '{}' is repeated: {error}", self.spec.title));
                    self.world.state().ledger.jobs.records[number].failure.get_or_insert(error.to_string());
                    detached = None;
                }
                outcome => return outcome,
            }
            options.is_resent = true;
            self.world.sleep(AGAIN).await;
        }
    }

    /// Waits for a job's end without asking any peer: the mesh must get there by itself.
    async fn stay_away(&self, job: JobId) {
        let mut attended = self.world.now();
        while self.world.now() < attended + UNATTENDED {
            if self.world.state().ledger.jobs.end_of(job).is_some() {
                return;
            }
            self.world.sleep(AGAIN).await;
            if self.world.coordinators().contains_key(&job) {
                attended = self.world.now();
            }
        }
    }

    /// Asks a random peer. The question dies with it.
    async fn at_any_peer<T, F>(&mut self, ask: impl FnOnce(Peer) -> F) -> Result<T, Setback>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Setback>> + Send + 'static,
    {
        let nobody = || Setback::PeerFailed("no peer is up".into());
        let (host, peer) = self.world.any_peer(&mut self.random).ok_or_else(nobody)?;
        let (asking, (tell, told)) = (ask(peer), oneshot::channel());
        self.world.at_host(host, async move {
            let _ = tell.send(asking.await);
        });
        told.await.unwrap_or_else(|_| Err(Setback::PeerFailed(format!("{host} died"))))
    }

    /// Compares the answer, and the table of a write, with what one peer without faults gives.
    async fn judge(&mut self, answer: Fingerprint, table: Option<String>) -> JobEnd {
        let Some(table) = table else {
            return self.compare("gave", answer, self.expected);
        };
        let written = loop {
            let (world, table) = (self.world.clone(), table.clone());
            match self.at_any_peer(move |peer| async move { Ok(world.read_table(&peer, &table).await?) }).await {
                Ok(written) => break written,
                Err(Setback::Refused(error)) => return JobEnd::Failed(format!("its table is unreadable: {error}")),
                Err(Setback::JobFailed(_) | Setback::Unknown(_) | Setback::PeerFailed(_)) => {
                    self.world.sleep(AGAIN).await
                }
            }
        };
        match self.compare("wrote", written, self.expected) {
            JobEnd::Right => self.compare("gave", answer, fingerprint(&write_answer(self.expected.rows))),
            wrong => wrong,
        }
    }

    fn compare(&self, verb: &str, found: Fingerprint, expected: Fingerprint) -> JobEnd {
        if found == expected {
            return JobEnd::Right;
        }
        let what = format!("{} rows with fingerprint {found}, expected {} with {expected}", found.rows, expected.rows);
        self.world.violate("jobs-end-right", &[], format!("job '{}' {verb} {what}", self.spec.title));
        JobEnd::Wrong(what)
    }
}

async fn submit(world: &World, number: usize, peer: &Peer, work: JobWork, options: JobOptions) -> Result<Answer> {
    let answer = peer.submit(work, options, Vec::new()).await?;
    let record = &mut world.state().ledger.jobs.records[number];
    if record.ids.last() != Some(&answer.job) {
        record.ids.push(answer.job);
    }
    record.is_awaited = true;
    Ok(answer)
}

async fn fetch(world: World, peer: Peer, job: JobId) -> Result<Fingerprint, Setback> {
    match peer.job_result(job).await {
        Ok(answer) => read(&world, &peer, answer).await,
        Err(error) => Err(setback(&world, &peer, job, error).await),
    }
}

async fn read(world: &World, peer: &Peer, mut answer: Answer) -> Result<Fingerprint, Setback> {
    let mut frames = Vec::new();
    while let Some(update) = answer.updates.next().await {
        match update {
            Ok(Update::Frame(frame)) => frames.push(frame),
            Ok(Update::Event(_, event)) => tell_event(world, &event),
            Ok(Update::Summary(_)) => {
                // Not to be asked for again: whoever was told that it is whole has it.
                let rows = decode_answer(&frames)
                    .map_err(|error| Error::bug(format!("an answer that is none was given: {error}")))?;
                return Ok(fingerprint(&rows));
            }
            Err(error) => return Err(setback(world, peer, answer.job, error).await),
        }
    }
    Err(Error::bug("an answer ended without a summary").into())
}

/// Tells the failure of a job from that of the way to it.
async fn setback(world: &World, peer: &Peer, job: JobId, error: Error) -> Setback {
    // The mesh cannot tell two deaths by chance from a task that kills its peers.
    let may_be_chance = blames_a_task(&error) && world.state().ledger.jobs.deaths >= 2;
    if !error.is_unknown_outcome()
        && (error.class() == ErrorClass::Retry || may_be_chance)
        && let Ok(details) = peer.job_details(job).await
        && let JobState::Failed(failure) = details.summary.state
    {
        return if failure.is_unknown_outcome() { Setback::Unknown(failure) } else { Setback::JobFailed(error) };
    }
    error.into()
}

/// Whether a job has failed because peers died while they ran one of its tasks.
pub(crate) fn blames_a_task(error: &Error) -> bool {
    error.is(ErrorCode::DeadlyTask)
}

/// Adds an event of a job to the run's story.
fn tell_event(world: &World, event: &JobEvent) {
    let (peer, what) = match event {
        JobEvent::Planned { stages, tasks } => (None, format!("planned: {stages} stages, {tasks} tasks")),
        JobEvent::AttemptFailed { output, peer, error } => (Some(peer), format!("attempt {output} failed: {error}")),
        JobEvent::PeerLost { peer, running, outputs } => {
            (Some(peer), format!("lost by a job, with {} running tasks and {} outputs", running.len(), outputs.len()))
        }
        JobEvent::Confined { peer, .. } => (Some(peer), "runs a job alone".to_owned()),
        JobEvent::Started { .. } | JobEvent::Finished { .. } | JobEvent::Ended { .. } | JobEvent::Spread => return,
    };
    let host: Option<HostId> = peer.and_then(|peer| world.state().by_id.get(peer).copied());
    world.tell(host, what);
}
