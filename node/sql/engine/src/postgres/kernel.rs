//! Makes a scalar function of a function on arrays. The planner has checked the types of its arguments.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

#[derive(Debug, Clone, Copy)]
pub(super) struct Kernel {
    /// If it ends with `_or_fail`, the optimizer keeps the call from rows that a condition has ruled out.
    pub name: &'static str,
    pub arguments: usize,
    pub gives: fn(&[DataType]) -> DataType,
    pub compute: fn(&[ArrayRef]) -> DfResult<ArrayRef>,
}

impl Kernel {
    pub(super) fn function(self) -> Arc<ScalarUDF> {
        Arc::new(KernelFunction(self, Signature::any(self.arguments, Volatility::Immutable)).into())
    }

    pub(super) fn call<const N: usize>(self, arguments: [Expr; N]) -> Expr {
        self.function().call(arguments.into())
    }
}

pub(super) fn type_of_first(types: &[DataType]) -> DataType {
    types.first().cloned().unwrap_or(DataType::Null)
}

/// Returns the value of an argument that is the same in all rows.
pub(super) fn constant(values: &ArrayRef) -> DfResult<ScalarValue> {
    ScalarValue::try_from_array(values, 0)
}

#[derive(Debug)]
struct KernelFunction(Kernel, Signature);

impl PartialEq for KernelFunction {
    fn eq(&self, other: &Self) -> bool {
        self.0.name == other.0.name
    }
}

impl Eq for KernelFunction {}

impl Hash for KernelFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.name.hash(state);
    }
}

impl ScalarUDFImpl for KernelFunction {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok((self.0.gives)(types))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        if call.number_rows == 0 {
            return Ok(ColumnarValue::Array(arrow::array::new_empty_array(call.return_type())));
        }
        let results = (self.0.compute)(&ColumnarValue::values_to_arrays(&call.args)?)?;
        Ok(match call.args.iter().all(|argument| matches!(argument, ColumnarValue::Scalar(_))) {
            true => ColumnarValue::Scalar(constant(&results)?),
            false => ColumnarValue::Array(results),
        })
    }
}
