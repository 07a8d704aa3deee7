//! Removes the false functional dependencies that DataFusion derives for aggregates.
//!
//! ```text
//! Aggregate: group by customer, month      before: customer → all columns, and it is unique
//!   Join                                   after:  (customer, month) → all columns, and it is unique
//!     Aggregate: group by customer
//!     orders
//! ```
//!
//! DataFusion takes any determinant of the input that is among the group keys for a key of the output. That is false
//! once a join or `unnest` has repeated its values. The SQL planner and four optimizer rules trust these keys, and each
//! rebuilt aggregate derives them again. So they are corrected for each table in a `FROM`, and before each such rule.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{
    DFSchemaRef, Dependency, FunctionalDependence, FunctionalDependencies, NullEquality, Result as DfResult,
};
use datafusion::logical_expr::planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning};
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, passthrough_field_index};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use datafusion::sql::sqlparser::ast::TableFactor;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::walk::WalkPlan;

const REPLACE_DISTINCT: &str = "replace_distinct_aggregate";

/// The rules of DataFusion that read functional dependencies.
const CONSUMERS: [&str; 4] = [REPLACE_DISTINCT, "eliminate_join", "eliminate_duplicated_expr", "optimize_projections"];

thread_local! {
    /// Set while a relation is handed back to DataFusion, which first offers it to this planner again.
    static IS_DELEGATING: Cell<bool> = const { Cell::new(false) };
}

/// Corrects the functional dependencies of a plan, as an optimizer rule and as a planner of relations.
#[derive(Debug)]
pub struct CorrectDependencies;

impl CorrectDependencies {
    /// Inserts the rule before each rule that reads functional dependencies.
    pub fn insert(rules: &mut Vec<Arc<dyn OptimizerRule + Send + Sync>>) {
        for at in (0..rules.len()).rev() {
            if rules[at].name() == REPLACE_DISTINCT {
                rules[at] = Arc::new(ReplaceDistinct(Arc::clone(&rules[at])));
            }
            if CONSUMERS.contains(&rules[at].name()) {
                rules.insert(at, Arc::new(Self));
            }
        }
    }
}

impl OptimizerRule for CorrectDependencies {
    fn name(&self) -> &str {
        "correct_dependencies"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        correct(plan)
    }
}

/// DataFusion's rule, which reads the dependencies of the aggregates that it has just made further down.
#[derive(Debug)]
struct ReplaceDistinct(Arc<dyn OptimizerRule + Send + Sync>);

impl OptimizerRule for ReplaceDistinct {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        match plan {
            LogicalPlan::Distinct(_) => correct(plan)?.transform_data(|plan| self.0.rewrite(plan, config)),
            other => self.0.rewrite(other, config),
        }
    }
}

impl RelationPlanner for CorrectDependencies {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> DfResult<RelationPlanning> {
        if IS_DELEGATING.replace(false) {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        check_cancelled()?;
        IS_DELEGATING.set(true);
        let plan = context.plan(relation);
        IS_DELEGATING.set(false);
        let plan = plan?;
        check_cancelled()?;
        let plan = if plan.schema().functional_dependencies().is_empty() { plan } else { correct(plan)?.data };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, None))))
    }
}

/// Whether the relation that planners are offered is on its way to DataFusion's own.
pub(crate) fn is_delegating() -> bool {
    IS_DELEGATING.get()
}

fn correct(plan: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    let found = plan.dyn_apply_with_subqueries(|node| match node {
        LogicalPlan::Aggregate(aggregate) if true_dependencies(aggregate).is_some() => Ok(TreeNodeRecursion::Stop),
        _ => Ok(TreeNodeRecursion::Continue),
    })?;
    if found != TreeNodeRecursion::Stop {
        return Ok(Transformed::no(plan));
    }
    plan.dyn_transform_up_with_subqueries(|mut node| {
        let dependencies = match &node {
            LogicalPlan::Aggregate(aggregate) => true_dependencies(aggregate),
            // The other nodes derive theirs correctly from those of their inputs.
            _ if node.schema().functional_dependencies().is_empty() => None,
            _ => Some(match node.clone().recompute_schema() {
                Ok(fresh) => fresh.schema().functional_dependencies().clone(),
                Err(_) => FunctionalDependencies::empty(),
            }),
        };
        let Some((schema, dependencies)) = own_schema(&mut node).zip(dependencies) else {
            return Ok(Transformed::no(node));
        };
        let fits = dependencies.is_valid(schema.fields().len());
        let dependencies = if fits { dependencies } else { FunctionalDependencies::empty() };
        *schema = Arc::new(schema.as_ref().clone().with_functional_dependencies(dependencies)?);
        Ok(Transformed::yes(node))
    })
}

