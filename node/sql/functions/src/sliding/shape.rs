//! Implements `skewness`, `kurtosis` and `product`, which DataFusion lacks.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result as DfResult, not_impl_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature, Volatility,
};

use super::summaries::{StatePart, Statistic};
use super::{FloatSummary, FrameSummary};

type Finish = fn(Moments) -> Option<f64>;

const MOMENTS: &[StatePart<Moments>] =
    &[|m| &mut m.count, |m| &mut m.mean, |m| &mut m.squares, |m| &mut m.cubes, |m| &mut m.fourths];

/// Macros give them their public names, which yield to the functions of users.
const SHAPES: [(&str, Finish); 3] =
    [("__skewness", Moments::skewness), ("__kurtosis", Moments::sample_excess), ("__kurtosis_pop", Moments::excess)];

pub(crate) fn functions() -> impl Iterator<Item = Arc<AggregateUDF>> {
    let product = Statistic { state: &[|p: &mut Product| &mut p.count, |p| &mut p.product], finish: Product::finish };
    let shapes = SHAPES.map(|(name, finish)| function(name, Statistic { state: MOMENTS, finish }));
    shapes.into_iter().chain([function("__product", product)])
}

pub(super) fn finish(name: &str) -> Option<Finish> {
    SHAPES.iter().find(|(its, _)| *its == name).map(|(_, finish)| *finish)
}

fn function<S: FloatSummary>(name: &'static str, statistic: Statistic<S>) -> Arc<AggregateUDF> {
    let signature = Signature::exact(vec![DataType::Float64], Volatility::Immutable);
    Arc::new(AggregateUDF::from(FloatAggregate { name, signature, statistic }))
}

/// The count, the mean, and the sums of powers of the deviations from it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Moments {
    count: f64,
    mean: f64,
    squares: f64,
    cubes: f64,
    fourths: f64,
}

impl Moments {
    fn skewness(self) -> Option<f64> {
        let n = self.count;
        (n > 2.0 && self.squares != 0.0)
            .then(|| n * (n - 1.0).sqrt() / (n - 2.0) * self.cubes / (self.squares * self.squares.sqrt()))
    }

    fn sample_excess(self) -> Option<f64> {
        let n = self.count;
        self.excess().filter(|_| n > 3.0).map(|excess| (n - 1.0) * ((n + 1.0) * excess + 6.0) / ((n - 2.0) * (n - 3.0)))
    }

    /// The excess kurtosis of the population.
    fn excess(self) -> Option<f64> {
        (self.squares != 0.0).then(|| self.count * self.fourths / (self.squares * self.squares) - 3.0)
    }
}

impl FloatSummary for Moments {
    fn of(value: f64, _: f64) -> Self {
        Self { count: 1.0, mean: value, squares: if value.is_finite() { 0.0 } else { f64::NAN }, ..Self::default() }
    }
}

impl FrameSummary for Moments {
    /// Merges by the pairwise formulas of Pébay.
    #[inline]
    fn merge(self, later: Self) -> Self {
        if self.count == 0.0 || later.count == 0.0 {
            return if self.count == 0.0 { later } else { self };
        }
        let (a, b, delta) = (self.count, later.count, later.mean - self.mean);
        let step = delta / (a + b);
        let spread = delta * step * a * b;
        Self {
            count: a + b,
            mean: self.mean + step * b,
            squares: self.squares + later.squares + spread,
            cubes: self.cubes + later.cubes + step * (spread * (a - b) + 3.0 * (a * later.squares - b * self.squares)),
            fourths: self.fourths
                + later.fourths
                + step
                    * step
                    * (spread * (a * a - a * b + b * b) + 6.0 * (a * a * later.squares + b * b * self.squares))
                + 4.0 * step * (a * later.cubes - b * self.cubes),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Product {
    count: f64,
    product: f64,
}

impl Product {
    pub(super) fn finish(self) -> Option<f64> {
        (self.count > 0.0).then_some(self.product)
    }
}

impl Default for Product {
    fn default() -> Self {
        Self { count: 0.0, product: 1.0 }
    }
}

impl FloatSummary for Product {
    fn of(product: f64, _: f64) -> Self {
        Self { count: 1.0, product }
    }
}

impl FrameSummary for Product {
    #[inline]
    fn merge(self, later: Self) -> Self {
        Self { count: self.count + later.count, product: self.product * later.product }
    }
}

#[derive(Debug)]
struct FloatAggregate<S: 'static> {
    name: &'static str,
    signature: Signature,
    statistic: Statistic<S>,
}

impl<S> PartialEq for FloatAggregate<S> {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl<S> Eq for FloatAggregate<S> {}

impl<S> Hash for FloatAggregate<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl<S: FloatSummary> FloatAggregate<S> {
    fn statistic(&self, args: &AccumulatorArgs) -> DfResult<Statistic<S>> {
        match args.is_distinct {
            true => not_impl_err!("{} takes no DISTINCT here", self.name.trim_start_matches('_')),
            false => Ok(self.statistic),
        }
    }
}

impl<S: FloatSummary> AggregateUDFImpl for FloatAggregate<S> {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        let field = |at: usize| {
            let of = if at == 0 { DataType::UInt64 } else { DataType::Float64 };
            Arc::new(Field::new(format_state_name(args.name, &at.to_string()), of, true))
        };
        Ok((0..self.statistic.state.len()).map(field).collect())
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        self.statistic(&args).map(Statistic::accumulator)
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        self.statistic(&args).map(Statistic::groups_accumulator)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        self.statistic(&args).map(Statistic::sliding_accumulator)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}
