//! Views equal their queries, wherever batches were cut, runs merged and segments joined, and whatever is unread.

use std::sync::Arc;

use serde_json::json;
use shoal_types::ViewMode::{self, Appended, Closing, Merged, Recomputed};

use super::rows;
use crate::mesh::Mesh;
use shoal_engine::EngineConfig;

/// Each row has, as `mark`, the watermark before its append. So plain SQL can tell which rows were late.
const SOURCE: &str = "(k BIGINT, x BIGINT, d DECIMAL(9, 2), s VARCHAR, id BIGINT, at TIMESTAMP, mark TIMESTAMP, \
                      WATERMARK FOR at AS at - INTERVAL '2 seconds')";

/// A view's query, and how it is kept. `{…}` holds what only the direct query has; `$A` is the watermark of `live.a`,
/// and `$NOW` the least of both.
type Case = (ViewMode, &'static str);

const OPEN: [Case; 12] = [
    (Appended, "SELECT id, at, a.k, name, d * 2 AS twice FROM live.a LEFT JOIN shop.names n ON a.k = n.k WHERE x > 0"),
    (Merged, "SELECT window_end, name, sum(twice) FROM TUMBLE(live.v0, at, '4 s') GROUP BY ALL"),
    (
        Merged,
        "SELECT count(*), count(x) FILTER (WHERE k = 9) AS none, sum(d), avg(d), avg(x), min(s), max(at) FROM live.a",
    ),
    (
        Merged,
        "SELECT k, count(DISTINCT x) FILTER (WHERE d > 0), sum(DISTINCT d), bool_or(x > 5), arg_max(s, id) FROM live.a GROUP BY k HAVING count(*) > 1",
    ),
    (Merged, "SELECT DISTINCT s, x % 2 AS odd FROM (FROM live.a UNION ALL FROM live.b)"),
    (
        Merged,
        "SELECT window_start, k, count(*), sum(x), (SELECT count(*) FROM live.b) AS n FROM HOP(live.a, at, '2 s', '5 s') GROUP BY 1, 2",
    ),
    (
        Merged,
        "SELECT k, window_start, window_end, count(DISTINCT s), sum(d) FROM SESSION(live.a, at, '2 s', k) GROUP BY ALL",
    ),
    (
        Merged,
        "SELECT k, a.n, b.n AS m FROM (SELECT k, count(*) n FROM live.a GROUP BY k) a FULL JOIN (SELECT k, max(x) n FROM live.b GROUP BY k) b USING (k)",
    ),
    (Merged, "SELECT k, id FROM live.a QUALIFY rank() OVER (PARTITION BY k ORDER BY x DESC) <= 2"),
    (Merged, "SELECT id, s FROM live.a ORDER BY d, id LIMIT 3 OFFSET 1"),
    (Merged, "SELECT window_end, count(*) FROM TUMBLE(live.a, _at, '1 s') GROUP BY ALL"),
    (Recomputed, "SELECT a.id, v.k FROM live.a JOIN live.v3 v ON a.x = v.k"),
];

const CLOSING: [Case; 7] = [
    (
        Closing,
        "SELECT window_start, window_end, k, count(*) AS n, avg(d) FROM TUMBLE(live.a, at, '4 s') {WHERE (window_end <= mark) IS NOT TRUE AND window_end <= $A} GROUP BY ALL",
    ),
    (
        Closing,
        "SELECT window_end, sum(n) FROM TUMBLE(live.v0, window_start, '8 s') {WHERE window_end <= $A} GROUP BY ALL",
    ),
    (
        Closing,
        "SELECT window_start, count(DISTINCT k) FROM HOP((SELECT k, at, mark FROM live.a WHERE x > -5 UNION ALL SELECT k, at, mark FROM live.b), at, '2 s', '5 s') {WHERE (window_end <= mark) IS NOT TRUE AND window_end <= $NOW} GROUP BY ALL",
    ),
    (
        Closing,
        "SELECT k, window_start, window_end, count(*) FROM SESSION((SELECT * FROM live.a {WHERE (at < mark) IS NOT TRUE}), at, '2 s', k) {WHERE window_end <= $A} GROUP BY ALL",
    ),
    (
        Closing,
        "SELECT window_end, median(x) FROM TUMBLE(live.a, at, '4 s') {WHERE (window_end <= mark) IS NOT TRUE AND window_end <= $A} GROUP BY ALL",
    ),
    (
        Closing,
        "SELECT a.id, b.id AS other FROM TUMBLE(live.a, at, '4 s') a JOIN TUMBLE(live.b, at, '4 s') b ON a.window_end = b.window_end AND a.k = b.k {WHERE (a.window_end <= a.mark OR b.window_end <= b.mark) IS NOT TRUE AND a.window_end <= $NOW}",
    ),
    (
        Closing,
        "SELECT window_end, count(*) FROM TUMBLE(live.b, _at, '1 s') {WHERE window_end <= (SELECT max(_at) FROM live.b)} GROUP BY ALL",
    ),
];

/// A seeded generator: SplitMix64.
pub(super) struct Dice(pub u64);

impl Dice {
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        ((mixed ^ (mixed >> 27)) >> 8) as usize % end
    }

    /// A number from -10 to 10, or now and then NULL.
    pub(super) fn value(&mut self) -> Option<i64> {
        (self.below(6) > 0).then(|| self.below(21) as i64 - 10)
    }

    /// Two or more neighbours among `count`.
    pub(super) fn neighbours(&mut self, count: usize) -> Option<std::ops::Range<usize>> {
        let start = self.below(count.checked_sub(1).filter(|starts| *starts > 0)?);
        Some(start..start + 2 + self.below(count - start - 1))
    }
}

