//! Takes a job from a client: starts it, or finds the job that the same request has started before.

mod actor_job;
mod engine_requests;
mod follower;
pub(crate) mod lookup;
pub(crate) mod query_source;
mod script;
pub(crate) mod shipping;
pub(crate) mod steps;
mod submitter;

use std::sync::Arc;

use futures::{StreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_messages::Capability;
use shoal_objects::objects::unpublished::UnpublishedObject;
use shoal_ports::{DescriptionDetail, SourceDescription, UntypedMessage};
use shoal_types::{
    Caller, Error, ErrorClass, Etag, JobId, JobOptions, JobPlan, JobTerms, JobWork, ProgramReport, Query, QuerySource,
    Reach, RequestId, Result, wire,
};

use crate::jobs::Jobs;
use crate::jobs::answer::{Answer, AnswerEncoding};
use crate::jobs::coordinator::{CoordinatorArgs, JobOrigin};
use crate::jobs::record::outcome::is_tried_again;
use crate::jobs::record::tombstone::used_for_other_work;
use crate::jobs::record::{JobProgress, JobRecord, KEY_BYTES, RecordWriteOutcome, RecordWriter};
use crate::jobs::submission::follower::Follower;
use crate::jobs::tables::{PlannedJob, Tables};
use crate::keys::audit;

/// Whether a full queue refuses a job, and whose requests it can repeat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    IfRoom,
    /// For a statement of a script, which has its room already.
    Always,
    /// Like `IfRoom`, but the request id means the same job under any key, because another key may adopt the actor.
    ForActor,
}

