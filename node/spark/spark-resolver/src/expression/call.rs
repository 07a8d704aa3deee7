//! Resolves calls of functions, with their stars, lambdas, named arguments and clauses.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::functions_aggregate::grouping::grouping_udaf;
use datafusion::logical_expr::{Expr, cast, lit};
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{CallModifiers, FunctionCall, FunctionKind, LambdaArguments, TypedExpr, error, function};
use shoal_spark_plan::{Expression, Literal, SortOrder, SparkType};

use super::predicate;
use crate::read::INPUT_FILE_NAME;
use crate::resolver::Resolver;
use crate::scope::NameScope;

const HIGHER_ORDER: [&str; 12] = [
    "aggregate",
    "array_sort",
    "exists",
    "filter",
    "forall",
    "map_filter",
    "map_zip_with",
    "reduce",
    "transform",
    "transform_keys",
    "transform_values",
    "zip_with",
];

/// A call, and the clauses after it.
#[derive(Default)]
struct Syntax<'e> {
    name: &'e str,
    arguments: &'e [Expression],
    is_distinct: bool,
    ignores_nulls: bool,
    respects_nulls: bool,
    within_group: &'e [SortOrder],
    filter: Option<&'e Expression>,
}

impl Resolver<'_> {
    /// Resolves a call that is not over a window, and not a whole column of a select list.
    pub(super) fn call(&mut self, expression: &Expression, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        // The arguments of an aggregate are of the rows before the select list.
        let prefers_aliases = scope.prefers_aliases;
        let is_aggregate =
            function(Syntax::of(expression)?.name).is_some_and(|known| known.kind == FunctionKind::Aggregate);
        scope.prefers_aliases &= !is_aggregate;
        let call = self.any_call(expression, scope);
        scope.prefers_aliases = prefers_aliases;
        match call? {
            (value, FunctionKind::Scalar | FunctionKind::Aggregate) => Ok(value),
            (value, FunctionKind::Window) => {
                let what = format!("Window function \"{}\" requires an OVER clause.", value.name);
                Err(error("WINDOW_FUNCTION_WITHOUT_OVER_CLAUSE", what))
            }
            (value, FunctionKind::Generator { .. }) => {
                let what = format!("The generator \"{}\" must be a whole column of a select list.", value.name);
                Err(error("UNSUPPORTED_GENERATOR.NESTED_IN_EXPRESSIONS", what))
            }
        }
    }

    /// Resolves a call of a function of any kind.
    pub(crate) fn any_call(
        &mut self,
        expression: &Expression,
        scope: &mut NameScope<'_>,
    ) -> Result<(TypedExpr, FunctionKind)> {
        let syntax = Syntax::of(expression)?;
        let written = syntax.arguments_by_position()?;
        let (mut arguments, mut field_names, mut lambdas) = (Vec::new(), Vec::new(), Vec::new());
        for argument in written.iter() {
            match argument {
                Expression::Lambda { .. } if !HIGHER_ORDER.contains(&syntax.name) => return Err(misplaced_lambda()),
                Expression::Lambda { parameters, body } => lambdas.push((parameters.as_slice(), &**body)),
                Expression::Star { .. } | Expression::Regex { .. } => {
                    for (column, value) in self.expand(argument, scope)? {
                        field_names.push(Some(column.name));
                        arguments.push(value);
                    }
                }
                _ => {
                    let value = self.expression(argument, scope)?;
                    field_names.push(field_name(argument, &value));
                    arguments.push(value);
                }
            }
        }
        let Some(function) = function(syntax.name) else {
            syntax.check_clauses(FunctionKind::Scalar)?;
            if syntax.name == INPUT_FILE_NAME && arguments.is_empty() {
                return Ok((self.input_file_name(scope)?, FunctionKind::Scalar));
            }
            return Ok((self.grouping_call(syntax.name, arguments, scope)?, FunctionKind::Scalar));
        };
        syntax.check_clauses(function.kind)?;
        let keys =
            syntax.within_group.iter().map(|key| self.sort_key(key, scope).map(|(key, value)| (key, value.name)));
        let (within_group, key_names) = keys.collect::<Result<_>>()?;
        let Syntax { is_distinct, ignores_nulls, respects_nulls, .. } = syntax;
        let modifiers = CallModifiers { is_distinct, ignores_nulls, respects_nulls, within_group, key_names };

        let schema = Arc::clone(&scope.schema);
        let context = self.context(&schema);
        let has_lambdas = !lambdas.is_empty();
        let mut bodies = LambdaBodies { resolver: self, scope, lambdas };
        let lambdas = has_lambdas.then_some(&mut bodies as &mut dyn LambdaArguments);
        let mut value = function.call(FunctionCall {
            field_names,
            modifiers,
            lambdas,
            ..FunctionCall::new(syntax.name, arguments, context)
        })?;

        if let Some(condition) = syntax.filter {
            let condition = self.expression(condition, scope)?;
            value.name = format!("{} FILTER (WHERE {})", value.name, condition.name);
            value.expr = filter_aggregates(value.expr, &predicate(condition)?)?;
        }
        if matches!(syntax.name, "window" | "session_window") {
            value = self.time_window(value, scope)?;
        }
        Ok((value, function.kind))
    }

    /// Resolves `grouping` and `grouping_id`, which the table of functions lacks, since they need the keys.
    fn grouping_call(&self, name: &str, arguments: Vec<TypedExpr>, scope: &NameScope<'_>) -> Result<TypedExpr> {
        let call = FunctionCall::new(name, arguments, self.context(&scope.schema));
        let keys = || call.arguments.iter().map(|key| key.expr.clone()).collect();
        let expr = match name {
            "grouping" => call.expect(1..=1).map(|()| cast(grouping_udaf().call(keys()), DataType::Int8))?,
            // NULL stands for all keys, which are not known yet.
            "grouping_id" if call.arguments.is_empty() => {
                cast(grouping_udaf().call(vec![lit(ScalarValue::Null)]), DataType::Int64)
            }
            "grouping_id" => cast(grouping_udaf().call(keys()), DataType::Int64),
            _ => {
                let what = format!("Cannot resolve routine `{name}`: Shoal has no function of this name.");
                return Err(error("UNRESOLVED_ROUTINE", what));
            }
        };
        call.context.value(expr, call.column_name())
    }
}

