//! Replaces DataFusion's window operators with Shoal's, where that knows all their functions and frames.
//!
//! ```text
//! before                                after
//! BoundedWindowAggExec: rank, sum(x)    WindowExec: rank, sum(x)
//!   input                                 input
//! ```

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, new_null_array};
use arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::{FunctionRegistry, TaskContext};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr,
};
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec, WindowUDFExpr};
use datafusion::physical_plan::{ExecutionPlan, InputOrderMode};
use shoal_arrow::batches::has_dictionary;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{SpillDir, TaskOutputs};
use shoal_exec::operators::{Frame, FrameAggregate, FrameEdge, FrameValue, WindowExec, WindowFunction};
use shoal_optimizer::{ExplicitWindowFunction, FilteredAggregate, FrameAggregator, FrameKind};

pub fn with_own_windows(
    plan: Arc<dyn ExecutionPlan>,
    context: &TaskContext,
    outputs: &Arc<TaskOutputs>,
    spill_dir: &Arc<SpillDir>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let own = |node: &Arc<dyn ExecutionPlan>| {
        let (calls, input) = sorted_window(node.as_ref())?;
        let (first, schema) = (calls.first()?, input.schema());
        let function = |call: &Arc<dyn WindowExpr>| {
            let has_same_keys = call.partition_by() == first.partition_by() && call.order_by() == first.order_by();
            has_same_keys.then(|| window_function(call.as_ref(), &schema, context))?
        };
        Some(WindowExec {
            input: Arc::clone(input),
            partition_keys: first.partition_by().to_vec(),
            order_keys: first.order_by().to_vec(),
            functions: calls.iter().map(function).collect::<Option<_>>()?,
            properties: Arc::clone(node.properties()),
            outputs: Arc::clone(outputs),
            spill_dir: Arc::clone(spill_dir),
        })
    };
    plan.transform_up(|node| Ok(own(&node).map_or(Transformed::no(node), |own| Transformed::yes(Arc::new(own) as _))))
        .data()
}

/// The calls of a window, and its input.
pub(crate) type Window<'a> = (&'a [Arc<dyn WindowExpr>], &'a Arc<dyn ExecutionPlan>);

/// Recognizes a window whose input is sorted by its keys.
pub(crate) fn sorted_window(node: &dyn ExecutionPlan) -> Option<Window<'_>> {
    if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
        let is_sorted = window.input_order_mode == InputOrderMode::Sorted && window.partition_by_sort_keys().is_ok();
        return is_sorted.then(|| (window.window_expr(), window.input()));
    }
    let window = node.downcast_ref::<WindowAggExec>()?;
    let is_sorted = window.partition_by_sort_keys().ok()?.len() == window.window_expr().first()?.partition_by().len();
    is_sorted.then(|| (window.window_expr(), window.input()))
}

/// Returns the function of a call, unless it is an aggregate or one of a front end.
pub(crate) fn builtin_function(call: &dyn WindowExpr) -> Option<(&ExplicitWindowFunction, &WindowUDFExpr)> {
    let call = call.as_any().downcast_ref::<StandardWindowExpr>()?;
    let call = call.get_standard_func_expr().as_any().downcast_ref::<WindowUDFExpr>()?;
    let function = ExplicitWindowFunction::of(call.fun())?;
    datafusion::functions_window::all_default_window_functions().contains(&function.plain).then_some((function, call))
}

