//! Rewrites PostgreSQL's operators and literals, and marks those whose meaning depends on types.
//!
//! ```text
//! before:  kind = ANY('{r,v}'),  n * 1.10,                          at::text
//! after:   kind IN ('r', 'v'),   n * CAST('1.10' AS DECIMAL(3, 2)),  (at <postgres Text> NULL)::text
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, FunctionArg, FunctionArgExpr, Query, Select, SelectItem, SetExpr, TableFactor,
    TimezoneInfo, Value, VisitorMut,
};
use shoal_arrow::function_names::{JSON_CANONICAL, JSON_MERGE};
use shoal_types::{Error, Result};

use super::casts::{self, constant_text, literal_text};
use super::functions::{self, expanded, keyword_function};
use super::output_names::column_of;
use super::time_literals::{respell_zone, respelled_time};
use super::{PgType, StrictRewrite, SystemRelation, aggregates, integer_rows, patterns, strict};
use crate::desugar::{array_of_rows, as_decimal, number_literal, series};
use crate::session::SessionSettings;
use crate::table_statement::{cast, text};
use crate::tree;
use crate::walk::{any_expression, flow, walk};

/// The most keys behind `#>`.
const JSON_PATH_MAX: usize = 32;

/// A rewrite that needs the type of an expression. DataFusion shows types to the planners of binary operators, so the
/// expression becomes the left operand of an operator, which the engine plans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TypedRewrite {
    /// A value that is cast to text.
    Text,
    /// `||`, whose operands are cast to text unless one is a list.
    Concatenated,
    /// An argument of `concat` or `format`, where a boolean is `t` or `f`.
    Output,
    /// A cast to `numeric` without a precision, which keeps the digits of an exact number.
    Numeric,
    /// The sum of a time and an interval, which is never a date.
    ShiftedTime,
    /// A comparison with a text that may stand for a boolean, an array or a time.
    Comparison,
    /// An argument of `generate_series`, which takes only the widest integers, and dates as moments.
    SeriesBound,
    /// The argument of `pg_typeof`.
    TypeName,
    /// A result that is `numeric` where Shoal has an integer. Dividing it must keep the fraction.
    Fractional,
    /// A sum, which is `numeric` for `bigint`.
    Sum,
    /// The conversion of a value for its column, where a text may spell bytes or an array.
    Assignment,
    /// CASE, `coalesce` or the like, where a float beside a `numeric` makes all of them floats.
    Choice,
    /// A cast that may be of a text to a time, or of a float to a `numeric`.
    Cast,
    /// `round` or `trunc`, which give a `numeric` with the places that they name.
    Rounded,
    /// Arithmetic with a text, or a difference, which is an `integer` for dates.
    Arithmetic,
    /// A time that has no zone of its own if it is a moment. A date becomes a moment.
    Moment,
    /// An argument for which a `numeric` becomes a float.
    Float,
    /// A quotient, a product or an average, which is exact for a `numeric`.
    Exact,
    /// A call that takes an exact quotient as a float.
    Inexact,
    /// `@>` or `<@`, which takes texts as documents.
    Contains,
}

impl TypedRewrite {
    pub fn of_operator(operator: &BinaryOperator) -> Option<Self> {
        use TypedRewrite::*;
        let all = [
            Text,
            Concatenated,
            Output,
            Numeric,
            ShiftedTime,
            Comparison,
            SeriesBound,
            TypeName,
            Fractional,
            Sum,
            Assignment,
            Choice,
            Cast,
            Rounded,
            Arithmetic,
            Moment,
            Float,
            Exact,
            Inexact,
            Contains,
        ];
        all.into_iter().find(|it| matches!(operator, BinaryOperator::Custom(_)) && it.operator() == *operator)
    }

    fn operator(self) -> BinaryOperator {
        BinaryOperator::Custom(format!("<postgres {self:?}>"))
    }

    pub(crate) fn mark(self, expr: &mut Expr) {
        *expr = tree::binary(tree::take(expr), self.operator(), text(None));
    }
}

pub(super) fn rewrite(query: &mut Query, settings: &SessionSettings) -> Result<()> {
    walk(query, &mut ExpressionRewriter { settings, roundings: 0 })
}

pub(super) fn values_of(arguments: &mut [FunctionArg]) -> impl Iterator<Item = &mut Expr> {
    arguments.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    })
}

