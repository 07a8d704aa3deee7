//! Rewrites casts to PostgreSQL's types.
//!
//! A `regclass`, `regtype` or `regnamespace` is its OID, but in an answer and in a cast to text it is its name. A
//! `regproc` is always its name.

use datafusion::sql::sqlparser::ast::{
    Array, ArrayElemTypeDef, BinaryOperator, CastKind, CharacterLength, DataType, ExactNumberInfo, Expr, Function,
    FunctionArg, FunctionArgExpr, FunctionArguments, SelectItem, SetExpr, TimezoneInfo, Value,
};
use datafusion::sql::sqlparser::tokenizer::Span;
use shoal_arrow::function_names::JSON_DOCUMENT;
use shoal_types::{Error, ErrorCode, Result};

use super::functions::expanded;
use super::{ColumnType, PgType, StrictRewrite, TypedRewrite, array_elements};
use crate::desugar::as_decimal;
use crate::table_statement::{cast, text};
use crate::tree;

pub(super) fn without_casts(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) | Expr::Cast { expr: inner, .. } = expr {
        expr = inner;
    }
    expr
}

/// Returns a literal text or number as it is written.
pub(super) fn constant_text(expr: &Expr) -> Option<&str> {
    let Expr::Value(constant) = without_casts(expr) else { return None };
    let (Value::SingleQuotedString(text) | Value::Number(text, _)) = &constant.value else { return None };
    Some(text)
}

pub(super) fn literal_text(expr: &mut Expr) -> Option<&mut String> {
    let Expr::Value(constant) = expr else { return None };
    if let Value::SingleQuotedString(text) = &mut constant.value { Some(text) } else { None }
}

/// Returns the type in which values are planned, for the types that have no modifier.
pub(super) fn planned_type(of: ColumnType) -> Option<DataType> {
    let base = match of.base.name {
        "bool" => DataType::Boolean,
        "int2" => DataType::SmallInt(None),
        "int4" => DataType::Int(None),
        "int8" | "oid" => DataType::BigInt(None),
        "float4" => DataType::Real,
        "float8" => DataType::DoublePrecision,
        "text" | "name" | "char" | "bpchar" | "varchar" | "json" | "jsonb" | "uuid" | "regproc" | "unknown" => {
            DataType::Text
        }
        _ => return None,
    };
    Some(if of.is_array { DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(base), None)) } else { base })
}

fn type_of(data_type: &DataType) -> Option<ColumnType> {
    match data_type {
        DataType::Float(ExactNumberInfo::Precision(..=24)) => Some(PgType::FLOAT4.into()),
        _ => ColumnType::named(&data_type.to_string()),
    }
}

/// In `json #>> path::text[]` the cast belongs to the path, and the parser has put it around the whole.
pub(super) fn drop_cast_of_path(expr: &mut Expr) {
    if let Expr::Cast { kind: CastKind::DoubleColon, expr: value, data_type: DataType::Array(_), .. } = expr
        && matches!(**value, Expr::BinaryOp { op: BinaryOperator::HashArrow | BinaryOperator::HashLongArrow, .. })
    {
        *expr = tree::take(value);
    }
}

/// Makes names of the OIDs that a query selects as `regclass` or the like.
pub(super) fn show_names_of_oids(body: &mut SetExpr) {
    match body {
        SetExpr::Select(select) => {
            for item in &mut select.projection {
                if let SelectItem::ExprWithAlias { expr, .. } = item {
                    show_name(expr);
                }
            }
        }
        SetExpr::Query(query) => show_names_of_oids(&mut query.body),
        SetExpr::SetOperation { left, right, .. } => {
            [left, right].into_iter().for_each(|side| show_names_of_oids(side))
        }
        _ => {}
    }
}

/// Does the same below a cast to text. It must see that cast before its operand is rewritten.
pub(super) fn show_name_in_text(expr: &mut Expr) {
    if let Expr::Cast { expr: value, data_type, .. } = expr
        && type_of(data_type).is_some_and(|to| to.base.category == 'S')
    {
        show_name(value);
    }
}

fn show_name(expr: &mut Expr) {
    let kind = match tree::without_parentheses(expr) {
        Expr::Cast { data_type, .. } => data_type.to_string().to_lowercase(),
        Expr::Function(call) => tree::function_name(call).replace("to_", ""),
        _ => return,
    };
    if ["regclass", "regtype", "regnamespace"].contains(&kind.as_str()) {
        *expr = tree::call(&format!("{kind}out"), [tree::take(expr)]);
    }
}

/// Reads the literals that a call casts to arrays or bytes, such as `'{1,2}'`, as PostgreSQL does.
pub(crate) fn read_literal_arguments(call: &mut Expr) -> Result<()> {
    let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = call else { return Ok(()) };
    for argument in &mut list.args {
        if let FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) = argument
            && let Expr::Cast { expr: value, data_type: DataType::Array(_) | DataType::Bytea, .. } = argument
            && literal_text(value).is_some()
        {
            rewrite(argument)?;
        }
    }
    Ok(())
}

