//! An identity that the optimizer cannot look through.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::common::utils::take_function_args;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

const NAME: &str = "spark_barrier";

/// Returns the same value. It counts as volatile, so no rule copies it into a filter.
pub fn barrier(expr: Expr) -> Expr {
    implementation().call(vec![expr])
}

pub(crate) fn implementation() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Barrier(Signature::any(1, Volatility::Volatile))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Barrier(Signature);

impl ScalarUDFImpl for Barrier {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        take_function_args(NAME, types).map(|[only]| only.clone())
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        take_function_args(NAME, arguments.arg_fields).map(|[only]| Arc::clone(only))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        take_function_args(NAME, call.args).map(|[only]| only)
    }
}
