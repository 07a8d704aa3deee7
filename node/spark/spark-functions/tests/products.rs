//! The quick product of short decimals.

use arrow::array::Decimal128Array;
use arrow::datatypes::{Decimal128Type, DecimalType};
use shoal_spark_functions::internals::{ArithmeticOperation, DecimalScales, short_products};

#[test]
fn short_products_are_those_of_the_long_way() {
    let extremes = [i64::MIN, -1, 0, 1, i64::MAX];
    let spread = (1..40_i64).map(|at| at.wrapping_mul(0x5851_f42d_4c95_7f2d) >> at);
    let factors: Vec<_> = extremes.into_iter().chain(spread).map(|it| Some(i128::from(it))).chain([None]).collect();
    let pairs = factors.iter().flat_map(|left| factors.iter().map(move |right| (*left, *right)));
    let left: Decimal128Array = pairs.clone().map(|pair| pair.0).collect();
    let right: Decimal128Array = pairs.map(|pair| pair.1).collect();
    for (start, rows) in [(0, left.len()), (7, 100), (3, 0)] {
        let (left, right) = (left.slice(start, rows), right.slice(start, rows));
        let long_way = |(left, right): (Option<i128>, Option<i128>)| {
            let product =
                DecimalScales { left: 2, right: 2, result: 4 }.compute(ArithmeticOperation::Multiply, left?, right?);
            product.filter(|product| Decimal128Type::is_valid_decimal_precision(*product, 38))
        };
        assert!(short_products(&left, &right).unwrap().iter().eq(left.iter().zip(&right).map(long_way)));
    }
    let (long, one) = (Decimal128Array::from(vec![1 << 63]), Decimal128Array::from(vec![1]));
    assert!(short_products(&long, &one).is_none() && short_products(&one, &long).is_none());
}
