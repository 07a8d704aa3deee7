//! Reads a subquery that cannot have several rows as expressions over the outer row.
//!
//! ```text
//! before:  SELECT (SELECT count(*) + o.x FROM t WHERE t.k = o.k HAVING max(y) > 0) FROM o
//! after:   SELECT CASE WHEN g.max > 0 THEN coalesce(g.count, 0) + o.x END
//!          FROM o LEFT JOIN (SELECT k, count(*), max(y) FROM t GROUP BY k) g ON g.k = o.k
//! ```
//!
//! What stands above the aggregate is computed after the join, and so needs no domain.

use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Distinct, Expr, FetchType, Limit, LogicalPlan, SkipType, lit, when};

use super::domain::Domain;
use super::nodes::{columns, replace_columns};
use super::outer::OuterPlan;

pub(super) struct OneRow {
    pub values: Vec<Expr>,
    /// The row exists if all of these are true.
    pub conditions: Vec<Expr>,
}

impl OneRow {
    /// Returns `value` if the row exists, else NULL.
    pub(super) fn or_null(&self, value: Expr) -> DfResult<Expr> {
        match conjunction(self.conditions.clone()) {
            Some(exists) => when(exists, value).end(),
            None => Ok(value),
        }
    }

    pub(super) fn exists(&self) -> Expr {
        conjunction(self.conditions.clone()).map_or_else(|| lit(true), Expr::is_true)
    }

    /// Rewrites an expression over the row's columns, which have these names.
    pub(super) fn evaluate(&self, expr: &Expr, names: &[Column]) -> DfResult<Expr> {
        replace_columns(expr.clone().unalias_nested().data, names, &self.values)
    }
}

impl OuterPlan<'_> {
    /// Joins what the subquery's row is made from. Returns `None`, and joins nothing, if it may have several rows.
    pub(super) fn one_row(&mut self, subquery: &LogicalPlan) -> DfResult<Option<OneRow>> {
        let domain = self.domain(subquery);
        self.row_of(&domain, subquery)
    }

    fn row_of(&mut self, domain: &Domain<'_>, node: &LogicalPlan) -> DfResult<Option<OneRow>> {
        domain.refuse_outer_aggregates(node)?;
        let input = match node {
            LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => {
                let left = (std::mem::take(&mut self.plan), domain.arguments.as_slice());
                let (plan, values) = domain.join_aggregate(left, node, aggregate)?;
                self.plan = plan;
                return Ok(Some(OneRow { values, conditions: Vec::new() }));
            }
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row && empty.schema.fields().is_empty() => {
                return Ok(Some(OneRow { values: Vec::new(), conditions: Vec::new() }));
            }
            // A value or a condition may be copied, and each copy would draw another number.
            _ if node.expressions().iter().any(Expr::is_volatile) => return Ok(None),
            LogicalPlan::Projection(projection) => &projection.input,
            LogicalPlan::Filter(filter) => &filter.input,
            LogicalPlan::SubqueryAlias(alias) => &alias.input,
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => &sort.input,
            LogicalPlan::Distinct(Distinct::All(input)) => input,
            LogicalPlan::Limit(limit) if first_rows(limit).is_some() => &limit.input,
            _ => return Ok(None),
        };
        let Some(mut row) = self.row_of(domain, input)? else { return Ok(None) };
        // Outer references go last: an outer column may have the name of an inner one.
        let names = columns(input);
        let evaluate = |expr: &Expr| domain.substitute(row.evaluate(expr, &names)?, &domain.arguments);
        match node {
            LogicalPlan::Projection(it) => row.values = it.expr.iter().map(evaluate).collect::<DfResult<_>>()?,
            LogicalPlan::Filter(it) => {
                let condition = evaluate(&it.predicate)?;
                row.conditions.push(condition);
            }
            _ => {}
        }
        Ok(Some(row))
    }
}

/// Returns the `n` of a plain `LIMIT n` that keeps the first row.
pub(super) fn first_rows(limit: &Limit) -> Option<usize> {
    match (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?) {
        (SkipType::Literal(0), FetchType::Literal(Some(count))) if count > 0 => Some(count),
        _ => None,
    }
}
