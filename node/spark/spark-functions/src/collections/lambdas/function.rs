//! Kernels that take lambdas, as higher-order functions of DataFusion.
//!
//! A task finds such a function by name and asks it for its types. So each call carries them, as its first argument:
//! a NULL struct whose first field is the result, and whose other fields hold the parameters of each lambda.

use std::cell::Cell;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array, new_empty_array};
use arrow::compute::concat;
use arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::common::{Result, internal_datafusion_err, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, HigherOrderFunctionArgs, HigherOrderReturnFieldArgs, HigherOrderSignature, HigherOrderUDF,
    HigherOrderUDFImpl, LambdaArgument, LambdaParametersProgress, ValueOrLambda, Volatility,
};

use crate::KernelArguments;
use crate::collections::layout::relayout;
use crate::collections::limit::{growth, take_within_limit, too_many_elements};
use crate::collections::lists::spread;

/// The columns that a lambda uses are copied for each element. Beyond this many new elements, it runs in parts.
const CAPTURED_ELEMENTS_MAX: usize = 1 << 20;

/// Like [`crate::Kernel`], with lambdas after its other arguments.
#[derive(Debug, Clone, Copy)]
pub(super) struct HigherOrderKernel {
    pub name: &'static str,
    pub run: fn(&KernelArguments<'_>, &[Lambda<'_>]) -> Result<ArrayRef>,
}

/// A lambda, for one batch.
pub(super) struct Lambda<'a> {
    argument: LambdaArgument,
    parameters: &'a [FieldRef],
    returns: &'a DataType,
}

impl HigherOrderKernel {
    pub(super) fn udf(&self) -> Arc<HigherOrderUDF> {
        let signature = HigherOrderSignature::variadic_any(Volatility::Immutable);
        Arc::new(HigherOrderUDF::new_from_impl(Implementation { kernel: *self, signature }))
    }
}

impl Lambda<'_> {
    /// Evaluates it once for each of `rows`, which say where in the batch its parameters come from.
    pub(super) fn evaluate(&self, parameters: &[ArrayRef], rows: &UInt32Array) -> Result<ArrayRef> {
        if rows.is_empty() {
            return Ok(new_empty_array(self.returns));
        }
        let typed = parameters.iter().zip(self.parameters);
        let typed: Vec<_> = typed.map(|(values, field)| move || relayout(values, field.data_type())).collect();
        let typed: Vec<_> = typed.iter().map(|values| values as &dyn Fn() -> Result<ArrayRef>).collect();
        let is_too_large = Cell::new(false);
        let result = self.argument.evaluate(&typed, |columns| {
            if rows.len() > 1 && columns.iter().any(|column| growth(column, rows) > CAPTURED_ELEMENTS_MAX) {
                is_too_large.set(true);
                return Err(too_many_elements());
            }
            columns.iter().map(|column| take_within_limit(column, rows)).collect()
        });
        if !is_too_large.get() {
            return relayout(&spread(&result?, rows.len())?, self.returns);
        }
        let part = |start, length| {
            let parameters: Vec<_> = parameters.iter().map(|values| values.slice(start, length)).collect();
            self.evaluate(&parameters, &rows.slice(start, length))
        };
        let half = rows.len() / 2;
        Ok(concat(&[&part(0, half)?, &part(half, rows.len() - half)?])?)
    }
}

#[derive(Debug)]
struct Implementation {
    kernel: HigherOrderKernel,
    signature: HigherOrderSignature,
}

impl PartialEq for Implementation {
    fn eq(&self, other: &Self) -> bool {
        self.kernel.name == other.kernel.name
    }
}

impl Eq for Implementation {}

impl Hash for Implementation {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.kernel.name.hash(state);
    }
}

impl HigherOrderUDFImpl for Implementation {
    fn name(&self) -> &str {
        self.kernel.name
    }

    fn signature(&self) -> &HigherOrderSignature {
        &self.signature
    }

    fn lambda_parameters(
        &self,
        _: usize,
        arguments: &[ValueOrLambda<FieldRef, Option<FieldRef>>],
    ) -> Result<LambdaParametersProgress> {
        let parameters = types(arguments)?.1.iter().map(|lambda| Ok(fields(lambda)?.to_vec()));
        Ok(LambdaParametersProgress::Complete(parameters.collect::<Result<_>>()?))
    }

    fn return_field_from_args(&self, arguments: HigherOrderReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(types(arguments.arg_fields)?.0.clone())
    }

    fn clear_null_values(&self) -> bool {
        false
    }

    /// No part of a lambda may be computed beforehand: it could fail for a row that has no elements.
    fn short_circuits(&self) -> bool {
        true
    }

    fn invoke_with_args(&self, call: HigherOrderFunctionArgs) -> Result<ColumnarValue> {
        let (mut values, mut lambdas) = (Vec::new(), Vec::new());
        let mut parameters = types(&call.arg_fields)?.1.iter();
        for argument in call.args.into_iter().zip(&call.arg_fields).skip(1) {
            match argument {
                (ValueOrLambda::Value(value), _) => values.push(value),
                (ValueOrLambda::Lambda(argument), ValueOrLambda::Lambda(body))
                    if let Some(lambda) = parameters.next() =>
                {
                    lambdas.push(Lambda { argument, parameters: fields(lambda)?, returns: body.data_type() });
                }
                _ => return internal_err!("a lambda of {} has no types", self.name()),
            }
        }
        let returns = call.return_field.data_type();
        let result =
            (self.kernel.run)(&KernelArguments { values: &values, rows: call.number_rows, returns }, &lambdas)?;
        Ok(ColumnarValue::Array(relayout(&result, returns)?))
    }
}

/// Returns the result of a call, and for each lambda a struct of its parameters.
fn types<L>(arguments: &[ValueOrLambda<FieldRef, L>]) -> Result<(&FieldRef, &[FieldRef])> {
    match arguments.first() {
        Some(ValueOrLambda::Value(first)) => fields(first)?.split_first(),
        _ => None,
    }
    .ok_or_else(|| internal_datafusion_err!("a call with a lambda lacks its types"))
}

fn fields(field: &FieldRef) -> Result<&Fields> {
    match field.data_type() {
        DataType::Struct(fields) => Ok(fields),
        other => internal_err!("{other} holds no types of a lambda"),
    }
}
