//! Finds what a coordinator must know of each stage.

use std::collections::BTreeSet;

use datafusion::physical_plan::ExecutionPlan;
use shoal_database::DatabaseScanExec;
use shoal_exec::programs::{PipeExec, ProgramExec, ProgramWork};
use shoal_tables::scan::RecordScanExec;
use shoal_types::{ProgramNeeds, StageTraits};

use crate::planner::Sink;

/// The traits of a stage that was cut from a plan.
pub(super) fn of_stage(plan: &dyn ExecutionPlan) -> StageTraits {
    let (mut traits, mut nodes) = (StageTraits::default(), vec![plan]);
    (traits.is_verifiable, traits.is_streamable) = (true, true);
    while let Some(node) = nodes.pop() {
        traits.is_verifiable &= !Sink::is_writer(node);
        // A later row may refute an inferred type, and a database may lose its snapshot.
        traits.is_streamable &=
            !(node.is::<RecordScanExec>() || node.is::<DatabaseScanExec>() || Sink::is_writer(node));
        if let Some(exec) = node.downcast_ref::<PipeExec>() {
            traits.programs.insert(exec.pipe.needs.clone());
        } else if node.downcast_ref::<ProgramExec>().is_some_and(|exec| matches!(*exec.work, ProgramWork::Program(_))) {
            traits.programs.insert(ProgramNeeds::default());
        }
        nodes.extend(node.children().into_iter().map(|child| child.as_ref()));
    }
    traits
}

/// The traits of a query that runs in one task, given the needs of its pipes.
pub(crate) fn of_single_task(sink: &Sink, pipes: BTreeSet<ProgramNeeds>) -> StageTraits {
    let mut traits = StageTraits::default();
    traits.programs = pipes;
    traits.is_verifiable = !sink.writes();
    traits.programs.extend(matches!(sink, Sink::Programs(_)).then(ProgramNeeds::default));
    traits
}
