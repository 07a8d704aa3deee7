//! Times a small query on a table of many commits, beside the same on a table of few.

use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_engine::fingerprint;

use super::{Row, Sample, time_statement};

const FEW_COMMITS: u32 = 10;
const COMMIT_ROWS: u32 = 100;

/// Queries of each table. Each looks up another row, so none finds its plan in the cache.
const QUERIES: u32 = 31;

pub(super) async fn measure(mesh: &LocalMesh, commits: u32) -> Result<Row, Failure> {
    let client = mesh.client(0)?;
    for (table, commits) in [("bench.many", commits), ("bench.few", FEW_COMMITS)] {
        for commit in 0..commits {
            let (start, end) = (commit * COMMIT_ROWS, (commit + 1) * COMMIT_ROWS);
            let verb = if commit == 0 { format!("CREATE TABLE {table} AS") } else { format!("INSERT INTO {table}") };
            let sql = format!("{verb} SELECT value AS id, value * 7 AS amount FROM range({start}, {end})");
            time_statement(&client, &sql).await?;
        }
    }
    let mut samples = Vec::new();
    for query in 0..QUERIES {
        let id = query * FEW_COMMITS * COMMIT_ROWS / QUERIES;
        let lookup = |table: &str| format!("SELECT amount FROM {table} WHERE id = {id}");
        let (mesh_seconds, of_many) = time_statement(&client, &lookup("bench.many")).await?;
        let (versus_seconds, of_few) = time_statement(&client, &lookup("bench.few")).await?;
        samples.push(Sample { mesh_seconds, versus_seconds, equal: fingerprint(&of_many)? == fingerprint(&of_few)? });
    }
    Ok(Row::of_medians(&format!("query, {commits} commits"), &format!("{FEW_COMMITS} commits"), &samples))
}
