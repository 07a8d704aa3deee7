//! The domain of a subquery: the distinct values of the outer columns that it refers to.
//!
//! ```text
//! before                             after
//! Filter: t.x < outer_ref(o.x)       Join: t.x < d.x          -- the rows for o are those with d.x = o.x
//!   TableScan: t                       Distinct: o.x AS d.x
//!                                      TableScan: t
//! ```

use std::cell::Cell;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, JoinType, Result as DfResult};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, SortExpr, binary_expr};
use shoal_arrow::walk::Walk;

use super::nodes::{
    UniqueNames, aggregate, all_named, as_exprs, extend, filter, join, named, not_distinct, outer_references, project,
};

pub(super) struct Domain<'a> {
    pub names: &'a UniqueNames,
    /// The outer columns, as the subquery names them.
    pub parameters: Vec<Column>,
    pub outer: &'a LogicalPlan,
    /// The same columns, as `outer` names them.
    pub arguments: Vec<Column>,
    /// Whether duplicates go. They may stay if the subquery's rows need no join back.
    pub is_distinct: bool,
    /// Set once a plan reads `outer`.
    pub is_read: &'a Cell<bool>,
}

/// A part of a subquery without its outer references. It holds the rows for all outer rows, and maybe others.
pub(super) struct FlatSubquery {
    /// Has the columns of the original under their names, and those that the other fields use.
    pub plan: LogicalPlan,
    pub correlation: Correlation,
    /// The order of the rows of each outer row, for a later `LIMIT`.
    pub order: Vec<SortExpr>,
}

/// Selects the rows that belong to one outer row.
pub(super) enum Correlation {
    /// These conditions hold. They still contain outer references.
    Conditions(Vec<Expr>),
    /// These columns come from the domain, and are not distinct from the parameters.
    Bound(Vec<Column>),
}

impl FlatSubquery {
    pub(super) fn new(plan: LogicalPlan, correlation: Correlation) -> Self {
        Self { plan, correlation, order: Vec::new() }
    }
}

