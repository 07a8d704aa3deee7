//! The tables of the suites. Each value follows from the seed, its column and its row.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use arrow::error::ArrowError;

/// The distinct values of a key with few of them, and the rows for each value of a key with many.
const FEW_KEYS: u64 = 100;
const ROWS_PER_KEY: u64 = 50;

const HITS_PER_USER: u64 = 10;
const HITS_PER_PAGE: u64 = 5;

/// The log begins on the first of January 2026, and has two hits a second.
const FIRST_HIT_MICROS: u64 = 1_767_225_600_000_000;
const MICROS_PER_HIT: u64 = 500_000;

const SECTIONS: [&str; 7] = ["news", "shop", "search", "video", "blog", "sport", "help"];
const REFERRERS: [&str; 5] = ["google", "mail", "direct", "feed", "partner"];
const ADJECTIVES: [&str; 8] = ["cheap", "best", "new", "used", "fast", "red", "local", "free"];
const NOUNS: [&str; 7] = ["flights", "shoes", "phones", "recipes", "hotels", "cars", "books"];
const TIERS: [&str; 4] = ["free", "basic", "pro", "team"];
const COUNTRIES: [&str; 16] =
    ["US", "DE", "IN", "BR", "JP", "FR", "GB", "CN", "ES", "IT", "CA", "MX", "PL", "NL", "SE", "KR"];

/// A seed, and the rows of the large tables.
#[derive(Debug, Clone, Copy)]
pub(super) struct DataSet {
    pub(super) seed: u64,
    pub(super) rows: u64,
}

pub(super) struct Table {
    /// Its name, and the ending of its format.
    pub(super) file: &'static str,
    /// It has the rows of the data set divided by this.
    pub(super) divisor: u64,
    pub(super) batch: fn(DataSet, Range<u64>) -> Result<RecordBatch, ArrowError>,
}

pub(super) const TABLES: [Table; 6] = [
    Table { file: "facts.parquet", divisor: 1, batch: facts },
    Table { file: "facts_csv.csv", divisor: 2, batch: facts },
    Table { file: "hits.parquet", divisor: 1, batch: hits },
    Table { file: "hits_json.jsonl", divisor: 5, batch: hits },
    Table { file: "users.parquet", divisor: HITS_PER_USER, batch: users },
    Table { file: "clicks.parquet", divisor: 1, batch: clicks },
];

/// Three keys of text, three of numbers, and three values, all evenly distributed.
fn facts(data: DataSet, rows: Range<u64>) -> Result<RecordBatch, ArrowError> {
    let many_keys = data.rows / ROWS_PER_KEY;
    let draw = |column, count| data.uniform(column, count, rows.clone()).map(|value| value + 1);
    RecordBatch::try_from_iter([
        ("id1", texts(draw(1, FEW_KEYS).map(|key| format!("id{key:03}")))),
        ("id2", texts(draw(2, FEW_KEYS).map(|key| format!("id{key:03}")))),
        ("id3", texts(draw(3, many_keys).map(|key| format!("id{key:010}")))),
        ("id4", integers(draw(4, FEW_KEYS))),
        ("id5", integers(draw(5, FEW_KEYS))),
        ("id6", integers(draw(6, many_keys))),
        ("v1", integers(draw(7, 5))),
        ("v2", integers(draw(8, 15))),
        ("v3", floats(draw(9, 100_000_000), 1e6)),
    ])
}