impl Jobs {
    /// Starts a job here, unless its request has one. `files` are kept for as long as it runs here.
    pub(crate) fn submit(
        self: &Arc<Self>,
        caller: Caller,
        work: JobWork,
        options: JobOptions,
        terms: Arc<JobTerms>,
        files: Vec<UnpublishedObject>,
    ) -> ServiceFuture<'_, Result<Answer>> {
        self.submit_by(Admission::IfRoom, caller, work, options, terms, files)
    }

    pub(super) fn submit_by(
        self: &Arc<Self>,
        admission: Admission,
        caller: Caller,
        mut work: JobWork,
        mut options: JobOptions,
        terms: Arc<JobTerms>,
        files: Vec<UnpublishedObject>,
    ) -> ServiceFuture<'_, Result<Answer>> {
        Box::pin(async move {
            if options.is_detached && !self.records.keeps_records() {
                let what = "a detached job needs a mesh: here the job would end with this process";
                return Err(Error::invalid(what, "start a peer with: shoal up"));
            }
            if self.has_injected(InjectedBug::IgnoresRequestId) {
                options.request_id = None;
            }
            self.check_caller(&caller)?;
            self.check_clock().await;
            self.check_hosts(&caller, &work, options).await?;
            self.add_own_shipment(&mut work).await?;
            self.check_shipment(&caller, &work, options).await?;
            self.capabilities.pin_builds(&mut work).await;
            let mut record = self.new_record(admission, caller, work, options, terms)?;
            audit::job(&record.caller, "submit a job", record.job);
            if !record.is_durable
                && options.is_resent
                && let Ok(Some((earlier, _))) = self.records.read_record(record.job).await
                && earlier.digest == record.digest
                && self.can_answer(&earlier)
                && check_verified(&earlier, &record).is_ok()
            {
                return Ok(Answer { is_repeated: true, ..self.join(earlier.job, &record) });
            }
            if admission != Admission::Always {
                self.check_room(&record)?;
            }
            let mut writer = self.records.keeps_records().then(Arc::<RecordWriter>::default);
            let _starting = self.mark_starting(record.job);
            if let Some(writer) = writer.as_mut().filter(|_| record.is_durable) {
                self.records.restore_record(&record).await?;
                // A round is repeated only if another submission of the request has replaced the record.
                while writer.write(&self.records, &record).await? != RecordWriteOutcome::Stored {
                    let (earlier, etag) = self.earlier_run(&record).await?;
                    check_answer(&earlier, &record)?;
                    check_verified(&earlier, &record)?;
                    let may_repeat = record.work().is_some_and(|work| !matches!(**work, JobWork::Program(_)));
                    let runs_again = earlier.is_unsettled() || is_tried_again(&earlier, &options);
                    if !runs_again || !may_repeat || earlier.job == record.job {
                        return Ok(Answer { is_repeated: true, ..self.join(earlier.job, &record) });
                    }
                    if earlier.is_unsettled() {
                        (record.repeats, record.epoch) = (Some(earlier.first_run()), earlier.epoch + 1);
                    }
                    *writer = Arc::new(RecordWriter::after(etag));
                }
                if let Err(error) = self.pin_shipment(&record).await {
                    return Err(self.fail_recorded(record, writer.clone(), error).await);
                }
                if let Some(work) = record.work().filter(|_| options.is_detached) {
                    self.appoint_standbys(record.job, work).await;
                }
            }
            let start = CoordinatorArgs { jobs: self.clone(), record, writer, origin: JobOrigin::Client, files };
            self.start_followed(start)
        })
    }

    /// Follows the job that a request of this caller has started, whatever its work was.
    pub(crate) async fn rejoin(self: &Arc<Self>, caller: &Caller, request: RequestId) -> Result<Option<Answer>> {
        let found = self.records.read_record(self.new_job_id(Some(caller.scoped(request)))).await?;
        let key_of = |caller: &Caller| caller.key().map(|key| key.id);
        let own = found.filter(|(earlier, _)| key_of(&earlier.caller) == key_of(caller));
        Ok(own.map(|(earlier, _)| self.join(earlier.job, &earlier)))
    }

    /// Describes a query as its planner would see it for this caller.
    pub(crate) async fn describe(
        self: &Arc<Self>,
        caller: Caller,
        source: QuerySource,
        detail: DescriptionDetail,
        terms: Arc<JobTerms>,
    ) -> Result<SourceDescription> {
        let runs_programs = self.ports.compute.calls_programs(&source);
        let (id, planning) = self.planning_without_job(&caller, runs_programs, terms)?;
        let described = self.ports.compute.describe_source(source, detail, planning);
        described.await.inspect_err(|error| audit::job_failure(&caller, id, error))
    }

    pub(crate) async fn ask(
        self: &Arc<Self>,
        caller: Caller,
        request: UntypedMessage,
        terms: Arc<JobTerms>,
    ) -> Result<UntypedMessage> {
        let (id, planning) = self.planning_without_job(&caller, false, terms)?;
        self.ports.compute.answer(request, planning).await.inspect_err(|error| audit::job_failure(&caller, id, error))
    }

    fn planning_without_job(
        self: &Arc<Self>,
        caller: &Caller,
        runs_programs: bool,
        terms: Arc<JobTerms>,
    ) -> Result<(JobId, Arc<Tables>)> {
        self.check_caller(caller)?;
        let id = self.new_job_id(None);
        let planned = PlannedJob {
            id,
            priority: 0,
            is_repeated: false,
            caller: caller.clone(),
            is_step: false,
            runs_programs,
            reach: Reach::ALL,
            rust: None,
            terms,
        };
        Ok((id, Arc::new(Tables::of(self, Query::new("a subquery of a description"), planned))))
    }

    fn check_caller(&self, caller: &Caller) -> Result<()> {
        if caller.key().is_some() && self.ports.files.is_some() {
            return Err(Error::forbidden("this peer serves local files, which no key reaches", "ask a peer of a mesh"));
        }
        Ok(())
    }

    /// Runs a part of a query, whose plan is given. It has no record, and does not wait in the queue.
    pub(crate) fn submit_subquery(self: &Arc<Self>, plan: JobPlan, query: Query, whole: &PlannedJob) -> Result<Answer> {
        let work = Arc::new(whole.rust.clone().map_or(JobWork::Query(query), JobWork::Rust));
        let record = JobRecord {
            job: self.new_job_id(None),
            options: JobOptions { priority: whole.priority, ..JobOptions::default() },
            digest: [0; 32],
            submitted_ms: self.ports.clock.wall_ms(),
            is_durable: false,
            answer_encoding: AnswerEncoding::Compressed,
            coordinator: self.me,
            epoch: 0,
            progress: JobProgress::Running { work, plan: Arc::new(plan), number: 0, version: String::new() },
            release: self.release().to_owned(),
            caller: whole.caller.clone(),
            terms: whole.terms.clone(),
            repeats: None,
            is_remembered: false,
            is_abandoned: false,
            is_cancelled: false,
        };
        let origin = JobOrigin::Subquery { is_step: whole.is_step, runs_programs: whole.runs_programs };
        self.start_followed(CoordinatorArgs { jobs: self.clone(), record, writer: None, origin, files: Vec::new() })
    }

    fn start_followed(self: &Arc<Self>, start: CoordinatorArgs) -> Result<Answer> {
        let job = start.record.job;
        if start.record.options.is_detached {
            self.start(start, None)?;
            return Ok(detached(job));
        }
        self.start_attached(start)
    }

    /// Ends a recorded job before it begins, and returns the error for its client.
    async fn fail_recorded(self: &Arc<Self>, record: JobRecord, writer: Arc<RecordWriter>, cause: Error) -> Error {
        let JobRecord { job, epoch, .. } = record;
        let origin = JobOrigin::FailedSubmission(cause.clone());
        let start = CoordinatorArgs { jobs: self.clone(), record, writer: Some(writer), origin, files: Vec::new() };
        let has_ended = async {
            self.start_attached(start)?.updates.count().await;
            Ok(self
                .records
                .read_record(job)
                .await?
                .is_some_and(|(stored, _)| stored.epoch == epoch && stored.ending().is_some()))
        };
        match self.timeout("ending a job", self.config.timing.name, has_ended).await {
            Ok(true) => cause,
            // A sweeper revives a job whose end is not recorded.
            Ok(false) | Err(_) => {
                Error::unknown_outcome(cause, format!("the job may still run; to stop it: shoal job cancel {job}"))
            }
        }
    }

    fn start_attached(self: &Arc<Self>, start: CoordinatorArgs) -> Result<Answer> {
        let mut follower = Follower::submitter(self, start.record.job, &start.record);
        follower.charge.take_if(|_| matches!(start.origin, JobOrigin::Subquery { .. }));
        let (id, seat, notes) = self.new_seat(true);
        follower.link_to(&self.start(start, Some(seat))?, id, notes);
        Ok(follower.into_answer())
    }

    /// Whether the work may change tables or objects.
    pub(crate) fn is_write(&self, work: &JobWork) -> bool {
        match work {
            JobWork::Query(query) => self.ports.compute.is_write(&QuerySource::sql(&query.sql)),
            JobWork::Source { source, .. } => self.ports.compute.is_write(source),
            JobWork::Program(job) => job.output.is_some(),
            JobWork::Rust(job) => self.ports.rust.as_ref().is_some_and(|rust| rust.is_write(job)),
        }
    }

    /// Whether the work runs programs.
    pub(crate) fn calls_programs(&self, work: &JobWork) -> bool {
        match work {
            JobWork::Query(_) | JobWork::Rust(_) => false,
            JobWork::Source { source, .. } => self.ports.compute.calls_programs(source),
            JobWork::Program(_) => true,
        }
    }

    pub(crate) fn release(&self) -> &str {
        shoal_messages::release_of(&self.config.info.version)
    }

    fn new_record(
        &self,
        admission: Admission,
        caller: Caller,
        work: JobWork,
        options: JobOptions,
        terms: Arc<JobTerms>,
    ) -> Result<JobRecord> {
        let submitted_ms = self.ports.clock.wall_ms();
        let is_durable = self.records.keeps_records() && (options.is_detached || self.is_write(&work));
        let scope = if admission == Admission::ForActor { &Caller::Owner } else { &caller };
        Ok(JobRecord {
            job: self.new_job_id(options.request_id.map(|request| scope.scoped(request))),
            options,
            digest: options.request_id.map(|_| digest(scope, &work)).transpose()?.unwrap_or_default(),
            submitted_ms,
            is_durable,
            answer_encoding: if is_durable { AnswerEncoding::Compressed } else { self.answer_encoding(&caller) },
            coordinator: self.me,
            epoch: 0,
            progress: JobProgress::Planning { work: Arc::new(work), tries: 0, began_ms: submitted_ms },
            release: self.release().to_owned(),
            caller,
            repeats: None,
            terms,
            is_remembered: false,
            is_abandoned: false,
            is_cancelled: false,
        })
    }

    /// Runs of one request share the name of their record, and differ in the rest of their id: a
    /// worker never takes the tasks of one for those of another.
    pub(crate) fn new_job_id(&self, request: Option<RequestId>) -> JobId {
        let mut id = [0; 10];
        self.ports.rng.fill(&mut id);
        if let Some(request) = request {
            id[..KEY_BYTES].copy_from_slice(&blake3::hash(request.as_bytes()).as_bytes()[..KEY_BYTES]);
        }
        JobId::from_bytes(id)
    }

    /// Whether a query that is sent again gets its answer from an earlier run.
    fn can_answer(&self, earlier: &JobRecord) -> bool {
        let is_final = |error: &Error| error.class() != ErrorClass::Retry && *error != Error::Cancelled;
        !earlier.is_expired(self.ports.clock.wall_ms())
            && earlier.ending().is_none_or(|it| it.answer.is_some() || it.failure.as_ref().is_some_and(is_final))
    }

    /// Reads the record which this request wanted, and which an earlier run of it has.
    async fn earlier_run(&self, record: &JobRecord) -> Result<(JobRecord, Etag)> {
        let found = self.records.read_record(record.job).await?;
        let (earlier, etag) = found.ok_or_else(|| self.not_ready("the record of the request has just expired"))?;
        if earlier.digest != record.digest {
            return Err(used_for_other_work(&earlier));
        }
        Ok((earlier, etag))
    }

    /// Follows a job for the client that has submitted `request`.
    fn join(self: &Arc<Self>, job: JobId, request: &JobRecord) -> Answer {
        match request.options.is_detached {
            true => detached(job),
            false => Follower::repeater(self, job, request).into_answer(),
        }
    }
}

