//! Queries of ours with their right answers, in one partition and in many.

use std::path::{Path, PathBuf};

use super::Script;
use crate::mesh::Mesh;
use shoal_engine::EngineConfig;

/// Makes a test of each script in `tests/sql`.
macro_rules! scripts {
    ($($name:ident)*) => {
        const SCRIPTS: &[&str] = &[$(stringify!($name)),*];
        $(#[tokio::test]
        async fn $name() {
            check_script(stringify!($name)).await;
        })*
    };
}

scripts! {
    columns common_types conversions correlated errors everyday functions grouping joins names nested numbers order patterns random sets
    sizes subqueries times using
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sql")
}

async fn check_script(name: &str) {
    let one = |config| EngineConfig { scan_bytes_target: 1 << 30, shuffle_bytes_target: 1 << 30, ..config };
    // Even tiny tables are shuffled, but not into the most partitions there are, which takes minutes.
    let many = |config| EngineConfig { scan_bytes_target: 1, shuffle_bytes_target: 96, ..config };
    let mut script = Script::new(vec![Mesh::with(1, one), Mesh::with(2, many)], false);
    let report = script.run(&folder().join(name).with_extension("slt")).await;
    let told: Vec<String> = report
        .wrong
        .iter()
        .map(|wrong| format!("{name}.slt:{}: {}\n    {}", wrong.line, wrong.sql, wrong.got))
        .collect();
    assert!(told.is_empty() && report.right > 0, "\n{}", told.join("\n"));
}

#[test]
fn each_script_has_its_test() {
    for file in std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path()) {
        assert!(SCRIPTS.iter().any(|name| file.file_stem().unwrap() == *name), "{}", file.display());
    }
}

#[tokio::test]
async fn a_table_with_capitals_is_found_without_quotes() {
    let mesh = Mesh::new(1);
    mesh.put("b/Sales.csv", "Day,x\n1,7\n");
    mesh.put("b/costs.csv", "Day,x\n1,5\n");
    for sql in ["SELECT Sales.x - Costs.x AS won FROM Sales JOIN Costs USING (day)", "SELECT x - 5 AS won FROM Sales"] {
        let text = mesh.sql(sql).await.unwrap().text();
        assert!(text.contains("| 2   |"), "{sql}\n{text}");
    }
    assert!(mesh.sql("SELECT x FROM sales").await.is_err());
}
