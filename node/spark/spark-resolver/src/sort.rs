//! Sorts. A sort only notes the order of a relation; see [`ResolvedRelation::order`].

use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::SortExpr;
use shoal_spark_functions::error;
use shoal_spark_plan::{Expression, RelationId, SortOrder};

use crate::column::{SparkColumn, reference};
use crate::expression::{check_is_plain, has_aggregate, sort_key};
use crate::resolved::{ResolvedRelation, column_value};
use crate::resolver::Resolver;
use crate::scope::NameScope;
use crate::syntax::{at_ordinal, ordinal};

impl<'a> Resolver<'a> {
    pub(crate) fn sort_relation(&mut self, input: RelationId, order: &'a [SortOrder]) -> Result<ResolvedRelation> {
        let keys = order.iter().map(|key| &key.child);
        if let Some((mut select, input)) = self.as_select(input) {
            select.order = order;
            let input = self.relation_for(input, keys.chain(select.having))?;
            return self.select_with(input, &select);
        }
        let input = self.relation_for(input, keys)?;
        self.sort(input, order)
    }

    pub(crate) fn sort(&mut self, input: ResolvedRelation, order: &[SortOrder]) -> Result<ResolvedRelation> {
        let mut scope = NameScope::new(&[&input])?;
        scope.reveal_dropped(&input);
        let keys = self.sort_keys(order, &Vec::from_iter(input.visible()), &mut scope)?;
        if keys.iter().any(|key| has_aggregate(&key.expr)) {
            return Err(aggregate_in_sort());
        }
        if let Some(window) = &scope.time_window {
            check_is_plain(&window.expr, "window", &scope)?;
        }
        self.sort_by(input, keys)
    }

    /// Gives the rows an order, by any expressions of their fields.
    pub(crate) fn sort_by(&mut self, input: ResolvedRelation, mut order: Vec<SortExpr>) -> Result<ResolvedRelation> {
        order.retain(|key| key.expr.as_literal().is_none());
        let mut computed = Vec::new();
        for key in order.iter_mut().filter(|key| key.expr.try_as_col().is_none()) {
            let id = self.new_id("order");
            computed.push((id.clone(), std::mem::replace(&mut key.expr, reference(&id))));
        }
        Ok(ResolvedRelation { order, ..self.extend(input, computed)? })
    }

    /// Resolves the keys of a sort. Positions and `ALL` stand for those of `columns`.
    pub(crate) fn sort_keys(
        &mut self,
        order: &[SortOrder],
        columns: &[&SparkColumn],
        scope: &mut NameScope<'_>,
    ) -> Result<Vec<SortExpr>> {
        let by_column = |key, column, scope: &NameScope<'_>| Ok(sort_key(key, column_value(column, &scope.schema)?)?.0);
        if let [key @ SortOrder { child: Expression::Attribute { name, plan_id: None }, .. }] = order
            && name.concat().eq_ignore_ascii_case("all")
            && scope.find(name, None, self.settings)?.is_none()
        {
            return columns.iter().map(|column| by_column(key, column, scope)).collect();
        }
        let mut keys = Vec::new();
        for key in order {
            keys.push(match ordinal(&key.child).map(|position| (position, at_ordinal(columns.iter(), position))) {
                None => self.sort_key(key, scope)?.0,
                Some((_, Some(column))) => by_column(key, column, scope)?,
                Some((position, None)) => {
                    let most = columns.len();
                    let what =
                        format!("ORDER BY position {position} is not in select list (valid range is [1, {most}]).");
                    return Err(error("ORDER_BY_POS_OUT_OF_RANGE", what));
                }
            });
        }
        Ok(keys)
    }
}

pub(crate) fn aggregate_in_sort() -> DataFusionError {
    error("UNSUPPORTED_EXPR_FOR_OPERATOR", "A sort can have aggregates only just above a grouping.")
}
