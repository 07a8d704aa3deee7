//! A task with its input, as the work of a job.

use std::marker::PhantomData;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, JobWork, ProgramOutput, Query, QuerySource, Result, wire};

use crate::encoding::encode;
use crate::run::put_length;
use crate::task::TaskIdentity;
use crate::{Function, Map, MapReduce, Task, Value};

/// The most bytes of the values of one job. Every peer that runs a task of it gets all of them.
const VALUES_BYTES_MAX: usize = 32 << 20;

/// What a task of the kind `T` runs over: any iterator of values for a [`Function`], and [`ObjectNames`] for a
/// [`Map`] or a [`MapReduce`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no input for a `{T}`",
    note = "a Function takes an iterator of its values; a Map and a MapReduce take names of objects"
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
}

/// A task and its input, ready to be submitted. Its results are of the type `T`.
pub struct TaskRequest<T> {
    pub(crate) head: RequestHead,
    input: JobInput,
    results: PhantomData<fn() -> T>,
}

/// The beginning of a request's bytes. Its input follows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RequestHead {
    pub(crate) task: TaskIdentity,
    /// Where the results are stored; `None` if they are the job's answer.
    pub(crate) output: Option<ProgramOutput>,
    /// The number of tasks that wait for it, one within the other.
    pub(crate) depth: u8,
}

impl<I: Value, O, C: IntoIterator<Item = I>> Input<Function<I, O>> for C {
    fn into_job_input(self) -> Result<JobInput> {
        let (mut count, mut records, mut record) = (0, Vec::new(), Vec::new());
        for value in self {
            record.clear();
            encode(&value, &mut record)?;
            put_length(record.len(), &mut records);
            records.extend_from_slice(&record);
            count += 1;
            if records.len() > VALUES_BYTES_MAX {
                let what = format!("the values of one job have at most {} MiB", VALUES_BYTES_MAX >> 20);
                return Err(Error::invalid(what, "submit them in several jobs, or put them as objects and use a Map"));
            }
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
        let head = RequestHead { task: task.identity(), output: None, depth: 0 };
        Ok(Self { head, input: input.into_job_input()?, results: PhantomData })
    }

    /// The same job with its results in a folder. Its answer is then the names of the objects.
    pub(crate) fn stored_in(self, folder: &str, overwrites: bool) -> TaskRequest<String> {
        let folder = folder.trim_start_matches("shoal://").to_owned();
        let output = Some(ProgramOutput { folder, overwrites, ending: "jsonl".into() });
        TaskRequest { head: RequestHead { output, ..self.head }, input: self.input, results: PhantomData }
    }

    pub(crate) fn to_work(&self) -> Result<JobWork> {
        let bytes = wire::encode(&(&self.head, &self.input))?;
        let source = QuerySource { front_end: self.head.task.capability().as_str().into(), bytes };
        Ok(JobWork::Source { source, query: Query::new(self.head.title(&self.input)) })
    }
}

impl<T> Clone for TaskRequest<T> {
    fn clone(&self) -> Self {
        Self { head: self.head.clone(), input: self.input.clone(), results: PhantomData }
    }
}

impl<T> TaskRequest<T> {
    /// The request as a task makes it that lies this deep.
    #[doc(hidden)]
    #[must_use]
    pub fn within(mut self, depth: u8) -> Self {
        self.head.depth = depth.saturating_add(1);
        self
    }
}

impl RequestHead {
    /// For `shoal job ls`: `words over texts/ into counts/`.
    pub(crate) fn title(&self, input: &JobInput) -> String {
        let input = match input {
            JobInput::Values { count: 1, .. } => "1 value".into(),
            JobInput::Values { count, .. } => format!("{count} values"),
            JobInput::Objects(names) if names.len() == 1 => names[0].clone(),
            JobInput::Objects(names) => format!("{} objects", names.len()),
        };
        let output = self.output.as_ref().map(|output| format!(" into {}", output.folder)).unwrap_or_default();
        format!("{} over {input}{output}", self.task.name)
    }
}
