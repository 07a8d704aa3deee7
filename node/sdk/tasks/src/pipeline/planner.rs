//! Turns the outline of a pipeline into a plan. Partition counts follow from the input, and never from the peers.

mod partitions;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_types::{Error, JobPlan, QuerySource, Result, StageId, StageInput, StagePlan, StageTraits, wire};

use self::partitions::{Partitions, empty_parts, is_partitioned_by_key, partition};
use super::destination::Destination;
use super::graph::{Origin, Outline, Partitioning, StageRole};
use super::source::{PlanContext, SourcePart};
use super::step::{Action, LARGE_ARGUMENTS_HINT, PipelineInput, PipelineStep, StageOrder};
use crate::encoding::decode;
use crate::fragment::{Fragment, Sink, Step};
use crate::plan::{ENGINE, check_folder, check_output};
use crate::request::{JobInput, RequestHead};
use crate::run::take_record;

/// The serialized size of the rows that an operator holds in memory, and the input for one partition of a shuffle.
const WORKING_BYTES: u64 = 8 << 20;

/// The limits of the scheduler and of a job's record.
const STAGES_MAX: usize = 1_000;
const TASKS_MAX: usize = 100_000;
const PLAN_BYTES_MAX: usize = 96 << 20;

const TITLE_CHARS_MAX: usize = 100;

/// The stages of a plan so far.
struct PlanWriter<'a> {
    head: &'a RequestHead,
    input: &'a PipelineInput,
    stages: Vec<StagePlan>,
}

struct Planner<'a> {
    writer: PlanWriter<'a>,
    outline: &'a Outline,
    /// For each origin of the outline.
    partitions: &'a [Partitions],
    working_bytes: u64,
    planned: BTreeMap<usize, StageId>,
}

pub(crate) async fn plan(head: RequestHead, input: PipelineInput, context: PlanContext) -> Result<JobPlan> {
    if let (Some(output), Destination::Files(_)) = (&head.output, &input.destination) {
        check_output(output, &context.planning).await?;
    }
    let outline = find_outline(&head, &input, &context).await?;
    for folder in BTreeSet::from_iter(outline.stages.iter().flat_map(|stage| &stage.diverts_to)) {
        check_diverted(folder, &head, &context).await?;
    }
    let final_statement = check_table_write(&input.destination, &outline, &context).await?;
    let working_bytes = context.peer.config.small_chunks.map_or(WORKING_BYTES, |limits| limits.target_bytes as u64);
    let working_bytes = working_bytes.min(WORKING_BYTES);
    let partitions = partition(&outline, working_bytes, &context).await?;
    let writer = PlanWriter { head: &head, input: &input, stages: Vec::new() };
    let mut planner =
        Planner { writer, outline: &outline, partitions: &partitions, working_bytes, planned: BTreeMap::new() };
    planner.add_outputs(final_statement)?;
    Ok(planner.writer.finish())
}

async fn check_diverted(folder: &str, head: &RequestHead, context: &PlanContext) -> Result<()> {
    let is_within = |output: &str| format!("{folder}/").starts_with(&format!("{}/", output.trim_end_matches('/')));
    if head.output.as_ref().is_some_and(|output| is_within(&output.folder)) {
        let what = format!("'{folder}/' is for bad records, and lies in the job's output");
        return Err(Error::invalid(what, "divert them to a folder of their own"));
    }
    check_folder(folder, &context.planning).await
}

/// Has the engine check a write before any task runs, and returns the statement that makes it.
async fn check_table_write(to: &Destination, outline: &Outline, context: &PlanContext) -> Result<Option<QuerySource>> {
    let (Destination::Table(sink), Some(columns)) = (to, &outline.columns) else { return Ok(None) };
    let check = sink.statement(columns.clone(), None)?;
    context.planning.run_statement(context.statement_index("the check of its write")?, check).await?;
    sink.statement(columns.clone(), Some(context.job()?)).map(Some)
}

/// Builds the graph here if this peer has the function in a build of the job, and otherwise in a job of one task.
async fn find_outline(head: &RequestHead, input: &PipelineInput, context: &PlanContext) -> Result<Outline> {
    let tasks = &context.peer.config.tasks;
    if tasks.build.is_admitted_by(&head.builds) && tasks.pipeline_of(&head.task).is_ok() {
        return Ok(context.peer.build_graph(&head.task, &head.scope(), input.clone()).await?.outline.clone());
    }
    let mut writer = PlanWriter { head, input, stages: Vec::new() };
    writer.push("outline", (Action::Outline, Sink::Answer, StageTraits::default()), &empty_parts(1), Vec::new())?;
    let frames = context.planning.evaluate(writer.finish()).await?;
    // The first frame is the answer's header.
    let answer = frames.get(1..).unwrap_or_default().concat();
    decode(take_record(&mut &answer[..]).ok_or_else(|| Error::bug("a peer returned no outline of a pipeline"))?)
}

fn check_task_count(tasks: usize) -> Result<()> {
    if tasks > TASKS_MAX {
        let what = format!("this pipeline needs more than the {TASKS_MAX} tasks that a job may have");
        return Err(Error::invalid(what, "request fewer partitions with Sources::partitions, or split the job"));
    }
    Ok(())
}

