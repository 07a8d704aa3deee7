//! Computes an operand once, for an expression that uses it several times.
//!
//! `__with_value(x, v -> v > 0 AND v < 9)` has the value of `x > 0 AND x < 9`.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::{
    ColumnarValue, Expr, HigherOrderFunctionArgs, HigherOrderReturnFieldArgs, HigherOrderSignature, HigherOrderUDF,
    HigherOrderUDFImpl, LambdaParametersProgress, ValueOrLambda, Volatility,
};
use shoal_arrow::function_names::{SHARED_VALUE, WITH_VALUE};

/// Returns the variable that stands for an operand of this type in the body of [`with_value`].
pub fn shared_value(of: DataType) -> Expr {
    Expr::LambdaVariable(LambdaVariable::new(SHARED_VALUE.to_owned(), Some(variable(of))))
}

/// Returns `body`, in which [`shared_value`] stands for `operand`.
pub fn with_value(operand: Expr, body: Expr) -> Expr {
    let body = Expr::Lambda(Lambda::new(vec![SHARED_VALUE.to_owned()], body));
    Expr::HigherOrderFunction(HigherOrderFunction::new(function(), vec![operand, body]))
}

pub(crate) fn function() -> Arc<HigherOrderUDF> {
    let arguments = vec![ValueOrLambda::Value(()), ValueOrLambda::Lambda(())];
    Arc::new(HigherOrderUDF::from(WithValue(HigherOrderSignature::exact(arguments, Volatility::Immutable))))
}

/// It can always be NULL, so that it stays the same while the operand is rewritten.
fn variable(of: DataType) -> FieldRef {
    Arc::new(Field::new(SHARED_VALUE, of, true))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct WithValue(HigherOrderSignature);

impl HigherOrderUDFImpl for WithValue {
    fn name(&self) -> &'static str {
        WITH_VALUE
    }

    fn signature(&self) -> &HigherOrderSignature {
        &self.0
    }

    fn coerce_value_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        Ok(types.to_vec())
    }

    fn lambda_parameters(
        &self,
        _: usize,
        fields: &[ValueOrLambda<FieldRef, Option<FieldRef>>],
    ) -> DfResult<LambdaParametersProgress> {
        let [ValueOrLambda::Value(operand), _] = fields else { return wrong_arguments() };
        Ok(LambdaParametersProgress::Complete(vec![vec![variable(operand.data_type().clone())]]))
    }

    fn return_field_from_args(&self, args: HigherOrderReturnFieldArgs) -> DfResult<FieldRef> {
        let [_, ValueOrLambda::Lambda(body)] = args.arg_fields else { return wrong_arguments() };
        Ok(Arc::new(Field::new(WITH_VALUE, body.data_type().clone(), true)))
    }

    fn clear_null_values(&self) -> bool {
        false
    }

    fn invoke_with_args(&self, call: HigherOrderFunctionArgs) -> DfResult<ColumnarValue> {
        let [ValueOrLambda::Value(operand), ValueOrLambda::Lambda(body)] = &call.args[..] else {
            return wrong_arguments();
        };
        let result = body.evaluate(&[&|| operand.to_array(call.number_rows)], |columns| Ok(columns.to_vec()))?;
        result.into_array(call.number_rows).map(ColumnarValue::Array)
    }
}

fn wrong_arguments<T>() -> DfResult<T> {
    plan_err!("{WITH_VALUE} takes a value and a lambda")
}
