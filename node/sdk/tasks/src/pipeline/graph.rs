//! The stages of a pipeline, without the types of their rows.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::Location;
use std::rc::Rc;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_columns::Column;
use shoal_types::{Result, wire};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::context::TaskContext;
use super::dataset::Dataset;
use super::destination::Destination;
use super::shuffle::hash_probe;
use super::source::{SourceSpec, Sources};
use crate::body::{call_user, catch_panic};
use crate::compute::Finished;
use crate::encoding::decode;
use crate::{Outcome, Value};

/// Builds the graph of a pipeline from its serialized arguments. It runs the user's code.
pub(crate) type BuildGraph = dyn Fn(&[u8], Destination) -> Result<Graph> + Send + Sync;

type RunTask = dyn Fn(&Rc<TaskContext>) -> Result<Finished> + Send + Sync;

/// A pipeline as one peer has built it for one job.
#[derive(Default)]
pub(crate) struct Graph {
    pub(crate) outline: Outline,
    /// In the order of the outline's stages.
    pub(crate) stages: Vec<Arc<Stage>>,
}

/// Fused operators from a source or a shuffle up to the next shuffle or the destination.
pub(crate) struct Stage {
    pub(super) origin: Arc<Origin<Arc<Stage>>>,
    pub(super) title: String,
    /// Where the user's code calls its source or its shuffle.
    pub(super) caller: &'static Location<'static>,
    /// The length of the longest chain of operators that ends here.
    pub(super) depth: usize,
    /// Whether its operators leave the keys of pairs as they are.
    pub(super) keeps_keys: bool,
    /// The stage that computes the partition boundaries, if this one feeds a sort.
    pub(super) splitters: Option<Arc<Stage>>,
    pub(super) diverts_to: BTreeSet<String>,
    pub(super) role: StageRole,
    pub(crate) run: Box<RunTask>,
}

/// What the reader of a stage does with its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StageRole {
    Complete,
    /// It takes only so many, from the first tasks.
    FirstRows(u64),
    /// Another stage runs the same operators, so this one neither counts nor diverts.
    Sample,
}

/// What a stage reads. `S` refers to another stage.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Origin<S> {
    Source {
        spec: SourceSpec,
        partitions: Option<u32>,
    },
    /// A join has two sides. A side has several stages after a union.
    Shuffle {
        sides: Vec<Vec<S>>,
        partitioning: Partitioning,
    },
}

/// How many partitions a shuffle has.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Partitioning {
    BySize,
    /// By the hash of each pair's key. The count follows from the size, or from an input that is so partitioned.
    ByKey,
    Exactly(u32),
    /// One partition, which gets a few rows from each task.
    Summary,
    /// A partition for each task of the first side, which reads that task's output and all of any other side.
    Same,
}

/// A graph without its closures. Every item refers only to earlier ones, by their positions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Outline {
    pub(super) origins: Vec<Origin<usize>>,
    pub(crate) stages: Vec<StageOutline>,
    /// The stages that write to the destination.
    pub(super) outputs: Vec<usize>,
    pub(crate) counters: Vec<String>,
    /// The columns of the rows, if they go to a table.
    pub(super) columns: Option<Column>,
    /// The file and the line of each stage. They may differ between builds, so the fingerprint leaves them out.
    pub(super) callers: Vec<String>,
    /// All peers of a job must arrive at the same value.
    pub(crate) fingerprint: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StageOutline {
    pub(crate) origin: usize,
    pub(crate) title: String,
    pub(super) keeps_keys: bool,
    pub(super) splitters: Option<usize>,
    pub(crate) diverts_to: BTreeSet<String>,
    pub(crate) role: StageRole,
}

/// Numbers stages and origins in depth-first order, each once.
#[derive(Default)]
struct Numbering {
    graph: Graph,
    by_address: BTreeMap<usize, usize>,
}

/// Erases the types of a pipeline's function.
pub(crate) fn builder_of<A: Value, T: Value, R: Outcome<Dataset<T>> + 'static>(
    name: String,
    function: impl Fn(&Sources, A) -> R + Send + Sync + 'static,
) -> Arc<BuildGraph> {
    Arc::new(move |arguments, destination| {
        let arguments = decode(arguments)?;
        let sources = Sources::new();
        let build = || function(&sources, arguments).into_value();
        let dataset = call_user(&name, &"while building its datasets", build)?;
        let (counters, columns) = (sources.counters.lock().clone(), destination.columns::<T>()?);
        Graph::new(dataset.into_stages(move |rows, task| destination.write(rows, task)), counters, columns)
    })
}

impl Graph {
    fn new(outputs: Vec<Stage>, counters: Vec<String>, columns: Option<Column>) -> Result<Self> {
        let mut numbering = Numbering::default();
        let outputs = outputs.into_iter().map(|stage| numbering.add_stage(&Arc::new(stage))).collect();
        let mut graph = numbering.graph;
        (graph.outline.outputs, graph.outline.counters, graph.outline.columns) = (outputs, counters, columns);
        graph.outline.fingerprint = xxh3_64_with_seed(&wire::encode(&graph.outline)?, hash_probe());
        let file = |caller: &Location<'static>| caller.file().rsplit(['/', '\\']).next().unwrap_or_default().to_owned();
        graph.outline.callers =
            graph.stages.iter().map(|it| format!("{}:{}", file(it.caller), it.caller.line())).collect();
        Ok(graph)
    }
}

impl Drop for Graph {
    fn drop(&mut self) {
        // The peer drops the graph when the job ends, and must survive the destructors of captured values.
        _ = catch_panic(|| self.stages.clear());
    }
}

impl<S> Origin<S> {
    pub(super) fn inputs(&self) -> impl Iterator<Item = &S> {
        self.sides().iter().flatten()
    }

    pub(super) fn sides(&self) -> &[Vec<S>] {
        match self {
            Self::Source { .. } => &[],
            Self::Shuffle { sides, .. } => sides,
        }
    }
}

impl Numbering {
    fn add_stage(&mut self, stage: &Arc<Stage>) -> usize {
        let address = Arc::as_ptr(stage).addr();
        if let Some(known) = self.by_address.get(&address) {
            return *known;
        }
        let origin = self.add_origin(&stage.origin);
        let splitters = stage.splitters.as_ref().map(|splitters| self.add_stage(splitters));
        let position = self.graph.stages.len();
        let outline = StageOutline {
            origin,
            title: stage.title.clone(),
            keeps_keys: stage.keeps_keys,
            splitters,
            diverts_to: stage.diverts_to.clone(),
            role: stage.role,
        };
        self.graph.outline.stages.push(outline);
        self.graph.stages.push(stage.clone());
        self.by_address.insert(address, position);
        position
    }

    fn add_origin(&mut self, origin: &Arc<Origin<Arc<Stage>>>) -> usize {
        let address = Arc::as_ptr(origin).addr();
        if let Some(known) = self.by_address.get(&address) {
            return *known;
        }
        let outline = match &**origin {
            Origin::Source { spec, partitions } => Origin::Source { spec: spec.clone(), partitions: *partitions },
            Origin::Shuffle { sides, partitioning } => {
                let sides = sides.iter().map(|side| side.iter().map(|stage| self.add_stage(stage)).collect());
                Origin::Shuffle { sides: sides.collect(), partitioning: *partitioning }
            }
        };
        let position = self.graph.outline.origins.len();
        self.graph.outline.origins.push(outline);
        self.by_address.insert(address, position);
        position
    }
}
