//! The operators `LIKE` and `~` as functions, so that their [work](super::work) is limited as that of others is.
//!
//! Only a pattern that is computed or has many wildcards needs it. The others stay operators, by which scans skip data.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use datafusion::common::utils::take_function_args;
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, plan_err};
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{self, Column, LikeExpr, Literal};
use shoal_arrow::error::external;
use shoal_types::Error;

use super::work::is_costly_pattern;

/// Both take the text, the pattern, and whether to ignore case.
pub(super) const LIKE: &str = "__like";
pub(super) const REGEX: &str = "__matches";

pub(super) fn function(name: &'static str) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Matches { name, signature: Signature::any(3, Volatility::Immutable) }))
}

/// Returns the name of the function for the operator of [`is_costly_match`].
pub(super) fn name_for(expr: &Expr) -> &'static str {
    if matches!(expr, Expr::Like(_)) { LIKE } else { REGEX }
}

/// Whether an expression matches a pattern that may make it slow.
pub(super) fn is_costly_match(expr: &Expr) -> bool {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    let pattern = match expr {
        Expr::Like(like) if like.escape_char.is_none_or(|escape| escape == '\\') => &like.pattern,
        Expr::BinaryExpr(BinaryExpr {
            op: RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch, right, ..
        }) => right,
        _ => return false,
    };
    pattern.as_literal().is_none_or(|pattern| pattern.try_as_str().flatten().is_some_and(is_costly_pattern))
}

/// Whether both operands are literals of one type. Others are coerced only while they belong to an operator.
pub(super) fn has_constant_texts(expr: &Expr) -> bool {
    let (text, pattern) = match expr {
        Expr::Like(like) => (&like.expr, &like.pattern),
        Expr::BinaryExpr(binary) => (&binary.left, &binary.right),
        _ => return false,
    };
    text.as_literal().zip(pattern.as_literal()).is_some_and(|(text, pattern)| text.data_type() == pattern.data_type())
}

/// Replaces the operator of [`is_costly_match`] by a call of `function`.
pub(super) fn as_call(expr: Expr, function: &ScalarUDF) -> Expr {
    let (text, pattern, ignores_case, is_negated) = match expr {
        Expr::Like(like) => (like.expr, like.pattern, like.case_insensitive, like.negated),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            let ignores_case = matches!(op, Operator::RegexIMatch | Operator::RegexNotIMatch);
            (left, right, ignores_case, matches!(op, Operator::RegexNotMatch | Operator::RegexNotIMatch))
        }
        other => return other,
    };
    let call = function.call(vec![*text, *pattern, lit(ignores_case)]);
    if is_negated { Expr::Not(Box::new(call)) } else { call }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Matches {
    name: &'static str,
    signature: Signature,
}

impl ScalarUDFImpl for Matches {
    fn name(&self) -> &'static str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [text, pattern, ignores_case] = take_function_args(self.name, call.args)?;
        let ColumnarValue::Scalar(ScalarValue::Boolean(Some(ignores_case))) = ignores_case else {
            return plan_err!("{} takes a constant flag", self.name);
        };
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        let [text, pattern] = [text, pattern].map(|operand| match operand {
            ColumnarValue::Scalar(value) => Arc::new(Literal::new(value)) as Arc<dyn PhysicalExpr>,
            ColumnarValue::Array(values) => {
                fields.push(Field::new("", values.data_type().clone(), true));
                columns.push(values);
                Arc::new(Column::new("", columns.len() - 1))
            }
        });
        let options = RecordBatchOptions::new().with_row_count(Some(call.number_rows));
        let batch = RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), columns, &options)?;
        let op = if ignores_case { Operator::RegexIMatch } else { Operator::RegexMatch };
        let matches = match self.name == LIKE {
            true => LikeExpr::new(false, ignores_case, text, pattern).evaluate(&batch).map_err(too_long),
            false => expressions::BinaryExpr::new(text, op, pattern).evaluate(&batch),
        };
        matches?.into_array(call.number_rows).map(ColumnarValue::Array)
    }
}

/// A pattern of `LIKE` is an invalid argument only if its automaton is too large.
fn too_long(error: DataFusionError) -> DataFusionError {
    match &error {
        DataFusionError::ArrowError(why, _) if matches!(**why, ArrowError::InvalidArgumentError(_)) => external(
            Error::invalid(format!("LIKE cannot use its pattern: {why}"), "use a pattern with fewer wildcards"),
        ),
        _ => error,
    }
}
