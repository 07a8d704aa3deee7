//! Parses the clauses by which an INSERT names partitions, and builds their queries.
//!
//! ```text
//! statement:  INSERT OVERWRITE shop.t PARTITION (day = '2026-03-01') SELECT id FROM u
//!
//! rows:       SELECT *, '2026-03-01' FROM (SELECT id FROM u)
//! replaced:   SELECT day IS NOT DISTINCT FROM __shoal_assign('2026-03-01', day, 'day') FROM target
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, SelectItem};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::RowAction;
use super::altered_rows::{from_target, qualifier};
use super::new_values::{default_mark, prepare_values};
use super::parser::{ParseResult, StatementParser, refuse};
use super::tree::{alias, alone, and, call, derived_table, named, select, text};
use crate::limits::checked;
use crate::table_name::TableName;

/// `PARTITION (…)` or `REPLACE WHERE …`. It is empty if the statement has neither.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartitionClause {
    /// The columns to which it gives a value. They follow those of the query, in this order.
    pub fixed: Vec<String>,
    /// The columns that it only names. Their values come from the query.
    pub dynamic: Vec<String>,
    /// The fixed columns as they are written, each with its value.
    values: Vec<(Ident, Expr)>,
    pub(super) condition: Option<Expr>,
}

impl PartitionClause {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it gives the value of a column.
    pub fn fixes(&self, column: &str) -> bool {
        self.fixed.iter().any(|fixed| fixed.to_lowercase() == column.to_lowercase())
    }

    /// Adds the fixed values to each row of a query.
    pub(super) fn complete(&self, query: Box<Query>) -> Box<Query> {
        if self.values.is_empty() {
            return query;
        }
        let values = self.values.iter().map(|(name, it)| named(it.clone(), format!("partition {}", name.value)));
        let items = [SelectItem::Wildcard(Default::default())].into_iter().chain(values).collect();
        select(items, vec![alone(derived_table(query, alias(Ident::new("inserted"))))], None, Vec::new())
    }

    pub(super) fn is_replaced(&self, table: &TableName) -> Option<Box<Query>> {
        let equality = |(name, value): &(Ident, Expr)| {
            let stored = Expr::CompoundIdentifier(vec![qualifier(table), name.clone()]);
            let value = call(RowAction::ASSIGN, vec![value.clone(), stored.clone(), text(Some(name.value.as_str()))]);
            Expr::IsNotDistinctFrom(Box::new(stored), Box::new(value))
        };
        let condition = self.values.iter().map(equality).chain(self.condition.clone()).reduce(and)?;
        Some(from_target(table, vec![named(condition, "__shoal_is_replaced")]))
    }
}

impl StatementParser {
    /// Reads either clause, if one comes next and the statement has had none.
    pub(super) fn partition_clause(&mut self, clause: &mut PartitionClause) -> ParseResult<()> {
        if clause.is_empty() && self.take("REPLACE WHERE") {
            clause.condition = Some(checked(self.inner.parse_expr()?)?);
        } else if clause.is_empty() && self.take("PARTITION") {
            self.inner.expect_token(&Token::LParen)?;
            let parts = self.inner.parse_comma_separated(|parser| {
                let name = parser.parse_identifier()?;
                Ok((name, parser.consume_token(&Token::Eq).then(|| parser.parse_expr()).transpose()?))
            })?;
            self.inner.expect_token(&Token::RParen)?;
            for (name, value) in parts {
                let Some(mut value) = checked(value)? else {
                    clause.dynamic.push(name.value);
                    continue;
                };
                prepare_values(vec![&mut value]);
                if value == default_mark() || matches!(value, Expr::Identifier(_)) {
                    return refuse(
                        format!("the partition column {name} needs a constant"),
                        "put a text in single quotes",
                    );
                }
                clause.fixed.push(name.value.clone());
                clause.values.push((name, value));
            }
        }
        Ok(())
    }
}
