//! Compares states and results with those of DataFusion's accumulators alone.

use std::sync::Arc;

use arrow::array::Float64Array;
use arrow::datatypes::{Field, Schema};
use datafusion::functions_aggregate::correlation::corr_udaf;
use datafusion::functions_aggregate::median::median_udaf;
use datafusion::functions_aggregate::percentile_cont::percentile_cont_udaf;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, lit};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;

type Finish = fn(&mut dyn GroupsAccumulator) -> Vec<ArrayRef>;

/// Feeds both accumulators the same random batches, and compares what `finish` gets from them.
fn check(function: &AggregateUDF, finish: Finish) {
    let field = Arc::new(Field::new("x", DataType::Float64, true));
    let x: Arc<dyn PhysicalExpr> = Arc::new(Column::new("x", 0));
    let (exprs, columns) = match function.name() {
        "corr" => (vec![Arc::clone(&x), x], 2),
        "median" => (vec![x], 1),
        _ => (vec![x, lit(0.3)], 1),
    };
    let args = AccumulatorArgs {
        return_field: Arc::clone(&field),
        schema: &Schema::new(vec![Arc::clone(&field)]),
        ignore_nulls: false,
        order_bys: &[],
        is_reversed: false,
        name: "call",
        is_distinct: false,
        expr_fields: &vec![field; exprs.len()],
        exprs: &exprs,
    };
    let ours = groups_accumulator(function, args.clone()).unwrap();
    let mut both = [ours, function.create_groups_accumulator(args).unwrap()];
    for (at, rows) in [200, 0, 1, 200, 200, 200].into_iter().enumerate() {
        let random = |seed: usize| {
            (0..rows as u64 + 3).map(move |row| xxh3_64_with_seed(&row.to_le_bytes(), (at * 9 + seed) as u64))
        };
        let value = |random: u64| match random % 150 {
            0 => Some(f64::INFINITY),
            1 => Some(f64::NAN),
            2..40 if at % 2 == 1 => None,
            _ => Some(random as i32 as f64 / 7.0),
        };
        let column = |seed| Arc::new(random(seed).map(value).collect::<Float64Array>().slice(3, rows)) as ArrayRef;
        let values: Vec<_> = (0..columns).map(column).collect();
        let groups: Vec<_> = random(2).take(rows).map(|random| random as usize % (20 + at * 10)).collect();
        let only: BooleanArray = random(3).map(|random| (random % 3 > 0).then_some(random % 5 > 0)).collect();
        let only = (at > 3).then(|| only.slice(3, rows));
        both.iter_mut().for_each(|one| one.update_batch(&values, &groups, only.as_ref(), 21 + at * 10).unwrap());
    }
    // The text of an array leaves out its middle, and NaNs may differ in their bits.
    let [ours, plain] = both.map(|mut one| {
        let rows = |column: &ArrayRef| (0..column.len()).map(|row| format!("{:?}", column.slice(row, 1))).collect();
        finish(one.as_mut()).iter().map(rows).collect::<Vec<Vec<_>>>()
    });
    assert_eq!(ours, plain, "{}", function.name());
}

#[test]
fn states_equal_those_of_datafusion() {
    for function in [corr_udaf(), median_udaf(), percentile_cont_udaf()] {
        check(&function, |one| one.state(EmitTo::All).unwrap());
        check(&function, |one| [one.state(EmitTo::First(7)).unwrap(), one.state(EmitTo::All).unwrap()].concat());
    }
}

#[test]
fn results_equal_those_of_datafusion() {
    for function in [corr_udaf(), median_udaf(), percentile_cont_udaf()] {
        check(&function, |one| vec![one.evaluate(EmitTo::First(7)).unwrap(), one.evaluate(EmitTo::All).unwrap()]);
    }
}
