//! A task with its input, as the work of a job.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{BuildRule, ProgramOutput, Result, RustJob, wire};

use crate::builds::inherited_rule;
use crate::encoding::CheckedEncoder;
use crate::fragment::TaskScope;
use crate::handles::Lease;
use crate::pipeline::destination::Destination;
use crate::pipeline::file_sink::FileSink;
use crate::pipeline::step::PipelineInput;
use crate::run::put_length;
use crate::stored_values::StoredValues;
use crate::task::TaskIdentity;
use crate::{Function, Map, MapReduce, Task, Value};

/// What a task of the kind `T` runs over: any iterator of values for a [`Function`], and [`ObjectNames`] for a
/// [`Map`] or a [`MapReduce`]. A [`Pipeline`](crate::Pipeline) takes its arguments.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no input for a `{T}`",
    note = "a Function takes an iterator of its values; a Map and a MapReduce take names of objects; \
            a Pipeline takes its arguments by value"
)]
pub trait Input<T> {
    #[doc(hidden)]
    fn into_job_input(self) -> Result<JobInput>;
}

/// The objects that a job reads: a text, or a list of texts. Each is the name of an object, a folder (`texts/`) or a
/// pattern (`texts/**/*.md`).
///
/// As in SQL, a folder or a pattern leaves out the names that begin with `.` or `_`. An object is read once, however
/// many of the texts stand for it.
pub trait ObjectNames {
    #[doc(hidden)]
    fn into_names(self) -> Vec<String>;
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum JobInput {
    Values { count: u64, records: Bytes },
    Objects(Vec<String>),
    Pipeline(PipelineInput),
    StoredValues(StoredValues),
}

/// A task and its input, ready to be submitted. Its results are of the type `T`.
pub struct TaskRequest<T> {
    pub(crate) head: RequestHead,
    pub(crate) input: JobInput,
    pub(crate) results: PhantomData<fn() -> T>,
}

/// The beginning of a request's bytes. Its input follows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RequestHead {
    pub(crate) task: TaskIdentity,
    /// Where the results are stored; `None` if they are the job's answer.
    pub(crate) output: Option<ProgramOutput>,
    /// The number of tasks that wait for it, one within the other.
    pub(crate) depth: u8,
    /// How often its program has run this pipeline, this job included; 0 if that is not counted.
    pub(crate) run: u64,
    /// Keeps the data of the handles in the input. Only the submitter has it.
    #[serde(skip)]
    pub(crate) lease: Lease,
    /// It is a field of the [`RustJob`], where the coordinator reads it.
    #[serde(skip)]
    pub(crate) builds: BuildRule,
    /// The most files of the output. If it is set, it follows the input.
    #[serde(skip)]
    pub(crate) files_max: Option<u32>,
}

impl<I: Value, O, C: IntoIterator<Item = I>> Input<Function<I, O>> for C {
    fn into_job_input(self) -> Result<JobInput> {
        let (mut count, mut records, mut record) = (0, Vec::new(), Vec::new());
        let mut encoder = CheckedEncoder::default();
        for value in self {
            record.clear();
            encoder.encode(&value, &mut record)?;
            put_length(record.len(), &mut records);
            records.extend_from_slice(&record);
            count += 1;
        }
        Ok(JobInput::Values { count, records: records.into() })
    }
}

impl<T, N: ObjectNames> Input<Map<T>> for N {
    fn into_job_input(self) -> Result<JobInput> {
        Ok(JobInput::Objects(self.into_names()))
    }
}

impl<K, V, N: ObjectNames> Input<MapReduce<K, V>> for N {
    fn into_job_input(self) -> Result<JobInput> {
        Ok(JobInput::Objects(self.into_names()))
    }
}

macro_rules! object_names {
    (one: $($one:ty),+; list: $($list:ty),+) => {
        $(impl ObjectNames for $one {
            fn into_names(self) -> Vec<String> {
                vec![self.into()]
            }
        })+

        $(impl<S: AsRef<str>> ObjectNames for $list {
            fn into_names(self) -> Vec<String> {
                self.iter().map(|name| name.as_ref().to_owned()).collect()
            }
        })+
    };
}

object_names!(one: &str, String, &String; list: &[S], Vec<S>, &Vec<S>);

