//! A resolved expression, and what is needed to build one.

use std::fmt::Display;

use datafusion::common::{DFSchema, DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable};
use shoal_arrow::error::external;
use shoal_spark_plan::{Settings, SparkType, spark_error, unsupported};

/// An expression with its type.
#[derive(Debug, Clone, PartialEq)]
pub struct Value {
    pub expr: Expr,
    pub data_type: SparkType,
    pub is_nullable: bool,
    /// The text that stands for it in the name of a column: `(id + 1)`.
    pub name: String,
}

/// Where an expression is resolved.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The columns that it may use.
    pub schema: &'a DFSchema,
    pub settings: &'a Settings,
}

impl Context<'_> {
    /// Finds the type of an expression.
    pub fn value(&self, expr: Expr, name: impl Into<String>) -> Result<Value> {
        let (_, field) = expr.to_field(self.schema)?;
        let data_type = SparkType::of(field.data_type()).map_err(external)?;
        Ok(Value { expr, data_type, is_nullable: field.is_nullable(), name: name.into() })
    }

    /// Calls a scalar function or an operator by its name in Spark.
    pub fn call(&self, name: &str, arguments: Vec<Value>) -> Result<Value> {
        let function = crate::function(name).ok_or_else(|| refusal(format!("the function {name}"), ""))?;
        function.call(crate::Call::new(name, arguments, *self))
    }
}

impl Value {
    /// Returns its value, if it is a literal. Casts of literals are literals.
    pub fn constant(&self) -> Option<&ScalarValue> {
        self.expr.as_literal()
    }
}

/// Returns an error of one of Spark's classes. It keeps its class in planning and in tasks.
pub fn error(class: &str, message: impl Display) -> DataFusionError {
    external(spark_error(class, message))
}

/// Refuses something that Spark has and Shoal lacks. `remedy` may be empty.
pub fn refusal(what: impl Display, remedy: &str) -> DataFusionError {
    external(unsupported(what, remedy))
}
