//! Flattens a tree of inner joins into relations and predicates, and rebuilds it in any order.

use std::sync::Arc;

use datafusion::common::{Column, DFSchema, JoinConstraint, JoinType, NullEquality, Result as DfResult};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, Join, LogicalPlan, Operator, Projection};

use super::estimate::{PlanEstimate, pair_share};
use super::search::{EquivalenceClass, JoinCondition, JoinGraph, JoinTree, RelationSet};

/// Joins of more relations keep their written order.
const RELATIONS_MAX: usize = 40;
/// A column counts as a key if at least this fraction of its values are distinct.
const UNIQUE_SHARE: f64 = 0.9;

#[derive(Debug)]
pub(super) struct JoinRegion {
    relations: Vec<Arc<LogicalPlan>>,
    /// Equivalence classes: expressions of different relations that must be equal.
    equal: Vec<Vec<(usize, Expr)>>,
    conditions: Vec<(RelationSet, Expr)>,
    /// The join order of the query as written.
    written: JoinTree,
}

/// Whether a plan is an ordinary inner join, which may be reordered.
pub(super) fn is_reorderable(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Join(join) => {
            let is_plain = join.join_type == JoinType::Inner && join.null_equality == NullEquality::NullEqualsNothing;
            let conditions = join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.filter);
            is_plain && !conditions.into_iter().any(Expr::is_volatile)
        }
        // The optimizer drops columns between joins.
        LogicalPlan::Projection(Projection { expr, input, .. }) => {
            expr.iter().all(|expr| matches!(expr, Expr::Column(_))) && is_reorderable(input)
        }
        _ => false,
    }
}

impl JoinRegion {
    /// Flattens the joins at the root of a plan; `None` if they cannot be reordered.
    pub(super) fn of(plan: &LogicalPlan) -> Option<Self> {
        if !is_reorderable(plan) {
            return None;
        }
        let mut region =
            Self { relations: Vec::new(), equal: Vec::new(), conditions: Vec::new(), written: JoinTree::Relation(0) };
        let mut conditions = Vec::new();
        region.written = region.take_apart(plan, &mut conditions);
        if region.relations.len() > RELATIONS_MAX || !region.has_clear_names() {
            return None;
        }
        conditions.into_iter().try_for_each(|condition| region.add(condition))?;
        Some(region)
    }

    fn take_apart(&mut self, plan: &LogicalPlan, conditions: &mut Vec<Expr>) -> JoinTree {
        match plan {
            LogicalPlan::Join(join) if is_reorderable(plan) => {
                let left = self.take_apart(&join.left, conditions);
                let right = self.take_apart(&join.right, conditions);
                conditions.extend(join.on.iter().map(|(left, right)| left.clone().eq(right.clone())));
                conditions.extend(join.filter.iter().flat_map(split_conjunction).cloned());
                JoinTree::Join(Box::new(left), Box::new(right))
            }
            LogicalPlan::Projection(projection) if is_reorderable(plan) => {
                self.take_apart(&projection.input, conditions)
            }
            _ => {
                self.relations.push(Arc::new(plan.clone()));
                JoinTree::Relation(self.relations.len() - 1)
            }
        }
    }

    /// Whether all columns fit in one schema without ambiguous names.
    fn has_clear_names(&self) -> bool {
        let all = self.relations.iter().try_fold(DFSchema::empty(), |all, relation| all.join(relation.schema()));
        all.and_then(|all| all.check_names()).is_ok()
    }

    fn add(&mut self, condition: Expr) -> Option<()> {
        if let Expr::BinaryExpr(binary) = &condition
            && binary.op == Operator::Eq
            && let (Some(left), Some(right)) = (self.relation_of(&binary.left), self.relation_of(&binary.right))
            && left != right
            && self.add_equal((left, binary.left.as_ref()), (right, binary.right.as_ref()))
        {
            return Some(());
        }
        let relations = self.relations_of(&condition)?;
        // A condition on one relation should already have been pushed into it.
        (relations.count_ones() > 1).then(|| self.conditions.push((relations, condition)))
    }

