//! Builds the calls of functions that take text or binary values.

use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use crate::{FunctionCall, Kernel};

pub(super) const TEXT: SparkType = SparkType::String;

/// Calls a kernel with arguments of these types. It gives NULL only for NULL.
pub(super) fn apply<const N: usize>(
    call: &FunctionCall<'_>,
    kernel: &Kernel,
    takes: [SparkType; N],
    returns: SparkType,
) -> Result<Expr> {
    Ok(kernel.call_strict(call.arguments_as(takes)?.into(), &returns))
}

/// Returns the type as which a function takes some arguments: binary if they all are, else text.
pub(super) fn text_or_binary(call: &FunctionCall<'_>, indices: impl IntoIterator<Item = usize>) -> SparkType {
    let mut given = indices.into_iter().filter_map(|index| call.arguments.get(index)).peekable();
    let is_binary = given.peek().is_some() && given.all(|value| value.data_type == SparkType::Binary);
    if is_binary { SparkType::Binary } else { TEXT }
}
