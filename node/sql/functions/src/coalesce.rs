//! Lets `coalesce` take a text beside a date or a timestamp, as in `coalesce(ends, '9999-12-31')`.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use datafusion::common::Result as DfResult;
use datafusion::functions::core;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use crate::expressions::count_nodes;
use crate::timestamp_casts::with_unit;

/// A larger first argument is computed once, where the others cost nothing and cannot fail.
const REPEATED_NODES_MAX: usize = 100;

pub(crate) fn coalesce() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Coalesce { plain: core::coalesce() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Coalesce {
    plain: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Coalesce {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let is_date = |of: &&DataType| matches!(of, DataType::Date32 | DataType::Date64);
        let timestamp = types.iter().find(|of| matches!(of, DataType::Timestamp(..)));
        let time = timestamp.map(|of| with_unit(of, TimeUnit::Microsecond)).or(types.iter().find(is_date).cloned());
        let as_time = |of: &DataType| time.as_ref().filter(|_| of.is_string() || is_date(&of)).unwrap_or(of).clone();
        self.plain.coerce_types(&types.iter().map(as_time).collect::<Vec<_>>())
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        self.plain.return_field_from_args(args)
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> DfResult<ExprSimplifyResult> {
        // The `CASE` that replaces a call has the first argument twice, so nested calls would double with each level.
        if let [first, rest @ ..] = &args[..]
            && rest.iter().all(|arg| matches!(arg, Expr::Column(_) | Expr::Literal(..)))
            && !rest.is_empty()
            && count_nodes(first) > REPEATED_NODES_MAX
        {
            return Ok(ExprSimplifyResult::Original(args));
        }
        self.plain.simplify(args, info)
    }

    fn conditional_arguments<'a>(&self, args: &'a [Expr]) -> Option<(Vec<&'a Expr>, Vec<&'a Expr>)> {
        self.plain.inner().conditional_arguments(args)
    }

    fn short_circuits(&self) -> bool {
        self.plain.short_circuits()
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        self.plain.invoke_with_args(args)
    }
}
