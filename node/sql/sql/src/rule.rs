//! The expressions of defaults, generated columns and `CHECK` constraints.
//!
//! A table's log has them in Spark's SQL, and every writer must read them alike. So a rule may use only what has one
//! meaning in both dialects.
//!
//! ```text
//! declared:  CHECK ("Unit price"::DOUBLE > 0)
//! stored:    (CAST(`Unit price` AS DOUBLE) > 0) IS NOT FALSE
//! ```

mod functions;
mod portable;
mod spark_text;
#[cfg(test)]
mod tests;
mod value_kind;

use arrow::datatypes::{DataType, Schema};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Expr, Ident, Value};
use shoal_types::{Error, Result};

use self::portable::{PortabilityCheck, RuleDialect};
use self::value_kind::ValueKind;
use crate::postgres::{PgType, respelled_time};
use crate::statement::check_query;
use crate::walk::rewrite_expressions;
use crate::{TARGET_TABLE, limits, tree};

/// What an expression is for. A value has the type of its column.
#[derive(Debug, Clone, Copy)]
pub enum RuleUse<'a> {
    Check,
    Default(&'a DataType),
    Generation(&'a DataType),
}

/// An expression that means the same in Shoal and Spark. Its columns have their exact names.
#[derive(Debug, Clone, PartialEq)]
pub struct RuleExpression(pub(crate) Expr);

impl RuleExpression {
    /// Takes an expression of a statement about a table with these columns.
    pub fn declared(expr: &Expr, used: RuleUse<'_>, columns: &Schema) -> Result<Self> {
        let mut expr = tree::without_parentheses(expr).clone();
        // Arrow would take a bare number for months.
        if let (RuleUse::Default(DataType::Interval(_)), Expr::Value(literal)) = (used, &mut expr)
            && let Value::SingleQuotedString(text) = &mut literal.value
            && let Some(spelled) = respelled_time(text, PgType::INTERVAL)
        {
            *text = spelled;
        }
        let Self(expr) = Self::checked(expr, RuleDialect::Shoal, used, columns)?;
        // NULL passes a constraint of SQL, and breaks one of Delta.
        Ok(Self(match (used, expr) {
            (RuleUse::Check, Expr::IsTrue(condition)) => tree::without_parentheses(&condition).clone(),
            (RuleUse::Check, expr) => Expr::IsNotFalse(Box::new(tree::nested(expr))),
            (_, expr) => expr,
        }))
    }

    /// Reads an expression of a table's log.
    pub fn stored(text: &str, used: RuleUse<'_>, columns: &Schema) -> Result<Self> {
        limits::with_stack_for(text, || {
            Self::checked(spark_text::parse(text, columns)?, RuleDialect::Spark, used, columns)
        })
    }

    /// The text for a table's log.
    pub fn to_stored(&self) -> String {
        spark_text::print(self.0.clone())
    }

    /// Gives a column another name.
    pub fn rename_column(&mut self, from: &str, to: &str) {
        rewrite_expressions(&mut self.0, |part| {
            if let Some(column) = names_in(part).first_mut().filter(|column| column.value == from) {
                to.clone_into(&mut column.value);
            }
        });
    }

    /// `SELECT expression FROM target`.
    pub fn query(&self, used: RuleUse<'_>) -> Result<Statement> {
        // As in VALUES, only the column's type converts a number.
        let digits =
            crate::desugar::number_literal(&self.0).filter(|_| matches!(used, RuleUse::Default(to) if to.is_decimal()));
        let value = tree::named(digits.map_or_else(|| self.0.clone(), tree::text), "__shoal_value");
        let query = tree::query_of(tree::select(vec![value], Some(tree::table(tree::quoted(TARGET_TABLE)))));
        check_query(Statement::Statement(Box::new(ast::Statement::Query(Box::new(query)))))
    }

    fn checked(mut expr: Expr, dialect: RuleDialect, used: RuleUse<'_>, columns: &Schema) -> Result<Self> {
        let kind = PortabilityCheck { dialect, used, columns }.kind_of(&mut expr)?;
        match used {
            RuleUse::Check if !matches!(kind, ValueKind::Truth | ValueKind::Null) => {
                Err(Error::invalid(format!("{} is no condition", shown(expr)), "compare it with something"))
            }
            RuleUse::Default(to) | RuleUse::Generation(to) if !kind.converts_alike(ValueKind::of(to)) => {
                let to = shoal_arrow::type_names::sql_type_name(to);
                Err(Error::invalid(format!("{} is no {to}", shown(expr)), "give a value of the column's type"))
            }
            _ => Ok(Self(expr)),
        }
    }
}

/// Whether a stored expression may use a column. It need not be one that Shoal can evaluate.
pub fn rule_names_column(text: &str, column: &str, columns: &Schema) -> bool {
    spark_text::names(text, columns).is_none_or(|names| names.contains(&column.to_lowercase()))
}

/// A stored default or generation expression in Shoal's SQL; unchanged if it has none.
pub fn shown_rule(text: &str, columns: &Schema) -> String {
    let read = |used| RuleExpression::stored(text, used, columns);
    let rule = read(RuleUse::Default(&DataType::Null)).or_else(|_| read(RuleUse::Generation(&DataType::Null)));
    rule.map_or_else(|_| text.to_owned(), |rule| shown(rule.0))
}

/// Likewise the condition of a constraint, as it stands within `CHECK (…)`.
pub fn shown_check(text: &str, columns: &Schema) -> String {
    match RuleExpression::stored(text, RuleUse::Check, columns).map(|rule| rule.0) {
        Ok(Expr::IsNotFalse(condition)) => shown(tree::without_parentheses(&condition).clone()),
        Ok(condition) => format!("({}) IS TRUE", shown(condition)),
        Err(_) => format!("({text}) IS TRUE"),
    }
}

fn shown(expr: Expr) -> String {
    printed(expr, '"', crate::quoted_text)
}

/// Prints an expression with the quotes of a dialect. sqlparser would take two quotes in a row for one.
fn printed(mut expr: Expr, quote: char, quoted_text: fn(&str) -> String) -> String {
    // The words that begin or end an expression in one of the dialects.
    const RESERVED: &str = "all and any array as between case cast ceil collate convert cube current_catalog \
        current_date current_time current_timestamp current_user default distinct div else end exists extract false \
        floor from group in interval is lambda like localtime localtimestamp map match not null or order overlay \
        position prior rollup select session_user some struct substr substring table then trim true user values when \
        where with";
    rewrite_expressions(&mut expr, |part| {
        for name in names_in(part).iter_mut().filter(|name| name.quote_style.is_some()) {
            name.quote_style = None;
            if crate::quoted_name(&name.value) != name.value || RESERVED.split(' ').any(|word| word == name.value) {
                name.value = format!("{quote}{}{quote}", name.value.replace(quote, &format!("{quote}{quote}")));
            }
        }
        if let Expr::Value(literal) = part
            && let Value::SingleQuotedString(text) = &literal.value
        {
            literal.value = Value::Placeholder(quoted_text(text));
        }
    });
    expr.to_string()
}

/// The name of a column, and those of the fields behind it.
fn names_in(expr: &mut Expr) -> &mut [Ident] {
    match expr {
        Expr::Identifier(name) => std::slice::from_mut(name),
        Expr::CompoundIdentifier(names) => names,
        _ => &mut [],
    }
}
