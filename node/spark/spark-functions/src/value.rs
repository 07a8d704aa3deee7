//! A resolved expression, and what is needed to build one.

use std::fmt::Display;
use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::common::{DFSchema, DataFusionError, Result, ScalarValue};
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Expr, ExprSchemable, Volatility, lit};
use datafusion::physical_expr::create_physical_expr;
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_spark_plan::{AnsiMode, Settings, SparkType, spark_error, unsupported};

use crate::CastMode;

/// An expression with its type.
#[derive(Debug, Clone, PartialEq)]
pub struct TypedExpr {
    pub expr: Expr,
    pub data_type: SparkType,
    pub is_nullable: bool,
    /// The text that stands for it in the name of a column: `(id + 1)`.
    pub name: String,
}

/// Where an expression is resolved.
#[derive(Clone, Copy)]
pub struct ExprContext<'a> {
    /// The columns that it may use.
    pub schema: &'a DFSchema,
    pub settings: &'a Settings,
}

impl ExprContext<'_> {
    pub(crate) fn is_ansi(&self) -> bool {
        self.settings.ansi == AnsiMode::On
    }

    /// Returns the mode of the session's casts and operators. Stores into tables do not follow it.
    pub fn cast_mode(&self) -> CastMode {
        if self.is_ansi() { CastMode::Ansi } else { CastMode::Legacy }
    }

    /// Finds the type of an expression.
    pub fn value(&self, expr: Expr, name: impl Into<String>) -> Result<TypedExpr> {
        let (_, field) = expr.to_field(self.schema)?;
        let data_type = SparkType::of(field.data_type()).map_err(external)?;
        Ok(TypedExpr { expr, data_type, is_nullable: field.is_nullable(), name: name.into() })
    }
}

impl TypedExpr {
    /// Returns its value, if it is a literal. Casts of literals are literals.
    pub fn constant(&self) -> Option<&ScalarValue> {
        self.expr.as_literal()
    }

    /// Computes its value, if that needs no row, no clock and no random draw, and does not fail.
    pub fn evaluate(&self) -> Option<ScalarValue> {
        let is_unfit = |expr: &Expr| {
            Ok(match expr {
                Expr::ScalarFunction(call) => call.func.signature().volatility != Volatility::Immutable,
                // Here they would wrap on overflow.
                Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
                _ => !matches!(expr, Expr::Literal(..) | Expr::Cast(_) | Expr::Case(_) | Expr::Not(_)),
            })
        };
        if self.expr.exists(is_unfit).ok()? {
            return None;
        }
        let (schema, planning) = (DFSchema::empty(), PhysicalPlanningContext::default());
        let expr = create_physical_expr(&self.expr, &schema, &ExecutionProps::new(), &planning).ok()?;
        let options = RecordBatchOptions::new().with_row_count(Some(1));
        let row = RecordBatch::try_new_with_options(Arc::clone(schema.inner()), Vec::new(), &options).ok()?;
        let result = expr.evaluate(&row).ok()?.into_array(1).ok()?;
        (SparkType::of(result.data_type()).ok()? == self.data_type)
            .then(|| ScalarValue::try_from_array(&result, 0).ok())?
    }

    /// Replaces a constant by a literal. One that may be NULL stays, since a literal would not say so.
    pub(crate) fn folded(self) -> Self {
        match (!self.is_nullable && self.constant().is_none()).then(|| self.evaluate()).flatten() {
            Some(constant) => Self { expr: lit(constant), ..self },
            None => self,
        }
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
