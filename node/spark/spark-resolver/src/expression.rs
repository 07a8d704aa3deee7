//! Resolves expressions to values.
//!
//! Aggregates and windows stay inside the value's expression. The operator that uses it pulls them out, or refuses
//! them.

mod call;
mod frame;
mod star;
mod subquery;
mod window;

use std::sync::Arc;

use datafusion::common::{Column as Reference, Result};
use datafusion::logical_expr::{Expr, SortExpr};
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::walk::Walk;
use shoal_engine::with_typing_barriers;
use shoal_spark_functions::{CastMode, ExprContext, TypedExpr, cast, error, extract, literal, refusal, update_field};
use shoal_spark_plan::{Expression, Literal, SortOrder, SparkType, with_stack};

pub(crate) use self::call::filter_aggregates;
pub(crate) use self::subquery::never_unknown;
use crate::read::FILE_METADATA;
use crate::resolved::{ResolvedRelation, column_value};
use crate::resolver::Resolver;
use crate::scope::{NameScope, OuterScope, find, foreign_column, unresolved};

/// The functions that need no parentheses.
const BARE_FUNCTIONS: [&str; 6] =
    ["current_date", "current_time", "current_timestamp", "current_user", "session_user", "user"];

impl Resolver<'_> {
    /// Resolves an expression that has no aggregate, window or generator.
    pub(crate) fn value(&mut self, expression: &Expression, input: &ResolvedRelation) -> Result<TypedExpr> {
        self.value_over(expression, &[input])
    }

    /// Like [`Resolver::value`], over the columns of any number of inputs.
    pub(crate) fn value_over(&mut self, expression: &Expression, inputs: &[&ResolvedRelation]) -> Result<TypedExpr> {
        let mut scope = NameScope::new(inputs)?;
        let value = self.expression(expression, &mut scope)?;
        check_is_plain(&value.expr, &value.name, &scope)?;
        Ok(value)
    }

    /// Resolves the condition of a join.
    pub(crate) fn condition(&mut self, expression: &Expression, inputs: &[&ResolvedRelation]) -> Result<Expr> {
        let value = self.value_over(expression, inputs)?;
        if value.data_type != SparkType::Boolean {
            let what = format!("The join condition \"{}\" has the type \"{}\".", value.name, value.data_type.sql());
            return Err(error("JOIN_CONDITION_IS_NOT_BOOLEAN_TYPE", what));
        }
        Ok(value.expr)
    }

    /// Resolves relations that may use the columns of `outer`, as the right side of a lateral join does.
    pub(crate) fn with_outer<T>(
        &mut self,
        outer: &ResolvedRelation,
        resolve: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.inside(NameScope::new(&[outer])?.to_outer(), resolve)
    }

    fn inside<T>(&mut self, outer: OuterScope, resolve: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.outer.push(outer);
        let resolved = resolve(self);
        self.outer.pop();
        resolved
    }

    /// Resolves any expression. The value's name is the text that stands for it inside a larger one.
    pub(crate) fn expression(&mut self, expression: &Expression, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        self.growth.count_expression()?;
        check_cancelled()?;
        let value = with_stack(|| self.expression_of_kind(expression, scope))?;
        Ok(TypedExpr { expr: with_typing_barriers(value.expr, &scope.schema)?, ..value })
    }

    fn expression_of_kind(&mut self, expression: &Expression, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        use Expression::*;
        match expression {
            Literal(value) => literal(value, self.context(&scope.schema)),
            TypedLiteral { data_type, text } => typed_literal(data_type, text, self.context(&scope.schema)),
            Attribute { name, plan_id } => self.attribute(name, *plan_id, scope),
            Function { name, arguments, is_distinct: false } if self.settings.functions.contains_key(name) => {
                let settings = self.settings;
                self.python_expression(&settings.functions[name], arguments, scope)
            }
            Function { .. } | Filtered { .. } | WithinGroup { .. } | IgnoreNulls(_) | RespectNulls(_) => {
                self.call(expression, scope)
            }
            Window(window) => self.window_call(window, scope),
            Subquery { relation, kind } => self.subquery(*relation, kind, scope),
            Python { function, arguments } => self.python_expression(function, arguments, scope),
            Alias { child, names, .. } => {
                let value = self.expression(child, scope)?;
                Ok(TypedExpr { name: format!("{} AS {}", value.name, only_name(names)?), ..value })
            }
            Cast { child, data_type, is_try } => {
                let value = self.expression(child, scope)?;
                let name = cast_name(&value.name, data_type, *is_try);
                let mode = if *is_try { CastMode::Try } else { self.context(&scope.schema).cast_mode() };
                Ok(TypedExpr { name, ..cast(value, data_type, mode, self.context(&scope.schema))? })
            }
            Extract { child, key } => {
                let (child, key) = (self.expression(child, scope)?, self.expression(key, scope)?);
                extract(child, key, self.context(&scope.schema))
            }
            UpdateField { child, path, value } => {
                let child = self.expression(child, scope)?;
                let value = value.as_ref().map(|value| self.expression(value, scope)).transpose()?;
                update_field(child, path, value, self.context(&scope.schema))
            }
            Star { .. } | Regex { .. } => {
                Err(error("INVALID_USAGE_OF_STAR_OR_REGEX", "Invalid usage of '*' where one value is needed."))
            }
            Lambda { .. } => Err(call::misplaced_lambda()),
            NamedArgument { name, .. } => {
                Err(refusal(format!("the named argument `{name}` here"), "pass it by position"))
            }
            SortOrder(_) => Err(refusal("`asc` or `desc` where a value is needed", "use it in `orderBy`")),
        }
    }

    fn attribute(&mut self, name: &[String], plan_id: Option<i64>, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        if let Some((base, parts)) = self.base_of(name, plan_id, scope)? {
            let context = self.context(&scope.schema);
            return name[parts..].iter().try_fold(base, |value, field| field_of(value, field, context));
        }
        if let [first, fields @ ..] = name
            && first == FILE_METADATA
        {
            return self.file_metadata(fields, scope);
        }
        if plan_id.is_some() {
            return Err(foreign_column(&name.join(".")));
        }
        match name.concat().to_lowercase().as_str() {
            bare if name.len() == 1 && BARE_FUNCTIONS.contains(&bare) => {
                self.call(&Expression::call(bare, vec![]), scope)
            }
            "grouping__id" => self.call(&Expression::call("grouping_id", vec![]), scope),
            _ => Err(unresolved(name, scope.visible())),
        }
    }

    /// Finds the parameter or the column that a name begins with, and the number of parts that name it.
    fn base_of(
        &self,
        name: &[String],
        plan_id: Option<i64>,
        scope: &NameScope<'_>,
    ) -> Result<Option<(TypedExpr, usize)>> {
        let is_named = |parameter: &str| name.first().is_some_and(|first| self.settings.same_name(parameter, first));
        if plan_id.is_none()
            && let Some((_, value)) = scope.parameters.iter().rev().find(|(parameter, _)| is_named(parameter))
        {
            return Ok(Some((value.clone(), 1)));
        }
        if let Some((column, parts)) = scope.find(name, plan_id, self.settings)? {
            return Ok(Some((
                TypedExpr { name: name[parts - 1].clone(), ..column_value(column, &scope.schema)? },
                parts,
            )));
        }
        for outer in self.outer.iter().rev() {
            if let Some((column, parts)) = find(outer.columns.iter(), name, plan_id, self.settings)? {
                let field = Arc::new(outer.schema.inner().field_with_name(&column.id)?.clone());
                let expr = Expr::OuterReferenceColumn(field, Reference::new_unqualified(&column.id));
                let value = TypedExpr { expr, name: name[parts - 1].clone(), ..column_value(column, &outer.schema)? };
                return Ok(Some((value, parts)));
            }
        }
        Ok(None)
    }

    /// Resolves a key of a sort or a window, and returns its text too.
    pub(crate) fn sort_key(&mut self, key: &SortOrder, scope: &mut NameScope<'_>) -> Result<(SortExpr, TypedExpr)> {
        let value = self.expression(&key.child, scope)?;
        sort_key(key, value)
    }
}

