//! Keeps `IS NOT DISTINCT FROM` apart from `=` in the keys of joins.
//!
//! ```text
//! while the other rules run                     at the end of each pass
//! Join: Filter: a.k IS NOT DISTINCT FROM b.k    Join: a.k = b.k, NULL equals NULL
//! ```
//!
//! A join has one flag for all its keys, which says whether NULL equals NULL. DataFusion's rules mix the keys of
//! several joins under the flag of one, and add `=` keys to a join whose flag is set. So the rules see such keys only
//! as filters, and [`NullSafeKeys`] makes them keys again afterwards.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, NullEquality, Result as DfResult};
use datafusion::logical_expr::utils::{can_hash, conjunction, find_valid_equijoin_key_pair, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Filter, Join, LogicalPlan, Operator, binary_expr};
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

/// Puts [`PlainKeys`] in the place of DataFusion's rule, and [`NullSafeKeys`] last.
pub(super) fn insert(rules: &mut Vec<Arc<dyn OptimizerRule + Send + Sync>>) {
    let plain = ExtractEquijoinPredicate::new();
    if let Some(rule) = rules.iter_mut().find(|rule| rule.name() == plain.name()) {
        *rule = Arc::new(PlainKeys { plain });
    }
    rules.push(Arc::new(NullSafeKeys));
}

/// Makes keys of a join's `=` conditions, and leaves all others in its filter.
#[derive(Debug)]
struct PlainKeys {
    plain: ExtractEquijoinPredicate,
}

impl OptimizerRule for PlainKeys {
    fn name(&self) -> &str {
        "plain_keys"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        keys_as_filter(plan)
            .transform_data(|plan| self.plain.rewrite(plan, config))?
            .transform_data(|plan| Ok(keys_as_filter(plan)))
    }
}

fn keys_as_filter(plan: LogicalPlan) -> Transformed<LogicalPlan> {
    match plan {
        // No rule gives more keys to another kind of join without a filter.
        LogicalPlan::Join(mut join)
            if join.null_equality == NullEquality::NullEqualsNull
                && (join.join_type == JoinType::Inner || join.filter.is_some()) =>
        {
            let keys = join.on.drain(..).map(|(left, right)| binary_expr(left, Operator::IsNotDistinctFrom, right));
            join.filter = conjunction(keys.chain(join.filter.take()));
            join.null_equality = NullEquality::NullEqualsNothing;
            Transformed::yes(LogicalPlan::Join(join))
        }
        other => Transformed::no(other),
    }
}

/// Makes keys of a join's `IS NOT DISTINCT FROM` conditions. If it has `=` keys too, one side drops their NULLs first.
#[derive(Debug)]
struct NullSafeKeys;

impl OptimizerRule for NullSafeKeys {
    fn name(&self) -> &str {
        "null_safe_keys"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(mut join) = plan else { return Ok(Transformed::no(plan)) };
        let (mut keys, mut others) = (Vec::new(), Vec::new());
        for condition in join.filter.iter().flat_map(split_conjunction) {
            match as_key(condition, Operator::IsNotDistinctFrom, &join)? {
                Some(key) => keys.push(key),
                None => others.push(condition.clone()),
            }
        }
        if keys.is_empty() || join.null_aware || !drop_null_keys(&mut join)? {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        join.on.extend(keys);
        (join.filter, join.null_equality) = (conjunction(others), NullEquality::NullEqualsNull);
        Ok(Transformed::yes(LogicalPlan::Join(join)))
    }
}

/// Returns the left and the right side of a comparison by `equals`, if it can be a key of the join.
pub(super) fn as_key(condition: &Expr, equals: Operator, join: &Join) -> DfResult<Option<(Expr, Expr)>> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return Ok(None) };
    if *op != equals {
        return Ok(None);
    }
    let key = find_valid_equijoin_key_pair(left, right, join.left.schema(), join.right.schema())?;
    Ok(key.filter(|(left, _)| left.get_type(join.left.schema()).is_ok_and(|of| can_hash(&of))))
}

/// Drops the rows with a NULL in an `=` key from a side whose unmatched rows do not count. Returns false if it cannot.
fn drop_null_keys(join: &mut Join) -> DfResult<bool> {
    if join.on.is_empty() || join.null_equality == NullEquality::NullEqualsNull {
        return Ok(true);
    }
    let (left, right): (Vec<Expr>, Vec<Expr>) = join.on.iter().cloned().unzip();
    let (side, keys) = match join.join_type {
        JoinType::Full => return Ok(false),
        JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => (&mut join.left, left),
        JoinType::Inner | JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
            (&mut join.right, right)
        }
    };
    if keys.iter().any(Expr::is_volatile) {
        return Ok(false);
    }
    if let Some(known) = conjunction(keys.into_iter().map(Expr::is_not_null)) {
        *side = Arc::new(LogicalPlan::Filter(Filter::try_new(known, Arc::clone(side))?));
    }
    Ok(true)
}