pub(super) fn rewrite(expr: &mut Expr) -> Result<()> {
    let Expr::Cast { expr: value, data_type, kind, format: None } = expr else { return Ok(()) };
    if let DataType::Time(Some(6), zone @ (TimezoneInfo::None | TimezoneInfo::WithoutTimeZone)) = data_type {
        *data_type = DataType::Time(None, *zone);
    }
    if let DataType::Timestamp(digits @ Some(..6), _) | DataType::Time(digits @ Some(..6), _) = data_type {
        let digits = tree::number(digits.take().unwrap_or_default());
        rewrite(expr)?;
        *expr = tree::call("__round_time", [tree::take(expr), digits]);
        return Ok(());
    }
    let Some(to) = type_of(data_type) else { return Ok(()) };
    let (length, is_bare) = (length_of(data_type), !data_type.to_string().contains('('));
    if let Some(planned) = planned_type(to) {
        *data_type = planned;
    }
    let literal = if let Expr::Value(it) = tree::without_parentheses(value) { Some(it.value.clone()) } else { None };
    let is_unknown = matches!(literal, Some(Value::Null | Value::Placeholder(_)));
    match (to.base.name, &literal) {
        _ if to.is_array => return read_array(value),
        ("regclass" | "regtype" | "regnamespace" | "regproc", _) => *expr = expanded(to.base.name, &[value])?,
        _ if is_unknown || matches!(kind, CastKind::TryCast | CastKind::SafeCast) => return Ok(()),
        ("jsonb", _) => {
            StrictRewrite::Jsonb.mark(expr);
            *expr = tree::call(JSON_DOCUMENT, [tree::take(expr)]);
        }
        ("uuid", _) => *expr = tree::call("pg_uuid", [tree::take(expr)]),
        ("bytea", Some(Value::SingleQuotedString(bytes))) => {
            if let Some(digits) = bytes.strip_prefix("\\x") {
                **value = Expr::value(Value::HexStringLiteral(digits.to_owned()));
            }
        }
        ("numeric", _) if is_bare => {
            if let Some(Value::SingleQuotedString(digits) | Value::Number(digits, _)) = &literal
                && digits.trim_start_matches('-').bytes().all(|it| it.is_ascii_digit() || it == b'.')
                && digits.parse::<f64>().is_ok()
            {
                **value = tree::number(if digits.contains('.') { digits.clone() } else { format!("{digits}.") });
            }
            as_decimal(value);
            TypedRewrite::Numeric.mark(expr);
        }
        ("numeric" | "date" | "timestamp" | "timestamptz" | "interval", None) => TypedRewrite::Cast.mark(expr),
        (_, Some(Value::Number(digits, _))) if to.base.category == 'S' && !digits.contains(['e', 'E']) => {
            **value = tree::text(digits);
        }
        (_, None) if to.base.category == 'S' => TypedRewrite::Text.mark(value),
        _ => {}
    }
    if let Some(length) = length {
        *expr = tree::call("left", [tree::take(expr), tree::number(length)]);
        // The trailing spaces of a `char(n)` do not count.
        if to.base == PgType::BPCHAR {
            *expr = tree::call("rtrim", [tree::take(expr)]);
        }
    }
    Ok(())
}

fn length_of(data_type: &DataType) -> Option<u64> {
    use DataType::{Char, Character, CharacterVarying, Varchar};
    match data_type {
        Char(None) | Character(None) => Some(1),
        Char(Some(it)) | Character(Some(it)) | Varchar(Some(it)) | CharacterVarying(Some(it)) => match it {
            CharacterLength::IntegerLength { length, .. } => Some(*length),
            CharacterLength::Max => None,
        },
        _ => None,
    }
}

/// Makes a list of a literal such as `'{a,b}'`.
pub(super) fn read_array(expr: &mut Expr) -> Result<()> {
    let (Expr::Value(_), Some(written)) = (tree::without_parentheses(expr), constant_text(expr)) else { return Ok(()) };
    let malformed = || {
        Error::invalid(format!("'{written}' is no array of one dimension"), "write '{a,b}' or ARRAY[…]")
            .with_code(ErrorCode::InvalidText)
    };
    let elem = array_elements(written).ok_or_else(malformed)?.iter().map(|it| text(it.as_deref())).collect();
    *expr = Expr::Array(Array { elem, named: true });
    Ok(())
}

/// Gives a literal number its type: `integer` if it fits, and `numeric` if it has a point.
pub(super) fn type_number(expr: &mut Expr) {
    // The queries that change rows have numbers of their own, which have no position.
    if matches!(expr, Expr::Value(number) if number.span == Span::empty()) {
        return;
    }
    match crate::desugar::number_literal(expr) {
        Some(number) if number.parse::<i32>().is_ok() => *expr = cast(tree::take(expr), DataType::Int(None)),
        Some(number) if number.contains(['e', 'E']) => StrictRewrite::Exponent.mark(expr),
        _ => as_decimal(expr),
    }
}
