//! Rewrites a tuple `IN` subquery as `EXISTS`. DataFusion supports `IN` only for single values.
//!
//! ```text
//! before:  WHERE (a, b) IN (SELECT x, y FROM t)
//! after:   WHERE EXISTS (SELECT 1 FROM (SELECT x, y FROM t) AS __rows (__0, __1)
//!                        WHERE __rows.__0 = a AND __rows.__1 = b)
//! ```

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, Expr, Ident, Query, Select, SelectItem, SetExpr, TableAlias, TableAliasColumnDef,
    TableFactor, TableWithJoins, Value,
};
use shoal_types::Result;

use crate::dialect::parse_generated_query;

/// The alias of the subquery.
const ROWS: &str = "__rows";

/// Rewrites the conjuncts of a filter, where NULL and false are equivalent.
pub(super) fn in_condition(expr: &mut Expr) -> Result<()> {
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            in_condition(left)?;
            in_condition(right)
        }
        Expr::Nested(inner) => in_condition(inner),
        Expr::InSubquery { expr: tuple, subquery, negated } if is_tuple(tuple) => {
            let (equal, negated) = (equal(tuple), *negated);
            let condition = if negated { Expr::IsNotFalse(Box::new(Expr::Nested(Box::new(equal)))) } else { equal };
            *expr = exists(tuple_len(tuple), subquery, condition, negated)?;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Rewrites a tuple `IN` used as a value, where NULL differs from false.
pub(super) fn as_value(expr: &mut Expr) -> Result<()> {
    let Expr::InSubquery { expr: tuple, subquery, negated } = expr else { return Ok(()) };
    if !is_tuple(tuple) {
        return Ok(());
    }
    let (width, equal) = (tuple_len(tuple), equal(tuple));
    let unknown = Expr::IsNull(Box::new(Expr::Nested(Box::new(equal.clone()))));
    let then = |condition, result| CaseWhen { condition, result: Expr::value(result) };
    let conditions = vec![
        then(exists(width, subquery, equal, false)?, Value::Boolean(!*negated)),
        then(exists(width, subquery, unknown, false)?, Value::Null),
    ];
    *expr = Expr::Case {
        case_token: datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken::empty(),
        end_token: datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken::empty(),
        operand: None,
        conditions,
        else_result: Some(Box::new(Expr::value(Value::Boolean(*negated)))),
    };
    Ok(())
}

fn is_tuple(expr: &Expr) -> bool {
    tuple_len(expr) > 1
}

fn tuple_len(expr: &Expr) -> usize {
    if let Expr::Tuple(parts) = expr { parts.len() } else { 0 }
}

fn column(at: usize) -> Ident {
    Ident::with_quote('"', format!("__{at}"))
}

fn equal(tuple: &Expr) -> Expr {
    let parts = if let Expr::Tuple(parts) = tuple { &parts[..] } else { &[] };
    let terms = parts.iter().enumerate().map(|(at, part)| Expr::BinaryOp {
        left: Box::new(Expr::CompoundIdentifier(vec![Ident::with_quote('"', ROWS), column(at)])),
        op: BinaryOperator::Eq,
        right: Box::new(Expr::Nested(Box::new(part.clone()))),
    });
    let all = terms.reduce(|one, other| Expr::BinaryOp {
        left: Box::new(one),
        op: BinaryOperator::And,
        right: Box::new(other),
    });
    all.unwrap_or_else(|| Expr::value(Value::Boolean(true)))
}

/// Builds `EXISTS (SELECT 1 FROM (subquery) AS __rows (…) WHERE condition)`.
fn exists(width: usize, subquery: &Query, condition: Expr, negated: bool) -> Result<Expr> {
    let mut query = parse_generated_query("SELECT 1")?;
    if let SetExpr::Select(select) = query.body.as_mut() {
        let select: &mut Select = select;
        let columns = (0..width).map(|at| TableAliasColumnDef { name: column(at), data_type: None }).collect();
        let alias = TableAlias { explicit: true, name: Ident::with_quote('"', ROWS), columns, at: None };
        let subquery = Box::new(subquery.clone());
        let relation = TableFactor::Derived { lateral: false, subquery, alias: Some(alias), sample: None };
        select.projection = vec![SelectItem::UnnamedExpr(Expr::value(Value::Number("1".into(), false)))];
        select.from = vec![TableWithJoins { relation, joins: Vec::new() }];
        select.selection = Some(condition);
    }
    Ok(Expr::Exists { subquery: Box::new(query), negated })
}