/// Appends rows whose times begin before 1970, and of which some are far behind.
async fn append(mesh: &Mesh, source: &str, round: usize, dice: &mut Dice) {
    let end = mesh.live(source).log.end;
    let mark = end.watermark_us.map(|us| us as f64 / 1e6);
    let row = |id: u64| {
        let behind = if dice.below(5) == 0 { 24 } else { 8 };
        let at = (round * 8) as f64 / 2.0 - 10.0 - dice.below(behind) as f64 / 2.0;
        let (k, d) = (dice.value().map(|k| k.rem_euclid(3)), dice.value().map(|d| d as f64 / 4.0));
        let s = dice.value().map(|s| format!("a text that is not inline {}", s % 3));
        json!({ "k": k, "x": dice.value(), "d": d, "s": s, "id": id, "at": at, "mark": mark }).to_string()
    };
    let count = 1 + (end.rows * 7 + round as u64 * 5 + 9) % 14;
    mesh.append(source, (end.rows..end.rows + count).map(row).collect()).await;
}

async fn check(mesh: &Arc<Mesh>, cases: &[Case], seed: u64, rounds: usize) {
    for source in ["a", "b"] {
        rows(mesh, &format!("CREATE SOURCE live.{source} {SOURCE}")).await;
    }
    rows(mesh, "CREATE TABLE shop.names AS FROM (VALUES (0, 'zero'), (1, 'one'), (1, 'eins')) t (k, name)").await;
    for (at, (mode, query)) in cases.iter().enumerate() {
        let query: String = query.split(['{', '}']).step_by(2).collect();
        let emit = if *mode == Closing { "EMIT ON WINDOW CLOSE" } else { "" };
        rows(mesh, &format!("CREATE MATERIALIZED VIEW live.v{at} AS {query} {emit}")).await;
        let definition = &mesh.live(&format!("live/v{at}")).definition;
        assert_eq!(definition.mode, Some(*mode), "{query}: {:?}", definition.why_recomputed);
    }
    let mut dice = Dice(seed);
    for round in 1..=rounds {
        for source in ["live/a", "live/b"] {
            append(mesh, source, round, &mut dice).await;
        }
        for log in ["live/a", "live/b", "live/v0"] {
            if let Some(segments) = dice.neighbours(mesh.live(log).log.segments.len()).filter(|_| dice.below(2) == 0) {
                mesh.join_segments(log, segments).await;
            }
        }
        for (at, (mode, query)) in cases.iter().enumerate() {
            let view = format!("live/v{at}");
            // Only a step counts late rows.
            if dice.below(3) > 0 && round < rounds || at == 0 && *mode == Closing {
                mesh.step(&view).await;
            }
            if let Some(runs) = dice.neighbours(mesh.live(&view).runs.len()).filter(|_| dice.below(2) == 0) {
                mesh.merge_runs(&view, runs).await;
            }
            if round % 4 == 0 || round == rounds {
                let [a, b] = ["live/a", "live/b"].map(|source| mesh.live(source).log.end.watermark_us.unwrap());
                let time = |us: i64| format!("to_timestamp_micros({us})");
                let direct = query.replace(['{', '}'], "").replace("$A", &time(a)).replace("$NOW", &time(a.min(b)));
                let wanted = rows(mesh, &direct).await;
                assert!(round < rounds || !wanted.is_empty(), "seed {seed}: no rows: {direct}");
                assert_eq!(rows(mesh, &format!("FROM '{view}'")).await, wanted, "seed {seed}, round {round}: {direct}");
            }
        }
    }
}

async fn check_late_rows(mesh: &Arc<Mesh>) {
    for (view, late) in [
        ("live/v0", "SELECT id FROM TUMBLE(live.a, at, '4 s') WHERE window_end <= mark"),
        ("live/v3", "SELECT id FROM live.a WHERE at < mark"),
    ] {
        mesh.step(view).await;
        let wanted = rows(mesh, late).await;
        assert_eq!(rows(mesh, &format!("SELECT id FROM late('{view}')")).await, wanted);
        assert_eq!(mesh.live(view).late_rows, wanted.len() as u64);
    }
}

#[tokio::test]
async fn a_view_equals_its_query_at_every_read() {
    check(&Mesh::new(1), &OPEN, 1, 5).await;
}

#[tokio::test]
async fn a_closing_view_has_each_closed_window_with_the_rows_that_were_on_time() {
    let mesh = Mesh::new(1);
    check(&mesh, &CLOSING, 1, 6).await;
    check_late_rows(&mesh).await;
    assert!(mesh.live("live/v0").late_rows > 0);
}

/// With small targets, steps are jobs and reads are shuffled.
#[tokio::test]
#[ignore = "slow: a minute in a debug build"]
async fn views_are_right_in_many_partitions() {
    let mesh =
        || Mesh::with(2, |config| EngineConfig { scan_bytes_target: 2_048, shuffle_bytes_target: 2_048, ..config });
    let closing = mesh();
    check(&closing, &CLOSING, 2, 6).await;
    check_late_rows(&closing).await;
    check(&mesh(), &OPEN, 2, 4).await;
}
