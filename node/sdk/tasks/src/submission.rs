//! A job that is about to be submitted, and its options.

use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use shoal_runtime::Peer;
use shoal_types::{JobOptions, JobTerms, JobWork, ProgramNeeds, RequestId, Result, ResultOrder};

use crate::fragment::answer_header;
use crate::plan::check_file_limit;
use crate::stored_values::store_large_values;
use crate::{Job, TaskRequest, Value};

/// A job that is about to be submitted. Awaiting it starts the [`Job`].
#[must_use = "a submission does nothing until it is awaited"]
pub struct Submission<T> {
    pub(crate) peer: Peer,
    pub(crate) request: Result<TaskRequest<T>>,
    pub(crate) options: JobOptions,
    terms: JobTerms,
}

impl<T> Submission<T> {
    #[doc(hidden)]
    pub fn new(peer: &Peer, request: Result<TaskRequest<T>>) -> Self {
        Self { peer: peer.clone(), request, options: JobOptions::default(), terms: peer.terms().clone() }
    }

    /// Gives each result as soon as those before it are there, unless the job stores them.
    #[doc(hidden)]
    pub fn streamed(mut self) -> Self {
        self.terms.early_results = Some(ResultOrder::Input);
        self
    }

    /// Gives the results in the order in which their tasks finish. Those of one task keep their order.
    pub fn as_completed(mut self) -> Self {
        self.terms.early_results = Some(ResultOrder::Completion);
        self
    }

    /// Runs the job's functions only on peers that have this label with this value. Call it once for each label.
    pub fn label(mut self, name: &str, value: &str) -> Self {
        self.terms.needs.labels.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Sets GPUs aside for each task: a whole number, or a share of one such as 0.25. See [`gpus`](crate::gpus).
    pub fn gpus(mut self, gpus: impl Into<f64>) -> Self {
        match ProgramNeeds::parse_gpus(&gpus.into().to_string()) {
            Ok(milli_gpus) => self.terms.needs.milli_gpus = milli_gpus,
            Err(error) => self.request = Err(error),
        }
        self
    }

    /// Runs at most so many tasks of each stage at once, on all peers together.
    pub fn concurrency(mut self, tasks: u32) -> Self {
        self.terms.needs.concurrency = Some(tasks);
        self
    }

    /// Lets the job go on without this program, and without its [`Job`]. The mesh keeps its results for a day.
    pub fn detached(mut self) -> Self {
        self.options.is_detached = true;
        self
    }

    /// Keeps the record and the results of a detached job for this long after its end.
    pub fn keep_for(mut self, time: Duration) -> Self {
        self.options.keep_ms = Some(millis(time));
        self
    }

    /// Fails the job if it has not ended so long after its submission.
    pub fn timeout(mut self, time: Duration) -> Self {
        self.options.timeout_ms = Some(millis(time));
        self
    }

    /// A job with a higher priority gets free slots first. The default is 0.
    pub fn priority(mut self, priority: i32) -> Self {
        self.options.priority = priority;
        self
    }

    /// Makes all detached or storing submissions with this id one job, at whichever peers, while its record is kept.
    /// A program that has lost its job's id submits it again.
    pub fn request_id(mut self, id: &str) -> Self {
        let hash = blake3::derive_key("shoal 2026-12 the request id of a task", id.as_bytes());
        self.options.request_id = hash.first_chunk().copied().map(RequestId::from_bytes);
        self
    }

    /// Stores the results in an empty folder as JSON lines, all of them or none. The job gives the objects' names.
    ///
    /// A pair is `{"key": …, "value": …}`, a struct or a map is its own object, and any other value `{"value": …}`.
    pub fn store_in(self, folder: &str) -> Submission<String> {
        self.stored(folder, false)
    }

    /// Like [`Submission::store_in`], and replaces all that is in the folder.
    pub fn overwrite(self, folder: &str) -> Submission<String> {
        self.stored(folder, true)
    }

    /// Stores the results in at most so many files, in their order. The default is a file for each task.
    ///
    /// The functions run in as many tasks as without it. A pipeline uses `Dataset::repartition` instead.
    pub fn max_files(mut self, files: u32) -> Self {
        if let Ok(request) = &mut self.request {
            request.head.files_max = Some(files);
        }
        self
    }

    fn stored(self, folder: &str, overwrites: bool) -> Submission<String> {
        self.with_request(|request| Ok(request.stored_in(folder, overwrites)))
    }

    pub(crate) fn with_request<U>(
        self,
        change: impl FnOnce(TaskRequest<T>) -> Result<TaskRequest<U>>,
    ) -> Submission<U> {
        Submission { peer: self.peer, request: self.request.and_then(change), options: self.options, terms: self.terms }
    }
}

impl<T: Value> IntoFuture for Submission<T> {
    type Output = Result<Job<T>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { peer, request, options, terms } = self;
        async move {
            let mut request = request?;
            check_file_limit(&request.head, &request.input)?;
            let is_stored = request.head.output.is_some();
            if !options.is_detached && !is_stored && (options.request_id.is_some() || options.keep_ms.is_some()) {
                let what = "request_id and keep_for are for jobs whose results are kept";
                return Err(shoal_types::Error::invalid(what, "add detached or store_in, or leave them out"));
            }
            if terms.early_results == Some(ResultOrder::Completion) && (options.is_detached || is_stored) {
                let what = "as_completed is for results that the program reads while the job runs";
                return Err(shoal_types::Error::invalid(what, "leave it out of a job that is detached or stored"));
            }
            let peer = peer.with_terms(terms);
            let header = answer_header(&request.head.task, is_stored);
            let values = store_large_values(&peer, &mut request.input).await?;
            let answer = peer.submit(JobWork::Rust(request.to_job()?), options, Vec::from_iter(values)).await?;
            if !options.is_detached {
                return Ok(Job::of_answer(answer, header).with_lease(request.head.lease));
            }
            let pinned = request.head.lease.pin(&peer, answer.job).await;
            if pinned.is_err() && options.request_id.is_none() {
                // Nobody can find the job again. If it cannot be cancelled, it fails when its handles expire.
                let _ = peer.cancel(answer.job).await;
            }
            pinned.map(|()| Job::of_id(peer, answer.job, header))
        }
        .boxed()
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
