//! Resolves `call OVER (…)`.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::{Expr, WindowFrame};
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{FunctionKind, TypedExpr, error, refusal};
use shoal_spark_plan::{Expression, Frame, FrameBound, Literal, Window};

use super::frame::{frame_name, window_frame};
use crate::python::python_over_window;
use crate::resolver::Resolver;
use crate::scope::NameScope;

impl Resolver<'_> {
    pub(super) fn window_call(&mut self, window: &Window, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        let (call, kind) = self.call_under_window(&window.function, scope)?;
        let partition = window.partition.iter().map(|key| self.expression(key, scope)).collect::<Result<Vec<_>>>()?;
        let order = window.order.iter().map(|key| self.sort_key(key, scope)).collect::<Result<Vec<_>>>()?;
        let (order_by, order): (Vec<_>, Vec<_>) = order.into_iter().unzip();
        let context = self.context(&scope.schema);

        let (frame, frame_name) = match (kind, function_of(&window.function)) {
            (FunctionKind::Aggregate, (_, _, true)) => {
                let what = format!("Distinct window functions are not supported: \"{}\".", call.name);
                return Err(error("DISTINCT_WINDOW_FUNCTION_UNSUPPORTED", what));
            }
            (FunctionKind::Window, _) if order.is_empty() => {
                let what = format!("Window function {} requires the window to be ordered. Add ORDER BY.", call.name);
                return Err(error("WINDOW_FUNCTION_FRAME_NOT_ORDERED", what));
            }
            (FunctionKind::Aggregate, _) | (FunctionKind::Window, ("nth_value", ..)) => {
                let frame = window.frame.clone().unwrap_or_else(|| default_frame(!order.is_empty()));
                (window_frame(&frame, &order, context)?, frame_name(&frame, context)?)
            }
            (FunctionKind::Window, (name, arguments, _)) => {
                let frame = own_frame(name, arguments);
                if window.frame.as_ref().is_some_and(|given| *given != frame) {
                    let class = if matches!(name, "lag" | "lead") { "1035" } else { "1036" };
                    let what = format!("Cannot specify window frame for {name} function.");
                    return Err(error(&format!("_LEGACY_ERROR_TEMP_{class}"), what));
                }
                (WindowFrame::new(Some(true)), frame_name(&frame, context)?)
            }
            _ => {
                let what = format!("Expression \"{}\" not supported within a window function.", call.name);
                return Err(error("UNSUPPORTED_EXPR_FOR_WINDOW", what));
            }
        };
        let name =
            format!("{} OVER ({}{}{frame_name})", call.name, clause("PARTITION", &partition), clause("ORDER", &order));

        if let Some(expr) = python_over_window(&call.expr, &partition, &order_by, &frame) {
            return context.value(expr, name);
        }
        let over = |part| {
            let mut function = match (part, kind) {
                (Expr::AggregateFunction(aggregate), FunctionKind::Aggregate) => over_window(aggregate)?,
                (Expr::WindowFunction(function), FunctionKind::Window) => *function,
                (other, _) => return Ok(Transformed::no(other)),
            };
            function.params.partition_by = partition.iter().map(|key| key.expr.clone()).collect();
            (function.params.order_by, function.params.window_frame) = (order_by.clone(), frame.clone());
            Ok(Transformed::new(function.into(), true, TreeNodeRecursion::Jump))
        };
        context.value(call.expr.transform_down(over).data()?, name)
    }
}

/// Returns the name and the arguments of a call, and whether it is distinct.
fn function_of(mut expression: &Expression) -> (&str, &[Expression], bool) {
    loop {
        expression = match expression {
            Expression::Function { name, arguments, is_distinct } => return (name, arguments, *is_distinct),
            Expression::Filtered { call, .. }
            | Expression::WithinGroup { call, .. }
            | Expression::IgnoreNulls(call)
            | Expression::RespectNulls(call) => call,
            _ => return ("", &[], false),
        };
    }
}

fn default_frame(is_ordered: bool) -> Frame {
    let upper = if is_ordered { FrameBound::CurrentRow } else { FrameBound::Unbounded };
    Frame { is_range: is_ordered, lower: FrameBound::Unbounded, upper }
}

/// Returns the frame that Spark shows for a function that takes no other.
fn own_frame(function: &str, arguments: &[Expression]) -> Frame {
    let offset = match arguments.get(1) {
        Some(Expression::Literal(Literal::Integer(offset))) => *offset,
        _ => 1,
    };
    let row = match function {
        "lag" => FrameBound::Following(Literal::Integer(offset.saturating_neg())),
        "lead" => FrameBound::Following(Literal::Integer(offset)),
        _ => return Frame { is_range: function == "cume_dist", ..default_frame(true) },
    };
    Frame { is_range: false, lower: row.clone(), upper: row }
}

fn clause(keyword: &str, keys: &[TypedExpr]) -> String {
    let names: Vec<&str> = keys.iter().map(|key| key.name.as_str()).collect();
    if names.is_empty() { String::new() } else { format!("{keyword} BY {} ", names.join(", ")) }
}

fn over_window(AggregateFunction { func, params }: AggregateFunction) -> Result<WindowFunction> {
    if !params.order_by.is_empty() {
        return Err(refusal("an aggregate with an order of its own over a window", "order the window instead"));
    }
    let mut function = WindowFunction::new(func, params.args);
    function.params.distinct = params.distinct;
    function.params.filter = params.filter;
    function.params.null_treatment = params.null_treatment;
    Ok(function)
}
