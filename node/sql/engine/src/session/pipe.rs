//! The logical node that sends rows through a program, and its planning.

use std::cmp::Ordering;
use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, DFSchemaRef, Result as DfResult, internal_err};
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNode, UserDefinedLogicalNodeCore};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, ExtensionPlanner, PhysicalPlanner};
use shoal_arrow::async_method;
use shoal_arrow::walk::WalkPlan;
use shoal_exec::operators::ClearEquivalencesExec;
use shoal_exec::programs::{Pipe, PipeExec, PipeMode};
use shoal_optimizer::{CompareFloats, with_explicit_window_calls};
use shoal_types::ProgramNeeds;

use crate::operators::arrange::{ArrangeExec, ArrangeNode};
use crate::operators::long_chains::{ClearEquivalencesNode, split_long_chains};

/// Returns a plan that sends the rows of `input` through a program, which answers with the columns `answer`.
///
/// Its query must say so: see [`ParsedQuery::calls_programs`](crate::ParsedQuery::calls_programs).
pub fn pipe_through(input: LogicalPlan, pipe: Pipe, answer: SchemaRef) -> DfResult<LogicalPlan> {
    Ok(LogicalPlan::Extension(Extension { node: Arc::new(PipeNode::try_new(input, Arc::new(pipe), answer)?) }))
}

/// The needs of the programs through which a plan sends rows; empty if there are none.
pub(crate) fn needs_of_pipes(plan: &LogicalPlan) -> DfResult<BTreeSet<ProgramNeeds>> {
    let mut needs = BTreeSet::new();
    plan.dyn_apply_with_subqueries(|node| {
        if let LogicalPlan::Extension(Extension { node }) = node {
            needs.extend(node.as_any().downcast_ref::<PipeNode>().map(|node| node.pipe.needs.clone()));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(needs)
}

/// DataFusion's physical planner, for plans whose floats compare as SQL's and that may have pipes.
#[derive(Debug)]
pub(crate) struct PipePlanner;

impl QueryPlanner for PipePlanner {
    async_method! {
        fn create_physical_plan<'a, 'b>(
            self: &PipePlanner,
            plan: &'a LogicalPlan,
            session: &'b dyn Session,
        ) -> DfResult<Arc<dyn ExecutionPlan>> = PipePlanner::plan_query
    }
}

impl PipePlanner {
    async fn plan_query(&self, plan: &LogicalPlan, session: &dyn Session) -> DfResult<Arc<dyn ExecutionPlan>> {
        let planner = DefaultPhysicalPlanner::with_extension_planners(vec![Arc::new(Self)]);
        let plan = split_long_chains(with_explicit_window_calls(CompareFloats::rewrite(plan)?)?)?;
        let plan = shoal_optimizer::with_size_limits(plan, crate::session::functions())?;
        planner.create_physical_plan(&plan, session).await
    }

    async fn plan_node(
        &self,
        _: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        _: &dyn Session,
        _: &PhysicalPlanningContext,
    ) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
        if let (true, [input]) = (node.as_any().is::<ClearEquivalencesNode>(), inputs) {
            return Ok(Some(Arc::new(ClearEquivalencesExec::new(Arc::clone(input)))));
        }
        if let (Some(ArrangeNode { arrangement, .. }), [input]) = (node.as_any().downcast_ref(), inputs) {
            return Ok(Some(ArrangeExec::over(Arc::clone(input), arrangement.clone())));
        }
        let (Some(PipeNode { pipe, answer, .. }), [input]) = (node.as_any().downcast_ref(), inputs) else {
            return Ok(None);
        };
        Ok(Some(Arc::new(PipeExec::try_new(Arc::clone(pipe), Arc::clone(answer), Arc::clone(input), None)?)))
    }
}

impl ExtensionPlanner for PipePlanner {
    async_method! {
        fn plan_extension<'a, 'b, 'c, 'd, 'e, 'f, 'g>(
            self: &PipePlanner,
            planner: &'a dyn PhysicalPlanner,
            node: &'b dyn UserDefinedLogicalNode,
            logical_inputs: &'c [&'d LogicalPlan],
            inputs: &'e [Arc<dyn ExecutionPlan>],
            session: &'f dyn Session,
            context: &'g PhysicalPlanningContext,
        ) -> DfResult<Option<Arc<dyn ExecutionPlan>>> = PipePlanner::plan_node
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PipeNode {
    input: LogicalPlan,
    pipe: Arc<Pipe>,
    answer: SchemaRef,
    schema: DFSchemaRef,
}

impl PipeNode {
    fn try_new(input: LogicalPlan, pipe: Arc<Pipe>, answer: SchemaRef) -> DfResult<Self> {
        let added = DFSchema::try_from(Arc::clone(&answer))?;
        let schema = if pipe.mode == PipeMode::Columns { input.schema().join(&added)? } else { added };
        Ok(Self { input, pipe, answer, schema: Arc::new(schema) })
    }
}

impl PartialOrd for PipeNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let order = (&self.pipe, &self.input).partial_cmp(&(&other.pipe, &other.input));
        order.filter(|order| order.is_ne() || self == other)
    }
}

impl UserDefinedLogicalNodeCore for PipeNode {
    fn name(&self) -> &str {
        "Pipe"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.answer.fields().iter().map(|field| field.name().clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pipe: {}, over {}", self.pipe.title, self.pipe.sent.join(", "))
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> DfResult<Self> {
        match inputs.pop() {
            Some(input) => Self::try_new(input, Arc::clone(&self.pipe), Arc::clone(&self.answer)),
            None => internal_err!("a pipe has one input"),
        }
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        let is_passed = |at| self.pipe.mode == PipeMode::Columns && outputs.contains(&at);
        let fields = self.input.schema().fields().iter().enumerate();
        let needed = fields.filter(|(at, field)| is_passed(*at) || self.pipe.sent.contains(field.name()));
        Some(vec![needed.map(|(at, _)| at).collect()])
    }

    fn supports_limit_pushdown(&self) -> bool {
        self.pipe.mode == PipeMode::Columns
    }
}
