//! Refuses the uses of a file's column whose result would depend on a guess, or on its former text.
//!
//! ```text
//! left(day, 2)     -- day is '01/20/2026' in the file, and a DATE in the table
//! max(day)         -- day is '01/02/2026' or '03/04/2026', and stays text
//! ```

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::expr::{ScalarFunction, Sort};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{BinaryExpr, Distinct, Expr, ExprSchemable, LogicalPlan, Operator, Subquery, lit};
use shoal_arrow::error::external;
use shoal_formats::spelling::date::WrittenDate;
use shoal_optimizer::compared_operands;
use shoal_sql::RowAction;
use shoal_tables::spelling::{READ_TEXT, Reading, TextMeaning};
use shoal_types::Error;

use super::origins::{Expectation, OriginScope, Origins};

/// Functions whose result depends on the order or the size of their arguments, or that read them as times.
const OF_VALUES: [&str; 17] = [
    "min",
    "max",
    "median",
    "approx_median",
    "percentile_cont",
    "percentile_disc",
    "approx_percentile_cont",
    "sum",
    "avg",
    "greatest",
    "least",
    "array_sort",
    "array_min",
    "array_max",
    "to_date",
    "to_unixtime",
    crate::postgres::TIME_TEXT,
];

/// Fails if an expression misuses one of its operands. Returns whether it has changed a `try_cast` instead.
pub(super) fn check_expr(expr: &mut Expr, scope: &OriginScope) -> DfResult<bool> {
    use Operator::{Gt, GtEq, Lt, LtEq};
    let is_ordered = matches!(expr, Expr::Between(_) | Expr::BinaryExpr(BinaryExpr { op: Lt | LtEq | Gt | GtEq, .. }));
    let compared = compared_operands(expr);
    if !compared.is_empty() {
        check_comparison(&compared.iter().map(|operand| &**operand).collect::<Vec<_>>(), is_ordered, scope)?;
        return Ok(false);
    }
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            for operand in [&**left, right] {
                match op.is_numerical_operators() {
                    true => use_as_value(operand, scope)?,
                    false => use_as_text(operand, scope)?,
                }
            }
            if *op == Operator::Divide {
                check_division([left, right], scope)?;
            }
        }
        Expr::Like(like) | Expr::SimilarTo(like) => use_as_text(&like.expr, scope)?,
        Expr::Negative(operand) => use_as_value(operand, scope)?,
        Expr::Cast(cast) if is_value(cast.field.data_type()) => use_as_value(&cast.expr, scope)?,
        Expr::TryCast(cast) if is_value(cast.field.data_type()) => return read_partially(&mut cast.expr, scope),
        Expr::InSubquery(test) => check_rows(&test.expr, &test.subquery, false, scope)?,
        Expr::SetComparison(test) => {
            check_rows(&test.expr, &test.subquery, !matches!(test.op, Operator::Eq | Operator::NotEq), scope)?
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            check_comparison(&results.map(AsRef::as_ref).collect::<Vec<_>>(), false, scope)?
        }
        Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
            ("timestamp_cast", [text, is_try, ..]) if *is_try == lit(true) => return read_partially(text, scope),
            _ => check_call(call, scope)?,
        },
        Expr::AggregateFunction(call) => {
            check_aggregate(call.func.name(), &call.params.args, &call.params.order_by, scope)?
        }
        Expr::WindowFunction(call) => {
            check_aggregate(call.fun.name(), &call.params.args, &call.params.order_by, scope)?
        }
        _ => {}
    }
    Ok(false)
}

