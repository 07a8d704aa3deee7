//! Parses `OPTIMIZE name [WHERE …] [ZORDER BY (…)]`, and builds its queries.
//!
//! ```text
//! statement:  OPTIMIZE shop.t ZORDER BY (a, b)
//!
//! rows:       SELECT *, <keep>, __shoal_z_order(rank() OVER (PARTITION BY day ORDER BY a), rank() OVER (… b))
//!             FROM target
//! ```

use datafusion::sql::sqlparser::ast::{Expr, OrderByExpr, Query, SelectItem, WindowSpec, WindowType};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::altered_rows::{from_target, qualifier};
use super::parser::{ParseResult, StatementParser, refuse, values_of};
use super::tree::{call, column, named, number, quoted};
use super::{RowAction, TableAction};
use crate::limits::checked;
use crate::table_name::TableName;

/// Each column of a Z-order costs a sort of all rows.
const ORDER_COLUMNS_MAX: usize = 8;

#[derive(Debug, Clone, PartialEq)]
pub struct Optimize {
    pub condition: Option<Expr>,
    pub z_order: Vec<String>,
}

impl Optimize {
    /// `z_order(rank, …)` interleaves the bits of ranks.
    pub const Z_ORDER: &str = "__shoal_z_order";

    pub(super) fn is_chosen(&self, table: &TableName) -> Option<Box<Query>> {
        Some(from_target(table, vec![named(self.condition.clone()?, "__shoal_is_chosen")]))
    }
}

pub(super) fn ordered_rows(table: &TableName, partition_by: &[String], columns: &[String]) -> Box<Query> {
    let value = |name: &String| column(&qualifier(table), name);
    let rank = |name: &String| {
        let order_by = vec![OrderByExpr { expr: value(name), ..OrderByExpr::from(quoted("")) }];
        let (partition_by, mut rank) = (partition_by.iter().map(value).collect(), call("rank", Vec::new()));
        if let Expr::Function(rank) = &mut rank {
            let window = WindowSpec { window_name: None, partition_by, order_by, window_frame: None };
            rank.over = Some(WindowType::WindowSpec(window));
        }
        rank
    };
    let key = match columns {
        [only] => value(only),
        several => call(Optimize::Z_ORDER, several.iter().map(rank).collect()),
    };
    let action = named(number(RowAction::Keep as usize), "__shoal_action");
    from_target(table, vec![SelectItem::Wildcard(Default::default()), action, named(key, "__shoal_order")])
}

impl StatementParser {
    pub(super) fn optimize(&mut self) -> ParseResult<(TableName, TableAction)> {
        let (name, mut z_order) = (self.table_name()?, Vec::new());
        let condition = checked(self.take("WHERE").then(|| self.inner.parse_expr()).transpose()?)?;
        if self.take("ZORDER BY") {
            let has_parentheses = self.inner.consume_token(&Token::LParen);
            z_order = values_of(self.inner.parse_comma_separated(|parser| parser.parse_identifier())?);
            if has_parentheses {
                self.inner.expect_token(&Token::RParen)?;
            }
        }
        if z_order.len() > ORDER_COLUMNS_MAX {
            let what = format!("ZORDER BY takes at most {ORDER_COLUMNS_MAX} columns");
            return refuse(what, "name those that queries filter by most");
        }
        Ok((name, TableAction::Optimize(Box::new(Optimize { condition, z_order }))))
    }
}
