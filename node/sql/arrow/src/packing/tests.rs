use arrow::array::{
    Decimal128Array, Float64Array, Int32Array, Int64Array, IntervalMonthDayNanoArray, ListArray, NullArray,
    StringArray, StringViewArray,
};
use arrow::compute::cast;
use arrow::datatypes::{Int64Type, IntervalMonthDayNano, Schema, TimeUnit};
use proptest::prelude::*;

use super::*;
use crate::value_size::row_bytes;

/// Returns a column of each layout. The numbers lie within `2^bits` of `base`.
fn batch_of(rows: &[(i64, String, bool)], base: i64, bits: u32) -> RecordBatch {
    let numbers = || rows.iter().map(|(number, ..)| base.wrapping_add(number >> (64 - bits)));
    let integers: ArrayRef = Arc::new(Int64Array::from_iter_values(numbers()));
    let texts = || rows.iter().map(|(_, text, _)| text.as_str());
    let is_null = BooleanArray::from(rows.iter().map(|(.., is_null)| *is_null).collect::<Vec<_>>());
    let types = [DataType::Int8, DataType::Int32, DataType::UInt64, DataType::Timestamp(TimeUnit::Second, None)];
    let mut columns: Vec<ArrayRef> = vec![
        Arc::new(Decimal128Array::from_iter_values(numbers().map(i128::from))),
        Arc::new(Decimal128Array::from_iter_values(numbers().map(|number| i128::from(number) << 64))),
        Arc::new(Float64Array::from_iter_values(numbers().map(|number| f64::from_bits(number as u64)))),
        Arc::new(IntervalMonthDayNanoArray::from_iter_values(numbers().map(|ns| IntervalMonthDayNano::new(1, 2, ns)))),
        Arc::new(StringArray::from_iter_values(texts())),
        Arc::new(StringViewArray::from_iter_values(texts())),
        Arc::new(is_null.clone()),
        Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(numbers().map(|number| Some([Some(number), None])))),
        Arc::new(NullArray::new(rows.len())),
    ];
    columns.extend(types.iter().map(|to| cast(&integers, to).unwrap()));
    columns.push(integers);
    let with_nulls: Vec<_> = columns.iter().map(|column| nullif(column, &is_null).unwrap()).collect();
    let columns = columns.into_iter().chain(with_nulls).enumerate();
    RecordBatch::try_from_iter_with_nullable(columns.map(|(at, column)| (at.to_string(), column, true))).unwrap()
}

fn packed(batch: &RecordBatch) -> Vec<u8> {
    let mut out = Vec::new();
    pack(batch, &mut out).unwrap();
    out
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn rows_come_back_with_their_values_and_their_size(
        rows in prop::collection::vec((any::<i64>(), "[aé€]{0,3}|[a-z€]{10,30}", any::<bool>()), 1..40),
        base in prop::sample::select(vec![0, 1 << 20, -7, i64::MIN, i64::MAX]),
        bits in 1..=64u32,
        skipped in 0..12usize,
    ) {
        let skipped = skipped.min(rows.len());
        let batch = batch_of(&rows, base, bits).slice(skipped, rows.len() - skipped);
        let back = unpack(packed(&batch).into(), batch.schema_ref()).unwrap();
        prop_assert_eq!(&back, &batch);
        prop_assert!(batch.num_rows() == 0 || row_bytes(&back) == row_bytes(&batch));
    }

    #[test]
    fn ascending_integers_come_back_whatever_their_gaps(
        gaps in prop::collection::vec(any::<u32>(), 0..80),
        bits in 1..20u32,
        base in prop::sample::select(vec![0, -70_000, i64::from(i32::MAX) - 9_000, i64::MIN, i64::MAX - 9_000]),
        swapped in prop::option::of(0..80usize),
    ) {
        let add = |value: &mut i64, gap: &u32| {
            *value = value.wrapping_add(i64::from(gap >> (32 - bits)));
            Some(*value)
        };
        let mut values: Vec<i64> = gaps.iter().scan(base, add).collect();
        if let Some(at) = swapped.filter(|at| at + 1 < values.len()) {
            values.swap(at, at + 1);
        }
        let columns: [(&str, ArrayRef); 3] = [
            ("narrow", Arc::new(Int32Array::from_iter_values(values.iter().map(|value| *value as i32)))),
            ("wide", Arc::new(Decimal128Array::from_iter_values(values.iter().map(|value| i128::from(*value))))),
            ("plain", Arc::new(Int64Array::from(values))),
        ];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        prop_assert_eq!(unpack(packed(&batch).into(), batch.schema_ref()).unwrap(), batch);
    }

    #[test]
    fn damaged_bytes_give_an_error_or_valid_rows(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let rows: Vec<_> = (0..9).map(|n| (n << 60, "€".repeat(n as usize), n % 3 == 0)).collect();
        let batch = batch_of(&rows, 5, 20).project(&[0, 2, 4, 5, 6, 7, 10, 13, 19, 27]).unwrap();
        let mut bytes = packed(&batch);
        let at = at.index(bytes.len());
        prop_assert!(unpack(bytes[..at].to_vec().into(), batch.schema_ref()).is_err());
        bytes[at] = byte;
        if let Ok(back) = unpack(bytes.into(), batch.schema_ref()) {
            back.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
        }
    }
}

#[test]
fn small_numbers_and_short_texts_take_few_bytes() {
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(5_000_000..5_001_000));
    let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(["de"; 1000]));
    let batch = RecordBatch::try_from_iter([("number", numbers), ("text", texts)]).unwrap();
    assert!(packed(&batch).len() < 1000 * (2 + 1 + 2) + 50);
}

#[test]
fn rows_without_columns_are_counted() {
    let options = RecordBatchOptions::new().with_row_count(Some(7));
    let batch = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), vec![], &options).unwrap();
    assert_eq!(unpack(packed(&batch).into(), batch.schema_ref()).unwrap(), batch);
}

#[test]
fn lists_of_numbers_are_packed_and_other_lists_are_arrow_ipc() {
    let lists =
        ListArray::from_iter_primitive::<Int64Type, _, _>((0..90).map(|n| (n % 7 > 0).then(|| (0..n).map(Some))));
    for (item, is_quick) in [(DataType::Int64, true), (DataType::Utf8, false)] {
        let lists = cast(&lists, &DataType::new_list(item, true)).unwrap().slice(5, 80);
        let batch = RecordBatch::try_from_iter([("list", lists)]).unwrap();
        assert_eq!(unpack(packed(&batch).into(), batch.schema_ref()).unwrap(), batch);
        assert_eq!((is_quick_to_pack(batch.schema_ref()), packed(&batch).len() < 4_000), (is_quick, is_quick));
    }
}

#[test]
fn ascending_integers_take_the_bits_of_their_gaps() {
    for (gap, bytes) in [(255, 1_000), (256, 1_500), (4_095, 1_500), (4_096, 2_000), (65_536, 4_000)] {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values((0..1_000).map(|n| n * gap)));
        let batch = RecordBatch::try_from_iter([("number", numbers)]).unwrap();
        assert!((bytes..bytes + 20).contains(&packed(&batch).len()), "{gap}");
    }
}
