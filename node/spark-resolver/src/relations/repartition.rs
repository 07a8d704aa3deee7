//! `repartition`, `coalesce` and hints. They change no rows, since the engine chooses partitions and joins itself.

use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::{Expression, Literal, RelationId};

use super::attribute;
use crate::resolved::Resolved;
use crate::resolver::Resolver;

/// The hints whose parameters name columns.
const PARTITIONING_HINTS: [&str; 3] = ["repartition", "repartition_by_range", "rebalance"];

impl Resolver<'_> {
    pub(crate) fn repartition(&mut self, input: RelationId, keys: &[Expression]) -> Result<Resolved> {
        let input = self.relation(input)?;
        for key in keys {
            self.value(if let Expression::SortOrder(order) = key { &order.child } else { key }, &input)?;
        }
        Ok(input)
    }

    pub(crate) fn hint(&mut self, input: RelationId, name: &str, parameters: &[Expression]) -> Result<Resolved> {
        if !PARTITIONING_HINTS.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return self.relation(input);
        }
        let keys = parameters.iter().map(|parameter| match parameter {
            Expression::Literal(Literal::String(name)) => attribute(name).map_err(external),
            other => Ok(other.clone()),
        });
        self.repartition(input, &keys.collect::<Result<Vec<_>>>()?)
    }
}
