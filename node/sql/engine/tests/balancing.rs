//! Tasks and broadcasts follow the real sizes of their inputs, and answers stay the same.

use std::fmt::Write;
use std::sync::Arc;

use shoal_types::{Fingerprint, Query, StageInput};

use super::mesh::{Answer, CUTS, Mesh};
use shoal_engine::{CutLimits, EngineConfig};

/// The tables, without the statistics that would have one of them broadcast.
const OPAQUE: &str = "WITH f AS (SELECT unnest([k]) AS k, id, x FROM facts), \
                      d AS (SELECT unnest([k]) AS k, name FROM dims), \
                      t AS (SELECT unnest([k]) AS k FROM tiny)";

/// A mesh with one partition for each `target` bytes. Seven in ten facts have one key.
fn mesh(peers: usize, target: u64) -> Arc<Mesh> {
    mesh_with(peers, target, 64 << 20)
}

fn mesh_with(peers: usize, target: u64, exchange_memory_bytes: u64) -> Arc<Mesh> {
    let mesh = Mesh::with(peers, |config| EngineConfig {
        scan_bytes_target: target,
        shuffle_bytes_target: target,
        exchange_memory_bytes,
        ..config
    });
    let (mut facts, mut dims) = (String::from("id,k,x\n"), String::from("k,name\n"));
    for id in 0..8000 {
        let key = match id % 10 {
            0 if id % 100 == 0 => String::new(),
            0..3 => (id * 7 % 4000).to_string(),
            _ => "7".into(),
        };
        writeln!(facts, "{id},{key},{}", f64::from(id % 977) / 7.0).unwrap();
    }
    (0..3000).for_each(|key| writeln!(dims, "{key},the name of {key}").unwrap());
    mesh.put_cut("t/facts.csv", facts, CutLimits { target_bytes: 8 << 10, ..CUTS });
    mesh.put("t/dims.csv", dims);
    mesh.put("t/tiny.csv", (0..100).fold(String::from("k\n"), |text, key| format!("{text}{key}\n")));
    mesh
}

/// Returns the rows of each task of the last stage.
fn task_rows(answer: &Answer) -> Vec<u64> {
    let tasks = answer.plan.stages.last().unwrap().partitions as usize;
    answer.reports[answer.reports.len() - tasks..].iter().map(|report| report.rows[0]).collect()
}

fn is_shuffled(answer: &Answer) -> bool {
    answer
        .plan
        .stages
        .iter()
        .any(|stage| matches!(stage.inputs[..], [StageInput::Partitioned(_), StageInput::Partitioned(_)]))
}

#[tokio::test]
async fn a_hot_key_is_split_where_no_operator_needs_all_its_rows() {
    let (plain, mesh) = (mesh(1, 1 << 30), mesh(3, 32 << 10));
    for (is_split, query) in [
        (true, "SELECT id, name FROM f JOIN d USING (k)"),
        (true, "SELECT id, name FROM d JOIN f USING (k)"),
        (true, "SELECT id, name FROM f LEFT JOIN d ON f.k = d.k AND id % 2 = 0"),
        (true, "SELECT id, name FROM d RIGHT JOIN f ON f.k = d.k AND id % 2 = 0"),
        (true, "SELECT id FROM f LEFT ANTI JOIN d ON f.k = d.k AND id % 9 = length(name) % 9"),
        (false, "SELECT id, name FROM d LEFT JOIN f ON f.k = d.k AND id > 1000"),
        (false, "SELECT id, name FROM f FULL JOIN d ON f.k = d.k"),
        (false, "SELECT id, count(name) OVER (PARTITION BY f.k) FROM f JOIN d ON f.k = d.k"),
    ] {
        let sql = format!("{OPAQUE} {query}");
        let answer = mesh.sql(&sql).await.unwrap();
        assert_eq!(answer.fingerprint, plain.sql(&sql).await.unwrap().fingerprint, "{query}");
        let rows = task_rows(&answer);
        assert!(is_shuffled(&answer), "{query}");
        assert_eq!(rows.iter().all(|task| task * 2 < answer.rows() as u64), is_split, "{query}: {rows:?}");
    }
    let sql = format!("{OPAQUE} SELECT f.k, count(*), max(name) FROM f JOIN d ON f.k = d.k GROUP BY f.k");
    assert_eq!(mesh.sql(&sql).await.unwrap().fingerprint, plain.sql(&sql).await.unwrap().fingerprint);
}

