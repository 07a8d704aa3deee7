//! Prepares the values that a statement stores, so that only the type of their column converts them.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    DataType, Expr, Ident, Query, Select, SelectItem, SetExpr, TableAlias, TableAliasColumnDef, Value, VisitMut,
    VisitorMut,
};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use super::RowAction;
use super::tree::{alias, alone, call, cast, column, derived_table, named, quoted, select, text};
use crate::desugar::{as_decimal, number_literal};
use crate::tree::{self, take};
use crate::walk::{rewrite_expressions, walk};

/// The column of a table into which a column of a query goes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedColumn {
    pub name: String,
    /// Its type, as Arrow prints it.
    pub data_type: String,
}

/// `SELECT assign(c0, <type>, 'day'), c1 FROM (query) AS given (c0, c1)`.
pub(super) fn assigned_rows(query: Box<Query>, targets: &[Option<AssignedColumn>]) -> Box<Query> {
    let (given, name) = (Ident::new("given"), |at: usize| format!("__shoal_{at}"));
    let item = |(at, target): (usize, &Option<AssignedColumn>)| {
        let mut value = column(&given, &name(at));
        if let Some(AssignedColumn { name, data_type }) = target {
            let typed = call("arrow_cast", vec![text(None), text(Some(data_type))]);
            value = call(RowAction::ASSIGN, vec![value, typed, text(Some(name))]);
        }
        named(value, assigned_name(at))
    };
    let columns = (0..targets.len()).map(|at| TableAliasColumnDef { name: quoted(name(at)), data_type: None });
    let rows = derived_table(query, TableAlias { columns: columns.collect(), ..alias(given.clone()) });
    select(targets.iter().enumerate().map(item).collect(), vec![alone(rows)], None, Vec::new())
}

/// The name of a column of [`assigned_rows`].
pub(super) fn assigned_name(at: usize) -> String {
    format!("__shoal_final_{at}")
}

/// Prepares the values of one column. DEFAULT becomes a [`default_mark`].
///
/// VALUES would find a common type for them, in which `'007'` beside `8` loses its zeros, and a fraction its digits.
/// So literals of several kinds become texts, which the writer converts. Until [`clear_marks`], double quotes
/// mark those that were numbers.
pub(super) fn prepare_values(mut values: Vec<&mut Expr>) {
    for value in &mut values {
        // An integer parameter stands in parentheses.
        if let Expr::Nested(inner) = &mut **value
            && number_literal(inner).is_some()
        {
            **value = take(inner);
        }
        if matches!(value, Expr::Identifier(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"))
        {
            **value = default_mark();
        }
    }
    values.retain(|value| !matches!(value, Expr::Value(value) if value.value == Value::Null) && !is_default(value));
    let is_text = |value: &Expr| matches!(value, Expr::Value(value) if matches!(value.value, Value::SingleQuotedString(_) | Value::DoubleQuotedString(_)));
    let is_integer = |value: &Expr| number_literal(value).is_some_and(|number| number.parse::<i64>().is_ok());
    // Without a literal they may be lists or structs, which no text holds.
    let has_literal = values.iter().any(|value| is_text(value) || number_literal(value).is_some());
    let is_decimal = |value: &&mut Expr| {
        matches!(
            tree::without_parentheses(value),
            Expr::Cast { data_type: DataType::Decimal(_) | DataType::Numeric(_), .. }
        )
    };
    // Beside a float, a DECIMAL would become a DOUBLE.
    let may_lose_digits = values.iter().any(is_decimal) && !values.iter().all(is_decimal);
    if !(has_literal || may_lose_digits) || values.iter().all(|value| is_integer(value)) {
        return;
    }
    for value in values.into_iter().filter(|value| !is_text(value)) {
        *value = match number_literal(value) {
            Some(number) => Expr::value(Value::DoubleQuotedString(number)),
            None => cast(take(value), DataType::Varchar(None)),
        };
    }
}

/// Stands for a column's default until the table is known.
pub(super) fn default_mark() -> Expr {
    Expr::value(Value::Placeholder("DEFAULT".into()))
}

fn is_default(value: &Expr) -> bool {
    matches!(value, Expr::Value(value) if matches!(&value.value, Value::Placeholder(word) if word == "DEFAULT"))
}

/// Returns the digits of a literal that [`prepare_values`] has marked as a number.
fn marked_number(value: &Expr) -> Option<&str> {
    match value {
        Expr::Value(value) if let Value::DoubleQuotedString(digits) = &value.value => Some(digits),
        _ => None,
    }
}

/// Makes NULL of the defaults that the table does not declare, and plain strings of the marked numbers.
pub(super) fn clear_marks(query: &mut impl VisitMut) {
    rewrite_expressions(query, |value| {
        if is_default(value) {
            *value = text(None);
        } else if let Some(digits) = marked_number(value) {
            *value = text(Some(digits));
        }
    });
}

/// Makes a DECIMAL of each literal that a query selects or lists and that a DOUBLE cannot hold.
pub(super) fn keep_digits(query: &mut impl VisitMut) -> Result<()> {
    walk(query, &mut DigitKeeper)
}

struct DigitKeeper;

impl VisitorMut for DigitKeeper {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if let SetExpr::Values(values) = query.body.as_mut() {
            for at in 0..values.rows.first().map_or(0, |row| row.len()) {
                if values.rows.iter().filter_map(|row| row.get(at)).any(loses_digits) {
                    values.rows.iter_mut().filter_map(|row| row.get_mut(at)).for_each(as_decimal);
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
                && loses_digits(expr)
            {
                as_decimal(expr);
            }
        }
        ControlFlow::Continue(())
    }
}

fn loses_digits(value: &Expr) -> bool {
    let digits = |number: &str| number.replace(['-', '.'], "").trim_matches('0').to_owned();
    number_literal(value)
        .is_some_and(|number| number.parse::<f64>().is_ok_and(|double| digits(&double.to_string()) != digits(&number)))
}
