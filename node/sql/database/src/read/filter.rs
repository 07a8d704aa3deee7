//! Translates the filters that select the same rows on the server as in Shoal.
//!
//! A condition is about a column as Shoal gets it. So text is compared by its bytes, whatever its type and collation:
//!
//! ```text
//! before:  name < 'b'                    name = 'b'
//! after:   "name" COLLATE "C" < 'b'      ("name" IN ('b') AND "name" COLLATE "C" IN ('b'))
//! ```
//!
//! Both sides take NaN as equal to itself and greater than all numbers, and -0 as 0.

use chrono::DateTime;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Like, Operator};
use tokio_postgres::types::Type;
use uuid::Uuid;

use super::DatabaseTable;
use super::column::{Column, ValueType};
use super::decode::{FIRST_DAY, FIRST_US, LAST_DAY, LAST_US};
use crate::quoting::{quote_name, quote_text};

/// A deeper condition stays in Shoal.
const DEPTH_MAX: usize = 64;

impl DatabaseTable {
    /// Returns the SQL of a filter, if the server can apply it.
    pub(super) fn condition(&self, filter: &Expr) -> Option<String> {
        self.translate(filter, DEPTH_MAX)
    }

    fn translate(&self, filter: &Expr, depth_left: usize) -> Option<String> {
        let inner = |filter| self.translate(filter, depth_left.checked_sub(1)?);
        Some(match filter {
            Expr::Column(_) => self.column(filter).filter(|it| it.value_type == ValueType::Boolean)?.expression(),
            Expr::Not(filter) => format!("(NOT {})", inner(filter)?),
            Expr::IsTrue(filter) => format!("({}) IS TRUE", inner(filter)?),
            Expr::IsNotTrue(filter) => format!("({}) IS NOT TRUE", inner(filter)?),
            Expr::IsFalse(filter) => format!("({}) IS FALSE", inner(filter)?),
            Expr::IsNotFalse(filter) => format!("({}) IS NOT FALSE", inner(filter)?),
            Expr::IsNull(value) => format!("{} IS NULL", self.column(value)?.expression()),
            Expr::IsNotNull(value) => format!("{} IS NOT NULL", self.column(value)?.expression()),
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
                format!("({} {op} {})", inner(left)?, inner(right)?)
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                self.comparison(left, *op, right).or_else(|| self.comparison(right, op.swap()?, left))?
            }
            Expr::InList(it) => negate_if(it.negated, self.membership(self.column(&it.expr)?, &it.list)?),
            Expr::Like(Like { negated, expr, pattern, escape_char: None | Some('\\'), case_insensitive: false }) => {
                let column = self.column(expr)?;
                let pattern = literal(column, pattern).filter(|pattern| !pattern.contains('\\'))?;
                negate_if(*negated, format!("{} LIKE {pattern}", self.operand(column)?))
            }
            _ => return None,
        })
    }

    fn comparison(&self, column: &Expr, operator: Operator, value: &Expr) -> Option<String> {
        let column = self.column(column)?;
        match operator {
            Operator::Eq if column.value_type == ValueType::Text => {
                self.membership(column, std::slice::from_ref(value))
            }
            Operator::Eq | Operator::NotEq | Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq => {
                Some(format!("{} {operator} {}", self.operand(column)?, literal(column, value)?))
            }
            _ => None,
        }
    }

    fn membership(&self, column: &Column, values: &[Expr]) -> Option<String> {
        let list = values.iter().map(|value| literal(column, value)).collect::<Option<Vec<_>>>()?.join(", ");
        let exact = format!("{} IN ({list})", self.operand(column).filter(|_| !values.is_empty())?);
        // Equal bytes imply the type's own equality, which its indexes serve.
        let is_uuid = |value| text_of(value).is_some_and(|text| text.len() == 36 && Uuid::try_parse(text).is_ok());
        let may_use_index = match Type::from_oid(column.stored_type) {
            Some(Type::TEXT | Type::VARCHAR | Type::BPCHAR) => true,
            Some(Type::UUID) => values.iter().all(is_uuid),
            _ => false,
        };
        Some(if may_use_index { format!("({} IN ({list}) AND {exact})", quote_name(&column.name)) } else { exact })
    }

    fn operand(&self, column: &Column) -> Option<String> {
        match column.value_type {
            _ if column.is_array => None,
            ValueType::Text => self.is_utf8.then(|| format!("{} COLLATE \"C\"", column.expression())),
            _ => Some(column.expression()),
        }
    }

    fn column(&self, value: &Expr) -> Option<&Column> {
        let name = &value.try_as_col()?.name;
        self.columns.iter().find(|column| column.name == *name)
    }
}

fn negate_if(is_negated: bool, condition: String) -> String {
    if is_negated { format!("(NOT {condition})") } else { condition }
}

fn text_of(value: &Expr) -> Option<&str> {
    value.as_literal()?.try_as_str()?
}

/// Returns the SQL of a constant of a column's type. A time must lie between those that stand for infinity.
fn literal(column: &Column, value: &Expr) -> Option<String> {
    if column.value_type == ValueType::Text {
        return text_of(value).filter(|text| !text.contains('\0')).map(quote_text);
    }
    let margin = i32::from(column.approximates);
    Some(match *value.as_literal().filter(|value| value.data_type() == column.value_type.to_arrow())? {
        ScalarValue::Boolean(Some(value)) => value.to_string(),
        ScalarValue::Int16(Some(value)) => value.to_string(),
        ScalarValue::Int32(Some(value)) => value.to_string(),
        ScalarValue::Int64(Some(value)) => value.to_string(),
        ScalarValue::Float32(Some(value)) => format!("'{value:?}'::float4"),
        ScalarValue::Float64(Some(value)) => format!("'{value:?}'::float8"),
        ScalarValue::Decimal128(Some(value), _, scale) => format!("{value}e{}", -scale),
        ScalarValue::Date32(Some(days)) if (FIRST_DAY + margin..=LAST_DAY - margin).contains(&days) => {
            format!("'{}'", DateTime::from_timestamp(i64::from(days) * 86_400, 0)?.date_naive())
        }
        ScalarValue::TimestampMicrosecond(Some(us), ref zone)
            if (FIRST_US + i64::from(margin)..=LAST_US - i64::from(margin)).contains(&us) =>
        {
            format!("'{}{}'", DateTime::from_timestamp_micros(us)?.naive_utc(), zone.as_deref().unwrap_or_default())
        }
        _ => return None,
    })
}
