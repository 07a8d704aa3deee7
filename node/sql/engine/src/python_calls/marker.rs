//! The scalar function that stands for a Python function while a query is bound.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_sql::PythonFunction;
use shoal_types::Error;

/// Its first argument is a NULL of the result's type.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Marker {
    name: String,
    function: Arc<PythonFunction>,
    signature: Signature,
}

/// Returns a copy of a session that knows the functions of one statement. The pooled session must not keep them.
pub(crate) fn with_markers(session: &SessionState, functions: &[PythonFunction]) -> DfResult<Box<SessionState>> {
    let mut session = Box::new(session.clone());
    for (number, function) in functions.iter().enumerate() {
        let (name, function) = (PythonFunction::marker(number), Arc::new(function.clone()));
        let marker = Marker { name, function, signature: Signature::variadic_any(Volatility::Stable) };
        session.register_udf(Arc::new(ScalarUDF::new_from_impl(marker)))?;
    }
    Ok(session)
}

/// Returns the function and the arguments of a call.
pub(super) fn call_of(expr: &Expr) -> Option<(&Arc<PythonFunction>, &[Expr])> {
    let Expr::ScalarFunction(call) = expr else { return None };
    Some((&call.func.inner().downcast_ref::<Marker>()?.function, call.args.get(1..)?))
}

pub(super) fn has_call(expr: &Expr) -> bool {
    expr.exists(|part| Ok(call_of(part).is_some())).unwrap_or(false)
}

pub(super) fn misplaced(place: &str) -> DataFusionError {
    let hint = "compute it first, as a column of a WITH query or by SET VARIABLE";
    external(Error::invalid(format!("a Python function cannot be called {place}"), hint))
}

impl ScalarUDFImpl for Marker {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> DfResult<DataType> {
        Ok(arguments.first().cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        Err(misplaced("where a constant is needed"))
    }
}
