//! Resolves lambdas, once the types of their parameters are known, and builds the calls that take them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::datatypes::{DataType, Field, Fields};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::{Expr, lit};
use shoal_arrow::walk::Walk;
use shoal_spark_plan::SparkType;

use super::function::HigherOrderKernel;
use crate::collections::typing::{ElementType, type_error, widen};
use crate::{FunctionCall, TypedExpr, error};

/// What Spark calls each parameter in the name of a column.
pub(super) const PARAMETER: &str = "namedlambdavariable()";

/// A resolved lambda.
pub(super) struct BoundLambda {
    parameters: Vec<Field>,
    /// How many of the parameters the user has named.
    pub arity: usize,
    pub body: TypedExpr,
}

/// Returns the number of parameters of each lambda.
pub(super) fn arities(call: &FunctionCall<'_>) -> Vec<usize> {
    call.lambdas.as_ref().map(|lambdas| lambdas.arities()).unwrap_or_default()
}

/// Checks the numbers of values and of lambdas.
pub(super) fn expect(call: &FunctionCall<'_>, values: usize, lambdas_max: usize) -> Result<()> {
    let lambdas = arities(call).len();
    if lambdas == 0 && call.arguments.len() == values + 1 {
        return Err(error(
            "INVALID_LAMBDA_FUNCTION_CALL",
            format!("The last argument of `{}` must be a lambda.", call.name),
        ));
    }
    if call.arguments.len() != values || !(1..=lambdas_max).contains(&lambdas) {
        let what = format!("The `{}` requires {values} parameters and a lambda.", call.name);
        return Err(error("WRONG_NUM_ARGS.WITHOUT_SUGGESTION", what));
    }
    Ok(())
}

impl BoundLambda {
    /// Resolves the lambda at `index`. It may leave out the last `optional` parameters.
    pub(super) fn new(
        call: &mut FunctionCall<'_>,
        index: usize,
        parameters: &[ElementType],
        optional: usize,
    ) -> Result<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let (arity, wanted) = (arities(call).get(index).copied().unwrap_or(0), parameters.len());
        let Some(lambdas) = call.lambdas.as_mut().filter(|_| (wanted - optional..=wanted).contains(&arity)) else {
            let what = format!("The lambda has {arity} parameters, but `{}` gives it {wanted}.", call.name);
            return Err(error("INVALID_LAMBDA_FUNCTION_CALL.NUM_ARGS_MISMATCH", what));
        };
        let field = |given: &ElementType| given.field(NEXT.fetch_add(1, Ordering::Relaxed).to_string()).to_arrow();
        let parameters: Vec<Field> = parameters.iter().map(field).collect();
        let values = parameters[..arity].iter().map(|field| call.context.value(variable(field), PARAMETER));
        let body = lambdas.resolve(index, &values.collect::<Result<Vec<_>>>()?)?;
        Ok(Self { parameters, arity, body })
    }

    /// Resolves the only lambda, which must be a condition.
    pub(super) fn condition(call: &mut FunctionCall<'_>, parameters: &[ElementType], optional: usize) -> Result<Self> {
        let mut lambda = Self::new(call, 0, parameters, optional)?;
        if !matches!(lambda.body.data_type, SparkType::Boolean | SparkType::Null | SparkType::String) {
            return Err(lambda.mismatch(call, &SparkType::Boolean));
        }
        lambda.body.expr = widen(&lambda.body, &SparkType::Boolean, call.context)?;
        Ok(lambda)
    }

    pub(super) fn result(&self) -> ElementType {
        ElementType::of(&self.body)
    }

    pub(super) fn mismatch(&self, call: &FunctionCall<'_>, wanted: &SparkType) -> DataFusionError {
        let why = format!("its lambda must return \"{}\", not \"{}\"", wanted.sql(), self.body.data_type.sql());
        type_error(call, "UNEXPECTED_INPUT_TYPE", &why)
    }

    /// Returns the lambda, and its parameters as a struct.
    ///
    /// They get their names from how deeply lambdas nest in the body. So no inner one hides them, and equal calls
    /// give equal expressions.
    fn finish(self) -> Result<(Expr, Field)> {
        let height = height(&self.body.expr)?;
        let renamed = |(at, field): (usize, &Field)| field.clone().with_name(format!("x{height}_{at}"));
        let named: Vec<Field> = self.parameters.iter().enumerate().map(renamed).collect();
        let body = self.body.expr.transform_up(|expr| match &expr {
            Expr::LambdaVariable(used)
                if let Some(at) = self.parameters.iter().position(|own| *own.name() == used.name) =>
            {
                Ok(Transformed::yes(variable(&named[at])))
            }
            _ => Ok(Transformed::no(expr)),
        })?;
        let lambda = Lambda::new(named.iter().map(|field| field.name().clone()).collect(), body.data);
        Ok((Expr::Lambda(lambda), Field::new("parameters", DataType::Struct(named.into()), true)))
    }
}

/// Returns a call of a kernel, and names its column.
pub(super) fn build(
    call: &mut FunctionCall<'_>,
    kernel: &HigherOrderKernel,
    values: Vec<Expr>,
    lambdas: Vec<BoundLambda>,
    returns: ElementType,
) -> Result<Expr> {
    name_call(call, lambdas.iter().map(|lambda| (lambda.body.name.as_str(), lambda.arity)));
    let (lambdas, parameters): (Vec<_>, Vec<_>) =
        lambdas.into_iter().map(BoundLambda::finish).collect::<Result<_>>()?;
    let types: Fields = std::iter::once(returns.field(kernel.name).to_arrow()).chain(parameters).collect();
    let types = lit(ScalarValue::try_from(DataType::Struct(types))?);
    let arguments = std::iter::once(types).chain(values).chain(lambdas).collect();
    Ok(Expr::HigherOrderFunction(HigherOrderFunction::new(kernel.udf(), arguments)))
}

/// Names the column of a call, from the body and the arity of each lambda.
pub(super) fn name_call<'a>(call: &mut FunctionCall<'_>, lambdas: impl IntoIterator<Item = (&'a str, usize)>) {
    let lambda = |(body, arity)| format!("lambdafunction({body}, {})", vec![PARAMETER; arity].join(", "));
    let values = call.arguments.iter().map(|value| value.name.clone());
    let arguments: Vec<_> = values.chain(lambdas.into_iter().map(lambda)).collect();
    call.shown = Some(format!("{}({})", call.name, arguments.join(", ")));
}

fn variable(field: &Field) -> Expr {
    Expr::LambdaVariable(LambdaVariable::new(field.name().clone(), Some(Arc::new(field.clone()))))
}

fn height(body: &Expr) -> Result<usize> {
    let mut greatest = 0;
    body.apply(|expr| match expr {
        Expr::Lambda(inner) => {
            greatest = greatest.max(shoal_spark_plan::with_stack(|| height(&inner.body))? + 1);
            Ok(TreeNodeRecursion::Jump)
        }
        _ => Ok(TreeNodeRecursion::Continue),
    })?;
    Ok(greatest)
}
