//! One call of a function, while its expression is built.

mod conversions;

use std::ops::RangeInclusive;

use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, SortExpr};
use shoal_arrow::walk::Walk;

use crate::{ExprContext, TypedExpr, error, refusal};

pub struct FunctionCall<'a> {
    /// The name by which it was called, in lower case.
    pub name: &'a str,
    /// Without lambdas.
    pub arguments: Vec<TypedExpr>,
    /// The name of each argument that is a column, a field or an alias: `struct` and `arrays_zip` name fields by it.
    pub field_names: Vec<Option<String>>,
    pub modifiers: CallModifiers,
    pub lambdas: Option<&'a mut dyn LambdaArguments>,
    pub context: ExprContext<'a>,
    /// The name of the column, where it is not `name(arguments)`.
    pub shown: Option<String>,
}

/// The clauses of a call of an aggregate or a window function. The resolver adds `FILTER` afterwards.
#[derive(Debug, Clone, Default)]
pub struct CallModifiers {
    pub is_distinct: bool,
    pub ignores_nulls: bool,
    pub respects_nulls: bool,
    pub within_group: Vec<SortExpr>,
    /// The text of each key of `within_group`: `age ASC NULLS FIRST`.
    pub key_names: Vec<String>,
}

/// The lambdas among the arguments of a call. They can be resolved once the types of their parameters are known.
pub trait LambdaArguments {
    /// Returns the number of parameters of each.
    fn arities(&self) -> Vec<usize>;

    /// Resolves a lambda with one value for each parameter. A parameter's uses become that value's expression.
    fn resolve(&mut self, index: usize, parameters: &[TypedExpr]) -> Result<TypedExpr>;
}

impl<'a> FunctionCall<'a> {
    pub fn new(name: &'a str, arguments: Vec<TypedExpr>, context: ExprContext<'a>) -> Self {
        Self {
            name,
            arguments,
            field_names: Vec::new(),
            modifiers: CallModifiers::default(),
            lambdas: None,
            context,
            shown: None,
        }
    }

    /// Checks the number of arguments. After that, their indices are safe to use.
    pub fn expect(&self, count: RangeInclusive<usize>) -> Result<()> {
        let (given, least, most) = (self.arguments.len(), *count.start(), *count.end());
        let wanted = match most {
            _ if count.contains(&given) => return Ok(()),
            usize::MAX => format!("at least {least}"),
            _ if most == least => least.to_string(),
            _ => format!("{least} to {most}"),
        };
        let what = format!("The `{}` requires {wanted} parameters but the actual number is {given}.", self.name);
        Err(error("WRONG_NUM_ARGS.WITHOUT_SUGGESTION", what))
    }

    /// Whether an argument has more than `most` parts.
    pub(crate) fn has_more_parts(&self, index: usize, most: usize) -> bool {
        let mut nodes = 0;
        let count = |_: &Expr| {
            nodes += 1;
            Ok(nodes > most)
        };
        self.arguments.get(index).is_some_and(|given| given.expr.exists(count).unwrap_or(false))
    }

    /// Checks that an argument may stand twice in a plan. Without a bound, nested calls would double it again and again.
    pub fn check_can_repeat(&self, index: usize) -> Result<()> {
        const NODES_MAX: usize = 2_000;
        if self.has_more_parts(index, NODES_MAX) {
            let what = format!("an argument of `{}` with more than {NODES_MAX} parts", self.name);
            return Err(refusal(what, "compute it as a column first"));
        }
        Ok(())
    }

    /// Returns an argument that must be constant text.
    pub fn constant_text(&self, index: usize) -> Result<&str> {
        let text = self.arguments.get(index).and_then(|given| given.constant()?.try_as_str()?);
        text.ok_or_else(|| self.not_constant(index))
    }

    /// Returns the error for an argument of the wrong type. `wanted` is such as `"ARRAY"`, with the quotes.
    pub fn mismatch(&self, index: usize, wanted: &str) -> DataFusionError {
        let given = self.arguments.get(index);
        let found =
            given.map(|given| format!(", however \"{}\" has the type \"{}\"", given.name, given.data_type.sql()));
        let (call, position, found) = (self.column_name(), index + 1, found.unwrap_or_default());
        let what = format!("Cannot resolve \"{call}\": parameter {position} requires the {wanted} type{found}.");
        error("DATATYPE_MISMATCH.UNEXPECTED_INPUT_TYPE", what)
    }

    pub fn not_constant(&self, index: usize) -> DataFusionError {
        let what = format!("Cannot resolve \"{}\": parameter {} must be a constant.", self.column_name(), index + 1);
        error("DATATYPE_MISMATCH.NON_FOLDABLE_INPUT", what)
    }

    /// Whether bad input gives NULL, for a function that fails only in ANSI mode and without `try_`.
    pub(crate) fn is_lenient(&self) -> bool {
        self.name.starts_with("try_") || !self.context.is_ansi()
    }

    /// Adds a last argument for [`crate::KernelArguments::is_lenient`], if the call is.
    pub(crate) fn with_leniency(&self, mut arguments: Vec<Expr>) -> Vec<Expr> {
        arguments.extend(self.is_lenient().then(|| datafusion::logical_expr::lit(true)));
        arguments
    }

    /// Returns the session's time zone as a literal, for a kernel.
    pub fn time_zone(&self) -> Expr {
        datafusion::logical_expr::lit(self.context.settings.time_zone.as_str())
    }

    /// Returns the name that Spark gives to the column.
    pub fn column_name(&self) -> String {
        self.shown.clone().unwrap_or_else(|| {
            let arguments: Vec<&str> = self.arguments.iter().map(|argument| argument.name.as_str()).collect();
            let distinct = if self.modifiers.is_distinct { "DISTINCT " } else { "" };
            format!("{}({distinct}{})", self.name, arguments.join(", "))
        })
    }
}
