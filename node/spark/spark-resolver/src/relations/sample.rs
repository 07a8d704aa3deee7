//! `sample`, `randomSplit` and `sampleBy`: each row draws a number from 0 to 1, and that decides.
//!
//! For one seed, a row must draw the same number in every job, or the parts of a split would overlap. Where each row
//! has a fixed position, the number comes from that, as in Spark. After a shuffle positions depend on the rest of the
//! query, so the number is a hash of the row and of how many equal rows come before it.

use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{Expr, ExprFunctionExt, LogicalPlan, cast, lit};
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{copies, refusal, shown_text};
use shoal_spark_plan::{Expression, Literal, RelationId};

use super::{OWN_ROWS, constant, illegal_argument, unnest};
use crate::column::reference;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// Spark lets the sums of a split's weights be off by this much.
const ROUNDING: f64 = 1e-6;

/// A sample with replacement has at most this many times the rows of its input.
const COPIES_MAX: f64 = 500.0;

/// The bits of a hash that a double holds exactly.
const FRACTION_BITS: u32 = 53;

/// Which rows a sample has.
pub(crate) struct SampleShare {
    pub lower: f64,
    pub upper: f64,
    pub with_replacement: bool,
    pub is_split: bool,
}

impl Resolver<'_> {
    pub(crate) fn sample(&mut self, input: RelationId, share: SampleShare, seed: i64) -> Result<ResolvedRelation> {
        let (SampleShare { lower, upper, .. }, input) = (&share, self.relation(input)?);
        let fraction = upper - lower;
        if !(-ROUNDING..=if share.with_replacement { f64::MAX } else { 1.0 + ROUNDING }).contains(&fraction) {
            let range = if share.with_replacement { "nonnegative" } else { "on interval [0, 1] without replacement" };
            return Err(illegal_argument(format!(
                "requirement failed: Sampling fraction ({fraction}) must be {range}"
            )));
        }
        if fraction > COPIES_MAX {
            return Err(refusal(format!("samples of more than {COPIES_MAX} times the rows"), "join with a range"));
        }
        let (input, drawn) = self.draw(input, seed, share.is_split)?;
        if !share.with_replacement {
            return self.filter(input, drawn.clone().gt_eq(lit(*lower)).and(drawn.lt(lit(*upper))));
        }
        let column = self.new_column("copies");
        unnest(self.extend(input, vec![(column.id.clone(), copies(drawn, fraction))])?, &[column])
    }

    pub(super) fn sample_by(
        &mut self,
        input: ResolvedRelation,
        column: &Expression,
        fractions: &[(Literal, f64)],
        seed: i64,
    ) -> Result<ResolvedRelation> {
        if let Some((_, fraction)) = fractions.iter().find(|(_, fraction)| !(0.0..=1.0).contains(fraction)) {
            return Err(illegal_argument(format!(
                "requirement failed: Fractions must be in [0, 1], but got {fraction}."
            )));
        }
        let (input, drawn) = self.draw(input, seed, false)?;
        let (stratum, context) = (self.value(column, &input)?, self.context(input.plan.schema()));
        let mut branches = Vec::new();
        for (value, fraction) in fractions {
            branches.push(context.call("<=>", vec![stratum.clone(), constant(value.clone(), context)?])?);
            branches.push(constant(Literal::Double(*fraction), context)?);
        }
        let fraction = if branches.is_empty() { lit(0.0) } else { context.call("when", branches)?.expr };
        self.filter(input, drawn.lt(fraction))
    }

    /// Adds a field with each row's number, and returns a reference to it.
    fn draw(&mut self, input: ResolvedRelation, seed: i64, is_split: bool) -> Result<(ResolvedRelation, Expr)> {
        let id = self.new_id("drawn");
        let drawn = match has_fixed_positions(&input.plan, is_split)? {
            true => self.draw_by_position(input, seed, &id)?,
            false => self.draw_by_content(input, seed, &id)?,
        };
        Ok((drawn, reference(&id)))
    }

    fn draw_by_position(&mut self, input: ResolvedRelation, seed: i64, id: &str) -> Result<ResolvedRelation> {
        let context = self.context(input.plan.schema());
        let number = context.call("rand", vec![constant(Literal::Long(seed), context)?])?.expr;
        self.extend(input, vec![(id.to_owned(), number)])
    }

    fn draw_by_content(&mut self, input: ResolvedRelation, seed: i64, id: &str) -> Result<ResolvedRelation> {
        let (context, order) = (self.context(input.plan.schema()), input.order.clone());
        let mut hashed = vec![constant(Literal::Long(seed), context)?];
        for value in input.values()? {
            hashed.push(if value.data_type.has_map() { shown_text(value, context)? } else { value });
        }
        let (hash, hash_id) = (context.call("xxhash64", hashed)?.expr, self.new_id("hash"));
        let input = self.extend(input, vec![(hash_id.clone(), hash)])?;
        let context = self.context(input.plan.schema());
        let copy = cast(row_number().partition_by(vec![reference(&hash_id)]).build()?, DataType::Int64);
        let hash = context.call("xxhash64", vec![context.value(reference(&hash_id), "")?, context.value(copy, "")?])?;
        let bits = hash.expr & lit((1_i64 << FRACTION_BITS) - 1);
        let number = cast(bits, DataType::Float64) / lit((1_i64 << FRACTION_BITS) as f64);
        Ok(ResolvedRelation { order, ..self.extend(input, vec![(id.to_owned(), number)])? })
    }
}

/// The partitions of a table differ in a job that runs in one task. That will do for a sample, and not for a split.
fn has_fixed_positions(plan: &LogicalPlan, is_split: bool) -> Result<bool> {
    let moves_rows = plan.exists(|node| {
        Ok(match node {
            LogicalPlan::TableScan(scan) => is_split && !scan.table_name.table().starts_with(OWN_ROWS),
            LogicalPlan::Extension(it) => is_split && it.node.name() == shoal_engine::Arrangement::MOVING_NODE,
            LogicalPlan::Union(_) => is_split,
            LogicalPlan::Join(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_) | LogicalPlan::Window(_) => {
                true
            }
            _ => false,
        })
    });
    Ok(!moves_rows?)
}
