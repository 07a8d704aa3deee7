//! Adapts the queries of a write to a text column that spells dates or numbers.
//!
//! ```text
//! statement:  INSERT INTO parcels VALUES (4, 2.375)      -- kg has values such as '1.250,125'
//! query:      VALUES (4, '2,375')
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Ident, LimitClause, ObjectName, Query, SetExpr, TableAlias, TableAliasColumnDef,
    TableWithJoins, UnaryOperator,
};
use serde::{Deserialize, Serialize};
use shoal_arrow::function_names::DECIMAL_COMMA;
use shoal_types::Result;

use super::new_values::{assigned_name, marked_number};
use super::row_change::{ClauseEffect, NewValues, RowChange};
use super::tree::{
    alias, all_of, alone, and, call, cast, column, derived_table, named, number, quoted, select, table, text,
};
use super::{QueryPart, RowAction, TARGET_TABLE, TableAction, TableStatement, checked_statement};
use crate::tree::{binary, take, without_parentheses};
use crate::walk::any_expression;

/// A column of the table whose numbers have decimal commas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommaColumn {
    pub name: String,
    /// Its place among the values of an INSERT, or else among the table's columns.
    pub place: usize,
    /// The number of such places.
    pub width: usize,
    /// Whether all the values of an INSERT are known to be numbers without marks between their thousands.
    pub gets_numbers: bool,
}

/// Chooses some of the values of one column that a query writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ValueSample {
    /// The values at a place in rows of this width.
    Inserted { place: usize, width: usize },
    /// The new and the old values that differ, in a table with `width` columns.
    Changed { place: usize, width: usize },
    /// One value of each form among those that an UPDATE or a MERGE leaves as they are.
    Kept { place: usize, width: usize },
    /// One value of each form among those that the table has.
    Stored { place: usize, width: usize },
}

impl TableStatement {
    /// Like [`Self::query`]. It writes numbers with commas into these columns, and may give only a sample.
    pub fn spelled_query(
        mut self,
        part: &QueryPart,
        commas: &[CommaColumn],
        sample: Option<ValueSample>,
    ) -> Result<Statement> {
        commas.iter().for_each(|column| column.respell_values(&mut self.action));
        let mut query = self.unchecked_query(part)?;
        let with_numbers: Vec<_> = commas.iter().filter(|it| it.gets_numbers).collect();
        if let (Some(first), QueryPart::Rows | QueryPart::AssignedRows(_)) = (with_numbers.first(), part) {
            let item = |at: usize| match with_numbers.iter().any(|it| it.place == at) {
                true => call("replace", vec![given_text(at), text(Some(".")), text(Some(","))]),
                false => given(at),
            };
            let items = (0..first.width).map(|at| named(item(at), assigned_name(at))).collect();
            query = select(items, vec![given_rows(query, first.width)], None, Vec::new());
        }
        checked_statement(match sample {
            Some(sample) => sample.of(query),
            None => query,
        })
    }
}

impl CommaColumn {
    fn respell_values(&self, action: &mut TableAction) {
        match action {
            TableAction::Insert(insert) => {
                let SetExpr::Values(values) = insert.query.body.as_mut() else { return };
                for value in values.rows.iter_mut().filter_map(|row| row.get_mut(self.place)) {
                    respell_literal(value);
                }
            }
            TableAction::ChangeRows(change) => {
                for clause in &mut change.clauses {
                    let value = match &mut clause.effect {
                        ClauseEffect::Assign(NewValues::ByPosition(values)) => values.get_mut(self.place),
                        ClauseEffect::Assign(NewValues::ByName(values)) => {
                            values.iter_mut().find(|(name, _)| is_same_name(name, &self.name)).map(|(_, value)| value)
                        }
                        _ => None,
                    };
                    if let Some(value) = value
                        && !respell_literal(value)
                    {
                        respell_results(value);
                    }
                }
            }
            _ => {}
        }
    }
}

/// Returns whether the value is a literal.
fn respell_literal(value: &mut Expr) -> bool {
    if let Some(digits) = marked_number(value) {
        *value = text(Some(&digits.replace('.', ",")));
    }
    matches!(value, Expr::Value(_))
}

/// The results of a CASE are respelled before they get a common type.
fn respell_results(value: &mut Expr) {
    match value {
        Expr::Nested(inner) => respell_results(inner),
        Expr::Case { conditions, else_result, .. } => {
            conditions.iter_mut().map(|it| &mut it.result).chain(else_result.as_deref_mut()).for_each(respell_results);
        }
        _ => *value = call(DECIMAL_COMMA, vec![take(value)]),
    }
}

impl RowChange {
    /// Whether a CASE may leave a value of this column as it is.
    pub fn may_keep(&self, column: &str) -> bool {
        self.results_for(column).into_iter().any(|result| self.is_column(result, column))
    }

