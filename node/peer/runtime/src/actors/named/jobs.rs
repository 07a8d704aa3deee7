//! Starts the jobs in an actor's outbox, and brings their outcomes back. See "Jobs" in `docs/design/actors.md`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, pending, select};
use shoal_actor::{Activity, ActorClass, ActorCode, Call, Input, JobEnd, JobSpec, PendingJob};
use shoal_types::{BuildRule, Error, ErrorClass, JobWork, ObjectName, Query, QuerySource, RequestId, Result};

use super::activation::{Activation, Mail};
use super::{NamedActors, TurnInput};

/// The jobs of one actor that run at the same time.
const RUNNING_JOBS_MAX: usize = 16;

/// The pause before an attempt is followed by another, or is made again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The engine's front ends for SQL with parameters, and for several statements. Both read JSON.
const WITH_PARAMETERS: &str = "sql-with-parameters";
const SCRIPT: &str = "sql-script";

/// A pending job with all that is needed to run it.
struct ActorJob {
    actor: ObjectName,
    class: ActorClass,
    /// It is unique in the mesh.
    id: String,
    pending: PendingJob,
}

impl Activation {
    /// Starts the pending jobs that do not run yet. Returns false if all of them belong to keys that have ended.
    pub(super) async fn start_jobs(&mut self) -> bool {
        let Some(head) = self.stored.as_ref().map(|stored| &stored.head) else { return false };
        // The outcome of a job may become a dead letter.
        let has_no_room = !head.jobs.is_empty() && head.dead_letters.blocks(&self.name);
        for (&number, pending) in &head.jobs {
            if has_no_room || self.running_jobs.len() >= RUNNING_JOBS_MAX {
                break;
            }
            let is_started = self.running_jobs.contains(&number) || self.ended_jobs.contains_key(&number);
            if is_started || matches!(self.ending_of(&pending.owner).await, Ok(Some(_))) {
                continue;
            }
            self.running_jobs.insert(number);
            let (actor, class, id) = (self.name.clone(), head.class.clone(), format!("{:x}-{number}", head.id));
            let job = ActorJob { actor, class, id, pending: pending.clone() };
            let (actors, myself) = (self.actors.clone(), self.myself.clone());
            self.actors.spawn("actor job", async move {
                let end = actors.attend_job(&job).await;
                // The actor stays awake for this.
                let _ = myself.unbounded_send(Mail::JobEnded { number, attempt: job.pending.attempt, end });
            });
        }
        has_no_room || !self.running_jobs.is_empty() || !self.ended_jobs.is_empty()
    }
}

impl NamedActors {
    async fn attend_job(self: &Arc<Self>, job: &ActorJob) -> JobEnd {
        self.await_release(&job.actor, Activity::Jobs).await;
        let end = Box::pin(self.run_job(job)).await.unwrap_or_else(JobEnd::Postponed);
        if !matches!(end, JobEnd::Outcome(_)) {
            self.ports.clock.sleep(RETRY_PAUSE).await;
        }
        self.await_release(&job.actor, Activity::Jobs).await;
        end
    }

    async fn run_job(self: &Arc<Self>, job: &ActorJob) -> Result<JobEnd> {
        let PendingJob { request, owner, attempt, is_restored } = &job.pending;
        let sql = |source, text: &str| JobWork::Source { source, query: Query::new(text) };
        let mut work = match &request.spec {
            JobSpec::Function(function) => return self.run_function(job, function.clone()).await,
            JobSpec::Sql { text, params: None } => sql(QuerySource::sql(text), text),
            JobSpec::Sql { text, params } => sql(json_source(WITH_PARAMETERS, text, params.as_deref()), text),
            JobSpec::Script(text) => sql(json_source(SCRIPT, text, None), text),
            JobSpec::Task(rust) => JobWork::Rust(rust.clone()),
        };
        // Only the engine can tell whether a statement writes, and it does not look into scripts.
        let is_script = matches!(request.spec, JobSpec::Script(_));
        let may_write = || {
            is_script || self.jobs.is_write(&work) || work.as_rust().is_none() && !self.jobs.capabilities.has_engine()
        };
        if *is_restored && may_write() {
            let what = "the actor was restored from a backup that was taken before this job had ended";
            return Ok(JobEnd::Outcome(Err(Error::unknown_outcome(what, "look at what it was to write"))));
        }
        if let (Some(code), JobWork::Rust(rust)) = (job.class.code.shipped(), &mut work) {
            rust.builds = BuildRule::Shipped(self.read_shipment(job.actor.bucket(), code).await?);
        }
        let mut id = [0; 16];
        let seed = format!("attempt {attempt} at job {} of {}", job.id, job.actor);
        blake3::Hasher::new().update(seed.as_bytes()).finalize_xof().fill(&mut id);
        let attempt = (!is_script).then_some(*attempt);
        self.jobs.run_actor_job(owner, &work, RequestId::from_bytes(id), attempt).await
    }

    /// Runs a Python function in a process with the actor's code, beside its turns.
    async fn run_function(self: &Arc<Self>, job: &ActorJob, function: Bytes) -> Result<JobEnd> {
        let ActorCode::Program(program) = &job.class.code else {
            return Ok(JobEnd::Outcome(Err(Error::invalid("only a Python actor can run a Python function", ""))));
        };
        let _running = self.running_functions.acquire().await;
        let call = Call { id: format!("function-{}", job.id), input: Input::Function(function), is_unattended: false };
        let (name, class, now_ms) = (job.actor.clone(), job.class.clone(), self.ports.clock.wall_ms());
        let run =
            pin!(self.run_actor_program(program, TurnInput { name, class, state: None, now_ms, calls: vec![call] }));
        let key_ended = pin!(async {
            match job.pending.owner.key() {
                Some(key) => drop(self.jobs.keys.until_ended(key).await),
                None => pending().await,
            }
        });
        let timeout = Duration::from_millis(program.timeout_ms);
        let reply = match select(run, select(key_ended, self.ports.clock.sleep(timeout))).await {
            Either::Left((Err(error), _)) if error.class() == ErrorClass::Retry => return Err(error),
            Either::Left((output, _)) => output.and_then(|it| it.outcomes.into_iter().map(|it| it.reply).collect()),
            Either::Right((Either::Left(_), _)) => return Ok(JobEnd::Retry),
            Either::Right((Either::Right(_), _)) => Err(Error::invalid(
                format!("a function of '{}' has not ended within {timeout:?}", job.actor),
                "give named_actor a longer timeout with replace_code=True",
            )),
        };
        Ok(JobEnd::Outcome(reply))
    }
}

/// `params` is inserted as it was written, so that a number keeps all of its digits.
fn json_source(front_end: &str, text: &str, params: Option<&str>) -> QuerySource {
    let params = params.map(|params| format!(r#","params":{params}"#)).unwrap_or_default();
    let bytes = format!(r#"{{"sql":{}{params}}}"#, serde_json::Value::from(text));
    QuerySource { front_end: front_end.into(), bytes: bytes.into() }
}