impl Domain<'_> {
    pub(super) fn is_used_by(&self, expr: &Expr) -> bool {
        expr.exists(|expr| Ok(self.position(expr).is_some())).unwrap_or(true)
    }

    pub(super) fn is_used_in(&self, plan: &LogicalPlan) -> bool {
        outer_references(plan).iter().any(|column| self.parameters.contains(column))
    }

    fn position(&self, expr: &Expr) -> Option<usize> {
        let Expr::OuterReferenceColumn(_, column) = expr else { return None };
        self.parameters.iter().position(|parameter| parameter == column)
    }

    /// Replaces the references to parameters with the columns that hold their values.
    pub(super) fn substitute(&self, expr: Expr, values: &[Column]) -> DfResult<Expr> {
        expr.transform_up(|expr| {
            Ok(match self.position(&expr).and_then(|at| values.get(at)) {
                Some(value) => Transformed::yes(Expr::Column(value.clone())),
                None => Transformed::no(expr),
            })
        })
        .data()
    }

    /// Returns a new copy of the domain, and its columns.
    pub(super) fn rows(&self) -> DfResult<(LogicalPlan, Vec<Column>)> {
        self.is_read.set(true);
        let values = self.names.columns("outer", self.arguments.len());
        let rows = project(self.outer.clone(), all_named(as_exprs(&self.arguments), &values))?;
        let rows = if self.is_distinct { aggregate(rows, as_exprs(&values), Vec::new())? } else { rows };
        Ok((rows, values))
    }

    /// Joins `right` to rows that have the values of the parameters in the columns `values`.
    pub(super) fn join(
        &self,
        (left, values): (LogicalPlan, &[Column]),
        right: FlatSubquery,
        kind: JoinType,
        on: Vec<Expr>,
    ) -> DfResult<LogicalPlan> {
        let correlation = match right.correlation {
            Correlation::Conditions(conditions) => conditions,
            Correlation::Bound(bound) => not_distinct(values, &bound),
        };
        let on = on.into_iter().chain(correlation).map(|condition| self.substitute(condition, values));
        let on = on.collect::<DfResult<_>>()?;
        match &right.plan {
            LogicalPlan::EmptyRelation(empty)
                if kind == JoinType::Inner && empty.produce_one_row && empty.schema.fields().is_empty() =>
            {
                filter(left, on)
            }
            _ => join(left, right.plan, kind, on),
        }
    }

    /// Joins with the domain, unless that is done. Also returns the columns with the values of the parameters.
    pub(super) fn bind(&self, mut flat: FlatSubquery) -> DfResult<(FlatSubquery, Vec<Column>)> {
        if let Correlation::Bound(values) = &flat.correlation {
            let values = values.clone();
            return Ok((flat, values));
        }
        let (rows, values) = self.rows()?;
        let order = std::mem::take(&mut flat.order);
        let plan = self.join((rows, &values), flat, JoinType::Inner, Vec::new())?;
        Ok((FlatSubquery { plan, correlation: Correlation::Bound(values.clone()), order }, values))
    }

    /// Binds the input of a node if the node itself refers to parameters.
    pub(super) fn bind_for(&self, node: &LogicalPlan, input: FlatSubquery) -> DfResult<(FlatSubquery, Vec<Column>)> {
        match node.expressions().iter().any(|expr| self.is_used_by(expr)) {
            true => self.bind(input),
            false => Ok((input, Vec::new())),
        }
    }

    /// Returns columns that partition the rows, so that an outer row has the rows of one partition or none.
    ///
    /// Equalities give such columns without the domain: `t.k = outer_ref(o.k)` partitions by `t.k`.
    pub(super) fn partition(&self, flat: FlatSubquery) -> DfResult<(FlatSubquery, Vec<Column>)> {
        let Correlation::Conditions(conditions) = &flat.correlation else { return self.bind(flat) };
        let (mut keys, mut items, mut by_keys) = (Vec::new(), Vec::new(), Vec::new());
        for condition in conditions {
            if !condition.any_column_refs() && !condition.is_volatile() {
                by_keys.push(condition.clone());
                continue;
            }
            let Some((inner, op, outer)) = self.as_key(condition, flat.plan.schema()) else { return self.bind(flat) };
            let key = self.names.column("key");
            items.push(named(inner.clone(), &key));
            by_keys.push(binary_expr(Expr::Column(key.clone()), op, outer.clone()));
            keys.push(key);
        }
        let plan = extend(flat.plan, items)?;
        Ok((FlatSubquery { plan, correlation: Correlation::Conditions(by_keys), order: flat.order }, keys))
    }

    /// Splits an equality into its inner and its outer side.
    fn as_key<'e>(&self, condition: &'e Expr, schema: &DFSchema) -> Option<(&'e Expr, Operator, &'e Expr)> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
        let (inner, outer) = if left.any_column_refs() { (left, right) } else { (right, left) };
        let is_key = matches!(op, Operator::Eq | Operator::IsNotDistinctFrom)
            && !condition.is_volatile()
            && !self.is_used_by(inner)
            && !outer.any_column_refs()
            && keeps_values_apart(&inner.get_type(schema).ok()?, &outer.get_type(schema).ok()?);
        is_key.then_some((inner.as_ref(), *op, outer.as_ref()))
    }
}

/// Whether two different inner values never equal the same outer value, as the texts '1' and '01' do the number 1.
fn keeps_values_apart(inner: &DataType, outer: &DataType) -> bool {
    let is_exact = |of: &DataType| of.is_integer() || of.is_decimal();
    inner == outer
        || inner.is_integer() && is_exact(outer)
        || is_exact(inner) && outer.is_integer()
        || inner.is_string() && outer.is_string()
        || *inner == DataType::Float64 && outer.is_numeric()
}
