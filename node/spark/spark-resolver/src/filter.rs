//! Filters.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use shoal_functions::volatile::depends_on_position;
use shoal_spark_functions::error;
use shoal_spark_plan::{Expression, RelationId};

use crate::column::reference;
use crate::expression::{check_is_plain, has_aggregate, has_window, predicate};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;
use crate::syntax::calls_aggregate;

impl<'a> Resolver<'a> {
    /// Resolves `filter`, `WHERE` or `HAVING`. Like `HAVING`, a filter just above a grouping may have aggregates.
    pub(crate) fn filter_relation(
        &mut self,
        input: RelationId,
        condition: &'a Expression,
        is_having: bool,
    ) -> Result<ResolvedRelation> {
        if let Some((mut select, input)) = self.as_select(input)
            && select.having.is_none()
            && (is_having || (select.is_grouped() && calls_aggregate(condition)))
        {
            select.having = Some(condition);
            let input = self.relation_for(input, [condition])?;
            return self.select_with(input, &select);
        }
        let input = self.relation_for(input, [condition])?;
        let mut scope = NameScope::new(&[&input])?;
        scope.reveal_dropped(&input);
        let value = self.expression(condition, &mut scope)?;
        if has_window(&value.expr) {
            let what = "It is not allowed to use window functions inside WHERE clause. Make it a column first.";
            return Err(error("WINDOW_FUNCTION_NOT_ALLOWED_IN_CLAUSE", what));
        }
        if has_aggregate(&value.expr) {
            let what = format!("The WHERE condition \"{}\" has an aggregate. Make it a column first.", value.name);
            return Err(error("INVALID_WHERE_CONDITION", what));
        }
        check_is_plain(&value.expr, &value.name, &scope)?;
        self.filter(input, predicate(value)?)
    }

    /// In `a AND rand(1) < 0.5`, only the rows that pass `a` draw a number.
    pub(crate) fn filter(&mut self, input: ResolvedRelation, condition: Expr) -> Result<ResolvedRelation> {
        let terms = if depends_on_position(&condition) { split_conjunction_owned(condition) } else { vec![condition] };
        terms.into_iter().try_fold(input, |input, term| self.filter_by(input, term))
    }

    fn filter_by(&mut self, mut input: ResolvedRelation, mut condition: Expr) -> Result<ResolvedRelation> {
        // The optimizer moves a condition without columns below anything, even below a Python function of groups.
        if depends_on_position(&condition) || condition.is_volatile() && !condition.any_column_refs() {
            let id = self.new_id("drawn");
            input = self.extend(input, vec![(id.clone(), std::mem::replace(&mut condition, reference(&id)))])?;
        }
        self.growth.count_filter(&condition)?;
        let input = self.compute_below(input, std::slice::from_mut(&mut condition))?;
        Ok(ResolvedRelation { plan: LogicalPlan::Filter(Filter::try_new(condition, Arc::new(input.plan))?), ..input })
    }
}
