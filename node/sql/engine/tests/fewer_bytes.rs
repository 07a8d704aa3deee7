//! Plans that shuffle fewer bytes give the rows of the plain plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Decimal128Array, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use shoal_arrow::bloom::key_hashes;
use shoal_engine::EngineConfig;

use super::mesh::{Answer, Mesh};

const ROWS: u64 = 48_000;

/// The same tables on one and on three engines, and on one for which they are too small to be sampled.
struct Meshes {
    one: Arc<Mesh>,
    three: Arc<Mesh>,
    plain: Arc<Mesh>,
}

impl Meshes {
    fn new() -> Self {
        let with = |peers, scan_bytes_target| {
            Mesh::with(peers, |config| EngineConfig { scan_bytes_target, shuffle_bytes_target: 1 << 20, ..config })
        };
        Self { one: with(1, 512 << 10), three: with(3, 512 << 10), plain: with(1, 1 << 30) }
    }

    fn put(&self, name: &str, columns: Vec<(&str, ArrayRef)>) {
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let properties = WriterProperties::builder().set_max_row_group_row_count(Some(8_000)).build();
        let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).unwrap();
        writer.write(&batch).unwrap();
        let bytes = writer.into_inner().unwrap();
        for mesh in [&self.one, &self.three, &self.plain] {
            mesh.put(&format!("data/{name}.parquet"), bytes.clone());
        }
    }

    /// Compares the answers of all meshes. Returns whether the plan mentions `marker`, and the new and the plain answer.
    async fn check(&self, sql: &str, marker: &str) -> (bool, Answer, Answer) {
        let run =
            async |mesh: &Arc<Mesh>, sql: &str| mesh.sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        let (found, expected) = (run(&self.three, sql).await, run(&self.plain, sql).await);
        assert_eq!((found.text(), &found.schema), (expected.text(), &expected.schema), "{sql}");
        assert_eq!(found.fingerprint, run(&self.one, sql).await.fingerprint, "{sql}");
        assert!(!found.is_whole(), "{sql}");
        let explain = format!("EXPLAIN {sql}");
        assert!(!run(&self.plain, &explain).await.text().contains(marker), "{sql}");
        (run(&self.one, &explain).await.text().contains(marker), found, expected)
    }
}

fn random(row: u64, seed: u64) -> u64 {
    let mixed = (row + 1 + seed * ROWS * 100).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 20
}

/// Returns numbers below `2^bits`, of which each power of two is equally likely.
fn skewed(rows: u64, seed: u64, bits: u64) -> impl Iterator<Item = u64> {
    (0..rows).map(move |row| random(row, seed) % (2 << (random(row, seed + 1) % bits)))
}