impl<'e> Syntax<'e> {
    fn of(mut expression: &'e Expression) -> Result<Self> {
        let mut syntax = Self::default();
        loop {
            match expression {
                Expression::Function { name, arguments, is_distinct } => {
                    return Ok(Self { name, arguments, is_distinct: *is_distinct, ..syntax });
                }
                Expression::Filtered { call, condition } => (expression, syntax.filter) = (call, Some(&**condition)),
                Expression::WithinGroup { call, order } => (expression, syntax.within_group) = (call, order),
                Expression::IgnoreNulls(call) => (expression, syntax.ignores_nulls) = (call, true),
                Expression::RespectNulls(call) => (expression, syntax.respects_nulls) = (call, true),
                _ => {
                    let what = "Only an aggregate or a window function takes OVER, FILTER or IGNORE NULLS.";
                    return Err(error("UNSUPPORTED_EXPR_FOR_WINDOW", what));
                }
            }
        }
    }

    fn check_clauses(&self, kind: FunctionKind) -> Result<()> {
        let clause = match kind {
            FunctionKind::Aggregate => return Ok(()),
            _ if self.is_distinct => "DISTINCT",
            _ if self.filter.is_some() => "FILTER CLAUSE",
            _ if !self.within_group.is_empty() => "WITHIN GROUP (ORDER BY ...)",
            _ if self.ignores_nulls && kind != FunctionKind::Window => "IGNORE NULLS",
            _ => return Ok(()),
        };
        let what = format!("The function `{}` does not support {clause}.", self.name);
        Err(error("INVALID_SQL_SYNTAX.FUNCTION_WITH_UNSUPPORTED_SYNTAX", what))
    }

