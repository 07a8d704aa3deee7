//! Adapts the queries of a write to a text column that spells dates or numbers.
//!
//! ```text
//! statement:  INSERT INTO parcels VALUES (4, 2.375)      -- kg has values such as '1.250,125'
//! query:      VALUES (4, '2,375')
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Ident, LimitClause, Query, SetExpr, TableAlias, TableAliasColumnDef, TableWithJoins,
};
use serde::{Deserialize, Serialize};
use shoal_arrow::function_names::DECIMAL_COMMA;
use shoal_types::Result;

use super::new_values::{assigned_name, marked_number};
use super::row_change::{ClauseEffect, NewValues};
use super::tree::{alias, alone, and, call, cast, column, derived_table, named, number, quoted, select, text};
use super::{QueryPart, RowAction, TableAction, TableStatement, checked_statement};
use crate::tree::{binary, take};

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
    /// The new and the old values of the rows that change, in a table with `width` columns.
    Changed { place: usize, width: usize },
    /// The values of the rows that stay as they are.
    Kept { place: usize, width: usize },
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
                true => {
                    call("replace", vec![cast(given(at), DataType::Varchar(None)), text(Some(".")), text(Some(","))])
                }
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
                            let is_named = |name: &str| name.to_lowercase() == self.name.to_lowercase();
                            values.iter_mut().find(|(name, _)| is_named(name)).map(|(_, value)| value)
                        }
                        _ => None,
                    };
                    if let Some(value) = value
                        && !respell_literal(value)
                    {
                        *value = call(DECIMAL_COMMA, vec![take(value)]);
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

impl ValueSample {
    /// A sample has at most this many rows.
    pub const ROWS_MAX: usize = 10_000;

    /// Changed rows have their columns, their action, and then their old values.
    fn of(self, rows: Box<Query>) -> Box<Query> {
        let has_action = |width, action: RowAction| binary(given(width), BinaryOperator::Eq, number(action as usize));
        let (places, width, condition) = match self {
            Self::Inserted { place, width } => (vec![place], width, None),
            Self::Changed { place, width } => {
                let [inserts, updates] = [RowAction::Insert, RowAction::Update].map(|it| has_action(width, it));
                (vec![place, width + 1 + place], 2 * width + 1, Some(binary(inserts, BinaryOperator::Or, updates)))
            }
            Self::Kept { place, width } => (vec![place], 2 * width + 1, Some(has_action(width, RowAction::Keep))),
        };
        let condition = condition.into_iter().fold(Expr::IsNotNull(Box::new(given(places[0]))), and);
        let items = places.into_iter().map(|at| named(given(at), assigned_name(at))).collect();
        let mut sample = select(items, vec![given_rows(rows, width)], Some(condition), Vec::new());
        let limit = Some(number(Self::ROWS_MAX));
        sample.limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
        sample
    }
}

/// `(rows) AS spelled (c0, c1, …)`.
fn given_rows(rows: Box<Query>, width: usize) -> TableWithJoins {
    let columns = (0..width).map(|at| TableAliasColumnDef { name: quoted(given_name(at)), data_type: None });
    alone(derived_table(rows, TableAlias { columns: columns.collect(), ..alias(Ident::new("spelled")) }))
}

fn given(at: usize) -> Expr {
    column(&Ident::new("spelled"), &given_name(at))
}

fn given_name(at: usize) -> String {
    format!("__shoal_spelled_{at}")
}
