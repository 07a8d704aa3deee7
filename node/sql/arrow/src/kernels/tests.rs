use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, StringViewArray, UInt8Array};
use arrow::buffer::Buffer;
use arrow::compute::{cast, interleave};
use arrow::datatypes::{DataType, TimeUnit};
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::value_size::value_bytes;

/// Returns a seeded source of numbers below a bound.
fn draws(mut state: u64) -> impl FnMut(usize) -> usize {
    move |bound| {
        state = xxh3_64(&state.to_le_bytes());
        state as usize % bound
    }
}

#[test]
fn any_spans_of_any_bytes_give_their_texts_or_an_error() {
    let pieces: [&[u8]; 6] = [b"a", b"\0", b"some letters", "é".as_bytes(), "€".as_bytes(), b"\x90"];
    let (mut draw, mut valid) = (draws(1), 0);
    for case in 0..6_000 {
        let bytes = (0..draw(14)).map(|_| pieces[draw(3 + case % 4)]).collect::<Vec<_>>().concat();
        let span = |_| {
            let start = draw(bytes.len() + 1);
            start as u32..(start + draw(bytes.len() - start + 3)).saturating_sub(1) as u32
        };
        let spans: Vec<_> = (0..case % 5).map(span).collect();
        let expected: Option<Vec<_>> =
            spans.iter().map(|span| str::from_utf8(bytes.get(span.start as usize..span.end as usize)?).ok()).collect();
        let texts = text_views(&Buffer::from(&bytes[..]), &spans).ok();
        assert_eq!(texts, expected.map(StringViewArray::from), "{spans:?} of {bytes:?}");
        if let Some(texts) = texts {
            texts.to_data().validate_full().unwrap();
            assert_eq!(texts.data_buffers().is_empty(), spans.iter().all(|span| span.len() <= 12));
            valid += spans.len();
        }
    }
    assert!(valid > 1_000, "{valid}");
}

#[test]
fn gathered_rows_are_those_that_arrow_interleaves() {
    let numbers: Int64Array = (0..90_000).map(|n| (n < 40_000 || n % 7 > 0).then_some(n)).collect();
    let zoned = DataType::Timestamp(TimeUnit::Second, Some("+01:00".into()));
    let mut draw = draws(2);
    let rows: Vec<_> = (0..500).map(|_| (draw(3), draw(29_000))).collect();
    let positions: Vec<u64> = rows.iter().map(|(array, row)| (*array as u64) << 32 | *row as u64).collect();
    for data_type in [DataType::Int32, DataType::Float64, zoned, DataType::Decimal128(9, 2), DataType::Utf8View] {
        let all = cast(&numbers, &data_type).unwrap();
        let arrays = [3, 30_001, 60_005].map(|start| all.slice(start, 29_000));
        let arrays: Vec<_> = arrays.iter().map(AsRef::as_ref).collect();
        let gathered = ColumnGatherer::new(&arrays).unwrap().gather(&positions).unwrap();
        gathered.to_data().validate_full().unwrap();
        assert_eq!(&gathered, &interleave(&arrays, &rows).unwrap());
    }
}

#[test]
fn long_texts_are_gathered_from_one_array_only() {
    let texts = StringViewArray::from_iter_values((0..20_000).map(|n| format!("the text number {n}")));
    let gathered = ColumnGatherer::new(&[&texts]).unwrap().gather(&[19_999_u32, 4]).unwrap();
    let expected: ArrayRef = Arc::new(StringViewArray::from(vec!["the text number 19999", "the text number 4"]));
    assert_eq!((&gathered, value_bytes(&gathered)), (&expected, value_bytes(&expected)));
    assert!(ColumnGatherer::new(&[&texts, &expected]).is_none());
}

#[test]
fn only_a_null_may_have_a_key_beyond_its_dictionary() {
    let values: ArrayRef = Arc::new(Int64Array::from(vec![5, 6]));
    let with_keys = |keys: Vec<u8>, valid: Vec<bool>| {
        dictionary_array(UInt8Array::new(keys.into(), Some(valid.into())), Arc::clone(&values))
    };
    assert!(with_keys(vec![1, 0], vec![true, true]).is_ok());
    assert!(with_keys(vec![1, 2], vec![true, false]).is_ok());
    assert!(with_keys(vec![1, 2], vec![true, true]).is_err());
}