impl Planner<'_> {
    fn add_outputs(&mut self, final_statement: Option<QuerySource>) -> Result<()> {
        let outputs = &self.outline.outputs;
        if let ([only], Destination::Answer) = (&outputs[..], &self.writer.input.destination) {
            return self.add_stage(*only, 1, Sink::Answer, 0).map(drop);
        }
        let mut inputs = Vec::new();
        let mut first_output = 0;
        for stage in outputs {
            let id = self.add_stage(*stage, 1, Sink::NextStage, first_output)?;
            first_output += self.writer.stages[id.0 as usize].partitions;
            inputs.push(StageInput::Partitioned(id));
        }
        // A cached dataset records how it is partitioned.
        let description = wire::encode(&is_partitioned_by_key(outputs, self.outline, self.partitions))?;
        let part = SourcePart { description, chunks: Vec::new(), bytes: 0 };
        let mut traits = StageTraits::default();
        traits.final_statement = final_statement;
        self.writer.push("finish", (Action::Commit, Sink::Answer, traits), &[part], inputs).map(drop)
    }

    /// Adds a stage after the stages that it reads, unless the plan already has it.
    fn add_stage(&mut self, stage: usize, buckets: u32, sink: Sink, first_output: u32) -> Result<StageId> {
        if let Some(id) = self.planned.get(&stage) {
            return Ok(*id);
        }
        let outline = &self.outline.stages[stage];
        let origin = &self.outline.origins[outline.origin];
        let Partitions { parts, skipped_stages, scan, .. } = &self.partitions[outline.origin];
        let is_shuffled = |input: &&usize| !skipped_stages.contains(input);
        let reads_one_output = matches!(origin, Origin::Shuffle { partitioning: Partitioning::Same, .. });
        let mut inputs = Vec::new();
        for input in origin.inputs().filter(is_shuffled) {
            inputs.push(match reads_one_output {
                true => StageInput::Broadcast(self.add_stage(*input, 1, Sink::NextStage, 0)?),
                false => StageInput::Partitioned(self.add_stage(*input, parts.len() as u32, Sink::NextStage, 0)?),
            });
        }
        // A sort of one partition needs no sample.
        if let Some(splitters) = outline.splitters.filter(|_| buckets > 1) {
            inputs.push(StageInput::Broadcast(self.add_stage(splitters, 1, Sink::NextStage, 0)?));
        }
        let order = StageOrder {
            stage,
            fingerprint: self.outline.fingerprint,
            sides: origin.sides().iter().map(|side| side.iter().filter(is_shuffled).count()).collect(),
            reads_one_output,
            first_output,
            working_bytes: self.working_bytes,
            scan: scan.clone(),
        };
        let counts =
            !self.outline.counters.is_empty() || self.outline.stages.iter().any(|it| !it.diverts_to.is_empty());
        let mut traits = StageTraits::default();
        traits.has_counters = counts && outline.role != StageRole::Sample;
        traits.rows_wanted = if let StageRole::FirstRows(rows) = outline.role { Some(rows) } else { None };
        let title = format!("{}: {}", self.outline.callers[stage], outline.title);
        let id = self.writer.push(&title, (Action::Run(order), sink, traits), parts, inputs)?;
        self.writer.stages[id.0 as usize].buckets = buckets;
        self.planned.insert(stage, id);
        Ok(id)
    }
}

impl PlanWriter<'_> {
    fn push(
        &mut self,
        title: &str,
        (action, sink, traits): (Action, Sink, StageTraits),
        parts: &[SourcePart],
        inputs: Vec<StageInput>,
    ) -> Result<StageId> {
        let descriptions = parts.iter().map(|part| &part.description);
        let contents: Vec<Bytes> = descriptions.chain([&self.input.arguments]).cloned().collect();
        let fragment = Fragment {
            task: self.head.task.clone(),
            step: Step::Pipeline(PipelineStep { destination: self.input.destination.clone(), action }),
            sink,
            traits,
            scope: self.head.scope(),
            parts: contents.len() as u32,
        };
        let reads_chunks = parts.iter().any(|part| !part.chunks.is_empty());
        self.stages.push(StagePlan {
            title: title.chars().take(TITLE_CHARS_MAX).collect(),
            fragment: fragment.encode(&contents)?,
            partitions: parts.len() as u32,
            buckets: 1,
            inputs,
            chunks: if reads_chunks { parts.iter().map(|part| part.chunks.clone()).collect() } else { Vec::new() },
        });
        self.check_limits()?;
        Ok(StageId(self.stages.len() as u32 - 1))
    }

    fn check_limits(&self) -> Result<()> {
        if self.stages.len() > STAGES_MAX {
            let what = format!("this pipeline needs more than the {STAGES_MAX} stages that a job may have");
            return Err(Error::invalid(what, "run one job for each round of a loop, and connect them by Mesh::cache"));
        }
        if self.stages.iter().map(|stage| stage.fragment.len()).sum::<usize>() > PLAN_BYTES_MAX {
            let limit = PLAN_BYTES_MAX >> 20;
            let what = format!("the arguments and file lists of this pipeline's stages exceed {limit} MiB together");
            return Err(Error::invalid(what, LARGE_ARGUMENTS_HINT));
        }
        check_task_count(self.stages.iter().map(|stage| stage.partitions as usize).sum())
    }

    fn finish(self) -> JobPlan {
        let title = self.head.title(&JobInput::Pipeline(self.input.clone()));
        JobPlan { title, stages: self.stages, engine: ENGINE.into() }
    }
}
