//! Joins. The condition becomes the join's filter, of which the optimizer makes the keys.

use std::sync::Arc;

use datafusion::common::{self, JoinConstraint, NullEquality, Result, Spans};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{self, Expr, LogicalPlan, Subquery};
use shoal_spark_functions::error;
use shoal_spark_plan::{Join, JoinType};

use crate::column::{SparkColumn, Visibility};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// The columns of the left and the right side that `USING` names.
type Keys = Vec<[SparkColumn; 2]>;

impl Resolver<'_> {
    pub(crate) fn join(&mut self, join: &Join) -> Result<ResolvedRelation> {
        let mut left = self.relation(join.left)?;
        left.columns.retain(|column| column.visibility != Visibility::Dropped);
        if join.is_lateral
            && let Some(joined) = self.lateral_python_table(join, &left)?
        {
            return Ok(joined);
        }
        let mut right = if join.is_lateral { self.lateral(join, &left)? } else { self.relation(join.right)? };
        right.columns.retain(|column| column.visibility != Visibility::Dropped);
        if matches!(join.join_type, JoinType::Right | JoinType::Full) {
            self.forget_partitions(&mut left);
        }
        if matches!(join.join_type, JoinType::Left | JoinType::Full) {
            self.forget_partitions(&mut right);
        }

        let keys = self.using_keys(join, &left, &right)?;
        let mut conditions = Vec::new();
        if let Some(condition) = &join.condition {
            conditions.push(self.condition(condition, &[&left, &right])?);
        }
        let both = left.plan.schema().join(right.plan.schema())?;
        for [one, other] in &keys {
            conditions.push(self.context(&both).call("==", vec![left.value(one)?, right.value(other)?])?.expr);
        }
        let plan = join_plans(left.plan, right.plan, join.join_type, conjunction(conditions))?;
        if !matches!(join.join_type, JoinType::Semi | JoinType::Anti) {
            left.columns.append(&mut right.columns);
        }
        let joined = self.in_carried_partitions(ResolvedRelation::new(plan, left.columns));
        self.merge_keys(joined, keys, join.join_type)
    }

    fn lateral(&mut self, join: &Join, left: &ResolvedRelation) -> Result<ResolvedRelation> {
        if !matches!(join.join_type, JoinType::Inner | JoinType::Cross | JoinType::Left) {
            return Err(error("INVALID_LATERAL_JOIN_TYPE", "A lateral join must be an inner, cross or left join."));
        }
        let right = self.with_outer(left, |resolver| resolver.relation(join.right))?;
        let outer_ref_columns = right.plan.all_out_ref_exprs();
        let subquery = Subquery { subquery: Arc::new(right.plan), outer_ref_columns, spans: Spans::new() };
        Ok(ResolvedRelation::new(LogicalPlan::Subquery(subquery), right.columns))
    }

    fn using_keys(&self, join: &Join, left: &ResolvedRelation, right: &ResolvedRelation) -> Result<Keys> {
        let find = |side: &ResolvedRelation, name: &str| {
            side.visible().find(|column| self.settings.same_name(&column.name, name)).cloned()
        };
        if join.is_natural {
            return Ok(left.visible().filter_map(|one| Some([one.clone(), find(right, &one.name)?])).collect());
        }
        let require = |side: &ResolvedRelation, which: &str, name: &str| {
            find(side, name).ok_or_else(|| {
                let known: Vec<_> = side.visible().map(|column| format!("`{}`", column.name)).collect();
                let what = format!("USING column `{name}` cannot be resolved on the {which} side of the join.");
                error("UNRESOLVED_USING_COLUMN_FOR_JOIN", format!("{what} Its columns: [{}].", known.join(", ")))
            })
        };
        join.using.iter().map(|name| Ok([require(left, "left", name)?, require(right, "right", name)?])).collect()
    }

    /// Puts one column for each pair of keys first, and hides the keys that it stands for.
    fn merge_keys(
        &mut self,
        mut joined: ResolvedRelation,
        keys: Keys,
        join_type: JoinType,
    ) -> Result<ResolvedRelation> {
        if keys.is_empty() {
            return Ok(joined);
        }
        let mut outputs = Vec::new();
        for [left, right] in &keys {
            outputs.push(match join_type {
                JoinType::Right => right.keep(),
                JoinType::Full => {
                    let sides = vec![joined.value(left)?, joined.value(right)?];
                    self.named(&left.name, self.context(joined.plan.schema()).call("coalesce", sides)?.expr)
                }
                _ => left.keep(),
            });
        }
        for column in &mut joined.columns {
            if keys.iter().flatten().any(|key| key.id == column.id) {
                column.visibility = Visibility::Hidden;
            }
        }
        outputs.extend(joined.visible().map(SparkColumn::keep));
        self.project(joined, outputs)
    }
}

fn join_plans(left: LogicalPlan, right: LogicalPlan, kind: JoinType, condition: Option<Expr>) -> Result<LogicalPlan> {
    let kind = match kind {
        JoinType::Inner | JoinType::Cross => common::JoinType::Inner,
        JoinType::Left => common::JoinType::Left,
        JoinType::Right => common::JoinType::Right,
        JoinType::Full => common::JoinType::Full,
        JoinType::Semi => common::JoinType::LeftSemi,
        JoinType::Anti => common::JoinType::LeftAnti,
    };
    let (left, right, nulls) = (Arc::new(left), Arc::new(right), NullEquality::NullEqualsNothing);
    logical_expr::Join::try_new(left, right, Vec::new(), condition, kind, JoinConstraint::On, nulls, false)
        .map(LogicalPlan::Join)
}