    /// Returns the arguments with each named one in its place, and with 1 for the star of `count(*)`.
    fn arguments_by_position(&self) -> Result<Cow<'e, [Expression]>> {
        if let ("count", false, [Expression::Star { target, .. }]) = (self.name, self.is_distinct, self.arguments) {
            if !target.is_empty() {
                let what = format!("count({}.*) is not allowed. Use count(*), or list the columns.", target.join("."));
                return Err(error("INVALID_USAGE_OF_STAR_WITH_TABLE_IDENTIFIER_IN_COUNT", what));
            }
            return Ok(vec![Literal::Integer(1).into()].into());
        }
        let is_named = |argument: &Expression| matches!(argument, Expression::NamedArgument { .. });
        let Some(first_named) = self.arguments.iter().position(is_named) else { return Ok(self.arguments.into()) };
        let (positional, named) = self.arguments.split_at(first_named);
        let (function, mut parameters) = (self.name, named_parameters(self.name)?);
        let mut given: Vec<Option<&Expression>> = positional.iter().map(Some).collect();
        given.resize(parameters.len().max(positional.len()), None);
        for argument in named {
            let Expression::NamedArgument { name, value } = argument else {
                let what = format!("A positional argument of `{function}` follows a named one.");
                return Err(error("UNEXPECTED_POSITIONAL_ARGUMENT", what));
            };
            let Some(at) = parameters.iter().position(|(parameter, _)| parameter.eq_ignore_ascii_case(name)) else {
                return Err(error("UNRECOGNIZED_PARAMETER_NAME", format!("`{function}` has no parameter `{name}`.")));
            };
            if given[at].replace(value).is_some() {
                let what = format!("The parameter `{name}` of `{function}` is given twice.");
                return Err(error("DUPLICATE_ROUTINE_PARAMETER_ASSIGNMENT.DOUBLE_NAMED_ARGUMENT_REFERENCE", what));
            }
        }
        let argument = |(at, given): (usize, Option<&Expression>)| {
            given.cloned().or_else(|| parameters[at].1.take().map(Expression::from)).ok_or_else(|| {
                error("REQUIRED_PARAMETER_NOT_FOUND", format!("`{function}` needs `{}`.", parameters[at].0))
            })
        };
        given.into_iter().enumerate().map(argument).collect()
    }
}

/// Returns the parameters of a function that takes them by name, with their defaults.
fn named_parameters(function: &str) -> Result<Vec<(&'static str, Option<Literal>)>> {
    let text = |text: &str| Some(Literal::String(text.into()));
    Ok(match function {
        "explode" | "explode_outer" | "posexplode" | "posexplode_outer" => vec![("collection", None)],
        "inline" | "inline_outer" => vec![("input", None)],
        "mask" => vec![
            ("str", None),
            ("upperChar", text("X")),
            ("lowerChar", text("x")),
            ("digitChar", text("n")),
            ("otherChar", Some(Literal::Null(SparkType::String))),
        ],
        _ => {
            let what = format!("Named parameters are not supported for `{function}`. Pass them by position.");
            return Err(error("NAMED_PARAMETERS_NOT_SUPPORTED", what));
        }
    })
}

/// Returns the name that `struct` gives to the field of an argument.
fn field_name(argument: &Expression, value: &TypedExpr) -> Option<String> {
    match argument {
        Expression::Attribute { name, .. } | Expression::Alias { names: name, .. } => name.last().cloned(),
        Expression::Extract { key, .. } => match &**key {
            Expression::Literal(Literal::String(field)) if !value.name.ends_with(']') => Some(field.clone()),
            _ => None,
        },
        _ => None,
    }
}

/// Makes the outermost aggregates of an expression take only the rows that meet a condition.
pub(crate) fn filter_aggregates(expr: Expr, condition: &Expr) -> Result<Expr> {
    let filter = |mut part| {
        let Expr::AggregateFunction(call) = &mut part else { return Ok(Transformed::no(part)) };
        let both = call.params.filter.take().map_or(condition.clone(), |own| condition.clone().and(*own));
        call.params.filter = Some(Box::new(both));
        Ok(Transformed::new(part, true, TreeNodeRecursion::Jump))
    };
    expr.transform_down(filter).data()
}

pub(super) fn misplaced_lambda() -> DataFusionError {
    let what = "A lambda function can only be an argument of a higher-order function, such as `transform`.";
    error("INVALID_LAMBDA_FUNCTION_CALL.NON_HIGHER_ORDER_FUNCTION", what)
}

struct LambdaBodies<'r, 'a, 's> {
    resolver: &'r mut Resolver<'a>,
    scope: &'r mut NameScope<'s>,
    lambdas: Vec<(&'r [String], &'r Expression)>,
}

impl LambdaArguments for LambdaBodies<'_, '_, '_> {
    fn arities(&self) -> Vec<usize> {
        self.lambdas.iter().map(|(parameters, _)| parameters.len()).collect()
    }

    fn resolve(&mut self, index: usize, parameters: &[TypedExpr]) -> Result<TypedExpr> {
        let (names, body) = *self.lambdas.get(index).ok_or_else(misplaced_lambda)?;
        let around = self.scope.parameters.len();
        self.scope.parameters.extend(names.iter().cloned().zip(parameters.iter().cloned()));
        let body = self.resolver.expression(body, self.scope);
        self.scope.parameters.truncate(around);
        body
    }
}
