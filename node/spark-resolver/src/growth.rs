//! Bounds what the optimizer makes of a long chain of calls.
//!
//! It moves a filter below a projection by copying the projection's expressions into it. After thirty calls of
//! `withColumn("x", when(x > 0, x).otherwise(-x))`, a filter on `x` would have 3³⁰ terms. So a field that stands for
//! a large expression gets a barrier, at which filters stop.

use std::collections::BTreeMap;

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::split_conjunction;
use shoal_spark_functions::barrier;

use crate::project::Computed;
use crate::resolver::too_large;

/// A field gets a barrier if the fields that it uses stand for more nodes than this.
const INHERITED_NODES_MAX: usize = 100;

/// How deep the expressions of projections may nest together. The optimizer merges them, on a stack of fixed size.
const MERGED_DEPTH_MAX: usize = 4_000;

/// The most terms of all filters. The optimizer merges filters, and gives them a level for each term.
const FILTER_TERMS_MAX: usize = 20_000;

/// The most expressions in a query. Those of a relation count each time that it is read.
const EXPRESSIONS_MAX: usize = 600_000;

/// The most fields of a projection. Planning takes time in the square of their number.
const FIELDS_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct Growth {
    fields: BTreeMap<String, Extent>,
    filter_terms: usize,
    expressions: usize,
}

/// The size of a field's expression, if each field in it is replaced by its own.
#[derive(Clone, Copy, Default)]
struct Extent {
    nodes: usize,
    depth: usize,
}

impl Growth {
    pub(crate) fn count_expression(&mut self) -> Result<()> {
        self.expressions += 1;
        check(self.expressions, EXPRESSIONS_MAX, "values, names and operators")
    }

    pub(crate) fn count_filter(&mut self, condition: &Expr) -> Result<()> {
        self.filter_terms += split_conjunction(condition).len();
        check(self.filter_terms, FILTER_TERMS_MAX, "conditions")
    }

    /// Notes the fields of a projection, and gives barriers to those that need one.
    pub(crate) fn bound(&mut self, fields: &mut [Computed]) -> Result<()> {
        check(fields.len(), FIELDS_MAX, "columns in one step")?;
        for (id, expr) in fields {
            if expr.try_as_col().is_some_and(|field| field.name == *id) {
                continue;
            }
            let (mut extent, inherited) = self.measure(expr)?;
            if inherited > INHERITED_NODES_MAX {
                *expr = barrier(std::mem::take(expr));
                extent = Extent { nodes: 0, depth: extent.depth + 1 };
            }
            check(extent.depth, MERGED_DEPTH_MAX, "levels of expressions that use each other")?;
            self.fields.insert(id.clone(), extent);
        }
        Ok(())
    }

    /// Also returns how many of the nodes are those of other fields.
    fn measure(&self, expr: &Expr) -> Result<(Extent, usize)> {
        let (mut extent, mut inherited, mut pending) = (Extent::default(), 0, vec![(expr, 0)]);
        while let Some((part, above)) = pending.pop() {
            let own = match part.try_as_col() {
                Some(field) => self.fields.get(&field.name).copied().unwrap_or_default(),
                None => Extent { nodes: 1, depth: 1 },
            };
            inherited += part.try_as_col().map_or(0, |_| own.nodes);
            extent = Extent { nodes: extent.nodes + own.nodes, depth: extent.depth.max(above + own.depth) };
            part.apply_children(|child| {
                pending.push((child, above + 1));
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        Ok((extent, inherited))
    }
}

fn check(count: usize, most: usize, what: &str) -> Result<()> {
    if count > most { Err(too_large(format!("has more than {most} {what}"))) } else { Ok(()) }
}
