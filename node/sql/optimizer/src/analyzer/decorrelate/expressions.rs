//! Replaces each kind of subquery in an expression with the columns of a join.
//!
//! | subquery | as a condition of a filter | as a value |
//! |---|---|---|
//! | `EXISTS`, `NOT EXISTS` | semi or anti join | mark join |
//! | `IN`, `ANY` | semi join | mark join, and a test for NULLs |
//! | `NOT IN`, `ALL` | anti join, and a test for NULLs | mark join, and a test for NULLs |
//! | scalar | | left join with an aggregate |

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, JoinType, Result as DfResult, ScalarValue, Spans, plan_err};
use datafusion::functions::core::expr_fn::named_struct;
use datafusion::functions_aggregate::count::count_all;
use datafusion::functions_aggregate::expr_fn::bool_or;
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::expr::{Exists, SetQuantifier, in_subquery_tuple_values};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Distinct, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Operator, Subquery, binary_expr, lit,
    when,
};
use shoal_arrow::walk::Walk;
use shoal_functions::only_value;

use super::domain::FlatSubquery;
use super::nodes::{aggregate, as_exprs, columns, extend, named, outer_references, project};
use super::one_row::first_rows;
use super::outer::OuterPlan;
use super::repeatable::is_volatile;
use super::unsupported;
use crate::SharedRows;

/// A test whether any row of a subquery compares with a value. `IN`, `ANY` and `ALL` are such tests, or their opposite.
struct AnyRow {
    /// One value, or the parts of a tuple.
    values: Vec<Expr>,
    op: Operator,
    subquery: LogicalPlan,
    negated: bool,
}

/// Whether an expression has a subquery other than an uncorrelated scalar, which runs beforehand.
pub(super) fn needs_join(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(is_joined(expr))).unwrap_or(true)
}

pub(super) fn is_joined(expr: &Expr) -> bool {
    match expr {
        Expr::ScalarSubquery(subquery) => is_correlated(&subquery.subquery),
        other => subquery_of(other).is_some(),
    }
}

/// Returns the columns that an expression uses, also from inside its subqueries.
pub(super) fn used_columns(expr: &Expr) -> Vec<Column> {
    let mut used: Vec<Column> = expr.column_refs().into_iter().cloned().collect();
    // The closure cannot fail.
    let _ = expr.apply(|expr| {
        used.extend(subquery_of(expr).into_iter().flat_map(outer_references));
        Ok(TreeNodeRecursion::Continue)
    });
    used
}

fn subquery_of(expr: &Expr) -> Option<&LogicalPlan> {
    match expr {
        Expr::ScalarSubquery(subquery) | Expr::Exists(Exists { subquery, .. }) => Some(&subquery.subquery),
        Expr::InSubquery(of) => Some(&of.subquery.subquery),
        Expr::SetComparison(of) => Some(&of.subquery.subquery),
        _ => None,
    }
}

fn is_correlated(plan: &LogicalPlan) -> bool {
    !outer_references(plan).is_empty()
}

