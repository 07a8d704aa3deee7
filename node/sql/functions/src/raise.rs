//! Implements `error(message)`, which fails the statement.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, ScalarValue, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_types::{Error, ErrorCode};

/// With this ending, the other terms of an `AND` or `OR` keep their rows from the call.
const NAME: &str = "__error_or_fail";

/// An error keeps this many characters of the message.
const MESSAGE_CHARS_MAX: usize = 2_000;

/// The function is immutable, so that it changes nothing else about a plan. Constant folding leaves a call that fails
/// as it is.
pub(crate) fn raise() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Raise { signature: Signature::user_defined(Volatility::Immutable) }))
}

/// Whether an expression calls `error`.
pub fn raises_error(expr: &Expr) -> bool {
    expr.exists(|part| Ok(matches!(part, Expr::ScalarFunction(call) if call.name() == NAME))).unwrap_or(false)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Raise {
    signature: Signature,
}

impl ScalarUDFImpl for Raise {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        match types {
            [_] => Ok(vec![DataType::Utf8]),
            _ => plan_err!("error takes one message"),
        }
    }

    /// The type of NULL fits beside any other.
    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Null)
    }

    /// A message that is NULL raises nothing, as in DuckDB.
    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let messages = match &call.args[..] {
            [ColumnarValue::Scalar(constant)] => constant.to_array_of_size(call.number_rows.min(1))?,
            [ColumnarValue::Array(messages)] => Arc::clone(messages),
            _ => return plan_err!("error takes one message"),
        };
        let Some(message) = messages.as_string::<i32>().iter().flatten().next() else {
            return Ok(ColumnarValue::Array(ScalarValue::Null.to_array_of_size(call.number_rows)?));
        };
        let message: String = message.chars().take(MESSAGE_CHARS_MAX).collect();
        Err(external(Error::invalid(message, "the statement has called error(…)").with_code(ErrorCode::Raised)))
    }
}