    /// Merges two equivalence classes. Returns false if that would equate two expressions of one relation.
    fn add_equal(&mut self, left: (usize, &Expr), right: (usize, &Expr)) -> bool {
        let member = |(relation, expr): (usize, &Expr)| (relation, expr.clone());
        let known = |(relation, expr): (usize, &Expr)| {
            self.equal.iter().position(|equal| equal.iter().any(|(its, known)| *its == relation && known == expr))
        };
        let (left_at, right_at) = (known(left), known(right));
        let of =
            |at: Option<usize>, new: (usize, &Expr)| at.map_or_else(|| vec![member(new)], |at| self.equal[at].clone());
        if left_at.is_some() && left_at == right_at {
            return true;
        }
        let (mut all, others) = (of(left_at, left), of(right_at, right));
        if all.iter().any(|(relation, _)| others.iter().any(|(other, _)| relation == other)) {
            return false;
        }
        all.extend(others);
        let mut at = 0;
        self.equal.retain(|_| {
            at += 1;
            Some(at - 1) != left_at && Some(at - 1) != right_at
        });
        self.equal.push(all);
        true
    }

    fn relation_of(&self, expr: &Expr) -> Option<usize> {
        let relations = self.relations_of(expr)?;
        relations.is_power_of_two().then_some(relations.trailing_zeros() as usize)
    }

    fn relations_of(&self, expr: &Expr) -> Option<RelationSet> {
        let of = |column: &Column| self.relations.iter().position(|relation| relation.schema().has_column(column));
        expr.column_refs().into_iter().try_fold(0, |relations, column| Some(relations | 1 << of(column)?))
    }

    /// Builds the join graph with its estimates; `None` if statistics are missing.
    pub(super) fn graph(&self) -> Option<JoinGraph> {
        let estimates: Vec<PlanEstimate> =
            self.relations.iter().map(|relation| PlanEstimate::of(relation)).collect::<Option<_>>()?;
        let mut equal: Vec<_> = self.equal.iter().map(|equal| self.estimate_class(equal, &estimates)).collect();
        let mut conditions = Vec::new();
        for (relations, condition) in &self.conditions {
            match self.null_safe_pair(condition) {
                Some(pair) => equal.push(self.estimate_class(&pair, &estimates)),
                None => conditions.push(JoinCondition { relations: *relations, share: pair_share(condition) }),
            }
        }
        conditions.extend(composite_key_corrections(&equal, &estimates));
        Some(JoinGraph { rows: estimates.iter().map(|estimate| estimate.rows).collect(), equal, conditions })
    }