    /// Whether a new value of this column is computed from the old one.
    pub fn computes_from(&self, column: &str) -> bool {
        let is_column = |part: &Expr| self.is_column(part, column);
        self.results_for(column).into_iter().any(|result| !is_column(result) && any_expression(result, is_column))
    }

    /// Returns the expressions that give a column its new values, with each result of a CASE by itself.
    fn results_for(&self, column: &str) -> Vec<&Expr> {
        let (mut open, mut results) = (Vec::new(), Vec::new());
        for clause in &self.clauses {
            if let ClauseEffect::Assign(NewValues::ByName(values)) = &clause.effect {
                open.extend(values.iter().filter(|(name, _)| is_same_name(name, column)).map(|(_, value)| value));
            }
        }
        while let Some(value) = open.pop() {
            match without_parentheses(value) {
                Expr::Case { conditions, else_result, .. } => {
                    open.extend(conditions.iter().map(|it| &it.result).chain(else_result.as_deref()));
                }
                result => results.push(result),
            }
        }
        results
    }

    fn is_column(&self, expr: &Expr, column: &str) -> bool {
        match expr {
            Expr::Identifier(name) => is_same_name(&name.value, column),
            Expr::CompoundIdentifier(parts) if let [.., table, name] = &parts[..] => {
                is_same_name(&table.value, &self.target.value) && is_same_name(&name.value, column)
            }
            _ => false,
        }
    }
}

fn is_same_name(one: &str, other: &str) -> bool {
    one.to_lowercase() == other.to_lowercase()
}

impl ValueSample {
    /// A sample has at most this many rows.
    pub const ROWS_MAX: usize = 10_000;

    /// Changed rows have their columns, their action, and then their old values.
    fn of(self, rows: Box<Query>) -> Box<Query> {
        let has_action = |width, action: RowAction| binary(given(width), BinaryOperator::Eq, number(action as usize));
        let stays = |place, width: usize| {
            let old = given_text(width + 1 + place);
            and(Expr::IsNotNull(Box::new(old.clone())), binary(given_text(place), BinaryOperator::Eq, old))
        };
        let remains = |width| {
            let actions = [RowAction::Keep, RowAction::Insert, RowAction::Update].map(|it| has_action(width, it));
            let [keeps, inserts, updates] = actions;
            binary(keeps, BinaryOperator::Or, binary(inserts, BinaryOperator::Or, updates))
        };
        let (places, width, condition) = match self {
            Self::Inserted { place, width } | Self::Stored { place, width } => (vec![place], width, None),
            Self::Changed { place, width } => {
                let changes = Expr::UnaryOp {
                    op: UnaryOperator::Not,
                    expr: Box::new(Expr::Nested(Box::new(stays(place, width)))),
                };
                (vec![place, width + 1 + place], 2 * width + 1, Some(and(remains(width), changes)))
            }
            Self::Kept { place, width } => (vec![place], 2 * width + 1, Some(and(remains(width), stays(place, width)))),
        };
        let rows = match self {
            Self::Stored { .. } => all_of(table(ObjectName::from(vec![quoted(TARGET_TABLE)]), None, None), None),
            _ => rows,
        };
        let condition = condition.into_iter().fold(Expr::IsNotNull(Box::new(given(places[0]))), and);
        let (items, groups) = match self {
            Self::Kept { place, .. } | Self::Stored { place, .. } => {
                (vec![named(call("max", vec![given_text(place)]), assigned_name(place))], form(given_text(place)))
            }
            _ => (places.into_iter().map(|at| named(given(at), assigned_name(at))).collect(), Vec::new()),
        };
        let mut sample = select(items, vec![given_rows(rows, width)], Some(condition), groups);
        let limit = Some(number(Self::ROWS_MAX));
        sample.limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
        sample
    }
}

/// Returns keys that are equal for texts to which the same spellings apply: their marks, and the day and month of a date.
fn form(value: Expr) -> Vec<Expr> {
    let replaced =
        |pattern, by| call("regexp_replace", vec![value.clone(), text(Some(pattern)), text(Some(by)), text(Some("g"))]);
    vec![replaced("[0-9]", "9"), replaced("^([0-9][0-9]?[./-][0-9][0-9]?[./-]).*|.+", "\\1")]
}

/// `(rows) AS spelled (c0, c1, …)`.
fn given_rows(rows: Box<Query>, width: usize) -> TableWithJoins {
    let columns = (0..width).map(|at| TableAliasColumnDef { name: quoted(given_name(at)), data_type: None });
    alone(derived_table(rows, TableAlias { columns: columns.collect(), ..alias(Ident::new("spelled")) }))
}

fn given(at: usize) -> Expr {
    column(&Ident::new("spelled"), &given_name(at))
}

fn given_text(at: usize) -> Expr {
    cast(given(at), DataType::Varchar(None))
}

fn given_name(at: usize) -> String {
    format!("__shoal_spelled_{at}")
}