fn window_function(call: &dyn WindowExpr, schema: &Schema, context: &TaskContext) -> Option<WindowFunction> {
    let Some((function, function_call)) = builtin_function(call) else { return aggregate(call, schema, context) };
    let (arguments, ignores_nulls) = (function_call.args(), function.ignores_nulls);
    let value = |frame, is_last, default: Option<&Arc<dyn PhysicalExpr>>| {
        let argument = Arc::clone(arguments.first()?);
        let of =
            argument.data_type(schema).ok().filter(|of| !of.is_null() && !of.is_nested() && !has_dictionary(of))?;
        let default = match default {
            Some(default) => default.downcast_ref::<Literal>()?.value().cast_to(&of).ok()?.to_array().ok()?,
            None => new_null_array(&of, 1),
        };
        Some(WindowFunction::Value(FrameValue { argument, frame, is_last, ignores_nulls, default }))
    };
    match function.plain.name() {
        "row_number" => Some(WindowFunction::RowNumber),
        "rank" => Some(WindowFunction::Rank),
        "dense_rank" => Some(WindowFunction::DenseRank),
        "percent_rank" => Some(WindowFunction::PercentRank),
        "cume_dist" => Some(WindowFunction::CumeDist),
        "ntile" => Some(WindowFunction::Ntile(integer(arguments.first()?).filter(|tiles| *tiles > 0)?.unsigned_abs())),
        name @ ("first_value" | "last_value") => value(frame(call, schema)?, name == "last_value", None),
        name @ ("lag" | "lead") => {
            let rows = arguments.get(1).map_or(Some(1), integer)?;
            let offset = if name == "lag" { rows.checked_neg()? } else { rows };
            let frame = match (ignores_nulls, offset) {
                (false, _) => Frame { start: FrameEdge::Row(offset), end: FrameEdge::Row(offset.checked_add(1)?) },
                (true, -1) => Frame { start: FrameEdge::PartitionStart, end: FrameEdge::Row(0) },
                (true, _) => return None,
            };
            value(frame, ignores_nulls, arguments.get(2))
        }
        _ => None,
    }
}

fn aggregate(call: &dyn WindowExpr, schema: &Schema, context: &TaskContext) -> Option<WindowFunction> {
    let plain = call.as_any().downcast_ref().map(PlainAggregateWindowExpr::get_aggregate_expr);
    let aggregate =
        plain.or_else(|| call.as_any().downcast_ref().map(SlidingAggregateWindowExpr::get_aggregate_expr))?;
    let mut arguments = aggregate.expressions();
    let (function, filter) = match FilteredAggregate::of(aggregate.fun()) {
        Some(filtered) => (filtered.plain.as_ref(), arguments.pop()),
        None => (aggregate.fun(), None),
    };
    // A front end may have a function of the same name.
    let is_builtin = *function == *context.udaf(function.name()).ok()? || *function == *count_udaf();
    let frame = frame(call, schema).filter(|_| is_builtin && !aggregate.is_distinct())?;
    let takes = arguments.first()?.data_type(schema).ok()?;
    let kind = match (frame.start, frame.end) {
        (FrameEdge::PartitionStart, FrameEdge::PartitionEnd) => FrameKind::Whole,
        (FrameEdge::PartitionStart, _) => FrameKind::Growing,
        _ => FrameKind::Sliding,
    };
    let gives = aggregate.field().data_type().clone();
    let aggregator = match (function.name(), &arguments[1..]) {
        ("median", []) => FrameAggregator::percentile(0.5, &takes, &gives, kind)?,
        ("percentile_cont", [share]) => {
            let ScalarValue::Float64(share) = share.downcast_ref::<Literal>()?.value() else { return None };
            FrameAggregator::percentile((*share)?, &takes, &gives, kind)?
        }
        (name, others) if others.iter().all(|other| other.data_type(schema).is_ok_and(|of| of == takes)) => {
            FrameAggregator::new(name, &takes, &gives, kind)?
        }
        _ => return None,
    };
    // A filter sets values to NULL, which not every layout can do.
    let is_plain = !takes.is_null() && !has_dictionary(&takes) && !matches!(takes, DataType::Union(..));
    is_plain.then(|| WindowFunction::Aggregate {
        aggregate: Arc::new(Aggregator(aggregator)),
        arguments,
        filter,
        frame,
    })
}