/// Fails if a node itself orders or compares such a column. `inputs` has the origins of the columns of its inputs.
pub(super) fn check_node(node: &LogicalPlan, inputs: &[Vec<Origins>], scope: &OriginScope) -> DfResult<()> {
    match node {
        LogicalPlan::Sort(sort) => check_order(&sort.expr, scope),
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            check_order(distinct.sort_expr.as_deref().unwrap_or_default(), scope)
        }
        LogicalPlan::Join(join) => {
            join.on.iter().try_for_each(|(left, right)| check_comparison(&[left, right], false, scope))
        }
        LogicalPlan::AsOfJoin(join) => {
            check_comparison(&[&join.match_condition.left, &join.match_condition.right], true, scope)
        }
        LogicalPlan::Union(union) => {
            let has_values = |at: usize| union.inputs.iter().any(|it| is_value(it.schema().field(at).data_type()));
            let columns = inputs.iter().flat_map(|input| input.iter().enumerate());
            columns.filter(|(at, _)| has_values(*at)).try_for_each(|(_, origins)| refuse_undecided(origins, scope))
        }
        _ => Ok(()),
    }
}

fn check_comparison(operands: &[&Expr], is_ordered: bool, scope: &OriginScope) -> DfResult<()> {
    if operands.iter().all(|operand| scope.origins(operand).is_empty()) {
        return Ok(());
    }
    let constants = || operands.iter().filter_map(|operand| operand.as_literal()?.try_as_str()?);
    let has_iso_date = constants().any(|text| WrittenDate::parse(text).is_some_and(|date| date.is_iso));
    // `day > ''` only asks whether there is a value.
    let is_ordered = is_ordered && !constants().any(str::is_empty);
    let uses_values = is_ordered || has_iso_date || operands.iter().any(|operand| is_value(&scope.data_type(operand)));
    for operand in operands {
        if uses_values {
            use_as_value(operand, scope)?;
        }
        match typed(operand, scope) {
            Some((reading, refusal)) if constants().any(|text| reading.changes_constant(text)) => {
                return refuse(refusal);
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_rows(value: &Expr, rows: &Subquery, is_ordered: bool, scope: &OriginScope) -> DfResult<()> {
    // The scope knows the origins of a subquery, so that stands for its column.
    check_comparison(&[value, &Expr::ScalarSubquery(rows.clone())], is_ordered, scope)
}

fn check_order(keys: &[Sort], scope: &OriginScope) -> DfResult<()> {
    keys.iter().try_for_each(|key| use_as_value(&key.expr, scope))
}

fn check_aggregate(name: &str, args: &[Expr], order: &[Sort], scope: &OriginScope) -> DfResult<()> {
    match args.first() {
        Some(first) if name == "string_agg" => use_as_text(first, scope)?,
        Some(first) if OF_VALUES.contains(&name) => use_as_value(first, scope)?,
        _ => {}
    }
    check_order(order, scope)
}

fn check_call(call: &ScalarFunction, scope: &OriginScope) -> DfResult<()> {
    let name = call.name();
    if name == READ_TEXT || call.args.iter().all(|arg| scope.origins(arg).is_empty()) {
        return Ok(());
    }
    match (name, &call.args[..]) {
        (RowAction::ASSIGN, [value, column, _]) if is_value(&scope.data_type(column)) => {
            return use_as_value(value, scope);
        }
        (RowAction::ASSIGN, [value, column, _]) => {
            let expects_text = |origin: &_| scope.known.expectation(*origin) == Expectation::StoredAsWritten;
            let is_text = scope.data_type(column).is_string() && scope.origins(value).iter().any(expects_text);
            return if is_text { use_as_text(value, scope) } else { Ok(()) };
        }
        ("coalesce" | "nvl" | "ifnull" | "nullif", args) => {
            return check_comparison(&Vec::from_iter(args), false, scope);
        }
        _ => {}
    }
    let Ok(given) = call.args.iter().map(|arg| Ok(arg.to_field(&scope.schema)?.1)).collect::<DfResult<Vec<_>>>() else {
        return Ok(());
    };
    let wanted = fields_with_udf(&given, call.func.as_ref());
    let takes_values = OF_VALUES.contains(&name) || name.starts_with("date") || name.starts_with("timestamp_");
    // The functions that parse by a format return a time as it is.
    let parses = name.ends_with("strptime") || name.starts_with("parse_");
    for (at, arg) in call.args.iter().enumerate() {
        let wanted_type = wanted.as_ref().ok().and_then(|fields| fields.get(at)).map(|field| field.data_type());
        if takes_values || wanted_type.is_some_and(is_value) {
            use_as_value(arg, scope)?;
        }
        let takes_text = || {
            let mut with_text = given.clone();
            with_text[at] = Arc::new(Field::new("text", DataType::Utf8View, true));
            fields_with_udf(&with_text, call.func.as_ref()).is_ok()
        };
        let is_printed = matches!(name, "format" | "printf") && given[at].data_type().is_temporal();
        if is_printed || wanted_type.map_or_else(takes_text, |of| of.is_string() && !parses && !takes_values) {
            use_as_text(arg, scope)?;
        }
    }
    Ok(())
}

fn check_division(operands: [&Expr; 2], scope: &OriginScope) -> DfResult<()> {
    for origin in operands.iter().flat_map(|operand| scope.origins(operand)) {
        if let Some(TextMeaning::Typed { division_refusal: Some(refusal), .. }) = scope.known.meaning(origin)
            && operands.iter().all(|operand| scope.data_type(operand).is_integer())
        {
            return refuse(refusal);
        }
    }
    Ok(())
}

/// Lets a `try_cast` read the values of a column that also has words. Returns whether it has changed the operand.
fn read_partially(operand: &mut Expr, scope: &OriginScope) -> DfResult<bool> {
    let origins = scope.origins(operand);
    let mut meanings = origins.iter().filter_map(|origin| scope.known.meaning(*origin));
    match (meanings.next(), meanings.next()) {
        (Some(TextMeaning::Undecided { partial_reading: Some(reading), .. }), None)
            if scope.data_type(operand).is_string() =>
        {
            // A value that no sample had may need the widest type of its kind.
            let data_type = match &reading.data_type {
                DataType::Int64 => return Ok(false),
                DataType::Date32 => DataType::Timestamp(arrow::datatypes::TimeUnit::Microsecond, None),
                other => other.clone(),
            };
            *operand = Reading { data_type, ..reading.clone() }.try_read(std::mem::take(operand))?;
            Ok(true)
        }
        _ => use_as_value(operand, scope).map(|()| false),
    }
}

fn use_as_value(operand: &Expr, scope: &OriginScope) -> DfResult<()> {
    let origins = scope.origins(operand);
    let has_texts = || match scope.data_type(operand) {
        DataType::List(item) => item.data_type().is_string(),
        other => other.is_string(),
    };
    if !origins.is_empty() && has_texts() { refuse_undecided(&origins, scope) } else { Ok(()) }
}

fn refuse_undecided(origins: &Origins, scope: &OriginScope) -> DfResult<()> {
    origins.iter().try_for_each(|origin| match scope.known.meaning(*origin) {
        Some(TextMeaning::Undecided { refusal, .. }) => refuse(refusal),
        _ => Ok(()),
    })
}

fn use_as_text(operand: &Expr, scope: &OriginScope) -> DfResult<()> {
    typed(operand, scope).map_or(Ok(()), |(_, refusal)| refuse(refusal))
}

/// Returns a column that the operand passes on, and that the reader has typed without being asked to.
fn typed<'a>(operand: &Expr, scope: &OriginScope<'a>) -> Option<(&'a Reading, &'a Error)> {
    let origins =
        scope.origins(operand).into_iter().filter(|origin| scope.known.expectation(*origin) != Expectation::Types);
    origins.filter_map(|origin| scope.known.meaning(origin)).find_map(|meaning| match meaning {
        TextMeaning::Typed { reading, refusal, .. } if scope.data_type(operand) == reading.data_type => {
            Some((reading, refusal))
        }
        _ => None,
    })
}

fn is_value(of: &DataType) -> bool {
    of.is_numeric() || of.is_temporal()
}

fn refuse(refusal: &Error) -> DfResult<()> {
    Err(external(refusal.clone()))
}