#[tokio::test]
async fn a_balanced_stage_gives_the_same_bits_on_any_number_of_peers_and_spilled() {
    let sql = format!("{OPAQUE} SELECT length(name), sum(x), avg(x * x) FROM f JOIN d USING (k) GROUP BY 1");
    let one = mesh(1, 12 << 10).sql(&sql).await.unwrap();
    let sizes = |answer: &Answer| answer.reports.iter().map(|report| report.fingerprint).collect::<Vec<_>>();
    assert_ne!(sizes(&one)[0], Fingerprint::default());
    for exchange_memory_bytes in [1 << 30, 0] {
        let many = mesh_with(12, 12 << 10, exchange_memory_bytes).sql(&sql).await.unwrap();
        assert!(one.frames == many.frames);
        assert_eq!(sizes(&one), sizes(&many));
    }
}

#[tokio::test]
async fn small_buckets_of_a_wide_shuffle_share_a_task() {
    let sql = "SELECT k, count(*) FROM facts WHERE id BETWEEN 11 AND 14 GROUP BY k";
    let answer = mesh_with(2, 1 << 10, 0).sql(sql).await.unwrap();
    let rows = task_rows(&answer);
    assert!(rows.len() > 128 && rows[0] == 3 && answer.rows() == 3, "{rows:?}");
}

#[tokio::test]
async fn a_side_that_is_counted_and_small_is_broadcast() {
    let (plain, mesh) = (mesh(1, 1 << 30), mesh(2, 10 << 10));
    for (task_memory_bytes, is_broadcast, query) in [
        (1 << 30, true, "SELECT id, t.k FROM t JOIN f USING (k)"),
        (1 << 30, true, "SELECT id, t.k FROM f LEFT JOIN t ON t.k = f.k"),
        (1 << 30, false, "SELECT id, t.k FROM t LEFT JOIN f ON t.k = f.k"),
        (
            16 << 20,
            false,
            "SELECT id FROM (SELECT unnest(range(k * 9999, k * 9999 + 1300)) AS k FROM t) JOIN f USING (k)",
        ),
    ] {
        let sql = format!("{OPAQUE} {query}");
        let answer = mesh.query(Query { task_memory_bytes, ..Query::new(&sql) }).await.unwrap();
        assert_eq!(answer.fingerprint, plain.sql(&sql).await.unwrap().fingerprint, "{query}");
        assert_eq!(is_shuffled(&answer), !is_broadcast, "{query}");
    }
}

#[tokio::test]
async fn a_broadcast_side_that_proves_too_large_is_shuffled_in_this_run_and_the_next() {
    let sql = "SELECT id, name FROM facts JOIN dims USING (k)";
    let mesh = mesh(2, 10 << 10);
    let roomy = mesh.sql(sql).await.unwrap();
    assert!(!is_shuffled(&roomy));
    let tight = Query { task_memory_bytes: 400 << 10, ..Query::new(sql) };
    let (first, again) = (mesh.query(tight.clone()).await.unwrap(), mesh.query(tight).await.unwrap());
    assert!(is_shuffled(&first));
    assert_eq!(first.fingerprint, roomy.fingerprint);
    assert!(first.frames == again.frames);
}

#[tokio::test]
async fn a_peer_decodes_the_plan_of_a_stage_once() {
    let mesh = mesh(2, 16 << 10);
    let sql = "SELECT name, sum(x) FROM 't/facts.csv' JOIN 't/dims.csv' USING (k) GROUP BY name";
    let answer = mesh.sql(sql).await.unwrap();
    let decoded: u64 = mesh.engines.iter().map(|engine| engine.decoded_plans()).sum();
    let most = 2 * answer.plan.stages.len();
    assert!(decoded <= most as u64 && answer.reports.len() > 2 * most, "{decoded} of {}", answer.reports.len());
}
