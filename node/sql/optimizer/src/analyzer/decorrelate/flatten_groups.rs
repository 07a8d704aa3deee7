//! Flattens the nodes that look at several rows. Each must keep the rows of different outer rows apart.
//!
//! ```text
//! before                              after, with the condition t.k = outer_ref(o.k)
//! Limit: 3                            Filter: row_number() OVER (PARTITION BY t.k ORDER BY t.x) <= 3
//!   Sort: t.x                           TableScan: t
//!     Filter: t.k = outer_ref(o.k)
//!       TableScan: t
//! ```

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, JoinType, Result as DfResult};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Aggregate, DistinctOn, Expr, GroupingSet, Limit, LogicalPlan, Window, WindowFrame, WindowFunctionDefinition, cast,
    lit,
};
use shoal_arrow::walk::Walk;

use super::domain::{Correlation, Domain, FlatSubquery};
use super::nodes::{aggregate, all_named, as_exprs, columns, filter, join, keep_name, named, project, union};

impl Domain<'_> {
    pub(super) fn aggregate(&self, node: &LogicalPlan, of: &Aggregate) -> DfResult<FlatSubquery> {
        if of.group_expr.is_empty() {
            let (rows, values) = self.rows()?;
            let (plan, results) = self.join_aggregate((rows, &values), node, of)?;
            let items = [all_named(results, &columns(node)), as_exprs(&values)].concat();
            return Ok(FlatSubquery::new(project(plan, items)?, Correlation::Bound(values)));
        }
        let groups = self.groups(node, of)?;
        if of.group_expr.iter().all(has_grand_total) {
            self.add_totals_of_no_rows(groups, node, of)
        } else {
            Ok(groups)
        }
    }

    /// Aggregates the rows of each outer row that has any.
    fn groups(&self, node: &LogicalPlan, of: &Aggregate) -> DfResult<FlatSubquery> {
        let (input, values) = self.bind_for(node, self.flatten(&of.input)?)?;
        let (input, keys) = self.partition(input)?;
        let keys = [self.substitute_named(&of.group_expr, &values)?, as_exprs(&keys)].concat();
        let plan = aggregate(input.plan, keys, self.substitute_named(&of.aggr_expr, &values)?)?;
        Ok(FlatSubquery::new(plan, input.correlation))
    }

    /// Joins an aggregate without `GROUP BY` to `left`, and returns expressions for its results.
    ///
    /// An outer row without rows has no group, yet its count is 0 and not NULL. To miss that is the "count bug".
    pub(super) fn join_aggregate(
        &self,
        left: (LogicalPlan, &[Column]),
        node: &LogicalPlan,
        of: &Aggregate,
    ) -> DfResult<(LogicalPlan, Vec<Expr>)> {
        let names = self.names.columns("aggregate", of.aggr_expr.len());
        let groups = self.project(self.groups(node, of)?, all_named(as_exprs(&columns(node)), &names))?;
        let mut results = as_exprs(&names);
        for ((result, call), field) in results.iter_mut().zip(&of.aggr_expr).zip(of.schema.fields()) {
            let Expr::AggregateFunction(call) = call.clone().unalias_nested().data else { continue };
            let of_no_rows = call.func.default_value(field.data_type())?;
            if !of_no_rows.is_null() {
                *result = coalesce(vec![result.clone(), lit(of_no_rows)]);
            }
        }
        Ok((self.join(left, groups, JoinType::Left, Vec::new())?, results))
    }

    /// Adds the rows that the grouping set `()` gives for the outer rows without rows.
    fn add_totals_of_no_rows(
        &self,
        groups: FlatSubquery,
        node: &LogicalPlan,
        of: &Aggregate,
    ) -> DfResult<FlatSubquery> {
        let (rows, values) = self.rows()?;
        let without_rows = self.join((rows, &values), self.flatten(&of.input)?, JoinType::LeftAnti, Vec::new())?;
        let (input, unused) = self.bind(self.flatten(&of.input)?)?;
        let totals = aggregate(
            filter(input.plan, vec![lit(false)])?,
            self.substitute_named(&of.group_expr, &unused)?,
            self.substitute_named(&of.aggr_expr, &unused)?,
        )?;
        let totals = join(totals, without_rows, JoinType::Inner, Vec::new())?;
        let (groups, bound) = self.bind(groups)?;
        let all = [columns(node), values.clone()].concat();
        let both =
            vec![project(groups.plan, as_exprs(&[columns(node), bound].concat()))?, project(totals, as_exprs(&all))?];
        Ok(FlatSubquery::new(union(both, &all)?, Correlation::Bound(values)))
    }

    pub(super) fn distinct(&self, input: &LogicalPlan) -> DfResult<FlatSubquery> {
        let (flat, keys) = self.partition(self.flatten(input)?)?;
        let plan = aggregate(flat.plan, as_exprs(&[columns(input), keys].concat()), Vec::new())?;
        Ok(FlatSubquery::new(plan, flat.correlation))
    }

    pub(super) fn distinct_on(&self, node: &LogicalPlan, of: &DistinctOn) -> DfResult<FlatSubquery> {
        let (mut input, values) = self.bind_for(node, self.flatten(&of.input)?)?;
        let substitute = |expr: &Expr| self.substitute(expr.clone(), &values);
        let order = of.sort_expr.iter().flatten().map(|term| Ok(term.with_expr(substitute(&term.expr)?)));
        input.order = order.collect::<DfResult<_>>()?;
        let first = self.first_rows(input, of.on_expr.iter().map(substitute).collect::<DfResult<_>>()?, 1)?;
        let items = of.select_expr.iter().map(substitute).collect::<DfResult<_>>()?;
        self.project(first, all_named(items, &columns(node)))
    }

    pub(super) fn window(&self, node: &LogicalPlan, of: &Window) -> DfResult<FlatSubquery> {
        let (input, values) = self.bind_for(node, self.flatten(&of.input)?)?;
        let (input, keys) = self.partition(input)?;
        let mut partition = |call: Expr| {
            let partitioned = self.substitute(call, &values)?.transform_up(|mut expr| {
                if let Expr::WindowFunction(call) = &mut expr {
                    call.params.partition_by.splice(0..0, as_exprs(&keys));
                }
                Ok(Transformed::yes(expr))
            });
            partitioned.data()
        };
        let calls = of.window_expr.iter().map(|call| keep_name(call.clone(), &mut partition));
        let window = Window::try_new(calls.collect::<DfResult<_>>()?, Arc::new(input.plan))?;
        Ok(FlatSubquery { plan: LogicalPlan::Window(window), ..input })
    }

    pub(super) fn limit(&self, node: &LogicalPlan, of: &Limit) -> DfResult<FlatSubquery> {
        let (input, _) = self.bind_for(node, self.flatten(&of.input)?)?;
        let (numbered, mut number) = self.number_rows(input, Vec::new())?;
        let mut conditions = Vec::new();
        if let Some(skip) = &of.skip {
            number = number - coalesce(vec![Expr::clone(skip), lit(0_i64)]);
            conditions.push(number.clone().gt(lit(0_i64)));
        }
        if let Some(fetch) = &of.fetch {
            conditions.push(number.lt_eq(coalesce(vec![Expr::clone(fetch), lit(i64::MAX)])));
        }
        self.filter(numbered, conditions)
    }

    /// Keeps the first `count` rows for each outer row and each value of `by`.
    pub(super) fn first_rows(&self, input: FlatSubquery, by: Vec<Expr>, count: usize) -> DfResult<FlatSubquery> {
        let (numbered, number) = self.number_rows(input, by)?;
        self.filter(numbered, vec![number.lt_eq(lit(i64::try_from(count).unwrap_or(i64::MAX)))])
    }

    fn number_rows(&self, input: FlatSubquery, by: Vec<Expr>) -> DfResult<(FlatSubquery, Expr)> {
        let (input, keys) = self.partition(input)?;
        let mut call = WindowFunction::new(WindowFunctionDefinition::WindowUDF(row_number_udwf()), Vec::new());
        call.params.partition_by = [as_exprs(&keys), by].concat();
        call.params.order_by.clone_from(&input.order);
        call.params.window_frame = WindowFrame::new(Some(true));
        let name = self.names.column("number");
        let window = Window::try_new(vec![named(call.into(), &name)], Arc::new(input.plan))?;
        Ok((FlatSubquery { plan: LogicalPlan::Window(window), ..input }, cast(Expr::Column(name), DataType::Int64)))
    }

    fn substitute_named(&self, exprs: &[Expr], values: &[Column]) -> DfResult<Vec<Expr>> {
        exprs.iter().map(|expr| keep_name(expr.clone(), &mut |expr| self.substitute(expr, values))).collect()
    }
}

/// Whether an item of `GROUP BY` includes the grouping set `()`.
fn has_grand_total(group: &Expr) -> bool {
    match group {
        Expr::GroupingSet(GroupingSet::GroupingSets(sets)) => sets.iter().any(Vec::is_empty),
        Expr::GroupingSet(_) => true,
        _ => false,
    }
}