fn written_bytes(answer: &Answer) -> u64 {
    answer.reports.iter().flat_map(|report| &report.bytes).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_most_frequent_groups_are_found_without_shuffling_all_keys() {
    let meshes = Meshes::new();
    let url = |page: u64| (page != 1).then(|| format!("https://example.org/pages/{:x}/{page:0400}", random(page, 9)));
    let clustered = (0..ROWS).map(|row| random(row / 3, 5) as i64);
    meshes.put(
        "log",
        vec![
            ("url", Arc::new(skewed(ROWS, 1, 30).map(url).collect::<StringArray>())),
            ("side", Arc::new(Int32Array::from_iter((0..ROWS).map(|row| (row % 9 > 0).then_some(row as i32 % 2))))),
            ("flat", Arc::new(Int64Array::from_iter_values(clustered))),
            ("x", Arc::new(Float64Array::from_iter_values(skewed(ROWS, 3, 30).map(|value| value as f64)))),
        ],
    );
    let from = "FROM 'data/log.parquet'";
    for (sql, is_bounded) in [
        (format!("SELECT url, count(*) AS n {from} GROUP BY url ORDER BY n DESC, url LIMIT 10"), true),
        (format!("SELECT url, max(flat) {from} GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT 3 OFFSET 4"), true),
        (
            format!(
                "SELECT side, url, count(side) {from} l WHERE flat % 9 > 0 GROUP BY ALL ORDER BY 3 DESC, 1, 2 LIMIT 7"
            ),
            true,
        ),
        (format!("SELECT url, count(*) {from} GROUP BY url HAVING count(*) < 9 ORDER BY 2 DESC, 1 LIMIT 5"), true),
        (format!("SELECT url, count(*) {from} GROUP BY url HAVING url IS NULL ORDER BY 2 DESC LIMIT 5"), true),
        (format!("SELECT flat, count(*) {from} GROUP BY flat ORDER BY 2 DESC, 1 LIMIT 5"), false),
        (format!("SELECT x, count(*) {from} GROUP BY x ORDER BY 2 DESC, 1 LIMIT 5"), false),
        (format!("SELECT url, count(*) {from} GROUP BY url ORDER BY 2, 1 LIMIT 5"), false),
    ] {
        let (has_slots, found, plain) = meshes.check(&sql, "__slot").await;
        assert_eq!(has_slots, is_bounded, "{sql}");
        let (bytes, plain_bytes) = (written_bytes(&found), written_bytes(&plain));
        assert!(!sql.contains("LIMIT 10") || bytes * 3 < plain_bytes, "{bytes} of {plain_bytes} bytes");
    }
    // A query may use the names of the columns that the new plan adds.
    for name in ["__slot", "__bound", "__threshold", "__0"] {
        let sql =
            format!("SELECT {name}, count(*) FROM (SELECT url {name} {from}) GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 3");
        meshes.check(&sql, "__key_hash").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rare_keys_with_one_hash_do_not_displace_frequent_ones() {
    let candidates: ArrayRef = Arc::new(Int64Array::from_iter_values(0..1 << 20));
    let mut colliding: BTreeMap<u16, Vec<i64>> = BTreeMap::new();
    for (key, hash) in (0..).zip(key_hashes(&[candidates]).unwrap()).filter(|(_, hash)| (*hash as u16) < 200) {
        colliding.entry(hash as u16).or_default().push(key);
    }
    // Each of forty slots has 320 rows of eight keys. Fifty other keys have about 200 rows, with ties.
    let crowded = colliding.values().filter(|keys| keys.len() >= 8).take(40).flat_map(|keys| &keys[..8]);
    let mut keys: Vec<i64> = crowded.flat_map(|key| [*key; 40]).collect();
    assert_eq!(keys.len(), 40 * 320);
    keys.extend((0..50).flat_map(|n| vec![-1 - n * 1_000; 200 + n as usize / 10]));
    keys.extend((keys.len() as u64..ROWS).map(|row| random(row, 1) as i64));
    let mut rows: Vec<(u64, i64)> = (0..).map(|row| random(row, 2)).zip(keys).collect();
    rows.sort_unstable();
    let meshes = Meshes::new();
    meshes.put("t", vec![("k", Arc::new(Int64Array::from_iter_values(rows.into_iter().map(|(_, key)| key))))]);
    let sql = "SELECT k, count(*) FROM 'data/t.parquet' GROUP BY k ORDER BY 2 DESC, 1 LIMIT 3";
    let (has_slots, found, _) = meshes.check(sql, "__slot").await;
    assert!(has_slots);
    assert_eq!(found.lines(), ["-49001,204", "-48001,204", "-47001,204"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_whose_join_keys_repeat_is_aggregated_before_the_join() {
    check_eager_aggregation(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: joins of half a million rows on three meshes"]
async fn all_forms_of_aggregates_before_a_join_give_the_rows_of_the_plain_plan() {
    check_eager_aggregation(usize::MAX).await;
}

/// Checks the plan of each query, and the rows of the first ones.
async fn check_eager_aggregation(compared_max: usize) {
    // A table of fewer rows is broadcast.
    const USERS: u64 = 501_000;
    const EVENTS: u64 = 510_000;
    let meshes = Meshes::new();
    // User 0 has no row, and the sum of its `big` values overflows.
    let users: Vec<u64> = skewed(EVENTS, 1, 14).collect();
    let big = users.iter().map(|user| if *user == 0 { i64::MAX } else { *user as i64 });
    let prices = Decimal128Array::from_iter((0..EVENTS).map(|row| (row % 7 > 0).then_some(i128::from(row % 500))));
    let filler = |rows: u64| Arc::new(StringArray::from_iter_values((0..rows).map(|row| (row % 97).to_string())));
    meshes.put(
        "events",
        vec![
            ("id", Arc::new(users.iter().map(|user| (*user != 5).then_some(*user as i64)).collect::<Int64Array>())),
            ("kind", Arc::new(Int32Array::from_iter_values((0..EVENTS as i32).map(|row| row % 2)))),
            ("big", Arc::new(Int64Array::from_iter_values(big))),
            ("price", Arc::new(prices.with_precision_and_scale(9, 2).unwrap())),
            ("x", Arc::new(Float64Array::from_iter_values((0..EVENTS).map(|row| row as f64)))),
            ("note", filler(EVENTS)),
        ],
    );
    // The first ids occur twice, and one is NULL.
    let ids = (0..USERS).map(|row| (row != 77).then_some(row as i64 % 500_900 + 1));
    meshes.put(
        "users",
        vec![
            ("id", Arc::new(ids.collect::<Int64Array>())),
            (
                "tier",
                Arc::new((0..USERS).map(|row| (row % 7 > 0).then(|| format!("t{}", row % 7))).collect::<StringArray>()),
            ),
            ("age", Arc::new((0..USERS).map(|row| (row % 3 > 0).then_some(row as i32 % 90)).collect::<Int32Array>())),
            ("email", filler(USERS)),
        ],
    );
    let from = "FROM 'data/events.parquet' e JOIN 'data/users.parquet' u USING (id)";
    let queries = [
        ("kind, count(price), count(age), sum(price), sum(age), sum(big), sum(kind)", "GROUP BY 1 ORDER BY 1", true),
        ("tier, count(*)", "GROUP BY 1 ORDER BY 1", true),
        ("id, count(*), max(x)", "WHERE big > 3 GROUP BY 1 HAVING count(*) > 99 ORDER BY 2 DESC, 1 LIMIT 9", true),
        ("count(*), sum(age)", "WHERE kind > age + 1", true),
        ("tier, sum(x)", "GROUP BY 1 ORDER BY 1", false),
        ("tier, sum(big + 1)", "GROUP BY 1 ORDER BY 1", false),
        ("tier, count(DISTINCT kind), count(*)", "GROUP BY 1 ORDER BY 1", false),
    ];
    for (at, (calls, rest, is_eager)) in queries.into_iter().enumerate() {
        let sql = format!("SELECT {calls}, min(email), max(note) {from} {rest}");
        let has_marker = match is_eager && at < compared_max {
            true => meshes.check(&sql, "__rows").await.0,
            false => meshes.one.sql(&format!("EXPLAIN {sql}")).await.unwrap().text().contains("__rows"),
        };
        assert_eq!(has_marker, is_eager, "{sql}");
    }
    // A query may use the names of the columns that the new plan adds.
    for name in ["__rows", "__partial_1", "__merged_0"].into_iter().take(compared_max) {
        let events = format!("(SELECT id, note, kind {name} FROM 'data/events.parquet')");
        let from = format!("FROM {events} JOIN 'data/users.parquet' USING (id)");
        let sql = format!("SELECT {name}, sum(age), min(email), max(note) {from} GROUP BY 1 ORDER BY 1");
        meshes.check(&sql, "__narrow_sum").await;
    }

    // The other table has user 0, so the sum overflows.
    meshes
        .put("others", vec![("id", Arc::new(Int64Array::from_iter_values(0..USERS as i64))), ("email", filler(USERS))]);
    let from = "FROM 'data/events.parquet' JOIN 'data/others.parquet' USING (id)";
    let sql = format!("SELECT sum(big), min(email), max(note) {from}");
    let plan = meshes.one.sql(&format!("EXPLAIN {sql}")).await.unwrap().text();
    assert!(plan.contains("__narrow_sum"), "{plan}");
    let error = meshes.one.sql(&sql).await.err().unwrap().to_string();
    assert!(error.contains("a sum is too large for BIGINT"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_filters_its_larger_side_if_a_sample_shows_few_matches() {
    let meshes = Meshes::new();
    let keys = |rows: i64, key: fn(i64) -> i64| {
        let notes = Int64Array::from_iter_values((0..rows as u64).map(|row| random(row, 1) as i64));
        vec![
            ("k", Arc::new(Int64Array::from_iter_values((0..rows).map(key))) as ArrayRef),
            ("note", Arc::new(notes) as _),
        ]
    };
    meshes.put("small", keys(530_000, |row| row * 2));
    meshes.put("rare", keys(600_000, |row| row * 2 + i64::from(row % 40 > 0)));
    meshes.put("common", keys(600_000, |row| row * 2));
    let join = |large: &str| {
        format!(
            "SELECT count(*), max(s.note), max(l.note) FROM 'data/small.parquet' s JOIN 'data/{large}.parquet' l USING (k)"
        )
    };
    let found = meshes.three.sql(&join("rare")).await.unwrap();
    assert!(found.lines()[0].starts_with("13250,"), "{}", found.text());
    let shuffled: u64 = found.reports.iter().flat_map(|report| &report.rows).sum();
    assert!(shuffled < 600_000, "{shuffled} rows");
    let plan = meshes.one.sql(&format!("EXPLAIN {}", join("common"))).await.unwrap().text();
    assert!(plan.contains("Partitioned") && !plan.contains("Bloom filter"), "{plan}");
}
