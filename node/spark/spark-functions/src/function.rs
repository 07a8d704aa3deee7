//! A function of Spark: its names, its kind, and how a call of it is built.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Expr;

use crate::{FunctionCall, Kernel, TypedExpr};

/// A call of literals becomes a literal unless that is this much larger, as a long `sequence` would be.
const FOLDED_GROWTH_BYTES_MAX: usize = 32 << 10;

/// A function or an operator of Spark.
pub struct SparkFunction {
    /// In lower case. Aliases follow the first.
    pub names: &'static [&'static str],
    pub kind: FunctionKind,
    build: Build,
}

type Build = fn(&mut FunctionCall<'_>) -> Result<Expr>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FunctionKind {
    Scalar,
    /// Its expression has `Expr::AggregateFunction`s in it, side by side. Over a window, each gets the window.
    Aggregate,
    /// Its expression has `Expr::WindowFunction`s in it, without partition, order and frame.
    Window,
    /// Its expression is an array of structs: one for each row, with the columns as fields. An outer generator gives
    /// a row of NULLs for an array that is empty or NULL.
    Generator {
        is_outer: bool,
    },
}

/// The functions of one file, and the kernels that they call.
pub struct FunctionFamily {
    pub functions: &'static [SparkFunction],
    pub kernels: &'static [Kernel],
}

impl SparkFunction {
    pub(crate) const fn new(names: &'static [&'static str], kind: FunctionKind, build: Build) -> Self {
        Self { names, kind, build }
    }

    pub(crate) const fn scalar(names: &'static [&'static str], build: Build) -> Self {
        Self::new(names, FunctionKind::Scalar, build)
    }

    /// Builds the expression of a call. One of literals is a literal, where that keeps its type.
    pub fn call(&self, mut call: FunctionCall<'_>) -> Result<TypedExpr> {
        let expr = (self.build)(&mut call)?;
        let value = call.context.value(expr, call.column_name())?;
        let is_constant =
            self.kind == FunctionKind::Scalar && call.arguments.iter().all(|given| given.constant().is_some());
        if !is_constant {
            return Ok(value);
        }
        let size = |value: &TypedExpr| value.constant().map_or(0, ScalarValue::size);
        let size_max = FOLDED_GROWTH_BYTES_MAX + call.arguments.iter().map(size).sum::<usize>();
        Ok(Some(value.clone().folded()).filter(|folded| size(folded) <= size_max).unwrap_or(value))
    }
}
