//! Aggregate functions of Python over a window.
//!
//! The engine's own windows number the rows, and find the least and the greatest number in each frame. The process
//! gets each partition once, and calls the function with slices of it.

use datafusion::common::{Result, internal_err};
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDF, SortExpr, WindowFrame, WindowFrameUnits};
use shoal_spark_functions::{FunctionKind, TypedExpr};
use shoal_spark_plan::{Expression, StructField};

use super::carried::{CarriedCall, number_in_group};
use super::{AGGREGATE, Marker, call_of};
use crate::resolver::Resolver;
use crate::scope::NameScope;

impl Resolver<'_> {
    /// Like [`Resolver::any_call`], but also for functions of Python.
    pub(crate) fn call_under_window(
        &mut self,
        call: &Expression,
        scope: &mut NameScope<'_>,
    ) -> Result<(TypedExpr, FunctionKind)> {
        let settings = self.settings;
        let (function, arguments) = match call {
            Expression::Python { function, arguments } => (&**function, arguments),
            Expression::Function { name, arguments, .. } if let Some(known) = settings.functions.get(name) => {
                (known, arguments)
            }
            _ => return self.any_call(call, scope),
        };
        let kind = if AGGREGATE.contains(&function.eval_type) { FunctionKind::Aggregate } else { FunctionKind::Scalar };
        Ok((self.python_expression(function, arguments, scope)?, kind))
    }

    /// Computes a call that [`python_over_window`] has made as the further field `id`.
    pub(super) fn add_window_result(&mut self, input: LogicalPlan, id: &str, call: &Expr) -> Result<LogicalPlan> {
        let Some((marker, [row, number, first, last, keys @ ..])) = call_of(call) else {
            return internal_err!("a Python function over a window has no frame");
        };
        let call = CarriedCall {
            function: &marker.function,
            keys: Some(keys.to_vec()),
            places: vec![number.clone(), first.clone(), last.clone()],
            arguments: vec![row.clone()],
            keywords: marker.keywords.clone(),
            carried: input.schema().fields().iter().map(|field| field.name().clone()).collect(),
            results: vec![StructField::new(id, marker.function.returns.clone())],
        };
        self.call_carrying(input, call)
    }
}

/// Gives a window to the call of an aggregate function, if that is one of Python.
pub(crate) fn python_over_window(
    call: &Expr,
    partition: &[TypedExpr],
    order: &[SortExpr],
    frame: &WindowFrame,
) -> Option<Expr> {
    let (marker, [Expr::AggregateFunction(rows)]) = call_of(call)? else { return None };
    let keys: Vec<_> = partition.iter().map(|key| key.expr.clone()).collect();
    let number = number_in_group(&keys, order.to_vec());
    let ends = [min_udaf(), max_udaf()].map(|extreme| {
        let mut end = WindowFunction::new(extreme, vec![number.clone()]);
        (end.params.partition_by, end.params.window_frame) = (keys.clone(), frame.clone());
        end.params.order_by = match frame.units {
            // Rows that tie must stay as they were numbered.
            WindowFrameUnits::Rows => vec![number.clone().sort(true, true)],
            _ => order.to_vec(),
        };
        Expr::from(end)
    });
    let arguments = rows.params.args.iter().cloned().chain([number]).chain(ends).chain(keys);
    Some(ScalarUDF::new_from_impl(Marker { is_over_window: true, ..marker.clone() }).call(arguments.collect()))
}