pub(super) fn type_series(arguments: &mut [FunctionArg]) {
    let time_type = values_of(arguments).take(2).find_map(|bound| match bound {
        Expr::TypedString(literal) => Some(literal.data_type.clone()),
        Expr::Cast { data_type, .. } => Some(data_type.clone()),
        _ => None,
    });
    for (at, value) in values_of(arguments).enumerate() {
        if let Some(of @ (DataType::Timestamp(..) | DataType::Date)) = &time_type
            && at < 2
            && literal_text(value).is_some()
        {
            *value = cast(tree::take(value), of.clone());
        }
        if at == 2 && literal_text(value).is_some() {
            *value = cast(tree::take(value), DataType::Interval { fields: None, precision: None });
            super::time_literals::respell(value);
        } else {
            TypedRewrite::SeriesBound.mark(value);
        }
    }
}

struct ExpressionRewriter<'a> {
    settings: &'a SessionSettings,
    /// How many of the expressions around the current one round their result.
    roundings: usize,
}

impl VisitorMut for ExpressionRewriter<'_> {
    type Break = Error;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &mut select.projection {
            if let SelectItem::ExprWithAlias { expr, .. } = item {
                casts::type_number(expr);
            }
        }
        flow(aggregates::check_counted_rows(select))
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        for named in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            integer_rows::type_values(&mut named.query, &named.alias);
        }
        if let SetExpr::Values(values) = query.body.as_mut() {
            let is_exact =
                |value: &Expr| *value == text(None) || number_literal(value).is_some_and(|it| !it.contains(['e', 'E']));
            for at in 0..values.rows.first().map_or(0, |row| row.len()) {
                if values.rows.iter().filter_map(|row| row.get(at)).all(is_exact) {
                    values.rows.iter_mut().filter_map(|row| row.get_mut(at)).for_each(as_decimal);
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let gives_integers = integer_rows::gives_integers(factor);
        if let TableFactor::Derived { subquery, alias: Some(alias), .. } = factor {
            integer_rows::type_values(subquery, alias);
        }
        if let TableFactor::Table { name, args: Some(call), .. } = factor
            && series(name).is_some()
        {
            type_series(&mut call.args);
        }
        if gives_integers {
            integer_rows::type_function(factor);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Some(function) = keyword_function(expr) {
            *expr = tree::call(function, []);
        }
        take_as_documents(expr);
        flow(super::json_builders::expand(expr))?;
        flow(functions::expand_shorthand(expr))?;
        casts::show_name_in_text(expr);
        super::time_literals::respell(expr);
        self.roundings += usize::from(strict::rounds(expr));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.roundings = self.roundings.saturating_sub(strict::rounds(expr).into());
        let strict = StrictRewrite::of(expr, self.roundings > 0);
        flow(rewrite_one(expr, self.settings))?;
        strict.into_iter().for_each(|rewrite| rewrite.mark(expr));
        ControlFlow::Continue(())
    }
}

fn rewrite_one(expr: &mut Expr, settings: &SessionSettings) -> Result<()> {
    if let Some((time, microseconds)) = seconds_of(expr) {
        *expr = expanded("pg_seconds", &[time, &tree::number(microseconds)])?;
        return Ok(());
    }
    match expr {
        Expr::Cast { .. } => casts::rewrite(expr)?,
        Expr::Function(call) => match array_of_rows(call) {
            Some(list) => *expr = list,
            None => functions::rewrite(expr, settings)?,
        },
        Expr::BinaryOp { .. } => rewrite_operator(expr)?,
        Expr::Extract { .. } => TypedRewrite::Fractional.mark(expr),
        Expr::Case { conditions, else_result, .. } => {
            conditions
                .iter_mut()
                .map(|it| &mut it.result)
                .chain(else_result.as_deref_mut())
                .for_each(casts::type_number);
            TypedRewrite::Choice.mark(expr);
        }
        Expr::AnyOp { .. } | Expr::AllOp { .. } => rewrite_quantifier(expr)?,
        Expr::Substring { expr: whole, substring_from: Some(from), substring_for: None, shorthand: false, .. } if matches!(from.as_ref(), Expr::Value(it) if matches!(it.value, Value::SingleQuotedString(_))) =>
        {
            patterns::respell(from, "");
            *expr = expanded("pg_substring_matching", &[whole, from])?;
        }
        Expr::Like { .. } | Expr::ILike { .. } => patterns::expand_like(expr)?,
        Expr::Between { low, high, .. } if may_need_type(low) || may_need_type(high) => {
            TypedRewrite::Comparison.mark(expr)
        }
        Expr::InList { list, .. } if list.iter().any(spells_time) => TypedRewrite::Comparison.mark(expr),
        Expr::AtTimeZone { timestamp, time_zone } => {
            respell_zone(time_zone)?;
            if literal_text(timestamp).is_some() {
                **timestamp = cast(tree::take(timestamp), DataType::Timestamp(None, TimezoneInfo::Tz));
                super::time_literals::respell(timestamp);
            }
            TypedRewrite::Moment.mark(timestamp);
            TypedRewrite::Moment.mark(expr);
        }
        Expr::IsNull(_) | Expr::IsNotNull(_) => test_each_field(expr),
        _ => {}
    }
    Ok(())
}

/// A row is NULL if all of its fields are, and NOT NULL if none is.
fn test_each_field(expr: &mut Expr) {
    let test = if matches!(expr, Expr::IsNull(_)) { Expr::IsNull } else { Expr::IsNotNull };
    if let Expr::IsNull(row) | Expr::IsNotNull(row) = expr
        && let Expr::Tuple(fields) = row.as_mut()
    {
        *expr = tree::nested(tree::all(std::mem::take(fields).into_iter().map(Box::new).map(test)));
    }
}

/// JSON is a text here, so an operator must see a cast to `jsonb` before that is rewritten.
fn take_as_documents(expr: &mut Expr) {
    let is_json = |side: &Expr| match tree::without_parentheses(side) {
        Expr::Cast { data_type, .. } => *data_type == DataType::JSONB,
        Expr::BinaryOp { left, op: BinaryOperator::Minus, .. } => {
            matches!(tree::without_parentheses(left), Expr::Cast { data_type: DataType::JSONB, .. })
        }
        Expr::Function(call) => {
            [JSON_MERGE, "to_jsonb", "jsonb_build_object"].contains(&tree::function_name(call).as_str())
        }
        _ => false,
    };
    let Expr::BinaryOp { left, op, right } = expr else { return };
    if *op == BinaryOperator::StringConcat {
        take_as_documents(left);
    }
    match op {
        BinaryOperator::Question => *expr = tree::call("__json_has_key", [tree::take(left), tree::take(right)]),
        _ if !is_json(left) && !is_json(right) => {}
        BinaryOperator::StringConcat => *expr = tree::call(JSON_MERGE, [tree::take(left), tree::take(right)]),
        BinaryOperator::Eq | BinaryOperator::NotEq => {
            [left, right].into_iter().for_each(|side| **side = tree::call(JSON_CANONICAL, [tree::take(side)]));
        }
        _ => {}
    }
}

/// Whether a text that is compared may stand for a value which DataFusion would not read, or read otherwise.
fn may_need_type(operand: &Expr) -> bool {
    let is_boolean = |text: &str| ["t", "f", "true", "false"].contains(&text.to_lowercase().as_str());
    spells_time(operand) || constant_text(operand).is_some_and(|text| text.starts_with('{') || is_boolean(text))
}

fn spells_time(operand: &Expr) -> bool {
    let Some(text) = constant_text(operand).filter(|_| matches!(operand, Expr::Value(_))) else { return false };
    respelled_time(text, PgType::TIMESTAMP).is_some()
        || text.contains(':') && respelled_time(text, PgType::INTERVAL).is_some()
}

/// Recognises the parts of a time that have a fraction. Returns the time, and the microseconds of the unit.
fn seconds_of(expr: &Expr) -> Option<(&Expr, u32)> {
    let (part, time) = match expr {
        Expr::Extract { field, expr, .. } => (field.to_string(), expr.as_ref()),
        Expr::Function(call) if tree::function_name(call) == "date_part" => {
            let [part, time] = tree::arguments(call)[..] else { return None };
            (constant_text(part)?.to_owned(), time)
        }
        _ => return None,
    };
    match part.to_lowercase().trim_matches('\'').trim_end_matches('s') {
        "second" => Some((time, 1_000_000)),
        "millisecond" => Some((time, 1_000)),
        _ => None,
    }
}

fn rewrite_operator(expr: &mut Expr) -> Result<()> {
    use BinaryOperator::{Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Plus, StringConcat};
    let Expr::BinaryOp { left, op, right } = expr else { return Ok(()) };
    let is_interval = |side: &Expr| {
        matches!(
            tree::without_parentheses(side),
            Expr::Interval(_) | Expr::Cast { data_type: DataType::Interval { .. }, .. }
        )
    };
    match op {
        Plus | Minus if is_interval(left) || is_interval(right) => TypedRewrite::ShiftedTime.mark(expr),
        Plus | Minus | Multiply | Divide | Modulo => {
            let has_text = literal_text(left).or(literal_text(right)).is_some();
            let may_have_dates = *op == Minus && number_literal(left).or(number_literal(right)).is_none();
            let has_interval = |side: &Expr| any_expression(side, |part| matches!(part, Expr::Interval(_)));
            let may_be_long = matches!(op, Multiply | Divide) && !has_interval(left) && !has_interval(right);
            [left, right].into_iter().for_each(|side| casts::type_number(side));
            if has_text || may_have_dates {
                TypedRewrite::Arithmetic.mark(expr);
            }
            if may_be_long {
                TypedRewrite::Exact.mark(expr);
            }
        }
        BinaryOperator::HashArrow | BinaryOperator::HashLongArrow => {
            let last = if *op == BinaryOperator::HashArrow { BinaryOperator::Arrow } else { BinaryOperator::LongArrow };
            casts::read_array(right)?;
            if let Expr::Array(path) = casts::without_casts(right)
                && let [before @ .., end] = &path.elem[..]
                && before.len() < JSON_PATH_MAX
            {
                let step = |json, key: &Expr| tree::binary(json, BinaryOperator::Arrow, key.clone());
                *expr = tree::binary(before.iter().fold(tree::take(left), step), last, end.clone());
            }
        }
        StringConcat => {
            [left, right].into_iter().for_each(|side| as_decimal(side));
            TypedRewrite::Concatenated.mark(expr);
        }
        Eq | NotEq if is_uuid(left) && literal_text(right).is_some() => {
            **right = tree::call("pg_uuid", [tree::take(right)]);
        }
        Eq | NotEq if constant_text(right) == Some("0") && is_function_of_type(left) => **right = tree::text("-"),
        Eq | NotEq | Lt | LtEq | Gt | GtEq if may_need_type(left) || may_need_type(right) => {
            TypedRewrite::Comparison.mark(expr)
        }
        BinaryOperator::AtArrow | BinaryOperator::ArrowAt => {
            let is_document = |text: &str| text.trim_start().starts_with('[') || text.contains("\":");
            if !constant_text(right).is_some_and(is_document) {
                casts::read_array(right)?;
            }
            TypedRewrite::Contains.mark(expr);
        }
        BinaryOperator::PGOverlap => {
            casts::read_array(right)?;
            *expr = tree::call("array_has_any", [tree::take(left), tree::call("array_compact", [tree::take(right)])]);
        }
        BinaryOperator::PGRegexMatch
        | BinaryOperator::PGRegexIMatch
        | BinaryOperator::PGRegexNotMatch
        | BinaryOperator::PGRegexNotIMatch => patterns::respell(right, ""),
        _ => {}
    }
    Ok(())
}

fn is_uuid(expr: &Expr) -> bool {
    matches!(tree::without_parentheses(expr), Expr::Function(call) if tree::function_name(call) == "pg_uuid")
}

/// Whether a column is one like `typreceive`, where 0 stands for no function.
fn is_function_of_type(expr: &Expr) -> bool {
    let name = column_of(expr).map(|(_, name)| name).filter(|name| name.starts_with("typ"));
    let column = name.and_then(|name| SystemRelation::find("pg_type")?.column(&name));
    column.is_some_and(|column| column.column_type.base == PgType::REGPROC)
}

/// Makes `IN` of `= ANY` and `<> ALL` over a written array, so that its texts take the type of the left side.
/// Without a match in a column, `= ANY` is NULL if the array has a NULL.
fn rewrite_quantifier(expr: &mut Expr) -> Result<()> {
    let negated = matches!(expr, Expr::AllOp { .. });
    let (Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right }) = expr else {
        return Ok(());
    };
    casts::read_array(right)?;
    if let Expr::Array(array) = right.as_mut()
        && *compare_op == if negated { BinaryOperator::NotEq } else { BinaryOperator::Eq }
    {
        *expr = match std::mem::take(&mut array.elem) {
            list if list.is_empty() => Expr::value(Value::Boolean(negated)),
            list => Expr::InList { expr: Box::new(tree::take(left)), list, negated },
        };
    } else if !negated && *compare_op == BinaryOperator::Eq && column_of(right).is_some() {
        let list = (**right).clone();
        *expr = expanded("pg_found_or_unknown", &[expr, &list])?;
    }
    Ok(())
}
