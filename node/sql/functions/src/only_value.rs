//! Enforces that a correlated scalar subquery returns at most one row.

use std::sync::Arc;

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_types::{Error, ErrorCode};

/// Returns a function that unwraps a struct of value and row count. It fails if the count exceeds one.
pub fn only_value() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(OnlyValue { signature: Signature::any(1, Volatility::Immutable) }))
}

/// Builds the error for a scalar subquery with several rows.
pub fn several_rows_error() -> Error {
    Error::invalid("a subquery used as a value gave more than one row", "add LIMIT 1, an aggregate, or use IN")
        .with_code(ErrorCode::SeveralRows)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct OnlyValue {
    signature: Signature,
}

impl ScalarUDFImpl for OnlyValue {
    fn name(&self) -> &'static str {
        "only_value"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        match types {
            [DataType::Struct(fields)] if fields.len() == 2 => Ok(fields[0].data_type().clone()),
            _ => plan_err!("only_value takes a value and its number of rows"),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [counted] = &args.args[..] else { return exec_err!("only_value takes one argument") };
        let constant = matches!(counted, ColumnarValue::Scalar(_));
        let counted = counted.to_array(if constant { 1 } else { args.number_rows })?;
        let counted = counted.as_struct();
        let rows = counted.column(1).as_primitive::<Int64Type>();
        if (0..counted.len()).any(|at| counted.is_valid(at) && rows.is_valid(at) && rows.value(at) > 1) {
            return Err(external(several_rows_error()));
        }
        // A NULL struct means no row, and its fields may hold anything.
        let values = match counted.nulls() {
            None => Arc::clone(counted.column(0)),
            Some(nulls) => {
                let missing = arrow::array::BooleanArray::new(!nulls.inner(), None);
                arrow::compute::nullif(counted.column(0), &missing)?
            }
        };
        match constant {
            true => Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&values, 0)?)),
            false => Ok(ColumnarValue::Array(values)),
        }
    }
}