impl OuterPlan<'_> {
    /// Applies the conditions that a semi or anti join can. Returns the others, without their subqueries.
    pub(super) fn restrict(&mut self, conditions: Vec<Expr>) -> DfResult<Vec<Expr>> {
        let (mut remaining, mut others) = (Vec::new(), Vec::new());
        for condition in conditions {
            let (mut test, mut negated) = (&condition, false);
            while let Expr::Not(inner) = test {
                (test, negated) = (inner, !negated);
            }
            if let Expr::Exists(of) = test {
                remaining.extend(self.restrict_to_existing(&of.subquery.subquery, of.negated != negated)?);
            } else if let Some(any) = self.any_row(test)? {
                remaining.extend(self.restrict_to_matching(AnyRow { negated: any.negated != negated, ..any })?);
            } else {
                others.push(condition);
            }
        }
        for condition in others {
            remaining.push(self.truth(condition)?);
        }
        Ok(remaining)
    }

    fn restrict_to_existing(&mut self, subquery: &LogicalPlan, negated: bool) -> DfResult<Option<Expr>> {
        let subquery = for_existence(subquery);
        if let Some(exists) = self.exists_without_mark(subquery)? {
            return Ok(Some(negate_if(negated, exists)));
        }
        let kind = if negated { JoinType::LeftAnti } else { JoinType::LeftSemi };
        self.join(&self.names.hide(subquery.clone())?, kind, Vec::new())?;
        Ok(None)
    }

    fn restrict_to_matching(&mut self, mut any: AnyRow) -> DfResult<Option<Expr>> {
        if let Some(value) = self.compare_with_one_row(&any)? {
            return Ok(Some(value));
        }
        let unknown = if any.negated { self.is_unknown(&mut any)? } else { None };
        let (subquery, matches) = self.comparison(&any)?;
        self.join(&subquery, if any.negated { JoinType::LeftAnti } else { JoinType::LeftSemi }, vec![matches])?;
        Ok(unknown.map(|unknown| !unknown))
    }

    /// Rewrites an expression for which NULL is as good as false.
    fn truth(&mut self, expr: Expr) -> DfResult<Expr> {
        expr.transform_down(|expr| {
            if matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::And | Operator::Or, .. })) {
                return Ok(Transformed::no(expr));
            }
            let rewritten = match self.any_row(&expr)? {
                Some(any) => self.compare(any, false)?,
                None => self.value(expr)?,
            };
            Ok(Transformed::new(rewritten, true, TreeNodeRecursion::Jump))
        })
        .data()
    }

    pub(super) fn value(&mut self, expr: Expr) -> DfResult<Expr> {
        expr.transform_down(|expr| {
            let value = match (self.any_row(&expr)?, &expr) {
                (Some(any), _) => self.compare(any, true)?,
                (_, Expr::Exists(of)) => negate_if(of.negated, self.exists(&of.subquery.subquery)?),
                (_, Expr::ScalarSubquery(of)) if is_correlated(&of.subquery) => self.scalar(&of.subquery)?,
                _ => return Ok(Transformed::no(expr)),
            };
            Ok(Transformed::new(value, true, TreeNodeRecursion::Jump))
        })
        .data()
    }

    fn exists(&mut self, subquery: &LogicalPlan) -> DfResult<Expr> {
        let subquery = for_existence(subquery);
        match self.exists_without_mark(subquery)? {
            Some(exists) => Ok(exists),
            None => self.mark(&self.names.hide(subquery.clone())?, Vec::new()),
        }
    }

    fn exists_without_mark(&mut self, subquery: &LogicalPlan) -> DfResult<Option<Expr>> {
        if is_correlated(subquery) {
            return Ok(self.one_row(subquery)?.map(|row| row.exists()));
        }
        let first = LogicalPlanBuilder::from(subquery.clone()).limit(0, Some(1))?.build()?;
        Ok(Some(self.summarize(first, count_all())?.gt(lit(0_i64))))
    }

    /// Adds a column that says whether any row of the subquery satisfies the conditions.
    fn mark(&mut self, subquery: &LogicalPlan, on: Vec<Expr>) -> DfResult<Expr> {
        let mut items = as_exprs(&columns(&self.plan));
        self.join(subquery, JoinType::LeftMark, on)?;
        // DataFusion calls every such column "mark".
        let name = self.names.column("exists");
        items.extend(columns(&self.plan).pop().map(|mark| named(Expr::Column(mark), &name)));
        self.plan = project(std::mem::take(&mut self.plan), items)?;
        Ok(Expr::Column(name))
    }

    fn scalar(&mut self, subquery: &LogicalPlan) -> DfResult<Expr> {
        if let Some(row) = self.one_row(subquery)?
            && let [value] = &row.values[..]
        {
            return row.or_null(value.clone());
        }
        let (rows, takes_first) = match subquery {
            LogicalPlan::Limit(limit) if first_rows(limit) == Some(1) && is_correlated(&limit.input) => {
                (limit.input.as_ref(), true)
            }
            _ => (subquery, false),
        };
        let [column] = &as_exprs(&columns(rows))[..] else { return plan_err!("a subquery must have one column") };
        let domain = self.domain(rows);
        let (flat, keys) = domain.partition(domain.flatten(rows)?)?;
        let (value, count) = (self.names.column("value"), self.names.column("rows"));
        let results = vec![named(first_value(column.clone(), flat.order), &value), named(count_all(), &count)];
        let grouped = FlatSubquery::new(aggregate(flat.plan, as_exprs(&keys), results)?, flat.correlation);
        self.join_flat(&domain, grouped, JoinType::Left, Vec::new())?;
        let (value, count) = (Expr::Column(value), Expr::Column(count));
        Ok(match takes_first {
            true => value,
            false => only_value().call(vec![named_struct(vec![lit("value"), value, lit("rows"), count])]),
        })
    }

    /// Computes one aggregate over the rows of a subquery.
    fn summarize(&mut self, subquery: LogicalPlan, call: Expr) -> DfResult<Expr> {
        let summary = aggregate(subquery, Vec::new(), vec![named(call, &self.names.column("summary"))])?;
        // Shared rows can be read only inside the joined plan.
        if is_correlated(&summary) || !self.shared.is_empty() {
            return self.scalar(&summary);
        }
        let subquery = Subquery { subquery: Arc::new(summary), outer_ref_columns: Vec::new(), spans: Spans::new() };
        Ok(Expr::ScalarSubquery(subquery))
    }

    /// Reads `IN`, `ANY` or `ALL`, and replaces the subqueries in its left operand.
    fn any_row(&mut self, expr: &Expr) -> DfResult<Option<AnyRow>> {
        let (value, op, subquery, negated) = match expr {
            Expr::InSubquery(of) => (&of.expr, Some(Operator::Eq), &of.subquery, of.negated),
            Expr::SetComparison(of) => match of.quantifier {
                SetQuantifier::Any => (&of.expr, Some(of.op), &of.subquery, false),
                SetQuantifier::All => (&of.expr, of.op.negate(), &of.subquery, true),
            },
            _ => return Ok(None),
        };
        let op = op.ok_or_else(|| unsupported("ALL after this operator", "compare with =, <>, <, <=, > or >="))?;
        let subquery = LogicalPlan::clone(&subquery.subquery);
        let parts = in_subquery_tuple_values(value, &subquery)?;
        let mut values = Vec::new();
        for part in parts.map_or_else(|| vec![Expr::clone(value)], |parts| parts.into_owned()) {
            let part = self.value(part)?;
            values.push(if part.is_volatile() { self.compute_once(part)? } else { part });
        }
        Ok(Some(AnyRow { values, op, subquery, negated }))
    }

    fn compute_once(&mut self, value: Expr) -> DfResult<Expr> {
        let name = self.names.column("value");
        self.plan = extend(std::mem::take(&mut self.plan), vec![named(value, &name)])?;
        Ok(Expr::Column(name))
    }

    /// Returns the result of the test. Unless `tells_null`, it may be false where it should be NULL.
    fn compare(&mut self, mut any: AnyRow, tells_null: bool) -> DfResult<Expr> {
        if let Some(value) = self.compare_with_one_row(&any)? {
            return Ok(value);
        }
        let unknown = if tells_null || any.negated { self.is_unknown(&mut any)? } else { None };
        let (subquery, matches) = self.comparison(&any)?;
        let found = self.mark(&subquery, vec![matches])?;
        let Some(unknown) = unknown else { return Ok(negate_if(any.negated, found)) };
        when(found, lit(!any.negated)).when(unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(any.negated))
    }

    fn compare_with_one_row(&mut self, any: &AnyRow) -> DfResult<Option<Expr>> {
        let row = if is_correlated(&any.subquery) { self.one_row(&any.subquery)? } else { None };
        Ok(row.map(|row| negate_if(any.negated, row.exists().and(any.matches(row.values)))))
    }

    /// Returns the subquery under new names, and the condition that one of its rows matches.
    fn comparison(&self, any: &AnyRow) -> DfResult<(LogicalPlan, Expr)> {
        let subquery = self.names.hide(any.subquery.clone())?;
        let matches = any.matches(as_exprs(&columns(&subquery)));
        Ok((subquery, matches))
    }

    /// Builds the test whether a comparison with some row is NULL; `None` if none can be.
    fn is_unknown(&mut self, any: &mut AnyRow) -> DfResult<Option<Expr>> {
        let may_be_null = |value: &Expr| value.nullable(self.plan.schema()).unwrap_or(true);
        if !any.values.iter().any(may_be_null) && any.subquery.schema().fields().iter().all(|it| !it.is_nullable()) {
            return Ok(None);
        }
        if is_volatile(&any.subquery)? {
            if is_correlated(&any.subquery) {
                let what = "random() in a correlated subquery whose NULLs matter to IN, ANY or ALL";
                return Err(unsupported(what, "write it with EXISTS"));
            }
            let shared = SharedRows::new(std::mem::take(&mut any.subquery));
            any.subquery = shared.scan();
            self.shared.push(shared);
        }
        let (subquery, matches) = self.comparison(any)?;
        let ([value], [member]) = (&any.values[..], &as_exprs(&columns(&subquery))[..]) else {
            return self.mark(&subquery, vec![matches.is_null()]).map(Some);
        };
        // A text that stands for a missing number, such as `NA`, is not NULL, but its order is.
        let is_ordered = !matches!(any.op, Operator::Eq | Operator::NotEq);
        let by_order = is_ordered && value.get_type(self.plan.schema()).is_ok_and(|of| of.is_string());
        let is_null = |it: &Expr| if by_order { it.clone().lt_eq(it.clone()).is_null() } else { it.clone().is_null() };
        // NULL if there are no rows.
        let has_null = self.summarize(subquery, bool_or(is_null(member)))?;
        Ok(Some(has_null.clone().is_not_null().and(has_null.or(is_null(value)))))
    }
}

impl AnyRow {
    fn matches(&self, row: Vec<Expr>) -> Expr {
        let parts = self.values.iter().zip(row).map(|(value, member)| binary_expr(value.clone(), self.op, member));
        conjunction(parts).unwrap_or_else(|| lit(true))
    }
}

fn negate_if(negated: bool, test: Expr) -> Expr {
    if negated { !test } else { test }
}

/// Skips the nodes at the top of a subquery that do not change whether it has rows.
fn for_existence(subquery: &LogicalPlan) -> &LogicalPlan {
    match subquery {
        LogicalPlan::Projection(projection) => for_existence(&projection.input),
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => for_existence(&sort.input),
        LogicalPlan::Distinct(Distinct::All(input)) => for_existence(input),
        LogicalPlan::Limit(limit) if first_rows(limit).is_some() => for_existence(&limit.input),
        _ => subquery,
    }
}
