//! One attempt at a task of a pipeline.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use shoal_types::{Error, ProgramReport, Result};

use super::Attempt;
use crate::compute::{Finished, Shared};
use crate::fragment::TaskScope;
use crate::pipeline::context::{TaskContext, TaskState};
use crate::pipeline::counters::count_during;
use crate::pipeline::graph::{Graph, StageRole};
use crate::pipeline::step::{Action, PipelineInput, StageOrder};
use crate::run::Run;
use crate::task::TaskIdentity;

impl Shared {
    /// Calls the function of a pipeline on a thread.
    pub(crate) async fn build_graph(
        &self,
        task: &TaskIdentity,
        scope: &TaskScope,
        input: PipelineInput,
    ) -> Result<Graph> {
        let build = self.config.tasks.pipeline_of(task)?;
        self.run_on_thread(task, scope, move || build(&input.arguments, input.destination)).await
    }
}

impl Attempt {
    pub(super) async fn run_pipeline(
        &mut self,
        task: &TaskIdentity,
        input: PipelineInput,
        action: Action,
        part: Bytes,
    ) -> Result<Finished> {
        match action {
            Action::Outline => self.output_of(vec![self.graph(task, input).await?.outline.clone()]).await,
            Action::Run(order) => {
                let graph = self.graph(task, input).await?;
                self.run_stage(task, graph, order, part).await
            }
            Action::Commit => {
                let outputs = self.fetch_runs(&self.shared.new_store()).await?;
                let context = self.context(task, &StageOrder::default(), part);
                context.set_place("while committing its output".into());
                self.run_in_context(task, context, move |context| input.destination.commit(outputs, context)).await
            }
        }
    }

    /// The job's graph. The first of its tasks on this peer builds it.
    async fn graph(&self, task: &TaskIdentity, input: PipelineInput) -> Result<Arc<Graph>> {
        let slot = self.shared.outputs.graph_of(self.spec.output.task.job, &self.store)?;
        let mut slot = slot.lock().await;
        if let Some(graph) = &*slot {
            return Ok(graph.clone());
        }
        let graph = self.shared.build_graph(task, &self.scope, input).await?;
        Ok(slot.insert(Arc::new(graph)).clone())
    }

    async fn run_stage(
        &mut self,
        task: &TaskIdentity,
        graph: Arc<Graph>,
        order: StageOrder,
        part: Bytes,
    ) -> Result<Finished> {
        let is_planned = graph.outline.fingerprint == order.fingerprint;
        let outline = graph.outline.stages.get(order.stage).filter(|_| is_planned).ok_or_else(|| other_graph(task))?;
        let partition = self.spec.output.task.partition;
        let mut context = self.context(task, &order, part);
        context.set_place(format!("in partition {partition} of the stage '{}'", outline.title));
        let mut next_input = 0;
        for count in order.sides {
            let mut pins = self.pins(next_input..next_input + count)?;
            if order.reads_one_output && next_input == 0 {
                pins = vec![*pins.get(partition as usize).ok_or_else(|| Error::bug("a task lacks its input"))?];
            }
            let runs =
                self.fetch_pins(pins, if order.reads_one_output { 0 } else { partition }, &context.scratch).await?;
            context.sides.get_mut().push(runs);
            next_input += count;
        }
        let splitters = self.fetch_inputs(next_input..self.spec.inputs.len(), 0, &context.scratch).await?;
        context.splitters = splitters.into_iter().collect();
        self.run_in_context(task, context, move |context| run_and_report(&graph, order.stage, context)).await
    }

    fn context(&self, task: &TaskIdentity, order: &StageOrder, part: Bytes) -> TaskContext {
        let id = self.spec.output.task;
        TaskContext {
            peer: self.shared.clone(),
            io: self.io.clone(),
            id,
            name: task.name.clone(),
            part,
            scan: order.scan.clone(),
            output_index: order.first_output + id.partition,
            scratch: self.shared.new_store(),
            store: self.store.clone(),
            buckets: self.spec.buckets,
            working_bytes: order.working_bytes,
            sides: Cell::default(),
            splitters: Run::default(),
            state: TaskState::default(),
        }
    }

    async fn run_in_context(
        &mut self,
        task: &TaskIdentity,
        context: TaskContext,
        work: impl FnOnce(&Rc<TaskContext>) -> Result<Finished> + Send + 'static,
    ) -> Result<Finished> {
        let run = move || {
            let context = Rc::new(context);
            let finished = context.run(|| work(&context))?;
            Ok((finished, context.state.scanned_local_bytes.get(), context.state.scanned_remote_bytes.get()))
        };
        let (finished, local_bytes, remote_bytes) = self.shared.run_on_thread(task, &self.scope, run).await?;
        self.traffic.scanned_local_bytes += local_bytes;
        self.traffic.scanned_remote_bytes += remote_bytes;
        Ok(finished)
    }
}

/// Runs a task. If it succeeds, its bad records are published and its counts are reported.
fn run_and_report(graph: &Graph, stage: usize, task: &Rc<TaskContext>) -> Result<Finished> {
    let (outline, names) = (&graph.outline.stages[stage], &graph.outline.counters);
    let (finished, counts) = count_during(names.len(), || task.run(|| (graph.stages[stage].run)(task)));
    let finished = finished?;
    if outline.role != StageRole::Sample {
        let none = outline.diverts_to.iter().map(|folder| (folder.clone(), 0));
        let diverted = none.chain(task.publish_diverted(outline.origin)?);
        let diverted = diverted.map(|(folder, records)| (format!("diverted to {folder}/"), records));
        let mut report = ProgramReport::default();
        for (name, count) in names.iter().cloned().zip(counts).chain(diverted) {
            report.count(ProgramReport::PIPELINE, &name, i64::try_from(count).unwrap_or(i64::MAX));
        }
        task.io.report_programs(ProgramReport::PIPELINE, report);
    }
    Ok(finished)
}

fn other_graph(task: &TaskIdentity) -> Error {
    Error::invalid(
        format!("the pipeline '{}' built different datasets from the same arguments", task.name),
        "every peer calls its function, so pass the time, the environment and random values as arguments; \
         builds that share a job need the same source code and compiler",
    )
}