/// Translates a frame of `ROWS` or `GROUPS`, of `RANGE` with fixed distances, and any frame without offsets.
fn frame(call: &dyn WindowExpr, schema: &Schema) -> Option<Frame> {
    let frame = call.get_window_frame();
    let distance = |offset: &ScalarValue| match (frame.units, call.order_by()) {
        (WindowFrameUnits::Range, [key]) => distance(offset, &key.expr.data_type(schema).ok()?),
        (WindowFrameUnits::Groups, _) => i64::try_from(u64::try_from(offset.clone()).ok()?).ok(),
        _ => None,
    };
    let (is_rows, in_groups) = (frame.units == WindowFrameUnits::Rows, frame.units == WindowFrameUnits::Groups);
    let edge = |bound: &WindowFrameBound, is_end: bool| {
        let offset = match bound {
            WindowFrameBound::Preceding(rows) if rows.is_null() => return Some(FrameEdge::PartitionStart),
            WindowFrameBound::Following(rows) if rows.is_null() => return Some(FrameEdge::PartitionEnd),
            WindowFrameBound::CurrentRow if is_rows => 0,
            WindowFrameBound::CurrentRow if is_end => return Some(FrameEdge::PeersEnd),
            WindowFrameBound::CurrentRow => return Some(FrameEdge::PeersStart),
            WindowFrameBound::Preceding(ScalarValue::UInt64(Some(rows))) if is_rows => -isize::try_from(*rows).ok()?,
            WindowFrameBound::Following(ScalarValue::UInt64(Some(rows))) if is_rows => isize::try_from(*rows).ok()?,
            WindowFrameBound::Preceding(offset) => {
                return Some(FrameEdge::Range { distance: -distance(offset)?, is_end, in_groups });
            }
            WindowFrameBound::Following(offset) => {
                return Some(FrameEdge::Range { distance: distance(offset)?, is_end, in_groups });
            }
        };
        offset.checked_add(is_end.into()).map(FrameEdge::Row)
    };
    Some(Frame { start: edge(&frame.start_bound, false)?, end: edge(&frame.end_bound, true)? })
}

/// Converts an offset to the ticks of a key. Months have no fixed length, and neither have days in a time zone.
fn distance(offset: &ScalarValue, key: &DataType) -> Option<i64> {
    const DAY_NS: i128 = 86_400_000_000_000;
    let span = match (offset, key) {
        (ScalarValue::Int64(distance), DataType::Int64) => return distance.filter(|distance| *distance >= 0),
        (ScalarValue::IntervalMonthDayNano(Some(span)), _) if span.months == 0 => span,
        _ => return None,
    };
    let tick_ns = match key {
        DataType::Date32 => DAY_NS,
        DataType::Timestamp(_, Some(zone)) if span.days != 0 && !["UTC", "+00:00"].contains(&&**zone) => return None,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1_000,
        DataType::Timestamp(TimeUnit::Nanosecond, _) => 1,
        _ => return None,
    };
    let ns = i128::from(span.days) * DAY_NS + i128::from(span.nanoseconds);
    (ns >= 0 && ns % tick_ns == 0).then(|| i64::try_from(ns / tick_ns).ok())?
}

/// Returns the value of an integer constant.
pub(crate) fn integer(expr: &Arc<dyn PhysicalExpr>) -> Option<isize> {
    let value = Some(expr.downcast_ref::<Literal>()?.value()).filter(|value| value.data_type().is_integer())?;
    i64::try_from(value.cast_to(&DataType::Int64).ok()?).ok()?.try_into().ok()
}

#[derive(Debug, Clone)]
struct Aggregator(FrameAggregator);

impl FrameAggregate for Aggregator {
    fn boxed_clone(&self) -> Box<dyn FrameAggregate> {
        Box::new(self.clone())
    }

    fn push(&mut self, values: Vec<ArrayRef>) {
        self.0.push(values);
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> DfResult<ArrayRef> {
        self.0.evaluate(frames)
    }
}
