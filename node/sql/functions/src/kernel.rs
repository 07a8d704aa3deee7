//! Makes a scalar function of a plain function over arrays.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::cancellation::check_cancelled;

/// The definition of an immutable scalar function.
#[derive(Debug)]
pub(crate) struct ScalarDefinition {
    pub name: &'static str,
    /// Maps the types of the arguments to those that `compute` takes, or refuses them.
    pub takes: fn(&[DataType]) -> DfResult<Vec<DataType>>,
    /// Returns the type of the result.
    pub gives: fn(&ReturnFieldArgs) -> DataType,
    /// Computes a result of the given type from arguments of equal length.
    pub compute: fn(&[ArrayRef], &DataType) -> DfResult<ArrayRef>,
}

impl ScalarDefinition {
    pub(crate) fn into_function(self) -> Arc<ScalarUDF> {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(ScalarUDF::from(KernelFunction { kernel: self, signature }))
    }
}

/// Applies `compute` to the arguments as arrays of equal length. Constants give a constant.
pub(crate) fn over_arrays(
    args: &[ColumnarValue],
    compute: impl FnOnce(&[ArrayRef]) -> DfResult<ArrayRef>,
) -> DfResult<ColumnarValue> {
    let result = compute(&ColumnarValue::values_to_arrays(args)?)?;
    Ok(match args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_))) {
        true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
        false => ColumnarValue::Array(result),
    })
}

/// Returns the type of an argument, or the type of NULL if there are fewer.
pub(crate) fn argument_type(args: &ReturnFieldArgs, at: usize) -> DataType {
    args.arg_fields.get(at).map_or(DataType::Null, |field| field.data_type().clone())
}

/// Returns the type of the values of a dictionary, and any other type as it is.
pub(crate) fn value_type(of: &DataType) -> &DataType {
    match of {
        DataType::Dictionary(_, values) => values,
        other => other,
    }
}

/// Whether a value of this type can be passed as text.
pub(crate) fn is_text(of: &DataType) -> bool {
    value_type(of).is_string() || of.is_null()
}

#[derive(Debug)]
struct KernelFunction {
    kernel: ScalarDefinition,
    signature: Signature,
}

impl PartialEq for KernelFunction {
    fn eq(&self, other: &Self) -> bool {
        self.kernel.name == other.kernel.name
    }
}

impl Eq for KernelFunction {}

impl Hash for KernelFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.kernel.name.hash(state);
    }
}

impl ScalarUDFImpl for KernelFunction {
    fn name(&self) -> &'static str {
        self.kernel.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        (self.kernel.takes)(types)
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        internal_err!("the type of {} follows from its arguments", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        check_cancelled()?;
        Ok(Arc::new(Field::new(self.name(), (self.kernel.gives)(&args), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        over_arrays(&args.args, |arrays| (self.kernel.compute)(arrays, args.return_type()))
    }
}