/// Fails if a client would wait for the answer of a write whose tombstone lacks it.
fn check_answer(earlier: &JobRecord, request: &JobRecord) -> Result<()> {
    let is_lost = earlier.ending().is_some_and(|ending| ending.failure.is_none() && ending.answer.is_none());
    if is_lost && earlier.is_remembered && !request.options.is_detached {
        let what = format!("this write was made already, by job {}, and its answer is no longer kept", earlier.job);
        return Err(Error::invalid(what, "nothing was written again; to write again, take a new request id"));
    }
    Ok(())
}

/// Fails if a request for verification would get the result of a job without.
fn check_verified(earlier: &JobRecord, request: &JobRecord) -> Result<()> {
    let is_unverified = earlier.ending().map_or(!earlier.terms.verifies, |ending| {
        ending.failure.is_none() && !ending.report.counters.keys().any(|(group, _)| group == ProgramReport::VERIFIED)
    });
    if request.terms.verifies && is_unverified {
        let what = format!("job {} has this request id already, and is not verified", earlier.job);
        let hint = "for its result, leave verify out; a new request id runs the work again, and repeats its writes";
        return Err(Error::invalid(what, hint));
    }
    Ok(())
}

fn detached(job: JobId) -> Answer {
    Answer { job, is_repeated: false, updates: stream::empty().boxed() }
}

/// The hash of what a request asks for, and of its key. Files count by their content, not by when they were sent.
fn digest(caller: &Caller, work: &JobWork) -> Result<[u8; 32]> {
    // A client uploads the tables of a query anew for each request, under other names.
    let names = |query: &Query| query.tables.keys().cloned().collect::<Vec<_>>();
    let bytes = match work {
        JobWork::Query(query) => wire::encode(&(&query.sql, names(query)))?,
        JobWork::Source { source, query } => wire::encode(&(source, names(query)))?,
        // A request finds its job from any build. The empty list of tables is part of the stored digests.
        JobWork::Rust(job) => wire::encode(&(Capability::task_of(job), &job.request, Vec::<String>::new()))?,
        JobWork::Program(job) => {
            let files: Vec<_> = job.files.iter().map(|file| (&file.path, &file.content.etag)).collect();
            wire::encode(&(&job.input, &job.map, &job.combine, &job.reduce, &job.output, files, &job.options))?
        }
    };
    let key = caller.key().map_or(&[][..], |key| key.id.as_bytes().as_slice());
    Ok(*blake3::Hasher::new().update(&bytes).update(key).finalize().as_bytes())
}