/// Gives a value the direction of `key`, and its name the text of that.
pub(crate) fn sort_key(key: &SortOrder, mut value: TypedExpr) -> Result<(SortExpr, TypedExpr)> {
    let direction = if key.is_ascending { "ASC" } else { "DESC" };
    value.name = format!("{} {direction} NULLS {}", value.name, if key.nulls_first { "FIRST" } else { "LAST" });
    if !is_orderable(&value.data_type) {
        let what = format!("Cannot resolve \"{}\": the type \"{}\" has no order.", value.name, value.data_type.sql());
        return Err(error("DATATYPE_MISMATCH.INVALID_ORDERING_TYPE", what));
    }
    Ok((value.expr.clone().sort(key.is_ascending, key.nulls_first), value))
}

fn is_orderable(data_type: &SparkType) -> bool {
    match data_type {
        SparkType::Map { .. } | SparkType::CalendarInterval => false,
        SparkType::Array { element, .. } => is_orderable(element),
        SparkType::Struct(fields) => fields.iter().all(|field| is_orderable(&field.data_type)),
        _ => true,
    }
}

/// Returns the name of the column that an expression gives, from the name of its value.
pub(crate) fn column_name(expression: &Expression, value: &TypedExpr) -> String {
    let own = |expression| match expression {
        &Expression::Attribute { ref name, .. } | &Expression::Alias { names: ref name, .. } => name.last(),
        _ => None,
    };
    let name = match expression {
        // A cast keeps the name of a column, but not that of a field.
        Expression::Cast { child, data_type, is_try } => own(child).filter(|name| {
            matches!(**child, Expression::Alias { .. }) || value.name == cast_name(name, data_type, *is_try)
        }),
        Expression::Attribute { .. } if value.name.ends_with("()") => None,
        other => own(other),
    };
    name.unwrap_or(&value.name).clone()
}

