//! What the tasks of one stage are to do, as the bytes of a plan.
//!
//! ```text
//!   Fragment, postcard | where each task's part ends, 4 bytes each | the parts
//! ```
//!
//! A task finds its own part without reading those of the others.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_messages::TASK_ANSWER_MARK;
use shoal_types::{BuildRule, ChunkRef, Error, Format, ProgramOutput, Result, StageTraits, wire};

use crate::offer::GpuShare;
use crate::pipeline::destination::Destination;
use crate::pipeline::step::{Action, PipelineStep};
use crate::task::TaskIdentity;

/// The most bytes of the parts of one stage. With the rest of its job they fit into a record.
const PARTS_BYTES_MAX: usize = 96 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Fragment {
    pub(crate) task: TaskIdentity,
    pub(crate) step: Step,
    pub(crate) sink: Sink,
    /// What its coordinator must know.
    pub(crate) traits: StageTraits,
    pub(crate) scope: TaskScope,
    /// The number of parts that follow.
    pub(crate) parts: u32,
}

/// What the thread of a task knows. It passes the depth and the builds on to the jobs that it submits.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TaskScope {
    pub(crate) depth: u8,
    pub(crate) builds: BuildRule,
    /// The peer sets them when the task begins.
    #[serde(skip)]
    pub(crate) gpus: Option<Arc<GpuShare>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// A part has the records of so many values; the last may have fewer.
    Call {
        values_per_task: u64,
    },
    /// A part is a list of [`Piece`].
    Map,
    /// Merges the task's own bucket of each output of the stage before.
    Reduce,
    /// Names the objects that the stage before has stored.
    Publish(ProgramOutput),
    Pipeline(PipelineStep),
    /// Like `Call`. A part lists the ranges of chunks that hold the records.
    CallStored {
        values_per_task: u64,
    },
    /// Chooses the bounds of so many ranges of keys.
    Sample {
        ranges: u32,
    },
    /// Like `Reduce`, with a bucket for each range. Its second input has the bounds.
    ReduceIntoRanges,
    /// Stores the lines of neighbouring tasks as one object.
    Concatenate,
}

/// Where the values of a stage go.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Sink {
    NextStage,
    Answer,
    Folder(ProgramOutput),
    /// JSON lines for [`Step::Concatenate`], from a stage of so many tasks.
    Lines {
        tasks: u32,
    },
}

/// One chunk of an object, for a task to read.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Piece {
    pub(crate) object: String,
    pub(crate) format: Format,
    pub(crate) offset: u64,
    pub(crate) object_bytes: u64,
    pub(crate) content: Content,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Content {
    Inline(Bytes),
    /// With the next chunk, if a line may lie across the cut. The first chunk of a compressed object has all others.
    Stored {
        chunk: ChunkRef,
        next: Vec<ChunkRef>,
    },
}

impl Step {
    /// Whether an answer of this step consists of the names of stored objects.
    pub(crate) fn gives_names(&self) -> bool {
        matches!(
            self,
            Self::Publish(_)
                | Self::Pipeline(PipelineStep { destination: Destination::Files(_) | Destination::Table(_), .. })
        )
    }

    pub(crate) fn calls_user_code(&self) -> bool {
        !matches!(
            self,
            Self::Concatenate | Self::Publish(_) | Self::Pipeline(PipelineStep { action: Action::Commit, .. })
        )
    }

    /// Whether the labels, GPUs and concurrency of the job apply to it.
    pub(crate) fn has_needs(&self) -> bool {
        self.calls_user_code() && !matches!(self, Self::Pipeline(PipelineStep { action: Action::Outline, .. }))
    }
}

impl Fragment {
    pub(crate) fn encode(&self, parts: &[Bytes]) -> Result<Bytes> {
        if parts.iter().map(Bytes::len).sum::<usize>() > PARTS_BYTES_MAX {
            let what = format!("the names and small objects of one job have at most {} MiB", PARTS_BYTES_MAX >> 20);
            return Err(Error::invalid(what, "run it over fewer objects at a time, or join small ones into larger"));
        }
        let mut bytes = Vec::from(wire::encode(self)?);
        let mut end = 0;
        for part in parts {
            end += part.len() as u32;
            bytes.extend_from_slice(&end.to_le_bytes());
        }
        parts.iter().for_each(|part| bytes.extend_from_slice(part));
        Ok(bytes.into())
    }

    /// Reads a fragment and the part of one task, which is empty in a stage without parts.
    pub(crate) fn decode(bytes: &Bytes, partition: u32) -> Result<(Self, Bytes)> {
        let (fragment, rest) = wire::decode_prefix::<Self>(bytes)?;
        if fragment.parts == 0 {
            return Ok((fragment, Bytes::new()));
        }
        let part = rest.split_at_checked(4 * fragment.parts as usize).and_then(|(ends, parts)| {
            let end_of = |at: u32| Some(u32::from_le_bytes(*ends.as_chunks().0.get(at as usize)?) as usize);
            parts.get(partition.checked_sub(1).map_or(Some(0), end_of)?..end_of(partition)?)
        });
        let part = part.ok_or_else(|| Error::BadFrame { what: format!("a plan without the task {partition}") })?;
        Ok((fragment, bytes.slice_ref(part)))
    }
}

/// The first frame of a job's answer. It names the task, so that no reader takes its values for another's.
pub(crate) fn answer_header(task: &TaskIdentity, is_stored: bool) -> Bytes {
    let content = if is_stored { "the names of the stored results" } else { "the results" };
    let text = format!("{content} of {}, a {}", task.capability(), task.signature);
    [TASK_ANSWER_MARK, text.as_bytes()].concat().into()
}
