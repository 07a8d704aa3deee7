//! Flattens the nodes that have several inputs: joins and unions.
//!
//! A condition moves up through an inner join, and from the side of any join that keeps its rows. It cannot move up
//! from the other side, since it decides which rows match. There the kept side is joined with the domain first.

use datafusion::common::{JoinType, NullEquality, Result as DfResult};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, Join, Operator, Union, binary_expr};

use super::domain::{Correlation, Domain, FlatSubquery};
use super::nodes::{all_named, as_exprs, columns, extend, join, project, union};

impl Domain<'_> {
    pub(super) fn flatten_join(&self, of: &Join) -> DfResult<FlatSubquery> {
        let (left, right, on) = (self.flatten(&of.left)?, self.flatten(&of.right)?, conditions(of));
        match of.join_type {
            JoinType::Inner => self.inner_join(left, right, on),
            JoinType::Full => self.full_join(left, right, on),
            kind if keeps_right(kind) => self.left_join(right, left, kind.swap(), on),
            kind => self.left_join(left, right, kind, on),
        }
    }

    fn inner_join(&self, left: FlatSubquery, right: FlatSubquery, on: Vec<Expr>) -> DfResult<FlatSubquery> {
        match (&left.correlation, &right.correlation) {
            (Correlation::Conditions(one), Correlation::Conditions(other)) => {
                let (later, here): (Vec<_>, Vec<_>) = on.into_iter().partition(|on| self.is_used_by(on));
                let correlation = Correlation::Conditions([one.as_slice(), other, &later].concat());
                Ok(FlatSubquery::new(join(left.plan, right.plan, JoinType::Inner, here)?, correlation))
            }
            (Correlation::Bound(_), _) => self.join_bound(left, right, JoinType::Inner, on),
            (_, Correlation::Bound(_)) => self.join_bound(right, left, JoinType::Inner, on),
        }
    }

    fn left_join(
        &self,
        left: FlatSubquery,
        right: FlatSubquery,
        kind: JoinType,
        on: Vec<Expr>,
    ) -> DfResult<FlatSubquery> {
        let is_same_for_all = matches!(&right.correlation, Correlation::Conditions(all) if all.is_empty());
        if is_same_for_all && !on.iter().any(|on| self.is_used_by(on)) {
            return Ok(FlatSubquery::new(join(left.plan, right.plan, kind, on)?, left.correlation));
        }
        self.join_bound(left, right, kind, on)
    }

    fn join_bound(
        &self,
        left: FlatSubquery,
        right: FlatSubquery,
        kind: JoinType,
        on: Vec<Expr>,
    ) -> DfResult<FlatSubquery> {
        let (left, values) = self.bind(left)?;
        Ok(FlatSubquery::new(self.join((left.plan, &values), right, kind, on)?, left.correlation))
    }

    /// A row may come from either side alone, so both need the domain.
    fn full_join(&self, left: FlatSubquery, right: FlatSubquery, on: Vec<Expr>) -> DfResult<FlatSubquery> {
        let ((left, of_left), (right, of_right)) = (self.bind(left)?, self.bind(right)?);
        let plan = self.join((left.plan, &of_left), right, JoinType::Full, on)?;
        let either = as_exprs(&of_left).into_iter().zip(as_exprs(&of_right));
        let values = self.names.columns("outer", of_left.len());
        let either = all_named(either.map(|(left, right)| coalesce(vec![left, right])).collect(), &values);
        Ok(FlatSubquery::new(extend(plan, either)?, Correlation::Bound(values)))
    }

    pub(super) fn union(&self, of: &Union) -> DfResult<FlatSubquery> {
        let values = self.names.columns("outer", self.parameters.len());
        let names = [of.schema.columns(), values.clone()].concat();
        let inputs = of.inputs.iter().map(|input| {
            let (flat, bound) = self.bind(self.flatten(input)?)?;
            project(flat.plan, all_named(as_exprs(&[columns(input), bound].concat()), &names))
        });
        Ok(FlatSubquery::new(union(inputs.collect::<DfResult<_>>()?, &names)?, Correlation::Bound(values)))
    }
}

/// Returns a join's keys and its filter as one list of conditions.
pub(super) fn conditions(join: &Join) -> Vec<Expr> {
    let equals = match join.null_equality {
        NullEquality::NullEqualsNothing => Operator::Eq,
        NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
    };
    let keys = join.on.iter().map(|(left, right)| binary_expr(left.clone(), equals, right.clone()));
    keys.chain(join.filter.iter().flat_map(split_conjunction).cloned()).collect()
}

/// Whether a join is the mirror image of a left one.
pub(super) fn keeps_right(kind: JoinType) -> bool {
    matches!(kind, JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark)
}