    /// Returns the sides of `IS NOT DISTINCT FROM`. It costs as much as `=`, but joins no equivalence class.
    fn null_safe_pair(&self, condition: &Expr) -> Option<[(usize, Expr); 2]> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::IsNotDistinctFrom, right }) = condition else {
            return None;
        };
        Some([(self.relation_of(left)?, Expr::clone(left)), (self.relation_of(right)?, Expr::clone(right))])
    }

    /// Estimates the domain of an equivalence class. A key defines it; other columns refer to the key.
    fn estimate_class(&self, equal: &[(usize, Expr)], estimates: &[PlanEstimate]) -> EquivalenceClass {
        let distinct = equal.iter().map(|(at, expr)| (estimates[*at].distinct(expr, &self.relations[*at]), *at));
        let distinct: Vec<_> = distinct.collect();
        let keys = distinct.iter().filter(|(distinct, at)| *distinct >= UNIQUE_SHARE * estimates[*at].unfiltered);
        let domain = keys.map(|(distinct, _)| *distinct).reduce(f64::min);
        let domain = domain.or_else(|| distinct.iter().map(|(distinct, _)| *distinct).reduce(f64::max));
        let relations = equal.iter().fold(0, |relations, (at, _)| relations | 1 << at);
        EquivalenceClass { relations, domain: domain.unwrap_or(1.0) }
    }

    pub(super) fn written(&self) -> &JoinTree {
        &self.written
    }

    /// Builds the joins in this order, and projects the columns of `schema`.
    pub(super) fn build_plan(&self, order: &JoinTree, schema: &DFSchema) -> DfResult<LogicalPlan> {
        let (plan, _) = self.join(order)?;
        let columns = schema.columns().into_iter().map(Expr::Column).collect();
        Ok(LogicalPlan::Projection(Projection::try_new(columns, plan)?))
    }

    fn join(&self, order: &JoinTree) -> DfResult<(Arc<LogicalPlan>, RelationSet)> {
        let (left, right) = match order {
            JoinTree::Relation(at) => return Ok((Arc::clone(&self.relations[*at]), 1 << at)),
            JoinTree::Join(left, right) => (self.join(left)?, self.join(right)?),
        };
        let both = left.1 | right.1;
        let member = |equal: &[(usize, Expr)], side: RelationSet| {
            equal.iter().find(|(at, _)| side & (1 << at) != 0).map(|(_, expr)| expr.clone())
        };
        let on = self.equal.iter().filter_map(|equal| member(equal, left.1).zip(member(equal, right.1))).collect();
        let is_due =
            |relations: RelationSet| relations & !both == 0 && relations & !left.1 != 0 && relations & !right.1 != 0;
        let due = self.conditions.iter().filter(|(relations, _)| is_due(*relations));
        let filter = conjunction(due.map(|(_, condition)| condition.clone()));
        let (constraint, nulls) = (JoinConstraint::On, NullEquality::NullEqualsNothing);
        let join = Join::try_new(left.0, right.0, on, filter, JoinType::Inner, constraint, nulls, false)?;
        Ok((Arc::new(LogicalPlan::Join(join)), both))
    }

    /// Moves a semi or anti join onto a single relation, unless that has more rows than the whole region.
    pub(super) fn push_semi_join(mut self, join: &Join) -> DfResult<Option<LogicalPlan>> {
        let ours = |column: &&Column| join.left.schema().has_column(column);
        let of_filter = join.filter.iter().flat_map(Expr::column_refs).filter(ours);
        let of_keys = join.on.iter().flat_map(|(left, _)| left.column_refs());
        let asked = of_keys.chain(of_filter).map(|column| self.relations_of(&Expr::Column(column.clone())));
        let asked = asked.collect::<Option<Vec<_>>>().map(|asked| asked.into_iter().fold(0, |all, one| all | one));
        let Some(asked) = asked.filter(|asked: &RelationSet| asked.is_power_of_two()) else { return Ok(None) };
        let Some(graph) = self.graph() else { return Ok(None) };
        let at = asked.trailing_zeros() as usize;
        if graph.rows[at] > graph.rows_of((1 << self.relations.len()) - 1) {
            return Ok(None);
        }
        let relation = Join::try_new(
            Arc::clone(&self.relations[at]),
            Arc::clone(&join.right),
            join.on.clone(),
            join.filter.clone(),
            join.join_type,
            join.join_constraint,
            join.null_equality,
            false,
        )?;
        self.relations[at] = Arc::new(LogicalPlan::Join(relation));
        self.build_plan(&self.written, &join.schema).map(Some)
    }
}

/// Corrects the selectivity of composite keys. Their columns are correlated, so a row has more
/// matches than independence predicts.
fn composite_key_corrections(equal: &[EquivalenceClass], estimates: &[PlanEstimate]) -> Vec<JoinCondition> {
    let mut corrections = Vec::new();
    for left in 0..estimates.len() {
        for right in left + 1..estimates.len() {
            let relations: RelationSet = 1 << left | 1 << right;
            let common = equal.iter().filter(|equal| equal.relations & relations == relations);
            let domains: Vec<f64> = common.map(|equal| equal.domain.max(1.0)).collect();
            let apart: f64 = domains.iter().product();
            let most = estimates[left].unfiltered.min(estimates[right].unfiltered).max(1.0);
            if domains.len() > 1 && apart > most {
                corrections.push(JoinCondition { relations, share: apart / most });
            }
        }
    }
    corrections
}
