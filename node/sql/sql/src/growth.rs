//! Keeps a bound statement from growing exponentially while DataFusion plans it.
//!
//! ```text
//! before:  CASE WHEN a THEN abs(<nested CASEs>) END
//! after:   CASE 0 WHEN 1 THEN NULL ELSE CASE WHEN a THEN abs(<nested CASEs>) END END
//! ```
//!
//! Deep `CASE`s and lambdas get [typing barriers](shoal_arrow::typing_cost). Grouping sets are counted before anything
//! lists them.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{BinaryOperator, CaseWhen, Expr, GroupByExpr, Query, Select, Value, VisitorMut};
use shoal_arrow::typing_cost::TypingCost;
use shoal_types::limits::LAMBDA_DEPTH_MAX;
use shoal_types::{Error, Result};

use crate::walk::{count_expressions, flow, walk};
use crate::{limits, tree};

/// The most grouping sets of a `GROUP BY`, as in PostgreSQL. It allows a `CUBE` of 12 keys.
const GROUPING_SETS_MAX: usize = 4_096;

/// The most copies that DataFusion makes of an operand of `ANY` or `ALL` over a list.
const QUANTIFIER_COPIES: usize = 5;

/// Adds the typing barriers of a query, and refuses it if it has too many grouping sets, copies or lambdas.
pub(crate) fn bound_growth(query: &mut Query) -> Result<()> {
    walk(query, &mut GrowthVisitor::default())
}

#[derive(Default)]
struct GrowthVisitor {
    /// The costs of the visited expressions whose parent is still open.
    costs: Vec<TypingCost>,
    /// For each open expression and query, where the costs of its children begin.
    starts: Vec<usize>,
    open_lambdas: usize,
    open_quantifiers: u32,
    /// The copies that nested quantifiers make of expressions.
    copies: usize,
}

impl VisitorMut for GrowthVisitor {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        match &select.group_by {
            GroupByExpr::Expressions(terms, _) => flow(check_grouping_sets(terms)),
            GroupByExpr::All(_) => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.starts.push(self.costs.len());
        ControlFlow::Continue(())
    }

    /// The type of a subquery is known without a look at its expressions.
    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.costs.truncate(self.starts.pop().unwrap_or(0));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.starts.push(self.costs.len());
        self.open_lambdas += usize::from(matches!(expr, Expr::Lambda(_)));
        if self.open_lambdas > LAMBDA_DEPTH_MAX {
            let what = format!("lambdas nest more than {LAMBDA_DEPTH_MAX} levels deep");
            return ControlFlow::Break(Error::invalid(what, "compute the inner ones as columns, or use unnest"));
        }
        self.open_quantifiers += u32::from(is_copying_quantifier(expr));
        if self.open_quantifiers > 1 {
            self.copies = self.copies.saturating_add(QUANTIFIER_COPIES.saturating_pow(self.open_quantifiers));
        }
        flow(limits::check_expressions(self.copies))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.open_lambdas -= usize::from(matches!(expr, Expr::Lambda(_)));
        self.open_quantifiers -= u32::from(is_copying_quantifier(expr));
        let start = self.starts.pop().unwrap_or(0);
        let children = &self.costs[start..];
        let (cost, guarded) = match expr {
            Expr::Nested(_) => return ControlFlow::Continue(()),
            Expr::Case { operand, .. } => (TypingCost::of_case_parts(children, operand.is_some()), Some(expr)),
            Expr::Lambda(lambda) => (TypingCost::of_case([], children.iter().copied()), Some(lambda.body.as_mut())),
            _ => (TypingCost::of_operator(children.iter().copied()), None),
        };
        if let Some(guarded) = guarded.filter(|_| cost.needs_barrier()) {
            *guarded = barrier(tree::take(guarded));
        }
        self.costs.truncate(start);
        self.costs.push(cost);
        ControlFlow::Continue(())
    }
}

fn is_copying_quantifier(expr: &Expr) -> bool {
    match expr {
        Expr::AnyOp { compare_op: BinaryOperator::Eq, .. } => false,
        Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => !matches!(**right, Expr::Subquery(_)),
        _ => false,
    }
}

fn barrier(expr: Expr) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: Some(Box::new(tree::number(0))),
        conditions: vec![CaseWhen { condition: tree::number(1), result: Expr::value(Value::Null) }],
        else_result: Some(Box::new(expr)),
    }
}

/// The sets of several terms multiply, and each set has its own copy of its keys.
fn check_grouping_sets(terms: &[Expr]) -> Result<()> {
    let sets_of = |term: &Expr| match term {
        Expr::Cube(keys) => keys.iter().fold(1, |sets: usize, _| sets.saturating_mul(2)),
        Expr::Rollup(keys) => keys.len() + 1,
        Expr::GroupingSets(sets) => sets.len(),
        _ => 1,
    };
    let sets = terms.iter().map(sets_of).fold(1, usize::saturating_mul);
    if sets > GROUPING_SETS_MAX {
        return Err(Error::invalid(
            format!("GROUP BY has more than {GROUPING_SETS_MAX} grouping sets; a CUBE doubles them with each key"),
            "list the combinations that you need in GROUPING SETS (…), or use ROLLUP",
        ));
    }
    let copies = |term: &Expr| match term {
        Expr::GroupingSets(own) => sets / own.len().max(1),
        Expr::Cube(_) | Expr::Rollup(_) => sets / 2,
        _ => sets,
    };
    if sets == 1 {
        Ok(())
    } else {
        limits::check_expressions(terms.iter().map(|it| copies(it) * count_expressions(it)).sum())
    }
}
