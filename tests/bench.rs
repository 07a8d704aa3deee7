//! `shoal bench`: what it prints. No test claims a speed.

use std::fs;

use serde_json::Value;

use crate::mesh::{SHOAL, alone, isolated, said};

fn number(value: &Value, field: &str) -> f64 {
    value[field].as_f64().unwrap_or_else(|| panic!("{field} is no number in {value}"))
}

fn check_above_zero(value: &Value, fields: &[&str]) {
    for field in fields {
        assert!(number(value, field) > 0.0, "{field} in {value}");
    }
}

fn check_pace(pace: &Value) {
    check_above_zero(pace, &["operations", "per_second", "p50_ms", "p99_ms"]);
    assert!(number(pace, "p50_ms") <= number(pace, "p99_ms"), "{pace}");
}

fn check_ratio(ratio: f64, ours: f64, bound: f64) {
    assert!((ratio - ours / bound).abs() < 1e-9 * ratio, "{ratio} is not {ours} / {bound}");
}

#[test]
fn rust_tasks_are_measured_beside_rayon_with_the_same_counts() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.txt"), "to be or not to be\n").unwrap();
    let args = ["bench", "tasks", "--mb", "1", "--tasks", "20", "--runs", "1", "--json", "--text", "."];
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    assert_eq!((&report["equal"], &report["distinct_words"]), (&true.into(), &4.into()));
    check_above_zero(&report, &["empty_tasks_per_second"]);
    check_ratio(number(&report, "ratio"), number(&report, "mesh_seconds"), number(&report, "rayon_seconds"));
}

#[test]
fn the_store_is_measured_at_each_number_of_objects() {
    let dir = tempfile::tempdir().unwrap();
    let args = "bench store --objects 200,50 --memory 512MiB --seconds 1 --jobs 2 --json --dir";
    let args: Vec<&str> = args.split(' ').chain(dir.path().to_str()).collect();
    let text = said(&args, alone(dir.path(), &args, None));
    let rows: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(rows.iter().map(|row| row["objects"].as_u64().unwrap()).collect::<Vec<_>>(), [50, 200]);
    for row in &rows {
        check_above_zero(row, &["fill_puts_per_second", "resident_bytes", "restart_seconds"]);
        ["small_put", "small_get"].into_iter().for_each(|pace| check_pace(&row[pace]));
    }
}

#[test]
#[ignore = "slow: nine meshes"]
fn the_store_is_told_in_figures_beside_those_of_the_machine() {
    let dir = tempfile::tempdir().unwrap();
    let args = "bench store --bytes 32MiB --seconds 1 --names 200 --peers 1,3 --json --dir";
    let args: Vec<&str> = args.split(' ').chain(dir.path().to_str()).collect();
    let text = said(&args, alone(dir.path(), &args, None));
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let [machine, meshes @ ..] = lines.as_slice() else { panic!("nothing was printed") };

    assert_eq!((&machine["what"], &machine["bytes"]), (&"machine".into(), &(32 << 20).into()));
    let speeds = ["copy", "read", "blake3", "loopback"].map(|what| format!("{what}_mb_per_second"));
    check_above_zero(machine, &speeds.each_ref().map(String::as_str));
    check_pace(&machine["sync"]);

    let shape = |mesh: &Value| {
        let of = |what: &str| mesh[what].as_u64().unwrap();
        (mesh["synced"] == true, mesh["direct"] == true, of("peers"), of("replicas"))
    };
    let shapes: Vec<_> = meshes.iter().map(shape).collect();
    let of = |synced, direct| [(1, 1), (3, 1), (3, 3)].map(|(peers, replicas)| (synced, direct, peers, replicas));
    assert_eq!(shapes, [of(true, false), of(true, true), of(false, false)].concat());
    for mesh in meshes {
        assert_eq!((&mesh["what"], &mesh["names"]), (&"mesh".into(), &200.into()));
        check_above_zero(mesh, &["put_mb_per_second", "get_mb_per_second", "scrub_mb_per_second", "names_per_second"]);
        check_ratio(number(mesh, "put_ratio"), number(mesh, "put_mb_per_second"), number(mesh, "copy_mb_per_second"));
        check_ratio(
            number(mesh, "get_ratio"),
            number(mesh, "get_mb_per_second"),
            number(machine, "read_mb_per_second"),
        );
        for pace in ["small_put", "small_get", "swap", "swap_contended"] {
            check_pace(&mesh[pace]);
        }
        let resident = mesh["resident_bytes"].as_array().unwrap();
        assert_eq!(resident.len() as u64, mesh["peers"].as_u64().unwrap());
        assert!(resident.iter().all(|bytes| bytes.as_u64().unwrap() > 0), "{mesh}");
        // Not told by every system; where it is, no copy is made without being written.
        for written in ["written_bytes_per_byte", "written_bytes_per_small_put"] {
            assert!(mesh[written].is_null() || number(mesh, written) > 0.0, "{mesh}");
        }
        assert!(mesh["repair"].is_null(), "nobody was killed: {mesh}");
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "something was left behind");
}