/// A web log in the order of time. A fifth of the hits is of user 0; pages and phrases are skewed too.
fn hits(data: DataSet, rows: Range<u64>) -> Result<RecordBatch, ArrowError> {
    let uniform = |column, count| data.uniform(column, count, rows.clone());
    let skewed = |column, count| data.skewed(column, count, rows.clone());
    let micros = rows.clone().zip(uniform(10, MICROS_PER_HIT)).map(|(row, late)| row * MICROS_PER_HIT + late);
    let times = TimestampMicrosecondArray::from_iter_values(micros.map(|micros| (FIRST_HIT_MICROS + micros) as i64));
    let users = skewed(11, data.rows / HITS_PER_USER).zip(uniform(12, 5));
    let url = |page: u64| {
        let (site, section, bits) = (page % 997, pick(&SECTIONS, page), data.bits(13, page));
        let (article, referrer) = (bits >> 34, pick(&REFERRERS, bits));
        format!("https://www.site{site}.example.com/{section}/article-{article}?ref={referrer}&page={page}")
    };
    let phrase = |(phrase, fifth): (u64, u64)| match fifth {
        0 => format!("{} {} {phrase}", pick(&ADJECTIVES, phrase), pick(&NOUNS, phrase)),
        _ => String::new(),
    };
    let status = |percent: u64| match percent {
        0..90 => 200,
        90..95 => 304,
        95..99 => 404,
        _ => 500,
    };
    RecordBatch::try_from_iter([
        ("id", big_integers(rows.clone())),
        ("ts", Arc::new(times)),
        ("user_id", big_integers(users.map(|(user, fifth)| if fifth == 0 { 0 } else { user }))),
        ("url", texts(skewed(14, data.rows / HITS_PER_PAGE).map(url))),
        ("phrase", texts(skewed(15, data.rows / ROWS_PER_KEY).zip(uniform(16, 5)).map(phrase))),
        ("country", texts(skewed(17, COUNTRIES.len() as u64).map(|country| pick(&COUNTRIES, country)))),
        ("status", integers(uniform(18, 100).map(status))),
        // Polars sums 32-bit integers in 32 bits, which would overflow.
        ("bytes", big_integers(skewed(19, 500_000))),
        ("ms", floats(uniform(20, 2_000_000), 1e3)),
    ])
}

fn users(data: DataSet, rows: Range<u64>) -> Result<RecordBatch, ArrowError> {
    RecordBatch::try_from_iter([
        ("user_id", big_integers(rows.clone())),
        ("tier", texts(rows.clone().map(|row| pick(&TIERS, data.bits(21, row))))),
        ("age", integers(data.uniform(22, 60, rows).map(|years| 18 + years))),
    ])
}

/// Three of ten clicks are on hit 0.
fn clicks(data: DataSet, rows: Range<u64>) -> Result<RecordBatch, ArrowError> {
    let hits = data.skewed(23, data.rows, rows.clone()).zip(data.uniform(24, 10, rows.clone()));
    RecordBatch::try_from_iter([
        ("hit_id", big_integers(hits.map(|(hit, tenth)| if tenth < 3 { 0 } else { hit }))),
        ("amount", floats(data.uniform(25, 50_000, rows), 100.0)),
    ])
}

impl DataSet {
    /// A number below `count` for each row.
    fn uniform(self, column: u64, count: u64, rows: Range<u64>) -> impl Iterator<Item = u64> {
        rows.map(move |row| self.bits(column, row) % count)
    }

    /// The same, with half of the numbers in the lowest eighth.
    fn skewed(self, column: u64, count: u64, rows: Range<u64>) -> impl Iterator<Item = u64> {
        let fraction = move |row| (self.bits(column, row) >> 32) as f64 / (1u64 << 32) as f64;
        rows.map(fraction).map(move |fraction| (fraction * fraction * fraction * count as f64) as u64)
    }

    fn bits(self, column: u64, row: u64) -> u64 {
        split_mix(split_mix(self.seed, column), row)
    }
}

/// The number at `index` of the generator SplitMix64.
fn split_mix(seed: u64, index: u64) -> u64 {
    let bits = seed.wrapping_add(index.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}

fn pick(words: &[&'static str], number: u64) -> &'static str {
    words[(number % words.len() as u64) as usize]
}

fn texts(values: impl Iterator<Item = impl AsRef<str>>) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(values))
}

fn integers(values: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(Int32Array::from_iter_values(values.map(|value| value as i32)))
}

fn big_integers(values: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(values.map(u64::cast_signed)))
}

fn floats(values: impl Iterator<Item = u64>, divisor: f64) -> ArrayRef {
    Arc::new(Float64Array::from_iter_values(values.map(|value| value as f64 / divisor)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_follow_from_the_seed_however_they_are_batched() {
        for table in TABLES {
            let batch = |seed, rows| (table.batch)(DataSet { seed, rows: 1000 }, rows).unwrap();
            assert_eq!(batch(1, 0..100).slice(40, 60), batch(1, 40..100), "{}", table.file);
            assert_ne!(batch(1, 0..100), batch(2, 0..100), "{}", table.file);
        }
    }
}
