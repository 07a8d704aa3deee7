//! Python functions in expressions.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_spark_functions::{Value, refusal};
use shoal_spark_plan::{Expression, PythonFunction};

use crate::resolver::Resolver;
use crate::scope::Scope;

impl Resolver<'_> {
    /// Resolves a call. Its expression marks the place of the call until [`Resolver::extract_python`] replaces it.
    pub(crate) fn python_expression(
        &mut self,
        _function: &PythonFunction,
        _arguments: &[Expression],
        _scope: &mut Scope<'_>,
    ) -> Result<Value> {
        Err(refusal("Python functions", ""))
    }

    /// Computes the marked calls in `exprs` as further fields of `input`, and leaves references in their place.
    pub(crate) fn extract_python(&mut self, input: LogicalPlan, _exprs: &mut [Expr]) -> Result<LogicalPlan> {
        Ok(input)
    }
}