#[test]
fn a_sort_on_small_peers_says_how_much_memory_they_used() {
    let dir = tempfile::tempdir().unwrap();
    let args: Vec<&str> = "bench sort --mb 5 --memory 512MiB --json".split(' ').collect();
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    check_ratio(number(&report, "ratio"), number(&report, "mesh_seconds"), number(&report, "sort_seconds"));
    assert!((1e6..512e6).contains(&number(&report, "peak_bytes")), "{report}");
}

#[test]
#[ignore = "slow: the meshes of two binaries"]
fn small_queries_are_timed_beside_those_of_another_binary() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["bench", "latency", "--runs", "3", "--json", "--versus", env!("CARGO_BIN_EXE_shoal")];
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    let queries = report["queries"].as_array().unwrap();
    assert_eq!(queries.len(), 3);
    check_above_zero(&report["reused"]["mesh"], &["p50_ms", "p99_ms"]);
    for query in queries {
        let (mesh, versus) = (&query["mesh"], &query["versus"]);
        assert!(number(mesh, "p50_ms") <= number(mesh, "p99_ms"), "{query}");
        check_ratio(number(query, "ratio"), number(mesh, "p50_ms"), number(versus, "p50_ms"));
    }
}

#[test]
#[ignore = "slow: four meshes, two deaths and a guest"]
fn jobs_are_timed_with_deaths_and_beside_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let args: Vec<&str> = "bench jobs --seconds 2 --tasks 20 --json".split(' ').collect();
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    check_above_zero(&report, &["empty_tasks_per_second", "job_seconds", "guest_first_task_seconds"]);
    let relay = &report["relay"];
    check_above_zero(relay, &["fetched_bytes"]);
    check_ratio(number(relay, "ratio"), number(relay, "relayed_seconds"), number(relay, "direct_seconds"));
    for death in ["killed_worker_seconds", "killed_coordinator_seconds"] {
        assert!(number(&report, death) > -number(&report, "job_seconds"), "{report}");
    }
    for small in [&report["small_alone"], &report["small_beside"]] {
        assert!(number(small, "p50_ms") <= number(small, "p99_ms"), "{small}");
    }
}

#[test]
#[ignore = "needs python3 with duckdb"]
fn writing_tables_is_timed_beside_duckdb_and_deltalake() {
    let dir = tempfile::tempdir().unwrap();
    let args: Vec<&str> = "bench tables --sf 0.001 --commits 12 --runs 1 --json".split(' ').collect();
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    let rows = report["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 4);
    for row in rows {
        check_ratio(number(row, "ratio"), number(row, "mesh_seconds"), number(row, "versus_seconds"));
        assert_eq!(row["equal"], true, "{row}");
    }
}

#[test]
fn the_first_run_of_a_query_is_timed_in_a_new_process() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["bench", "tpch", "--sf", "0.001", "--queries", "6", "--runs", "1", "--cold", "--json"];
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    check_above_zero(&report, &["mesh_seconds", "versus_seconds"]);
    check_ratio(number(&report, "geometric_mean"), number(&report, "mesh_seconds"), number(&report, "versus_seconds"));
    assert_eq!(report["queries"][0]["equal"], true, "{report}");
}