fn cast_name(name: &str, data_type: &SparkType, is_try: bool) -> String {
    format!("{}CAST({name} AS {})", if is_try { "TRY_" } else { "" }, data_type.sql())
}

pub(crate) fn only_name(names: &[String]) -> Result<&str> {
    match names {
        [name] => Ok(name),
        _ => Err(error(
            "MULTI_ALIAS_WITHOUT_GENERATOR",
            format!("Only a generator takes the aliases ({}).", names.join(", ")),
        )),
    }
}

pub(crate) fn field_of(value: TypedExpr, field: &str, context: ExprContext<'_>) -> Result<TypedExpr> {
    extract(value, literal(&Literal::String(field.into()), context)?, context)
}

fn typed_literal(data_type: &SparkType, text: &str, context: ExprContext<'_>) -> Result<TypedExpr> {
    let keyword = if *data_type == SparkType::Time { "TIME".into() } else { data_type.sql() };
    let value = cast(literal(&Literal::String(text.into()), context)?, data_type, CastMode::Try, context)?;
    if value.constant().is_some_and(|constant| constant.is_null()) {
        let what = format!("The value of the typed literal \"{keyword}\" is invalid: '{text}'.");
        return Err(error("INVALID_TYPED_LITERAL", what));
    }
    let normal = cast(value.clone(), &SparkType::String, CastMode::Ansi, context)?;
    let text = normal.constant().and_then(|constant| constant.try_as_str()?).unwrap_or(text);
    Ok(TypedExpr { name: format!("{keyword} '{text}'"), ..value })
}

/// Returns the expression of a filter's condition.
pub(crate) fn predicate(value: TypedExpr) -> Result<Expr> {
    if value.data_type != SparkType::Boolean {
        let (name, data_type) = (&value.name, value.data_type.sql());
        let what = format!("Filter expression \"{name}\" of type \"{data_type}\" is not a boolean.");
        return Err(error("DATATYPE_MISMATCH.FILTER_NOT_BOOLEAN", what));
    }
    Ok(value.expr)
}

/// Refuses what only a select list can compute.
pub(crate) fn check_is_plain(expr: &Expr, name: &str, scope: &NameScope<'_>) -> Result<()> {
    if has_aggregate(expr) || has_window(expr) || scope.time_window.is_some() {
        let what = format!("\"{name}\" has an aggregate or a window, which cannot stand here. Make it a column first.");
        return Err(error("UNSUPPORTED_EXPR_FOR_OPERATOR", what));
    }
    Ok(())
}

pub(crate) fn has_aggregate(expr: &Expr) -> bool {
    has(expr, |part| matches!(part, Expr::AggregateFunction(_)))
}

pub(crate) fn has_window(expr: &Expr) -> bool {
    has(expr, |part| matches!(part, Expr::WindowFunction(_)))
}

pub(crate) fn has(expr: &Expr, test: impl Fn(&Expr) -> bool) -> bool {
    // The search fails only if its test does.
    expr.exists(|part| Ok(test(part))).unwrap_or(false)
}
