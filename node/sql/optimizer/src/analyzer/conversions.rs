//! Passes all values that meet through one [table] of conversions, before DataFusion's own rules see them.
//!
//! ```text
//! before:  price = weight                          -- a DECIMAL and a DOUBLE
//! after:   CAST(price AS DOUBLE) = weight
//!
//! before:  day >= 2026 - 3 - 1
//! error:   the types DATE and BIGINT do not meet in a comparison
//! ```
//!
//! Values meet where they are *compared*, and where they are *merged* into one column, as by `CASE` and `UNION`.
//! A merge has got its common type while it was planned, except in a materialized view of release 0.6.0 or earlier.

mod table;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue, plan_err};
use datafusion::logical_expr::binary::binary_numeric_coercion;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, cast, lit};
use shoal_arrow::error::external;
use shoal_arrow::type_names::sql_type_name;
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{
    STORED_QUOTIENT_SCALE, decimal_of, exact_digits, float_as_decimal, is_quotient, is_wide_decimal, nearest_double,
    short_decimal,
};
use shoal_types::{Error, ErrorCode};

use self::table::{Conversion, Family, conversion, item_type, refusal};
use super::operands::{Operand, compared, join_keys, merged, rewrite_in_subquery, rewrite_union};
use super::rewrite_expressions::rewrite_node;

/// With so many places, a cast of a float would show its binary noise.
const NOISY_SCALE_MIN: i8 = 10;

/// A text that is compared with a decimal keeps this many places, where the decimal's digits leave room.
const TEXT_SCALE: i8 = 18;

/// Converts or refuses all values that meet in a plan. It changes the type of no column.
pub fn convert_types(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|mut node| {
        let mut is_changed = false;
        for mut pair in join_keys(&mut node) {
            is_changed |= compare(&mut pair)?;
        }
        if let LogicalPlan::Union(union) = &mut node {
            is_changed |= rewrite_union(union, |operands| merge(operands, "a UNION"))?;
        }
        let node = rewrite_node(node, rewrite)?;
        Ok(Transformed::new_transformed(node.data, node.transformed || is_changed))
    })
    .data()
}

fn rewrite(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let mut is_changed = compare(&mut compared(&mut expr, inputs))?;
    is_changed |= rewrite_in_subquery(&mut expr, inputs, compare)?;
    // `nvl` makes text of whatever differs.
    if !matches!(&expr, Expr::ScalarFunction(call) if call.name() == "nvl") {
        is_changed |= merge(&mut merged(&mut expr, inputs), "one column")?;
    }
    match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.is_numerical_operators() => {
            is_changed |= compute(left, right, inputs);
        }
        // DataFusion would count the characters of the list's text.
        Expr::ScalarFunction(call) if call.name() == "character_length" => {
            if call.args.iter_mut().any(|value| Operand::new(value, inputs).of.is_nested()) {
                return Err(external(Error::invalid("char_length takes a text", "length counts the items of a list")));
            }
        }
        // A constant time would be folded as its count of microseconds. That is right only for `-1::TIMESTAMP`.
        Expr::Negative(value) if !is_cast_number(value) => {
            let of = Operand::new(value, inputs).of;
            if matches!(Family::of(&of), Family::Date | Family::Timestamp | Family::Time) {
                let what = format!("a {} cannot be negated", sql_type_name(&of));
                return Err(external(Error::invalid(what, "ORDER BY … DESC puts the latest first")));
            }
        }
        Expr::Cast(given) if given.field.data_type().is_numeric() => {
            let (to, value) = (given.field.data_type().clone(), Operand::new(&mut given.expr, inputs));
            if is_quotient(&to) {
                check_has_digits(&value)?;
            }
            if to == DataType::Float64 && is_wide_decimal(&value.of) {
                return Ok(Transformed::yes(nearest_double().call(vec![std::mem::take(value.expr)])));
            }
            if value.of.is_floating() && exact_digits(&to).is_some_and(|(_, scale)| scale >= NOISY_SCALE_MIN) {
                return float_as_decimal(std::mem::take(value.expr), &to).map(Transformed::yes);
            }
        }
        Expr::ScalarFunction(call) if matches!(call.name(), "array_has" | "array_position" | "array_positions") => {
            if let [list, value, ..] = &mut call.args[..] {
                is_changed |= search(Operand::new(list, inputs), Operand::new(value, inputs))?;
            }
        }
        Expr::WindowFunction(call) if matches!(call.fun.name(), "lag" | "lead") => {
            if let [value, _, default] = &mut call.params.args[..] {
                check_default(&Operand::new(value, inputs), &Operand::new(default, inputs))?;
            }
        }
        _ => {}
    }
    Ok(Transformed::new_transformed(expr, is_changed))
}