#[test]
fn everyday_queries_have_first_and_later_runs_and_the_answers_of_datafusion() {
    for (suite, queries, kinds) in [
        ("groupby --queries top-two,csv,export", 3, 3),
        ("weblog --queries top-urls,lag,hot-key,outer,json --keep-peers", 5, 4),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let line = format!("bench {suite} --rows 1000 --runs 1 --versus datafusion --json");
        let args: Vec<&str> = line.split(' ').collect();
        let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
        let report = &report["comparisons"][0];
        let (count, all) = (|list: &str| report[list].as_array().unwrap().len(), &report["all"]);
        assert_eq!((count("queries"), count("kinds"), &all["equal"]), (queries, kinds, &Value::Bool(true)), "{report}");
        check_ratio(number(all, "first_ratio"), number(all, "first_seconds"), number(all, "versus_seconds"));
        check_ratio(number(all, "later_ratio"), number(all, "later_seconds"), number(all, "versus_seconds"));
    }
}

#[test]
#[ignore = "needs python3 with duckdb"]
fn a_mesh_that_is_asked_from_python_gives_the_answers_of_two_engines() {
    let line = "bench groupby --rows 1000 --runs 1 --queries export --versus duckdb,datafusion --from-python --json";
    let args: Vec<&str> = line.split(' ').collect();
    let package = concat!(env!("CARGO_MANIFEST_DIR"), "/../../python/src");
    let output = isolated(SHOAL).args(&args).env("PYTHONPATH", package).output().unwrap();
    let report: Value = serde_json::from_str(&said(&args, output)).unwrap();
    for (at, versus) in ["duckdb", "datafusion"].into_iter().enumerate() {
        let comparison = &report["comparisons"][at];
        assert!(comparison["versus"] == versus && comparison["all"]["equal"] == true, "{report}");
    }
}

#[test]
#[ignore = "needs two cores"]
fn pinned_peers_give_the_answer_of_one() {
    let dir = tempfile::tempdir().unwrap();
    let args: Vec<&str> = "bench scale --rows 1000 --runs 1 --queries small-side --json".split(' ').collect();
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    let all = &report["all"];
    check_ratio(number(all, "gain"), number(all, "one_peer_seconds"), number(all, "all_peers_seconds"));
    assert!(all["equal"] == true && report["cores"][0] != report["cores"][1], "{report}");
}

#[test]
fn more_peers_than_cores_report_their_processor_time() {
    let dir = tempfile::tempdir().unwrap();
    let args: Vec<&str> =
        "bench scale --peers 3 --rows 100000 --runs 2 --queries lag --link 20MB --json".split(' ').collect();
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    let all = &report["all"];
    check_ratio(number(all, "cpu_ratio"), number(all, "all_peers_cpu_seconds"), number(all, "one_peer_cpu_seconds"));
    assert!(all["equal"] == true && report["cores"].as_array().unwrap().len() == 3, "{report}");
    assert!(report["has_hosts"] == true && all["link_ratio"].is_f64() == (all["exchanged_bytes"] != 0), "{report}");
}

/// The command fails if a view is not kept incrementally, or differs from its query.
#[test]
#[ignore = "slow: twelve views"]
fn twelve_queries_of_nexmark_run_incrementally_and_equal_the_direct_query() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["bench", "nexmark", "--events", "2000", "--pushes", "2", "--json"];
    let report: Value = serde_json::from_str(&said(&args, alone(dir.path(), &args, None))).unwrap();
    let queries = report["queries"].as_array().unwrap();
    assert!(queries.len() >= 12, "{report}");
    queries.iter().for_each(|query| check_above_zero(query, &["events_per_core_second"]));
    check_above_zero(&report["latencies"]["to_sink"], &["p50_ms", "p99_ms"]);
    check_above_zero(&report["latencies"], &["takeover_seconds"]);
}
