//! Checks that a plan is unchanged after encoding and decoding.

use std::sync::Arc;

use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, displayable};

/// Describes the first difference between two plans, if there is one.
pub(super) fn find_difference(one: &Arc<dyn ExecutionPlan>, other: &Arc<dyn ExecutionPlan>) -> Option<String> {
    let [one_lines, other_lines] = [one, other].map(|plan| {
        let mut lines = Vec::new();
        describe(plan, 0, &mut lines);
        lines
    });
    let different = one_lines.iter().zip(&other_lines).find(|(one, other)| one != other);
    if let Some(((_, one), (_, other))) = different {
        return Some(format!("'{one}' became '{other}'"));
    }
    if one_lines.len() != other_lines.len() {
        return Some("there are more nodes in one".into());
    }
    let (one, other) = (one.schema(), other.schema());
    let fields = one.fields().iter().zip(other.fields()).find(|(one, other)| one != other);
    fields.map(|(one, other)| format!("column '{one}' became '{other}'"))
}

/// Lists a plan's nodes with their depths. It omits details that the encoding may change without changing the
/// answer.
fn describe(plan: &Arc<dyn ExecutionPlan>, depth: usize, lines: &mut Vec<(usize, String)>) {
    let mut plan = plan;
    while let Some(projection) = plan.downcast_ref::<ProjectionExec>().filter(|projection| gives_its_input(projection))
    {
        plan = projection.input();
    }
    let mut line = displayable(plan.as_ref()).one_line().to_string().trim().to_owned();
    if plan.downcast_ref::<AggregateExec>().is_some_and(has_constant_keys)
        && let Some(at) = line.rfind(", group_clustering_mode=")
    {
        line.truncate(at);
    }
    if lacks_partition_order(plan) {
        line.push_str(", over rows that are not known to be sorted");
    }
    lines.push((depth, line));
    plan.children().into_iter().for_each(|child| describe(child, depth + 1, lines));
}

/// Whether a window would fail, because it does not know that the rows of each of its partitions are adjacent.
fn lacks_partition_order(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let bounded = plan.downcast_ref().map(BoundedWindowAggExec::partition_by_sort_keys);
    bounded.or_else(|| plan.downcast_ref().map(WindowAggExec::partition_by_sort_keys)).is_some_and(|keys| keys.is_err())
}

/// Whether a projection only marks columns as nullable. A union puts one above its inputs, and decoding the union
/// adds another.
fn gives_its_input(projection: &ProjectionExec) -> bool {
    let input = projection.input().schema();
    let same = |(at, item): (usize, &ProjectionExpr)| {
        let cast = item.expr.downcast_ref::<CastExpr>();
        let column = cast.map_or(&item.expr, CastExpr::expr).downcast_ref::<Column>();
        column.is_some_and(|column| {
            let field = input.field(at);
            column.index() == at
                && field.name() == &item.alias
                && cast.is_none_or(|cast| cast.cast_type() == field.data_type())
        })
    };
    projection.expr().len() == input.fields().len() && projection.expr().iter().enumerate().all(same)
}

/// Whether an aggregate has constant keys, and so relies on the order of its other keys alone. A decoded scan may not
/// know of constants, and need not.
fn has_constant_keys(aggregate: &AggregateExec) -> bool {
    let known = aggregate.input().equivalence_properties();
    aggregate.group_expr().input_exprs().iter().any(|key| known.is_expr_constant(key).is_some())
}
