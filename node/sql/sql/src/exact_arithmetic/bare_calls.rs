//! Finds the operands that are the result of certain functions, directly, under a column's name, or as chosen by
//! `nullif`, `CASE` and their like.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Query, Select, SelectItem, SetExpr, Statement, TableAlias, TableFactor, VisitorMut,
};
use shoal_arrow::function_names::{CHOOSING_FUNCTIONS, COMMON_TYPE};
use shoal_types::Error;

use crate::binder::normalize_name;
use crate::common_types::marked_operand;
use crate::tree;
use crate::walk::{any_expression, walk_uncancelled};

pub(super) struct BareCalls {
    functions: &'static [&'static str],
    /// The columns that may be such a result, in lowercase.
    names: HashSet<String>,
}

impl BareCalls {
    pub(super) fn of(statement: &mut Statement, functions: &'static [&'static str]) -> Self {
        let mut calls = Self { functions, names: HashSet::new() };
        // This visitor has no errors.
        let _ = walk_uncancelled(statement, &mut calls);
        calls
    }

    pub(super) fn has(&self, operand: &Expr) -> bool {
        match tree::without_parentheses(operand) {
            Expr::Function(call) => self.functions.contains(&tree::function_name(call).as_str()),
            Expr::Identifier(name) => self.names.contains(&key(name)),
            Expr::CompoundIdentifier(parts) => parts.last().is_some_and(|name| self.names.contains(&key(name))),
            other => marked_operand(other, &[COMMON_TYPE]).is_some_and(|choice| self.is_chosen_by(choice)),
        }
    }

    fn is_chosen_by(&self, choice: &Expr) -> bool {
        match choice {
            Expr::Function(call) if CHOOSING_FUNCTIONS.contains(&tree::function_name(call).as_str()) => {
                tree::arguments(call).into_iter().any(|value| self.has(value))
            }
            Expr::Case { conditions, else_result, .. } => {
                conditions.iter().map(|arm| &arm.result).chain(else_result.as_deref()).any(|value| self.has(value))
            }
            _ => false,
        }
    }

    fn add_columns(&mut self, alias: &TableAlias, query: &Query) {
        let SetExpr::Select(select) = query.body.as_ref() else { return };
        for (column, item) in alias.columns.iter().zip(&select.projection) {
            if tree::expression_of(item).is_some_and(|expr| self.has(expr)) {
                self.names.insert(key(&column.name));
            }
        }
    }
}

impl VisitorMut for BareCalls {
    type Break = Error;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        query.with.iter().flat_map(|with| &with.cte_tables).for_each(|cte| self.add_columns(&cte.alias, &cte.query));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Derived { subquery, alias: Some(alias), .. } = factor {
            self.add_columns(alias, subquery);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && self.has(expr)
            {
                self.names.insert(key(alias));
            }
        }
        ControlFlow::Continue(())
    }
}

/// Whether an operand is computed from literals alone.
pub(super) fn is_constant(operand: &Expr) -> bool {
    !any_expression(operand, |part| match part {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Subquery(_) => true,
        Expr::Function(call) => call.over.is_some() || tree::function_name(call) == "count",
        _ => false,
    })
}

fn key(name: &Ident) -> String {
    normalize_name(name).to_lowercase()
}
