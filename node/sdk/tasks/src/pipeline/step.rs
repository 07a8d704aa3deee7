//! What requests and plans say about a pipeline. Job records store these types.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use super::destination::Destination;
use crate::encoding::CheckedEncoder;
use crate::request::JobInput;
use crate::{Input, Pipeline, Value};

/// The largest arguments of a job. Each stage sends them to each of its peers.
const ARGUMENTS_BYTES_MAX: usize = 32 << 20;

pub(super) const LARGE_ARGUMENTS_HINT: &str =
    "pass a large value through Mesh::broadcast, and a large collection through Mesh::cache_values";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PipelineInput {
    pub(crate) arguments: Bytes,
    pub(crate) destination: Destination,
}

/// A stage of a plan. The arguments are the last part of its fragment, so that no task copies them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PipelineStep {
    pub(crate) destination: Destination,
    pub(crate) action: Action,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    /// Returns the outline to a coordinator that lacks the pipeline's function.
    Outline,
    Run(StageOrder),
    /// Commits the outputs of the input stages to the destination.
    Commit,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StageOrder {
    /// The stage's position in the outline that has this `fingerprint`.
    pub(crate) stage: usize,
    pub(crate) fingerprint: u64,
    /// The number of input stages on each side of the shuffle. One further input holds the splitters of a sort.
    pub(crate) sides: Vec<usize>,
    /// Whether a task reads one whole output of the first side, instead of a bucket of each.
    pub(crate) reads_one_output: bool,
    /// The output index of the stage's first task.
    pub(crate) first_output: u32,
    pub(crate) working_bytes: u64,
    /// The engine's fragment, if the stage scans a query in place.
    pub(crate) scan: Option<Bytes>,
}

impl<A: Value, T> Input<Pipeline<A, T>> for A {
    fn into_job_input(self) -> Result<JobInput> {
        let mut arguments = Vec::new();
        CheckedEncoder::default().encode(&self, &mut arguments)?;
        if arguments.len() > ARGUMENTS_BYTES_MAX {
            let what = format!("the arguments of a pipeline are limited to {} MiB", ARGUMENTS_BYTES_MAX >> 20);
            return Err(Error::invalid(what, LARGE_ARGUMENTS_HINT));
        }
        Ok(JobInput::Pipeline(PipelineInput { arguments: arguments.into(), destination: Destination::Answer }))
    }
}
