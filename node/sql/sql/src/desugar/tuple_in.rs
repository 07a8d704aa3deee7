//! Rewrites a tuple `IN` subquery as `EXISTS`. DataFusion supports `IN` only for single values.
//!
//! ```text
//! before:  WHERE (a, b) IN (SELECT x, y FROM t)
//! after:   WHERE EXISTS (SELECT 1 FROM (SELECT x, y FROM t) AS __rows (__0, __1)
//!                        WHERE __rows.__0 = a AND __rows.__1 = b)
//! ```

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, Ident, Query, Select, SelectItem, TableAlias, TableAliasColumnDef, Value,
};

use super::row_comparisons::values;
use crate::tree;

/// The alias of the subquery.
const ROWS: &str = "__rows";

/// A filter joins a list of this many constant rows, instead of comparing with each.
const LONG_LIST: usize = 32;

/// Rewrites the conjuncts of a filter, where NULL and false are equivalent.
pub(super) fn in_condition(expr: &mut Expr) {
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            in_condition(left);
            in_condition(right);
        }
        Expr::Nested(inner) => in_condition(inner),
        Expr::InSubquery { expr: tuple, subquery, negated } => {
            let Some((width, equal)) = equal(tuple) else { return };
            let condition = if *negated { Expr::IsNotFalse(Box::new(tree::nested(equal))) } else { equal };
            *expr = exists(width, subquery, condition, *negated);
        }
        Expr::InList { expr: tuple, list, negated } if list.len() >= LONG_LIST => {
            let Some(width) = values(tuple).map(|values| values.len()).filter(|width| *width > 1) else { return };
            let is_constant =
                |row: &Vec<&Expr>| row.len() == width && row.iter().all(|value| matches!(value, Expr::Value(_)));
            let rows = list.iter().map(|row| Some(values(row).filter(is_constant)?.into_iter().cloned().collect()));
            let Some(rows) = rows.collect() else { return };
            let subquery = Box::new(tree::query(tree::values(rows)));
            *expr = Expr::InSubquery { expr: tuple.clone(), subquery, negated: *negated };
            in_condition(expr);
        }
        _ => {}
    }
}

/// Rewrites a tuple `IN` used as a value, where NULL differs from false.
pub(super) fn as_value(expr: &mut Expr) {
    let Expr::InSubquery { expr: tuple, subquery, negated } = expr else { return };
    let Some((width, equal)) = equal(tuple) else { return };
    let unknown = Expr::IsNull(Box::new(tree::nested(equal.clone())));
    let then = |condition, result| CaseWhen { condition, result: Expr::value(result) };
    let conditions = vec![
        then(exists(width, subquery, equal, false), Value::Boolean(!*negated)),
        then(exists(width, subquery, unknown, false), Value::Null),
    ];
    *expr = Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions,
        else_result: Some(Box::new(Expr::value(Value::Boolean(*negated)))),
    };
}

fn column(at: usize) -> Ident {
    tree::quoted(format!("__{at}"))
}

/// Returns the width of a tuple, and the condition that it equals a row of the subquery; `None` for one value.
fn equal(tuple: &Expr) -> Option<(usize, Expr)> {
    let parts = values(tuple).filter(|parts| parts.len() > 1)?;
    let terms = parts.iter().enumerate().map(|(at, part)| {
        let theirs = Expr::CompoundIdentifier(vec![tree::quoted(ROWS), column(at)]);
        tree::binary(theirs, BinaryOperator::Eq, tree::nested((*part).clone()))
    });
    Some((parts.len(), tree::all(terms)))
}

/// Builds `EXISTS (SELECT 1 FROM (subquery) AS __rows (…) WHERE condition)`.
fn exists(width: usize, subquery: &Query, condition: Expr, negated: bool) -> Expr {
    let columns = (0..width).map(|at| TableAliasColumnDef { name: column(at), data_type: None }).collect();
    let rows = tree::derived(subquery.clone(), Some(TableAlias { columns, ..tree::alias(ROWS) }));
    let one = vec![SelectItem::UnnamedExpr(tree::number(1))];
    let query = tree::query_of(Select { selection: Some(condition), ..tree::select(one, Some(rows)) });
    Expr::Exists { subquery: Box::new(query), negated }
}
