//! Removes the outer references from a subquery, from its leaves up.
//!
//! ```text
//! before                              after, with the condition __carried_1 = outer_ref(o.k)
//! Projection: t.x                     Projection: t.x, t.k AS __carried_1
//!   Filter: t.k = outer_ref(o.k)        TableScan: t
//!     TableScan: t
//! ```
//!
//! A condition on outer columns moves up as far as it can. Where it cannot, the rows are joined with the domain.

use std::sync::Arc;

use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{
    Distinct, Expr, LogicalPlan, MaterializedCtePlan, Sort, SortExpr, SubqueryAlias, Unnest,
};
use shoal_arrow::walk::Walk;

use super::domain::{Correlation, Domain, FlatSubquery};
use super::nodes::{all_named, as_exprs, columns, extend, filter, project, replace_columns, values_as_union};
use super::unsupported;

impl Domain<'_> {
    pub(super) fn flatten(&self, node: &LogicalPlan) -> DfResult<FlatSubquery> {
        // A limit above may need the order of rows that no outer column decides.
        if !self.is_used_in(node) && !is_sorted(node) {
            return Ok(FlatSubquery::new(node.clone(), Correlation::Conditions(Vec::new())));
        }
        self.refuse_outer_aggregates(node)?;
        match node {
            LogicalPlan::Filter(it) => {
                self.filter(self.flatten(&it.input)?, split_conjunction_owned(it.predicate.clone()))
            }
            LogicalPlan::Projection(it) => {
                let (input, values) = self.bind_for(node, self.flatten(&it.input)?)?;
                let items = it.expr.iter().map(|item| self.substitute(item.clone(), &values));
                self.project(input, all_named(items.collect::<DfResult<_>>()?, &it.schema.columns()))
            }
            LogicalPlan::SubqueryAlias(it) => {
                let input = self.flatten(&it.input)?;
                let aliased = SubqueryAlias::try_new(Arc::new(input.plan.clone()), it.alias.clone())?;
                let (from, to) = (input.plan.schema().columns(), aliased.schema.columns());
                FlatSubquery { plan: LogicalPlan::SubqueryAlias(aliased), ..input }.rename(&from, &to)
            }
            LogicalPlan::Unnest(it) => {
                let input = self.flatten(&it.input)?;
                let unnest = Unnest::try_new(Arc::new(input.plan), it.exec_columns.clone(), it.options.clone())?;
                Ok(FlatSubquery { plan: LogicalPlan::Unnest(unnest), ..input })
            }
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(it)) if !self.is_used_in(&it.cte) => {
                let input = self.flatten(&it.continuation)?;
                let cte = it.with_new_inputs(Arc::clone(&it.cte), Arc::new(input.plan));
                Ok(FlatSubquery { plan: LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(cte)), ..input })
            }
            LogicalPlan::Values(it) => self.flatten(&values_as_union(it, Ok)?),
            LogicalPlan::Sort(it) => self.sort(node, it),
            LogicalPlan::Limit(it) => self.limit(node, it),
            LogicalPlan::Aggregate(it) => self.aggregate(node, it),
            LogicalPlan::Window(it) => self.window(node, it),
            LogicalPlan::Distinct(Distinct::All(input)) => self.distinct(input),
            LogicalPlan::Distinct(Distinct::On(it)) => self.distinct_on(node, it),
            LogicalPlan::Join(it) => self.flatten_join(it),
            LogicalPlan::Union(it) => self.union(it),
            _ => Err(unsupported(
                "a column of the outer query in WITH RECURSIVE, or in rows that are computed only once,",
                "compute these rows for all outer rows in a WITH query, and join it",
            )),
        }
    }

    /// SQL computes an aggregate of only outer columns over the outer rows. DataFusion plans it over the inner ones.
    pub(super) fn refuse_outer_aggregates(&self, node: &LogicalPlan) -> DfResult<()> {
        let is_outer = |expr: &Expr| {
            Ok(matches!(expr, Expr::AggregateFunction(_)) && self.is_used_by(expr) && !expr.any_column_refs())
        };
        for expr in node.expressions() {
            if expr.exists(is_outer)? {
                let hint = "compute the aggregate in a WITH query, and use its column in the subquery";
                return Err(unsupported("an aggregate of the outer query inside a subquery", hint));
            }
        }
        Ok(())
    }

    pub(super) fn filter(&self, mut input: FlatSubquery, conditions: Vec<Expr>) -> DfResult<FlatSubquery> {
        let mut here = Vec::new();
        for condition in conditions {
            match &mut input.correlation {
                Correlation::Bound(values) => here.push(self.substitute(condition, values)?),
                Correlation::Conditions(later) if self.is_used_by(&condition) => later.push(condition),
                Correlation::Conditions(_) => here.push(condition),
            }
        }
        Ok(FlatSubquery { plan: filter(input.plan, here)?, ..input })
    }

    /// Projects these items, and under new names the columns that the correlation and the order use.
    pub(super) fn project(&self, input: FlatSubquery, mut items: Vec<Expr>) -> DfResult<FlatSubquery> {
        let mut carried = columns(&input.plan);
        carried.retain(|column| input.uses(column));
        let names = self.names.columns("carried", carried.len());
        items.extend(all_named(as_exprs(&carried), &names));
        FlatSubquery { plan: project(input.plan, items)?, ..input }.rename(&carried, &names)
    }

    /// Only notes the order. A join would not keep it.
    fn sort(&self, node: &LogicalPlan, sort: &Sort) -> DfResult<FlatSubquery> {
        let (input, values) = self.bind_for(node, self.flatten(&sort.input)?)?;
        let keys = sort.expr.iter().map(|term| self.substitute(term.expr.clone(), &values));
        let names = self.names.columns("order", sort.expr.len());
        let plan = extend(input.plan, all_named(keys.collect::<DfResult<_>>()?, &names))?;
        let order = sort.expr.iter().zip(as_exprs(&names)).map(|(term, key)| term.with_expr(key)).collect();
        let sorted = FlatSubquery { plan, order, ..input };
        match sort.fetch {
            Some(fetch) => self.first_rows(sorted, Vec::new(), fetch),
            None => Ok(sorted),
        }
    }
}

