//! The stages of a large join as the engine cuts them, and the work of their tasks.

use bytes::Bytes;
use shoal_types::{JobPlan, StageId, StageInput, StagePlan};

use super::LargeJoin;
use super::machine::Work;

/// As in the engine: a task for so many bytes of the tables, and the most tasks of a stage.
const TASK_BYTES: u64 = 64 << 20;
const TASKS_MAX: u64 = 4_096;

/// The sizes of the tables' files and chunks, and the copies of a chunk.
const FILE_BYTES: u64 = 1 << 30;
const CHUNK_BYTES: u64 = 16 << 20;
const REPLICAS: f64 = 3.0;

/// What a fragment needs for its operators, and to name a file and a chunk.
const FRAGMENT_BYTES: u64 = 2_000;
const FRAGMENT_BYTES_PER_FILE: u64 = 400;
const FRAGMENT_BYTES_PER_CHUNK: u64 = 40;

pub(super) struct JoinPlan {
    pub(super) job: JobPlan,
    pub(super) files: u64,
    /// For each stage: the work of one task, and the length of its fragment.
    pub(super) costs: Vec<(Work, usize)>,
}

pub(super) fn plan(join: &LargeJoin) -> JoinPlan {
    let tasks_for = |bytes: u64| (bytes / TASK_BYTES).clamp(1, TASKS_MAX) as u32;
    let (partitions, peers) = (tasks_for(join.bytes), f64::from(join.peers));
    let stage = |title: &str, partitions, buckets, inputs| StagePlan {
        title: title.into(),
        fragment: Bytes::new(),
        partitions,
        buckets,
        inputs,
        chunks: Vec::new(),
    };
    let scan = |title, bytes: u64| {
        let each = bytes as f64 / f64::from(tasks_for(bytes));
        // The chunks of a task lie all over the mesh. Its output is spilled.
        let network = each * (1.0 - REPLICAS / peers).max(0.0);
        let work = Work { seconds: each / join.scan, network, disk: each * (1.0 + join.shuffled) };
        let names = bytes / FILE_BYTES * FRAGMENT_BYTES_PER_FILE + bytes / CHUNK_BYTES * FRAGMENT_BYTES_PER_CHUNK;
        (stage(title, tasks_for(bytes), partitions, vec![]), (work, (FRAGMENT_BYTES + names) as usize))
    };
    let each = join.bytes as f64 / f64::from(partitions);
    let shuffled = each * join.shuffled;
    // The buckets are read, then written and read again in parts that fit into memory.
    let joining = Work { seconds: each / join.join, network: shuffled * (1.0 - 1.0 / peers), disk: shuffled * 3.0 };
    let sides = vec![StageInput::Partitioned(StageId(0)), StageInput::Partitioned(StageId(1))];
    let sums = vec![StageInput::Partitioned(StageId(2))];
    let (stages, costs) = [
        scan("scan the small table", join.bytes / 5),
        scan("scan the large table", join.bytes - join.bytes / 5),
        (stage("join, aggregate", partitions, 1, sides), (joining, FRAGMENT_BYTES as usize)),
        (stage("answer", 1, 1, sums), (Work::default(), FRAGMENT_BYTES as usize)),
    ]
    .into_iter()
    .unzip();
    let job = JobPlan { title: "a large join".into(), stages, engine: String::new() };
    JoinPlan { job, files: join.bytes.div_ceil(FILE_BYTES), costs }
}