impl<S: AsRef<str>, const N: usize> ObjectNames for [S; N] {
    fn into_names(self) -> Vec<String> {
        self.as_slice().into_names()
    }
}

impl<T> TaskRequest<T> {
    /// Encodes the input at once: what happens to it later does not change the job.
    pub fn new<K: Task<Item = T>>(task: K, input: impl Input<K>) -> Result<Self> {
        let (input, lease) = Lease::capture(|| input.into_job_input());
        let input = input?;
        let builds = BuildRule::ONE;
        let head =
            RequestHead { task: task.identity(), output: None, depth: 0, run: 0, lease, builds, files_max: None };
        Ok(Self { head, input, results: PhantomData })
    }

    /// Counts the job among the runs of its task, so that the titles of a loop's jobs differ.
    #[must_use]
    pub fn numbered(mut self, runs: &mut BTreeMap<String, u64>) -> Self {
        self.head.run = *runs.entry(self.head.task.name.clone()).and_modify(|runs| *runs += 1).or_insert(1);
        self
    }

    /// The same job with its results in a folder. Its answer is then the names of the objects.
    pub(crate) fn stored_in(mut self, folder: &str, overwrites: bool) -> TaskRequest<String> {
        let folder = folder.trim_start_matches("shoal://").to_owned();
        let output = ProgramOutput { folder, overwrites, ending: "jsonl".into() };
        if let JobInput::Pipeline(input) = &mut self.input {
            input.destination = Destination::Files(FileSink::json(output.clone()));
        }
        self.head.output = Some(output);
        self.giving()
    }

    /// The same request, whose destination gives results of another type.
    pub(crate) fn giving<U>(self) -> TaskRequest<U> {
        TaskRequest { head: self.head, input: self.input, results: PhantomData }
    }

    pub(crate) fn to_job(&self) -> Result<RustJob> {
        let request = match self.head.files_max {
            Some(files_max) => wire::encode(&(&self.head, &self.input, files_max))?,
            None => wire::encode(&(&self.head, &self.input))?,
        };
        let RequestHead { task, builds, .. } = &self.head;
        let title = self.head.title(&self.input);
        Ok(RustJob { title, task: task.name.clone(), version: task.version, builds: builds.clone(), request })
    }
}

impl<T> Clone for TaskRequest<T> {
    fn clone(&self) -> Self {
        Self { head: self.head.clone(), input: self.input.clone(), results: PhantomData }
    }
}

impl<T> TaskRequest<T> {
    /// The request as a task makes it that lies this deep. Call it on that task's thread.
    #[doc(hidden)]
    #[must_use]
    pub fn within(mut self, depth: u8) -> Self {
        self.head.depth = depth.saturating_add(1);
        self.head.builds = inherited_rule().unwrap_or(self.head.builds);
        self
    }
}

impl RequestHead {
    /// Reads what [`TaskRequest::to_job`] has written.
    pub(crate) fn decode(job: &RustJob) -> Result<(Self, JobInput)> {
        let ((head, input), rest) = wire::decode_prefix::<(Self, JobInput)>(&job.request)?;
        let files_max = (!rest.is_empty()).then(|| crate::encoding::decode(rest)).transpose()?;
        Ok((Self { builds: job.builds.clone(), files_max, ..head }, input))
    }

    pub(crate) fn scope(&self) -> TaskScope {
        TaskScope { depth: self.depth, builds: self.builds.clone(), gpus: None }
    }

    /// For `shoal job ls`: `words over texts/ into counts/`.
    pub(crate) fn title(&self, input: &JobInput) -> String {
        let output = self.output.as_ref().map(|output| format!(" into {}", output.folder)).unwrap_or_default();
        let input = match input {
            JobInput::Pipeline(_) if self.run > 1 => return format!("{} #{}{output}", self.task.name, self.run),
            JobInput::Pipeline(_) => return format!("{}{output}", self.task.name),
            JobInput::Values { count: 1, .. } => "1 value".into(),
            JobInput::Values { count, .. } | JobInput::StoredValues(StoredValues { count, .. }) => {
                format!("{count} values")
            }
            JobInput::Objects(names) if names.len() == 1 => names[0].clone(),
            JobInput::Objects(names) => format!("{} objects", names.len()),
        };
        format!("{} over {input}{output}", self.task.name)
    }
}
