//! Rewrites `ASOF JOIN`, which matches each row with the nearest row of another table.
//!
//! ```text
//! before:  a ASOF JOIN b ON a.k = b.k AND a.t >= b.t
//! after:   a JOIN (SELECT *, lead(b.t) OVER (PARTITION BY b.k ORDER BY b.t) AS __until FROM b) b
//!            ON a.k = b.k AND a.t >= b.t AND (b.__until IS NULL OR a.t < b.__until)
//! ```
//!
//! A row of `b` is valid until the next row with its key, so at most one matches.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, OrderByExpr,
    OrderByOptions, OrderBySort, SelectItem, Spanned, Value, WildcardAdditionalOptions, WindowSpec, WindowType,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, ErrorCode, Result};

use super::scope::{self, Relation, Scope};
use super::{Binder, NamePriority};
use crate::tree;
use crate::tree::call;
use crate::walk::visit_expressions;

/// The helper column that ends a row's validity. Wildcards exclude it.
const UNTIL: &str = "__until";

const FORM: &str = "write one comparison of times and any number of keys: a ASOF JOIN b ON a.k = b.k AND a.t >= b.t";

impl Binder<'_> {
    /// Adds the right table of an ASOF JOIN to the scope, and rewrites the join as an ordinary one.
    pub(super) fn add_asof_table(&mut self, join: &mut Join) -> Result<()> {
        let JoinOperator::AsOf { match_condition, constraint } = &join.join_operator else { return Ok(()) };
        let at = source_position(match_condition.span());
        let refused = |what: &str| Error::invalid(format!("{what}{at}"), FORM);
        let mut terms = Vec::new();
        let is_left = match match_condition {
            // `shorthand` inserts these markers when the query has no MATCH_CONDITION.
            Expr::Value(marks) if matches!(marks.value, Value::Boolean(true)) => false,
            Expr::Value(marks) if matches!(marks.value, Value::Null) => true,
            given => {
                terms.push(given.clone());
                true
            }
        };
        match constraint {
            JoinConstraint::On(condition) => split(condition, &mut terms),
            JoinConstraint::None => {}
            JoinConstraint::Using(_) | JoinConstraint::Natural => {
                return Err(refused("ASOF JOIN with USING is not supported").with_code(ErrorCode::NotSupported));
            }
        }
        let mut right = self.relation(&mut join.relation)?;
        let (mut keys, mut order) = (Vec::new(), None);
        for term in &terms {
            let Expr::BinaryOp { left, op, right: other } = term else {
                return Err(refused("an ASOF JOIN takes comparisons alone"));
            };
            let (here, op, there) = match [left, other].map(|side| self.scope().is_of(side, &right)) {
                [false, true] => (left, op.clone(), other),
                [true, false] => (other, swap_operator(op), left),
                _ => {
                    return Err(refused(
                        "each condition of an ASOF JOIN compares a column of one table with one of the other",
                    ));
                }
            };
            match op {
                BinaryOperator::Eq => keys.push(there.as_ref().clone()),
                BinaryOperator::GtEq | BinaryOperator::Gt | BinaryOperator::LtEq | BinaryOperator::Lt
                    if order.is_none() =>
                {
                    order = Some((here.as_ref().clone(), op, there.as_ref().clone()));
                }
                _ => return Err(refused("an ASOF JOIN takes one comparison by <, <=, > or >=, and others by =")),
            }
        }
        let Some((time, op, there)) = order else {
            return Err(refused("an ASOF JOIN needs a comparison by <, <=, > or >="));
        };
        // Sort so that the next row ends the validity of this one.
        let (direction, ends) = match op {
            BinaryOperator::GtEq => (OrderBySort::Asc, BinaryOperator::Lt),
            BinaryOperator::Gt => (OrderBySort::Asc, BinaryOperator::LtEq),
            BinaryOperator::LtEq => (OrderBySort::Desc, BinaryOperator::Gt),
            _ => (OrderBySort::Desc, BinaryOperator::GtEq),
        };
        let mut next = next_time(there, keys, direction);
        self.scopes.push(Scope { relations: vec![right.clone()], ..Scope::default() });
        self.expr(&mut next, NamePriority::Inputs)?;
        self.scopes.pop();

        let alias = right.path.pop().unwrap_or_else(|| "__right".to_owned());
        let items = vec![tree::wildcard([]), tree::named(next, UNTIL)];
        let subquery = tree::query_of(tree::select(items, Some(tree::take_table(&mut join.relation))));
        join.relation = tree::derived(subquery, Some(tree::alias(&alias)));
        let until = Expr::CompoundIdentifier(vec![tree::quoted(&alias), tree::quoted(UNTIL)]);
        let holds = tree::any([Expr::IsNull(Box::new(until.clone())), tree::binary(time, ends, until)]);
        let condition = JoinConstraint::On(tree::all(terms.into_iter().chain([tree::nested(holds)])));
        join.join_operator = if is_left { JoinOperator::LeftOuter(condition) } else { JoinOperator::Inner(condition) };
        self.scope().relations.push(Relation { path: vec![alias], has_until: true, ..right });
        Ok(())
    }
}

