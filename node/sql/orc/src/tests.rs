//! Seeded tests on files that Spark has written. `tests/spark/test_orc.py` checks their values.

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use bytes::Bytes;

use crate::error::Result;
use crate::{OrcError, OrcFile, OrcOptions, StripePlan};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/spark/orc");
const SAMPLES: [&str; 7] = ["none", "version-0", "zlib", "snappy", "lzo", "lz4", "zstd"];
const BYTES_MAX: usize = 4 << 20;

fn sample(name: &str) -> Vec<u8> {
    std::fs::read(format!("{FOLDER}/{name}.orc")).unwrap()
}

fn read(bytes: Vec<u8>, options: OrcOptions) -> Result<Vec<RecordBatch>> {
    let bytes = Bytes::from(bytes);
    let slice = |range: &std::ops::Range<u64>| bytes.slice(range.start as usize..range.end as usize);
    let tail = bytes.len().saturating_sub(OrcFile::tail_bytes(&bytes, options)? as usize);
    let file = OrcFile::parse(&bytes.slice(tail..), bytes.len() as u64, options)?;
    let (columns, mut batches) = (Vec::from_iter(0..file.schema.fields().len()), Vec::new());
    for stripe in &file.stripes {
        let plan = StripePlan::new(&file, stripe, slice(&stripe.footer), &columns)?;
        let contents = plan.ranges().iter().map(slice).collect();
        batches.extend(plan.into_reader(contents)?);
    }
    batches.into_iter().collect()
}

/// Returns a source of numbers below a bound.
fn seeded(mut state: u64) -> impl FnMut(usize) -> usize {
    move |bound| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (state >> 33) as usize % bound
    }
}

#[test]
fn rows_depend_on_neither_compression_nor_version_nor_the_size_of_batches() {
    let (whole, mut below) = (read(sample("none"), OrcOptions::new(BYTES_MAX, 8192, BYTES_MAX)).unwrap(), seeded(1));
    for name in SAMPLES.repeat(4) {
        let options = OrcOptions::new(BYTES_MAX, 1 + below(100), below(40_000));
        let batches = read(sample(name), options).unwrap();
        assert!(batches.len() > 1);
        assert_eq!(concat_batches(whole[0].schema_ref(), &batches).unwrap(), whole[0], "{name}, {options:?}");
    }
}

#[test]
fn a_damaged_file_gives_an_error_or_valid_batches_within_the_limit() {
    let (samples, mut below, mut refused) = (SAMPLES.map(sample), seeded(2), 0);
    for round in 0..3000 {
        // Damage to a compressed block seldom reaches a decoder of values.
        let mut bytes = samples[below(if round % 3 == 0 { SAMPLES.len() } else { 2 })].clone();
        for _ in 0..=below(3) {
            let at = below(bytes.len());
            let byte = [0, 0x7f, 0xff, below(256) as u8, bytes[at] ^ (1 << below(8))][below(5)];
            bytes[at..].iter_mut().take([1, 1, 2, 9][below(4)]).for_each(|old| *old = byte);
        }
        let read = read(bytes, OrcOptions::new(BYTES_MAX, 8192, BYTES_MAX / 4));
        refused += usize::from(read.is_err());
        for batch in read.unwrap_or_default() {
            assert!(batch.get_array_memory_size() <= BYTES_MAX, "round {round}");
            batch.columns().iter().for_each(|column| column.to_data().validate_full().unwrap());
        }
    }
    assert!((300..2700).contains(&refused), "{refused}");
}

#[test]
fn a_file_that_is_cut_off_or_beyond_the_limit_is_refused() {
    let whole = sample("zlib");
    for length in 0..whole.len() {
        assert!(read(whole[..length].to_vec(), OrcOptions::new(BYTES_MAX, 8192, BYTES_MAX)).is_err(), "{length}");
    }
    assert!(matches!(read(whole, OrcOptions::new(200_000, 8192, BYTES_MAX)), Err(OrcError::TooLarge { .. })));
}
