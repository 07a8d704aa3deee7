//! Compares results with DataFusion's, and exchanges partial states with its accumulators.

use arrow::datatypes::{Field, Schema};
use datafusion::functions_aggregate::all_default_aggregate_functions;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::physical_expr::GroupsAccumulatorAdapter;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::sliding::with_sliding_frames;

const GROUPS: usize = 40;

fn arguments<T>(make: impl FnOnce(AccumulatorArgs) -> T) -> T {
    let field = Arc::new(Field::new("x", DataType::Float64, true));
    make(AccumulatorArgs {
        return_field: Arc::clone(&field),
        schema: &Schema::empty(),
        ignore_nulls: false,
        order_bys: &[],
        is_reversed: false,
        name: "call",
        is_distinct: false,
        expr_fields: &[Arc::clone(&field), field],
        exprs: &[],
    })
}

/// Aggregates three seeded batches with `partial`, and merges their states with `total`.
fn results(partial: impl Fn() -> Box<dyn GroupsAccumulator>, mut total: Box<dyn GroupsAccumulator>) -> Float64Array {
    for batch in 0..3 {
        let random =
            |column: u64| (0..70_u64).map(move |row| xxh3_64_with_seed(&row.to_le_bytes(), batch * 3 + column));
        let value = |random: u64| match random % 97 {
            0..9 => None,
            9 => Some(f64::NAN),
            _ => Some((random >> 50) as f64),
        };
        let columns = [0, 1].map(|column| Arc::new(random(column).map(value).collect::<Float64Array>()) as ArrayRef);
        let groups: Vec<usize> = random(2).map(|random| (random as usize % GROUPS).pow(2) / GROUPS).collect();
        let mut partial = partial();
        partial.update_batch(&columns, &groups, None, GROUPS).unwrap();
        total.merge_batch(&partial.state(EmitTo::All).unwrap(), &Vec::from_iter(0..GROUPS), GROUPS).unwrap();
    }
    total.evaluate(EmitTo::All).unwrap().as_primitive().clone()
}

#[test]
fn covariances_and_regressions_have_the_results_and_the_states_of_datafusion() {
    let is_replaced = |name: &str| name.starts_with("covar") || name.starts_with("regr") && name != "regr_count";
    for plain in all_default_aggregate_functions().into_iter().filter(|function| is_replaced(function.name())) {
        let ours =
            || arguments(|args| with_sliding_frames(Arc::clone(&plain)).create_groups_accumulator(args).unwrap());
        let theirs = || {
            let plain = Arc::clone(&plain);
            Box::new(GroupsAccumulatorAdapter::new(move || arguments(|args| plain.accumulator(args))))
                as Box<dyn GroupsAccumulator>
        };
        let expected = results(theirs, theirs());
        for found in [results(ours, ours()), results(ours, theirs()), results(theirs, ours())] {
            let is_close = |(a, b): (Option<f64>, Option<f64>)| match a.zip(b) {
                Some((a, b)) => (a - b).abs() <= 1e-9 * b.abs() || a.is_nan() && b.is_nan(),
                None => a == b,
            };
            assert!(found.iter().zip(&expected).all(is_close), "{}: {found:?}, not {expected:?}", plain.name());
        }
    }
}
