//! `repartition`, `coalesce` and hints. The engine chooses partitions and joins itself, unless one partition is wanted.

use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::{Expression, Literal, RelationId};

use super::attribute;
use crate::expression::check_is_plain;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;

/// The hints whose parameters name columns.
const PARTITIONING_HINTS: [&str; 3] = ["repartition", "repartition_by_range", "rebalance"];

impl Resolver<'_> {
    pub(crate) fn repartition(
        &mut self,
        input: RelationId,
        count: Option<u32>,
        keys: &[Expression],
    ) -> Result<ResolvedRelation> {
        // `DISTRIBUTE BY` may name a column that the select list leaves out.
        let input = self.relation_for(input, keys)?;
        let mut scope = NameScope::new(&[&input])?;
        scope.reveal_dropped(&input);
        for key in keys {
            let key =
                self.expression(if let Expression::SortOrder(order) = key { &order.child } else { key }, &mut scope)?;
            check_is_plain(&key.expr, &key.name, &scope)?;
        }
        // Scripts ask for one partition to number rows without gaps, or to see them all in one call of Python.
        if count == Some(1) { input.slice(0, Some(u64::MAX)) } else { Ok(input) }
    }

    pub(crate) fn hint(
        &mut self,
        input: RelationId,
        name: &str,
        parameters: &[Expression],
    ) -> Result<ResolvedRelation> {
        if !PARTITIONING_HINTS.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return self.relation(input);
        }
        let keys = parameters.iter().map(|parameter| match parameter {
            Expression::Literal(Literal::String(name)) => attribute(name).map_err(external),
            other => Ok(other.clone()),
        });
        self.repartition(input, None, &keys.collect::<Result<Vec<_>>>()?)
    }
}
