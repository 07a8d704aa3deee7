//! A peer answers Spark SQL over Spark Connect as Apache Spark does.
//!
//! The answers in `tests/spark/cases` are recorded from Spark. The cases in SQL run here, and all of them run from
//! PySpark in `tests/spark/test_cases.py`.

mod cases;
mod client;
mod python_rows;
mod python_text;

use serde_json::Value;

use self::client::SparkSession;
use crate::mesh::{Mesh, Peer};
use crate::processors::mixed_mesh;

/// The files whose cases in SQL need nothing of Python but views and settings.
const TOPICS: &str = "aggregates arrays casts conditionals dates decimals generators groups joins json lambdas literals \
                      maps math names operators patterns regex rows select sets sql strings structs subqueries windows";

#[tokio::test]
async fn a_sample_of_sql_cases_gets_the_answers_of_spark() {
    let compared = compare_every(6).await;
    assert!(compared >= 60, "only {compared} cases ran");
}

#[tokio::test]
#[ignore = "slow: some 600 queries"]
async fn all_sql_cases_get_the_answers_of_spark() {
    let compared = compare_every(1).await;
    assert!(compared >= 500, "only {compared} cases ran");
}

#[tokio::test]
async fn an_old_and_a_new_processor_compute_the_same_bits() {
    let sql = "SELECT bit_xor(xxhash64(exp(x), expm1(x), ln(x), log1p(x), log2(x), log10(x), pow(x, y), hypot(x, y), \
               sin(x), cos(x), tan(x), asin(y), acos(y), atan(x), atan2(x, y), sinh(x), cosh(x), tanh(y), \
               normal)) AS bits \
               FROM (SELECT id / 499D AS x, id / 5001D AS y, randn(7) AS normal FROM range(1, 5001, 1, 1))";
    let mesh = mixed_mesh(&["--spark", "127.0.0.1:0"]);
    for peer in &mesh.peers {
        let answer = SparkSession::connect(&spark_address(peer), 0).await.sql(sql).await;
        assert_eq!(
            python_text::lines(&answer, true),
            ["columns bits: bigint", "(4388549445521960944)"],
            "{}",
            peer.name
        );
    }
}

fn spark_address(peer: &Peer) -> String {
    let announced: Value = serde_json::from_slice(&std::fs::read(peer.dir.join("peer.json")).unwrap()).unwrap();
    announced["faces"]["spark"].as_str().unwrap().trim_start_matches("sc://").to_owned()
}

/// Runs the first query of each topic and every `stride`th after it, and all other statements. Returns their number.
async fn compare_every(stride: usize) -> usize {
    let mesh = Mesh::with(1, &["--spark", "127.0.0.1:0"]);
    let address = &spark_address(&mesh.peers[0]);
    let (mut compared, mut differences) = (0, Vec::new());
    for (number, topic) in TOPICS.split(' ').enumerate() {
        let mut session = SparkSession::connect(address, number).await;
        let mut queries = 0;
        for case in cases::read(topic) {
            if case.is_query() {
                queries += 1;
                if (queries - 1) % stride != 0 {
                    continue;
                }
            }
            let answer = session.sql(&case.sql).await;
            let Some(recorded) = &case.answer else {
                assert!(answer.is_ok(), "{topic}: {}\n{:?}", case.sql, answer.err());
                continue;
            };
            let lines = python_text::lines(&answer, case.sql.contains("ORDER BY"));
            compared += 1;
            if lines != *recorded {
                let (spark, shoal) = (recorded.join("\n"), lines.join("\n"));
                let message = answer.err().map(|error| error.message).unwrap_or_default();
                differences.push(format!("{topic}: {}\n-- Spark:\n{spark}\n-- Shoal:\n{shoal}\n{message}", case.sql));
            }
        }
    }
    assert!(differences.is_empty(), "{} of {compared} differ:\n\n{}", differences.len(), differences.join("\n\n"));
    compared
}
