//! Python functions in expressions. They run in a process beside the task; `python/worker.py` is its program.
//!
//! ```text
//! Projection: f(a + 1) * 2       Projection: result * 2
//!                                  Pipe: result = f(argument)
//!                                    Projection: a, a + 1 AS argument
//! ```
//!
//! An aggregate function is called in the same way, with the list of each group's arguments.

mod carried;
mod map;
mod table;
mod window;
mod worker;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DataFusionError, Result};
use datafusion::functions::core::expr_fn::r#struct;
use datafusion::functions_aggregate::expr_fn::array_agg;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, Projection, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, Volatility,
};
use serde_json::json;
use shoal_arrow::walk::Walk;
use shoal_engine::{PipeMode, pipe_through};
use shoal_spark_functions::{TypedExpr, error, refusal};
use shoal_spark_plan::{Expression, PythonFunction};

pub use self::map::STREAM_WRITER;
pub(crate) use self::window::python_over_window;
pub use self::worker::python_command;
use crate::column::reference;
use crate::expression::has;
use crate::resolver::Resolver;
use crate::scope::NameScope;

/// The evaluation types of functions of rows, and of aggregate functions.
const SCALAR: [i32; 6] = [100, 101, 200, 204, 250, 251];
const AGGREGATE: [i32; 4] = [202, 217, 252, 254];

/// Marks the place of a call until [`Resolver::extract_python`] replaces it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Marker {
    function: PythonFunction,
    /// For each argument, the name by which it is passed.
    keywords: Vec<Option<String>>,
    /// Tells the calls of a function apart that is not deterministic.
    id: Option<String>,
    is_over_window: bool,
    signature: Signature,
}

impl Resolver<'_> {
    /// Resolves a call. Its expression marks the place of the call.
    pub(crate) fn python_expression(
        &mut self,
        function: &PythonFunction,
        arguments: &[Expression],
        scope: &mut NameScope<'_>,
    ) -> Result<TypedExpr> {
        let is_aggregate = AGGREGATE.contains(&function.eval_type);
        if !is_aggregate && !SCALAR.contains(&function.eval_type) {
            return Err(unknown_kind(function));
        }
        if !scope.parameters.is_empty() {
            let what = format!("A lambda function cannot call the Python function {}.", function.name);
            return Err(error("UNSUPPORTED_FEATURE.LAMBDA_FUNCTION_WITH_PYTHON_UDF", what));
        }
        let (mut values, mut keywords) = (Vec::new(), Vec::new());
        for argument in arguments {
            let mut keyword = None;
            match argument {
                Expression::Star { .. } | Expression::Regex { .. } => {
                    values.extend(self.expand(argument, scope)?.into_iter().map(|(_, value)| value));
                }
                Expression::NamedArgument { name, value } => {
                    let value = self.expression(value, scope)?;
                    values.push(TypedExpr { name: format!("{name} => {}", value.name), ..value });
                    keyword = Some(name.clone());
                }
                _ => values.push(self.expression(argument, scope)?),
            }
            keywords.resize(values.len(), keyword);
        }
        let (mut exprs, names): (Vec<_>, Vec<_>) = values.into_iter().map(|value| (value.expr, value.name)).unzip();
        if is_aggregate {
            exprs = vec![array_agg(r#struct(exprs))];
        }
        let id = (!function.is_deterministic).then(|| self.new_id(""));
        let volatility = if function.is_deterministic { Volatility::Immutable } else { Volatility::Volatile };
        let signature = Signature::one_of(vec![TypeSignature::VariadicAny, TypeSignature::Nullary], volatility);
        let expr = ScalarUDF::new_from_impl(Marker {
            function: function.clone(),
            keywords,
            id,
            is_over_window: false,
            signature,
        })
        .call(exprs);
        let name = format!("{}({})", function.name, names.join(", "));
        Ok(TypedExpr { expr, data_type: function.returns.clone(), is_nullable: true, name })
    }

    /// Computes the marked calls in `exprs` as further fields of `input`, and leaves references in their place.
    pub(crate) fn extract_python(&mut self, mut input: LogicalPlan, exprs: &mut [Expr]) -> Result<LogicalPlan> {
        while exprs.iter().any(has_call) {
            let mut calls: Vec<(String, Expr)> = Vec::new();
            let mut pull = |part: Expr| {
                if call_of(&part).is_none_or(|(_, arguments)| arguments.iter().any(has_call)) {
                    return Ok(Transformed::no(part));
                }
                let at = calls.iter().position(|(_, call)| *call == part).unwrap_or(calls.len());
                if at == calls.len() {
                    calls.push((self.new_id("result"), part));
                }
                Ok(Transformed::yes(reference(&calls[at].0)))
            };
            for expr in exprs.iter_mut() {
                *expr = std::mem::take(expr).transform_down(&mut pull).data()?;
            }
            for (id, call) in calls.extract_if(.., |(_, call)| call_of(call).is_some_and(|it| it.0.is_over_window)) {
                input = self.add_window_result(input, &id, &call)?;
            }
            if !calls.is_empty() {
                input = self.add_results(input, &calls)?;
            }
        }
        Ok(input)
    }

    /// Computes calls in one process. None of them is in the arguments of another.
    fn add_results(&self, input: LogicalPlan, calls: &[(String, Expr)]) -> Result<LogicalPlan> {
        let (mut sent, mut functions, mut answer) = (Vec::<&Expr>::new(), Vec::new(), Vec::new());
        for (id, (marker, arguments)) in calls.iter().filter_map(|(id, call)| Some((id, call_of(call)?))) {
            let mut positions = Vec::new();
            for argument in arguments {
                let known = sent.iter().position(|known| *known == argument && !argument.is_volatile());
                positions.push(known.unwrap_or(sent.len()));
                sent.extend(known.is_none().then_some(argument));
            }
            functions.push((&marker.function, json!({ "columns": positions, "keywords": marker.keywords })));
            answer.push(Field::new(id, marker.function.returns.to_arrow(), true));
        }
        let ids: Vec<_> = sent.iter().map(|_| self.new_id("argument")).collect();
        let present = input.schema().columns().into_iter().map(Expr::Column);
        let fields = present.chain(sent.into_iter().zip(&ids).map(|(argument, id)| argument.clone().alias(id)));
        let input = LogicalPlan::Projection(Projection::try_new(fields.collect(), Arc::new(input))?);
        let pipe = worker::pipe(functions, ids, PipeMode::Columns, self.settings);
        pipe_through(input, pipe, Arc::new(Schema::new(answer)))
    }
}

impl ScalarUDFImpl for Marker {
    fn name(&self) -> &str {
        "spark_python"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.function.returns.to_arrow())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Err(refusal(format!("the Python function {} in this place", self.function.name), "make it a column first"))
    }
}

fn call_of(expr: &Expr) -> Option<(&Marker, &[Expr])> {
    let Expr::ScalarFunction(call) = expr else { return None };
    Some((call.func.inner().downcast_ref()?, &call.args))
}

fn has_call(expr: &Expr) -> bool {
    has(expr, |part| call_of(part).is_some())
}

fn unknown_kind(function: &PythonFunction) -> DataFusionError {
    refusal(format!("the Python function {} of evaluation type {} here", function.name, function.eval_type), "")
}
