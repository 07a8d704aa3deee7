//! Puts texts that spell one time or one document into one group, which shows the least of them.
//!
//! ```text
//! before:  SELECT sent, count(*) FROM t GROUP BY sent            -- '…T10:00+02:00' and '…T08:00Z'
//! after:   SELECT min(sent) AS sent, count(*) FROM t GROUP BY time_identity(sent)
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan, Projection};

/// Begins the alias of the aggregate that chooses the text of a group.
pub(super) const SHOWN_TEXT: &str = "__shoal_text_";

/// Returns a plan with the columns of a `GROUP BY` or a `DISTINCT`, if one of its keys has an `identity`.
pub(super) fn with_equal_keys_merged(
    node: &LogicalPlan,
    identity: impl Fn(&Expr) -> Option<Expr>,
) -> DfResult<Option<LogicalPlan>> {
    let (input, mut keys, mut calls) = match node {
        LogicalPlan::Aggregate(it) => (&it.input, it.group_expr.clone(), it.aggr_expr.clone()),
        LogicalPlan::Distinct(Distinct::All(input)) => (input, input.schema().iter().map(Expr::from).collect(), vec![]),
        _ => return Ok(None),
    };
    // The place of each of the node's columns among those of the new aggregate.
    let mut places: Vec<usize> = (0..keys.len() + calls.len()).collect();
    let key_count = keys.len();
    for (at, key) in keys.iter_mut().enumerate() {
        if let Some(identity) = identity(key) {
            places[at] = key_count + calls.len();
            let text = std::mem::replace(key, identity.alias(format!("__shoal_identity_{at}")));
            calls.push(min(text.unalias()).alias(format!("{SHOWN_TEXT}{at}")));
        }
    }
    if key_count + calls.len() == places.len() {
        return Ok(None);
    }
    let groups = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), keys, calls)?);
    let columns = places.into_iter().zip(node.schema().iter()).map(|(at, (table, field))| {
        Expr::from(groups.schema().qualified_field(at)).alias_qualified(table.cloned(), field.name())
    });
    Ok(Some(LogicalPlan::Projection(Projection::try_new(columns.collect(), Arc::new(groups))?)))
}
