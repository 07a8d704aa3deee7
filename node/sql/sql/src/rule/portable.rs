//! Checks that an expression means the same in Shoal and Spark, and gives it the form that both read.

use arrow::datatypes::{self as arrow_types, Fields, Schema};
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, ExactNumberInfo, Expr, Ident, TimezoneInfo, UnaryOperator, Value,
};
use shoal_types::{Error, ErrorCode, Result};

use super::functions::{as_call, text_literal};
use super::value_kind::ValueKind;
use super::{RuleUse, names_in, shown};
use crate::desugar::number_literal;
use crate::table_statement::cast;
use crate::tree::{self, nested, take};

const PORTABLE: &str =
    "other engines evaluate a table's rules too; docs/guides/tables/constraints.md lists what a rule can use";

/// The dialect in which an expression was written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RuleDialect {
    Shoal,
    Spark,
}

pub(super) struct PortabilityCheck<'a> {
    pub dialect: RuleDialect,
    pub used: RuleUse<'a>,
    pub columns: &'a Schema,
}

impl PortabilityCheck<'_> {
    /// Fails with the innermost part whose meaning could differ.
    pub(super) fn kind_of(&self, expr: &mut Expr) -> Result<ValueKind> {
        if let Some(usual) = as_call(expr, self.dialect).or_else(|| usual_form(expr)) {
            *expr = usual;
        }
        self.known_kind(expr)?.ok_or_else(|| {
            Error::invalid(format!("{} may not mean the same in Shoal and in Spark", shown(expr.clone())), PORTABLE)
        })
    }

    fn known_kind(&self, expr: &mut Expr) -> Result<Option<ValueKind>> {
        use ValueKind::*;
        Ok(match expr {
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => Some(self.column(names_in(expr))?),
            Expr::Nested(inner) => Some(self.kind_of(inner)?),
            Expr::Value(literal) => match &literal.value {
                Value::Null => Some(Null),
                Value::Boolean(_) => Some(Truth),
                Value::SingleQuotedString(_) => Some(TextLiteral),
                Value::Number(digits, _) if digits.contains(['e', 'E']) => Some(Float),
                Value::Number(digits, _) => Some(if digits.parse::<u64>().is_ok() { Integer } else { FractionLiteral }),
                _ => None,
            },
            Expr::IsNull(value) | Expr::IsNotNull(value) => self.operand(value).map(|_| Some(Truth))?,
            Expr::IsTrue(value) | Expr::IsNotTrue(value) | Expr::IsFalse(value) | Expr::IsNotFalse(value) => {
                self.operand(value)?.common(Truth)
            }
            Expr::UnaryOp { op: UnaryOperator::Not, expr } => self.kind_of(expr)?.common(Truth),
            Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, expr } => {
                // Two minus signs in a row would begin a comment.
                if matches!(**expr, Expr::UnaryOp { .. }) {
                    **expr = nested(take(expr));
                }
                Some(self.kind_of(expr)?).filter(|kind| kind.is_number())
            }
            Expr::BinaryOp { left, op, right } => self.operation(left, op, right)?,
            Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
                self.common(vec![left, right])?.and(Some(Truth))
            }
            Expr::Between { expr, low, high, .. } => self.common(vec![expr, low, high])?.and(Some(Truth)),
            Expr::InList { expr, list, .. } if !list.is_empty() => {
                self.common(list.iter_mut().chain([&mut **expr]).collect())?.and(Some(Truth))
            }
            Expr::Like { any: false, expr, pattern, escape_char: None, .. }
            | Expr::ILike { any: false, expr, pattern, escape_char: None, .. } => {
                self.common(vec![expr, pattern])?.filter(|kind| kind.is_text()).and(Some(Truth))
            }
            Expr::Case { operand, conditions, else_result, .. } => {
                let tests = conditions.iter_mut().map(|arm| &mut arm.condition).chain(operand.as_deref_mut());
                let tests = self.common(tests.collect())?.filter(|kind| operand.is_some() || *kind == Truth);
                let results = conditions.iter_mut().map(|arm| &mut arm.result).chain(else_result.as_deref_mut());
                tests.and(self.common(results.collect())?)
            }
            Expr::Cast { kind: kind @ (CastKind::Cast | CastKind::DoubleColon), expr, data_type, format: None } => {
                *kind = CastKind::Cast;
                let from = self.kind_of(expr)?;
                self.cast_target(data_type).filter(|to| from.converts_alike(*to))
            }
            Expr::Array(list) => self.common(list.elem.iter_mut().collect())?.and(Some(Other)),
            Expr::Interval(length) if length.last_field.is_none() => {
                let count = number_literal(&length.value).or(text_literal(&length.value).map(str::to_owned));
                let unit = length.leading_field.as_ref().map(ToString::to_string).unwrap_or_default();
                count.filter(|count| is_plain_interval(&format!("{count} {unit}"))).and(Some(Interval))
            }
            Expr::Function(_) => self.call(expr)?,
            _ => None,
        })
    }

    /// The kind in which values meet.
    fn common(&self, values: Vec<&mut Expr>) -> Result<Option<ValueKind>> {
        let kinds = values.into_iter().map(|value| self.operand(value)).collect::<Result<Vec<_>>>()?;
        Ok(kinds.into_iter().try_fold(ValueKind::Null, ValueKind::common))
    }

    /// Puts a condition that is an operand in parentheses, since the dialects rank their predicates differently.
    fn operand(&self, value: &mut Expr) -> Result<ValueKind> {
        let kind = self.kind_of(value)?;
        let is_whole = matches!(value, Expr::Nested(_) | Expr::Value(_) | Expr::Function(_) | Expr::Identifier(_));
        if kind == ValueKind::Truth && !is_whole {
            *value = nested(take(value));
        }
        Ok(kind)
    }

    fn operation(&self, left: &mut Expr, op: &BinaryOperator, right: &mut Expr) -> Result<Option<ValueKind>> {
        use BinaryOperator::*;
        use ValueKind::*;
        if matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq) {
            return Ok(self.common(vec![left, right])?.and(Some(Truth)));
        }
        let (one, other) = (self.kind_of(left)?, self.kind_of(right)?);
        // Engines differ in what a division by zero gives.
        let divisor = number_literal(right).and_then(|digits| digits.parse::<f64>().ok());
        let is_safe = divisor.is_some_and(|divisor| divisor != 0.0);
        Ok(match (op, one.common(other)) {
            (And | Or, Some(Truth | Null)) => Some(Truth),
            (StringConcat, Some(Text | TextLiteral)) => Some(Text),
            (Plus | Minus | Multiply, kind @ Some(Integer | Decimal | Float)) => kind,
            (Plus | Minus, _) if one.is_time() && other == Interval => Some(Timestamp),
            (Plus | Minus, _) if (one, other) == (Date, Integer) => Some(Date),
            (Modulo, kind @ Some(Integer | Decimal)) | (Divide, kind @ Some(Float)) if is_safe => kind,
            (Divide, Some(Integer)) if is_safe && self.dialect == RuleDialect::Spark => {
                *left = cast(take(left), DataType::Double(ExactNumberInfo::None));
                Some(Float)
            }
            _ => None,
        })
    }

    /// Gives a type its usual name in Shoal's SQL.
    fn cast_target(&self, data_type: &mut DataType) -> Option<ValueKind> {
        use ValueKind::*;
        let instant = DataType::Timestamp(None, TimezoneInfo::Tz);
        let (usual, kind) = match data_type.to_string().to_ascii_uppercase().as_str() {
            "STRING" | "TEXT" | "VARCHAR" | "CHARACTER VARYING" => (DataType::Varchar(None), Text),
            "BOOLEAN" | "BOOL" => (DataType::Boolean, Truth),
            "TINYINT" | "SMALLINT" | "INT" | "INTEGER" | "BIGINT" => return Some(Integer),
            "LONG" => (DataType::BigInt(None), Integer),
            "REAL" | "FLOAT" => (DataType::Real, Float),
            "DOUBLE" | "DOUBLE PRECISION" => (DataType::Double(ExactNumberInfo::None), Float),
            "DATE" => return Some(Date),
            "TIMESTAMP" if self.dialect == RuleDialect::Spark => (instant, Timestamp),
            "TIMESTAMPTZ" | "TIMESTAMP WITH TIME ZONE" => (instant, Timestamp),
            "TIMESTAMP" | "TIMESTAMP_NTZ" | "TIMESTAMP WITHOUT TIME ZONE" => {
                (DataType::Timestamp(None, TimezoneInfo::None), Timestamp)
            }
            name => return (name.starts_with("DECIMAL(") || name.starts_with("NUMERIC(")).then_some(Decimal),
        };
        *data_type = usual;
        Some(kind)
    }

    /// Finds a column or a field within one, and spells its names exactly.
    fn column(&self, path: &mut [Ident]) -> Result<ValueKind> {
        let (mut fields, mut kind) = (self.columns.fields().clone(), ValueKind::Other);
        for name in path {
            if let RuleUse::Default(_) = self.used {
                let hint = "a text has single quotes; a column that follows from others is GENERATED ALWAYS AS (…)";
                return Err(Error::invalid(format!("a default cannot use the column {}", name.value), hint));
            }
            let Some(field) = fields.iter().find(|field| field.name().to_lowercase() == name.value.to_lowercase())
            else {
                let names: Vec<_> = self.columns.fields().iter().map(|field| field.name().as_str()).collect();
                let hint = format!("the table's columns are: {}", names.join(", "));
                return Err(Error::invalid(format!("there is no column {}", name.value), hint)
                    .with_code(ErrorCode::UndefinedColumn));
            };
            (*name, kind) = (tree::quoted(field.name()), ValueKind::of(field.data_type()));
            fields = match field.data_type() {
                arrow_types::DataType::Struct(within) => within.clone(),
                _ => Fields::empty(),
            };
        }
        Ok(kind)
    }
}

/// Rewrites the literals and operators that only one dialect has.
fn usual_form(expr: &Expr) -> Option<Expr> {
    Some(match expr {
        Expr::TypedString(typed) => cast(Expr::Value(typed.value.clone()), typed.data_type.clone()),
        Expr::Value(literal) => match &literal.value {
            Value::EscapedStringLiteral(text) => tree::text(text),
            Value::DollarQuotedString(text) => tree::text(&text.value),
            _ => tree::number(number_literal(expr)?),
        },
        Expr::BinaryOp { left, op: BinaryOperator::Spaceship, right } => {
            Expr::IsNotDistinctFrom(left.clone(), right.clone())
        }
        _ => return None,
    })
}

/// Whether a text is a whole number of one unit.
fn is_plain_interval(text: &str) -> bool {
    const UNITS: [&str; 7] = ["second", "minute", "hour", "day", "week", "month", "year"];
    let text = text.trim().to_ascii_lowercase();
    text.split_once(' ')
        .is_some_and(|(count, unit)| count.parse::<i32>().is_ok() && UNITS.contains(&unit.trim_end_matches('s')))
}
