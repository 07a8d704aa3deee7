//! What nobody waits for any more ends.

use std::time::Duration;

use super::mesh::Mesh;
use shoal_engine::EngineConfig;

/// The joins went on, and took the engine's threads from all later queries.
#[tokio::test]
async fn a_join_or_a_window_that_nobody_waits_for_leaves_its_thread_to_others() {
    let mesh = Mesh::with(1, |config| EngineConfig { threads: 1, scan_bytes_target: 1 << 30, ..config });
    let numbers: String = (0..300_000).map(|number| format!("{number}\n")).collect();
    mesh.put("b/n.csv", format!("x\n{numbers}"));
    mesh.put("b/same.csv", format!("x\n{}", "7\n".repeat(300_000)));
    for pairs in [
        // None of them fits.
        "SELECT count(*) FROM 'b/n.csv' a JOIN 'b/n.csv' b ON a.x + b.x < 0",
        "SELECT max(a.x * b.x) FROM 'b/n.csv' a, 'b/n.csv' b",
        "SELECT max(a.x + b.x) FROM 'b/same.csv' a JOIN 'b/same.csv' b USING (x)",
        "SELECT max(m) FROM (SELECT mode(x) OVER (ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) AS m FROM 'b/n.csv')",
    ] {
        // Long enough for it to be under way; whether it is makes no difference to what follows.
        let ended = tokio::time::timeout(Duration::from_secs(3), mesh.sql(pairs)).await;
        assert!(ended.is_err(), "{pairs}: there are billions of pairs");
        assert_eq!(mesh.sql("SELECT 1 AS x").await.unwrap().rows(), 1);
    }
}