impl FlatSubquery {
    fn uses(&self, column: &Column) -> bool {
        let is_in = |expr: &Expr| expr.column_refs().contains(column);
        self.order.iter().any(|term| is_in(&term.expr))
            || match &self.correlation {
                Correlation::Conditions(conditions) => conditions.iter().any(is_in),
                Correlation::Bound(values) => values.contains(column),
            }
    }

    /// Points the correlation and the order at renamed columns.
    fn rename(self, from: &[Column], to: &[Column]) -> DfResult<Self> {
        let to = as_exprs(to);
        let rename = |expr| replace_columns(expr, from, &to);
        let correlation = match self.correlation {
            Correlation::Conditions(all) => {
                Correlation::Conditions(all.into_iter().map(rename).collect::<DfResult<_>>()?)
            }
            Correlation::Bound(values) => {
                let values = as_exprs(&values).into_iter().map(rename).collect::<DfResult<Vec<_>>>()?;
                Correlation::Bound(values.iter().filter_map(Expr::try_as_col).cloned().collect())
            }
        };
        let order = self.order.into_iter().map(|term| Ok(SortExpr { expr: rename(term.expr)?, ..term }));
        Ok(Self { plan: self.plan, correlation, order: order.collect::<DfResult<_>>()? })
    }
}

fn is_sorted(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Sort(it) => it.fetch.is_none(),
        LogicalPlan::Projection(it) => is_sorted(&it.input),
        LogicalPlan::SubqueryAlias(it) => is_sorted(&it.input),
        _ => false,
    }
}
