//! Moves a call of `random()` or `uuid()` into a column, where its value is needed more than once.
//!
//! ```text
//! before                                     after
//! Projection: drawn_once(random(), 1) AS r   Projection: __drawn_1 AS r
//!   Filter: drawn_once(random(), 1) < 0.5      Filter: __drawn_1 < 0.5
//!     TableScan: t                               Projection: t.*, random() AS __drawn_1
//!                                                  TableScan: t
//! ```
//!
//! The SQL front end marks the calls behind an alias with `drawn_once`. The operands of `BETWEEN` and `IN (SELECT …)`
//! and the keys of windows and sorts need no mark: they are always evaluated several times.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result as DfResult, ScalarValue, plan_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, Projection, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use shoal_arrow::walk::{Walk, WalkPlan};

use super::{drawn_twice_error, seeded_call};

/// Returns the function that marks a call: `drawn_once(call, mark)`.
pub(super) fn drawn_once() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(DrawnOnce { signature: Signature::any(2, Volatility::Volatile) }))
}

/// Hoists calls, removes the marks, and gives each remaining call its own seed.
pub(super) fn hoist_calls(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let mut hoister = Hoister { calls: 0, marks: BTreeSet::new(), input: None };
    plan.dyn_transform_up_with_subqueries(|node| hoister.rewrite_node(node).map(Transformed::yes)).data()
}

struct Hoister {
    calls: u64,
    /// The marks whose value is drawn somewhere.
    marks: BTreeSet<i64>,
    /// The input of the visited node, if it can take more columns.
    input: Option<LogicalPlan>,
}

impl Hoister {
    fn rewrite_node(&mut self, node: LogicalPlan) -> DfResult<LogicalPlan> {
        let has_keys = matches!(node, LogicalPlan::Window(_) | LogicalPlan::Sort(_));
        let may_hoist =
            has_keys || matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Aggregate(_));
        self.input = node.inputs().first().filter(|_| may_hoist).map(|input| LogicalPlan::clone(input));
        let mut rewrite = |expr: Expr| expr.transform_up(|expr| self.rewrite_expr(expr, has_keys));
        if !may_hoist {
            return node.dyn_map_expressions(rewrite).data();
        }
        let exprs = node.expressions().into_iter().map(|expr| rewrite(expr).data()).collect::<DfResult<_>>()?;
        let hoisted = node.with_new_exprs(exprs, self.input.take().into_iter().collect())?;
        // No select list above a sort hides the new columns.
        if matches!(node, LogicalPlan::Sort(_)) && hoisted.schema().fields().len() > node.schema().fields().len() {
            let shown = node.schema().columns().into_iter().map(Expr::Column).collect();
            return Projection::try_new(shown, Arc::new(hoisted)).map(LogicalPlan::Projection);
        }
        Ok(hoisted)
    }

    fn rewrite_expr(&mut self, mut expr: Expr, has_keys: bool) -> DfResult<Transformed<Expr>> {
        if let Some(function) = seeded_call(&expr) {
            self.calls += 1;
            let call = function.for_call(self.calls).call(Vec::new());
            return if has_keys { self.hoist_all(call) } else { Ok(Transformed::yes(call)) };
        }
        let operand = match &mut expr {
            Expr::ScalarFunction(call) if call.func.inner().is::<DrawnOnce>() => {
                let [call, Expr::Literal(ScalarValue::Int64(Some(mark)), _)] = &call.args[..] else {
                    return Err(bad_arguments());
                };
                return self.hoist_marked(call.clone(), *mark).map(Transformed::yes);
            }
            Expr::Between(between) => &mut between.expr,
            Expr::InSubquery(within) => &mut within.expr,
            Expr::SetComparison(comparison) => &mut comparison.expr,
            _ => return Ok(Transformed::no(expr)),
        };
        **operand = self.hoist_all(std::mem::take(operand.as_mut()))?.data;
        Ok(Transformed::yes(expr))
    }

    fn hoist_marked(&mut self, call: Expr, mark: i64) -> DfResult<Expr> {
        let name = format!("__drawn_{mark}");
        if self.input.as_ref().is_some_and(|input| input.schema().has_column_with_unqualified_name(&name)) {
            return Ok(column_for(&call, name));
        }
        if !self.marks.insert(mark) {
            return Err(drawn_twice_error());
        }
        self.hoist(call, name)
    }

    fn hoist_all(&mut self, expr: Expr) -> DfResult<Transformed<Expr>> {
        expr.transform_up(|expr| match seeded_call(&expr).map(|function| function.seed) {
            Some(seed) => self.hoist(expr, format!("__drawn_call_{seed:x}")).map(Transformed::yes),
            None => Ok(Transformed::no(expr)),
        })
    }

    /// Adds a call to the input as the column `name`, and returns that column.
    fn hoist(&mut self, call: Expr, name: String) -> DfResult<Expr> {
        let Some(input) = self.input.take() else { return Ok(call) };
        let column = column_for(&call, name.clone());
        let columns = input.schema().columns().into_iter().map(Expr::Column).chain([call.unalias().alias(name)]);
        self.input = Some(LogicalPlan::Projection(Projection::try_new(columns.collect(), Arc::new(input))?));
        Ok(column)
    }
}

/// Refers to a column under the name of the call that it replaces.
fn column_for(call: &Expr, name: String) -> Expr {
    Expr::Column(Column::new_unqualified(name)).alias(call.schema_name().to_string())
}

fn bad_arguments() -> datafusion::common::DataFusionError {
    plan_datafusion_err!("drawn_once takes a call and a number")
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DrawnOnce {
    signature: Signature,
}

impl ScalarUDFImpl for DrawnOnce {
    fn name(&self) -> &'static str {
        "drawn_once"
    }

    fn schema_name(&self, args: &[Expr]) -> DfResult<String> {
        args.first().map(|call| call.schema_name().to_string()).ok_or_else(bad_arguments)
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        types.first().cloned().ok_or_else(bad_arguments)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        args.arg_fields.first().cloned().ok_or_else(bad_arguments)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        args.args.into_iter().next().ok_or_else(bad_arguments)
    }
}
