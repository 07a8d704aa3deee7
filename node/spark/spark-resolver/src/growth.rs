//! Refuses plans that are too large to optimize.

use std::collections::BTreeMap;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::split_conjunction;

use shoal_arrow::error::external;
use shoal_arrow::walk::Walk;
use shoal_types::Error;
use shoal_types::limits::MERGED_DEPTH_MAX;

use crate::column::ComputedField;

/// The most terms of all filters. The optimizer merges filters, and gives them a level for each term.
const FILTER_TERMS_MAX: usize = 20_000;

/// The most expressions in a query. Those of a relation count each time that it is read.
const EXPRESSIONS_MAX: usize = 600_000;

/// The most fields of a projection. Planning takes time in the square of their number.
const FIELDS_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct PlanGrowth {
    /// The depth of each field's expression, if each field in it is replaced by its own.
    depths: BTreeMap<String, usize>,
    filter_terms: usize,
    expressions: usize,
}

impl PlanGrowth {
    pub(crate) fn count_expression(&mut self) -> Result<()> {
        self.expressions += 1;
        check(self.expressions, EXPRESSIONS_MAX, "values, names and operators")
    }

    pub(crate) fn count_filter(&mut self, condition: &Expr) -> Result<()> {
        self.filter_terms += split_conjunction(condition).len();
        check(self.filter_terms, FILTER_TERMS_MAX, "conditions")
    }

    pub(crate) fn count_fields(&mut self, fields: &[ComputedField]) -> Result<()> {
        check(fields.len(), FIELDS_MAX, "columns in one step")?;
        for (id, expr) in fields {
            if expr.try_as_col().is_some_and(|field| field.name == *id) {
                continue;
            }
            let depth = self.depth(expr)?;
            check(depth, MERGED_DEPTH_MAX, "levels of expressions that use each other")?;
            self.depths.insert(id.clone(), depth);
        }
        Ok(())
    }

    fn depth(&self, expr: &Expr) -> Result<usize> {
        let (mut depth, mut pending) = (0, vec![(expr, 0)]);
        while let Some((part, above)) = pending.pop() {
            let own = part.try_as_col().map_or(1, |field| self.depths.get(&field.name).copied().unwrap_or(0));
            depth = depth.max(above + own);
            part.apply_children(|child| {
                pending.push((child, above + 1));
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        Ok(depth)
    }
}

fn check(count: usize, most: usize, what: &str) -> Result<()> {
    if count > most { Err(too_large(format!("has more than {most} {what}"))) } else { Ok(()) }
}

/// Returns the error for a plan that passes a limit. `what` continues "The plan …".
pub(crate) fn too_large(what: String) -> DataFusionError {
    let remedy = "write an intermediate result to a table, and go on from there";
    external(Error::invalid(format!("[PLAN_TOO_LARGE] The plan {what}."), remedy))
}
