//! Rows in the binary format of `COPY`.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use shoal_database::internals::ValueType::*;
use shoal_database::internals::{Column, decode_rows};

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(2000) })]

    #[test]
    fn any_bytes_are_one_value_of_the_type_or_bad_data(
        words in proptest::collection::vec(select(vec![0, 1, 4, 8, -1, i32::MIN, i32::MAX]), 0..9),
        value_type in select(vec![Text, Date, Interval, Timestamp { has_zone: true }, Decimal { precision: 38, scale: 9 }]),
        is_array: bool,
    ) {
        let value = [4 * words.len() as i32].into_iter().chain(words).flat_map(i32::to_be_bytes);
        let columns = [Column { name: "c".into(), value_type, is_array, stored_type: 0, approximates: true }];
        match decode_rows(&[[0, 1].into_iter().chain(value).collect()], &columns, "t") {
            Ok(arrays) => prop_assert!(arrays[0].len() == 1 && arrays[0].data_type() == columns[0].field().data_type()),
            Err(error) => prop_assert!(error.to_string().contains("does not fit")),
        }
    }
}
