//! Functions whose value is known when a query is planned.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};

use crate::FunctionCall;
use crate::function::{FunctionFamily, SparkFunction};

/// The release of Spark whose meaning these functions have.
const SPARK_VERSION: &str = "4.3.0";

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["typeof"], type_of),
        SparkFunction::scalar(&["version"], |call| {
            text(call, format!("{SPARK_VERSION} shoal-{}", env!("CARGO_PKG_VERSION")))
        }),
        SparkFunction::scalar(&["current_user", "user", "session_user"], |call| {
            text(call, &call.context.settings.user)
        }),
        SparkFunction::scalar(&["current_database", "current_schema"], current_schema),
        SparkFunction::scalar(&["current_catalog"], |call| text(call, "spark_catalog")),
    ],
    kernels: &[],
};

fn text(call: &FunctionCall<'_>, text: impl Into<String>) -> Result<Expr> {
    call.expect(0..=0)?;
    Ok(lit(ScalarValue::Utf8View(Some(text.into()))))
}

fn current_schema(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.shown = Some("current_schema()".into());
    text(call, &call.context.settings.database)
}

fn type_of(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(lit(ScalarValue::Utf8View(Some(call.arguments[0].data_type.to_string()))))
}
