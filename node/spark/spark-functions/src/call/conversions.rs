//! Converts the arguments of a call to the types that its function takes.

use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{Literal, SparkType};

use crate::{FunctionCall, TypedExpr, cast, coercion, literal};

impl FunctionCall<'_> {
    /// Adds an argument at `index` if it is the first that is missing. It shows in the name: `round(x, 0)`.
    pub fn default(&mut self, index: usize, value: Literal) -> Result<()> {
        if self.arguments.len() == index {
            self.arguments.push(literal(&value, self.context)?);
        }
        Ok(())
    }

    /// Returns an argument as `wanted`, where Spark casts it implicitly.
    pub fn argument(&self, index: usize, wanted: &SparkType) -> Result<Expr> {
        self.expect(index + 1..=usize::MAX)?;
        let given = &self.arguments[index];
        if !coercion::casts_implicitly(&given.data_type, wanted) {
            return Err(self.mismatch(index, &format!("\"{}\"", wanted.sql())));
        }
        Ok(cast(given.clone(), wanted, self.context.cast_mode(), self.context)?.expr)
    }

    /// Returns a numeric argument as it is. Text and NULL become doubles.
    pub fn number(&self, index: usize) -> Result<TypedExpr> {
        self.expect(index + 1..=usize::MAX)?;
        let given = self.arguments[index].clone();
        match given.data_type {
            SparkType::Null | SparkType::String => {
                cast(given, &SparkType::Double, self.context.cast_mode(), self.context)
            }
            _ if given.data_type.is_numeric() => Ok(given),
            _ => Err(self.mismatch(index, "\"NUMERIC\"")),
        }
    }

    /// Checks that there is one argument for each type, and returns them as those types.
    pub fn arguments_as<const N: usize>(&self, wanted: [SparkType; N]) -> Result<[Expr; N]> {
        self.expect(N..=N)?;
        let mut exprs = std::array::from_fn(|_| Expr::default());
        for (index, wanted) in wanted.iter().enumerate() {
            exprs[index] = self.argument(index, wanted)?;
        }
        Ok(exprs)
    }
}