/// Looks up each pair of types among the operands. Returns the conversions that are not plain widening.
fn conversions(operands: &[Operand], place: &str) -> DfResult<Vec<Conversion>> {
    let (mut types, mut found) = (Vec::<&DataType>::new(), Vec::new());
    for of in operands.iter().map(|operand| &operand.of) {
        if types.contains(&of) {
            continue;
        }
        for earlier in &types {
            let conversion = conversion(earlier, of).ok_or_else(|| external(refusal(earlier, of, place)))?;
            found.extend(Some(conversion).filter(|it| *it != Conversion::Widened));
        }
        types.push(of);
    }
    for operand in operands {
        if types.iter().any(|of| is_quotient(of)) {
            check_has_digits(operand)?;
        }
        // Arrow would read a number as microseconds.
        if let Some(text) = operand.text().filter(|text| !text.contains(':'))
            && found.contains(&Conversion::TextIsRead(Family::Time))
        {
            return Err(external(
                Error::invalid(format!("'{text}' is no TIME"), "write it as '08:30:00'")
                    .with_code(ErrorCode::InvalidTime),
            ));
        }
    }
    Ok(found)
}

/// An exact quotient is no `'NaN'`. A query that needs one is planned with floats instead.
fn check_has_digits(operand: &Operand) -> DfResult<()> {
    match operand.text().filter(|text| decimal_of(text.trim()).is_none()) {
        Some(text) => {
            Err(external(Error::invalid(format!("'{text}' is no exact number"), "").with_code(ErrorCode::InvalidText)))
        }
        None => Ok(()),
    }
}