/// Returns what holds for the output of an aggregate, if its schema claims more.
fn true_dependencies(aggregate: &Aggregate) -> Option<FunctionalDependencies> {
    // A key that is repeated in `GROUP BY` has only one column in the schema.
    let group_keys = grouping_set_to_exprlist(&aggregate.group_expr).ok()?;
    let keys = group_keys.len();
    let all_columns = Vec::from_iter(0..aggregate.schema.fields().len());
    let mut dependencies = aggregate.schema.functional_dependencies().to_vec();
    let mut is_corrected = false;
    for dependency in dependencies.iter_mut().filter(|it| it.source_indices.len() < keys) {
        let determined = determined_keys(aggregate, &group_keys, dependency);
        let is_false = dependency.mode == Dependency::Single
            || dependency.target_indices.iter().any(|target| !determined.contains(target));
        if determined.len() < keys && is_false {
            (dependency.target_indices, dependency.mode) = (determined, Dependency::Multi);
            is_corrected = true;
        }
    }
    if !is_corrected {
        return None;
    }
    let is_nullable = aggregate.schema.fields()[..keys].iter().any(|field| field.is_nullable());
    let whole_key = FunctionalDependence::new((0..keys).collect(), all_columns, is_nullable);
    dependencies.retain(|dependency| dependency.source_indices.len() < keys);
    dependencies.push(whole_key.with_mode(Dependency::Single).with_null_equality(NullEquality::NullEqualsNull));
    Some(FunctionalDependencies::new(dependencies))
}

/// Returns the positions of the group keys that the sources of a dependency determine in the aggregate's input.
fn determined_keys(aggregate: &Aggregate, keys: &[&Expr], dependency: &FunctionalDependence) -> Vec<usize> {
    let input = aggregate.input.schema();
    let sources = dependency.source_indices.iter().filter_map(|at| keys.get(*at));
    let mut known: BTreeSet<usize> = sources.filter_map(|key| passthrough_field_index(key, input)).collect();
    let valid = || input.functional_dependencies().iter().filter(|it| it.is_valid_across_nulls(input));
    loop {
        let before = known.len();
        for FunctionalDependence { source_indices, target_indices, .. } in valid() {
            if source_indices.iter().all(|source| known.contains(source)) {
                known.extend(target_indices);
            }
        }
        if known.len() == before {
            break;
        }
    }
    let is_determined = |key: &Expr| {
        let mut columns = key.column_refs().into_iter().map(|column| input.maybe_index_of_column(column));
        !key.is_volatile() && columns.all(|at| at.is_some_and(|at| known.contains(&at)))
    };
    keys.iter().enumerate().filter(|(_, key)| is_determined(key)).map(|(at, _)| at).collect()
}

/// Returns the schema of a node that derives functional dependencies from its inputs, and does not share theirs.
fn own_schema(node: &mut LogicalPlan) -> Option<&mut DFSchemaRef> {
    match node {
        LogicalPlan::Aggregate(aggregate) => Some(&mut aggregate.schema),
        LogicalPlan::Join(join) => Some(&mut join.schema),
        LogicalPlan::Projection(projection) => Some(&mut projection.schema),
        LogicalPlan::SubqueryAlias(alias) => Some(&mut alias.schema),
        LogicalPlan::Unnest(unnest) => Some(&mut unnest.schema),
        LogicalPlan::Window(window) => Some(&mut window.schema),
        _ => None,
    }
}
