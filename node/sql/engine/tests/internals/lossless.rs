//! The conversions that lose nothing.

use arrow::datatypes::DataType::*;
use arrow::datatypes::{DataType, Field, TimeUnit};
use shoal_engine::internals::is_lossless;

#[test]
fn a_type_may_widen_and_never_round() {
    let (micros, nanos) = (Timestamp(TimeUnit::Microsecond, None), Timestamp(TimeUnit::Nanosecond, None));
    let nested = |of: &DataType| DataType::new_list(Struct(vec![Field::new("x", of.clone(), true)].into()), true);
    for (from, to, wanted) in [
        (UInt64, Int64, true),
        (Int32, Float64, true),
        (Int64, Decimal128(30, 2), true),
        (Date32, micros.clone(), true),
        (nanos.clone(), Utf8, true),
        (Int64, Float64, false),
        (Float64, Float32, false),
        (Float64, Decimal128(30, 2), false),
        (Decimal128(9, 3), Int32, false),
        (Decimal128(9, 3), Decimal128(30, 2), false),
        (Utf8, Decimal128(9, 2), false),
        (Int32, Boolean, false),
        (micros.clone(), Date32, false),
        (nanos, micros, false),
    ] {
        assert_eq!(is_lossless(&from, &to), wanted, "{from} to {to}");
        assert_eq!(is_lossless(&nested(&from), &nested(&to)), wanted, "nested {from} to {to}");
    }
}