fn compare(operands: &mut [Operand]) -> DfResult<bool> {
    let found = conversions(operands, "a comparison")?;
    let is_stored_quotient =
        |it: &Operand| exact_digits(&it.of).is_some_and(|(_, scale)| scale == STORED_QUOTIENT_SCALE);
    if operands.iter().any(is_stored_quotient) && operands.iter().any(|it| is_quotient(&it.of)) {
        let stored = DataType::Decimal256(DECIMAL256_MAX_PRECISION, STORED_QUOTIENT_SCALE);
        operands
            .iter_mut()
            .filter(|it| is_quotient(&it.of))
            .for_each(|it| it.wrap(|exact| cast(exact, stored.clone())));
    } else if found.contains(&Conversion::ByDigits) {
        compare_by_digits(operands);
    } else if found.contains(&Conversion::TextIsRead(Family::Decimal)) {
        read_as_decimals(operands);
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// Compares as doubles. Where that is the same, a constant becomes a decimal instead, so that a scan can skip by it.
fn compare_by_digits(operands: &mut [Operand]) {
    let constant = |operand: &Operand| operand.expr.as_literal().and_then(short_decimal);
    let stays_exact =
        |it: &Operand| if it.of.is_floating() { constant(it).is_some() } else { !is_wide_decimal(&it.of) };
    let is_exact = operands.iter().all(stays_exact);
    let has_doubles = operands.iter().any(|it| it.of == DataType::Float64 || is_quotient(&it.of));
    for operand in operands {
        match constant(operand).filter(|_| is_exact) {
            None if !has_doubles && operand.of.is_decimal() => operand.wrap(|it| cast(it, DataType::Float32)),
            Some(decimal) => *operand.expr = lit(decimal),
            None if !is_exact && operand.of.is_decimal() => as_double(operand),
            None => {}
        }
    }
}

fn as_double(decimal: &mut Operand) {
    match is_wide_decimal(&decimal.of) {
        true => decimal.wrap(|value| nearest_double().call(vec![value])),
        false => decimal.wrap(|value| cast(value, DataType::Float64)),
    }
}

/// Reads texts with their own places. In the type of the decimal beside it, `'8.371'` would equal 8.37.
fn read_as_decimals(operands: &mut [Operand]) {
    let digits = || operands.iter().filter_map(|operand| exact_digits(&operand.of));
    let whole = digits().map(|(digits, scale)| i16::from(digits) - i16::from(scale)).max().unwrap_or(0);
    let room = i8::try_from(i16::from(DECIMAL128_MAX_PRECISION) - whole).unwrap_or(0).min(TEXT_SCALE);
    let scale = digits().map(|(_, scale)| scale).fold(room, i8::max);
    for text in operands.iter_mut().filter(|operand| operand.of.is_string()) {
        match text.text().and_then(|text| decimal_of(text.trim())) {
            Some(decimal) => *text.expr = lit(decimal),
            None if scale <= TEXT_SCALE => {
                text.wrap(|it| cast(it, DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale)))
            }
            None => {}
        }
    }
}

/// Refuses types that do not meet. Where floats still share a column with decimals, they convert by their digits.
fn merge(operands: &mut [Operand], place: &str) -> DfResult<bool> {
    if !conversions(operands, place)?.contains(&Conversion::ByDigits) {
        return Ok(false);
    }
    if operands.iter().any(|operand| is_quotient(&operand.of)) {
        return plan_err!("an exact quotient does not hold every float");
    }
    let mut types = operands.iter().map(|operand| &operand.of).filter(|of| !of.is_null());
    let first = types.next().cloned();
    let Some(common) = first.and_then(|first| types.try_fold(first, |all, of| binary_numeric_coercion(&all, of)))
    else {
        return Ok(false);
    };
    for float in operands.iter_mut().filter(|operand| operand.of.is_floating()) {
        *float.expr = float_as_decimal(std::mem::take(float.expr), &common)?;
    }
    Ok(true)
}

/// Gives a wide decimal beside a DOUBLE its nearest one.
fn compute(left: &mut Expr, right: &mut Expr, inputs: &DFSchema) -> bool {
    // The left operand of a long sum is deep, and its type costly.
    let right = Operand::new(right, inputs);
    let (mut decimal, other) = match &right.of {
        of if is_wide_decimal(of) => (right, Operand::new(left, inputs)),
        DataType::Float64 | DataType::Float32 if !matches!(left, Expr::BinaryExpr(_)) => {
            (Operand::new(left, inputs), right)
        }
        _ => return false,
    };
    let is_changed = other.of == DataType::Float64 && is_wide_decimal(&decimal.of)
        || other.of.is_floating() && is_quotient(&decimal.of);
    if is_changed {
        as_double(&mut decimal);
    }
    is_changed
}

/// Compares a value with the items of a list.
fn search(mut list: Operand, mut value: Operand) -> DfResult<bool> {
    let Some(item) = item_type(&list.of).cloned() else { return Ok(false) };
    match conversion(&item, &value.of) {
        Some(Conversion::ByDigits) if item.is_floating() => as_double(&mut value),
        Some(Conversion::ByDigits) => list.wrap(|it| cast(it, DataType::new_list(DataType::Float64, true))),
        Some(Conversion::Widened | Conversion::TextIsRead(_)) => return Ok(false),
        None => return Err(external(refusal(&item, &value.of, "a search of a list"))),
    }
    Ok(true)
}

/// The default of `lag` and `lead` gets the type of their column, so it must lose nothing by that.
fn check_default(value: &Operand, default: &Operand) -> DfResult<()> {
    let place = "lag or lead and its default";
    let is_bit = |given: ScalarValue| match given {
        ScalarValue::Boolean(_) => value.of.is_integer(),
        ScalarValue::Int32(Some(0 | 1)) | ScalarValue::Int64(Some(0 | 1)) => value.of == DataType::Boolean,
        _ => false,
    };
    if constant(default.expr).is_some_and(is_bit) {
        return Ok(());
    }
    let conversion =
        conversion(&value.of, &default.of).ok_or_else(|| external(refusal(&value.of, &default.of, place)))?;
    let is_rounded = |given: &ScalarValue| {
        let kept = given.cast_to(&value.of).and_then(|stored| stored.cast_to(&default.of));
        kept.is_ok_and(|kept| kept != *given)
    };
    let may_round = !value.of.is_floating() && !matches!(conversion, Conversion::TextIsRead(_)) && !value.of.is_null();
    match constant(default.expr).filter(|given| may_round && is_rounded(given)) {
        Some(_) => Err(external(Error::invalid(
            format!("the default of lag or lead would be rounded to the {} of its column", sql_type_name(&value.of)),
            format!("cast the column, as in lag(CAST(x AS {}), 1, …)", sql_type_name(&default.of)),
        ))),
        None => Ok(()),
    }
}

fn constant(expr: &Expr) -> Option<ScalarValue> {
    match expr {
        Expr::Cast(given) => constant(&given.expr)?.cast_to(given.field.data_type()).ok(),
        other => other.as_literal().cloned(),
    }
}

fn is_cast_number(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(given) => is_cast_number(&given.expr),
        Expr::ScalarFunction(call) if call.name() == "timestamp_cast" => call.args.first().is_some_and(is_cast_number),
        Expr::Literal(value, _) => value.data_type().is_numeric(),
        _ => false,
    }
}
