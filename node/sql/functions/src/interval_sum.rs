//! Adds intervals to dates and timestamps with the kernels of `calendar`.
//!
//! ```text
//! before                     after
//! t - INTERVAL '1 month'     __add_interval(t, INTERVAL '-1 month')
//! ```

use std::sync::Arc;

use arrow::array::{AsArray, IntervalMonthDayNanoArray};
use arrow::compute::kernels::numeric::add;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility, lit,
};

use crate::calendar::{add_interval, add_intervals};
use crate::clock::TIMESTAMP;
use crate::intervals::INTERVAL;
use crate::kernel::over_arrays;

pub(crate) fn function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(IntervalSum(Signature::any(2, Volatility::Immutable))))
}

/// Rewrites such a sum or difference. Other rules know the operators, so this runs after them.
pub fn with_interval_kernel(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::BinaryExpr(sum) = &expr else { return Transformed::no(expr) };
    let span = match (sum.op, &*sum.right) {
        (Operator::Minus, Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(span)), _)) => {
            span.checked_neg().map(|span| lit(ScalarValue::IntervalMonthDayNano(Some(span))))
        }
        (Operator::Plus, span) => span.get_type(schema).is_ok_and(|of| of == INTERVAL).then(|| span.clone()),
        _ => None,
    };
    match span.filter(|_| sum.left.get_type(schema).is_ok_and(|of| of == DataType::Date32 || of == TIMESTAMP)) {
        Some(span) => Transformed::yes(function().call(vec![(*sum.left).clone(), span])),
        None => Transformed::no(expr),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct IntervalSum(Signature);

impl ScalarUDFImpl for IntervalSum {
    fn name(&self) -> &'static str {
        "__add_interval"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        let is_nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), args.arg_fields[0].data_type().clone(), is_nullable)))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [_, ColumnarValue::Scalar(ScalarValue::IntervalMonthDayNano(Some(span)))] = call.args[..] else {
            return over_arrays(&call.args, |args| match add_intervals(&args[0], args[1].as_primitive()) {
                Some(sums) => Ok(sums),
                None => Ok(add(&args[0], &args[1])?),
            });
        };
        over_arrays(&call.args[..1], |times| match add_interval(&times[0], span) {
            Some(sums) => Ok(sums),
            None => Ok(add(&times[0], &IntervalMonthDayNanoArray::new_scalar(span))?),
        })
    }
}