/// Builds `lead(time) OVER (PARTITION BY keys ORDER BY time NULLS FIRST)`.
fn next_time(time: Expr, keys: Vec<Expr>, direction: OrderBySort) -> Expr {
    let mut next = call("lead", [time.clone()]);
    let options = OrderByOptions { sort: Some(direction), nulls_first: Some(true) };
    let order_by = vec![OrderByExpr { expr: time, options, with_fill: None }];
    if let Expr::Function(lead) = &mut next {
        let window = WindowSpec { window_name: None, partition_by: keys, order_by, window_frame: None };
        lead.over = Some(WindowType::WindowSpec(window));
    }
    next
}

/// Splits a condition into its conjuncts.
fn split(condition: &Expr, terms: &mut Vec<Expr>) {
    match condition {
        Expr::Nested(inner) => split(inner, terms),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            split(left, terms);
            split(right, terms);
        }
        one => terms.push(one.clone()),
    }
}

/// Returns the operator for swapped operands.
fn swap_operator(op: &BinaryOperator) -> BinaryOperator {
    match op {
        BinaryOperator::Lt => BinaryOperator::Gt,
        BinaryOperator::LtEq => BinaryOperator::GtEq,
        BinaryOperator::Gt => BinaryOperator::Lt,
        BinaryOperator::GtEq => BinaryOperator::LtEq,
        other => other.clone(),
    }
}

impl Scope {
    /// Whether an expression refers to at least one column, and only to columns of `table`.
    fn is_of(&self, expr: &Expr, table: &Relation) -> bool {
        let (mut ours, mut others) = (0, 0);
        let _ = visit_expressions(expr, |part| {
            let is_ours = match part {
                Expr::Identifier(name) => {
                    let has = |relation: &Relation| relation.columns.iter().any(|its| scope::matches(name, &its.name));
                    has(table) && !self.relations.iter().any(has)
                }
                Expr::CompoundIdentifier(parts) => (1..parts.len()).any(|count| table.is_called(&parts[..count])),
                _ => return ControlFlow::<()>::Continue(()),
            };
            if is_ours {
                ours += 1
            } else {
                others += 1
            }
            ControlFlow::Continue(())
        });
        ours > 0 && others == 0
    }
}

/// Excludes the helper column from wildcards.
pub(super) fn hide(items: &mut [SelectItem], scope: &Scope) {
    let leave_out = |options: &mut WildcardAdditionalOptions| {
        let ours = ObjectName::from(vec![Ident::with_quote('"', UNTIL)]);
        options.opt_exclude = Some(ExcludeSelectItem::Multiple(match options.opt_exclude.take() {
            Some(ExcludeSelectItem::Single(other)) => vec![other, ours],
            Some(ExcludeSelectItem::Multiple(others)) => others.into_iter().chain([ours]).collect(),
            None => vec![ours],
        }));
    };
    for item in items {
        match item {
            SelectItem::Wildcard(options) if scope.relations.iter().any(|relation| relation.has_until) => {
                leave_out(options);
            }
            SelectItem::QualifiedWildcard(kind, options) if scope.all_of(kind).has_until => leave_out(options),
            _ => {}
        }
    }
}
