//! Times a query whose answer the mesh has kept. All other benchmarks run without that.

use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_types::{JobOptions, ProgramReport, Query};

use super::{Latency, TURN_RUNS, put_table, time_query};
use crate::bench_mesh::start_mesh;
use crate::tpch::generate;

const QUERY: &str = "SELECT o_orderpriority, count(*), sum(o_totalprice) FROM orders GROUP BY 1 ORDER BY 1";

/// Starts a mesh that keeps answers, and asks its peers in turn.
pub(super) async fn measure(options: MeshOptions, runs: u32) -> Result<Latency, Failure> {
    let mesh = start_mesh(&MeshOptions { answer_cache_bytes: Some(16 << 20), ..options }).await?;
    let outcome = measure_on(&mesh, runs).await;
    mesh.stop().await;
    outcome
}

async fn measure_on(mesh: &LocalMesh, runs: u32) -> Result<Latency, Failure> {
    let first = put_table(mesh, "orders", &generate("orders", 0.1, mesh.dir()).await?).await?;
    let clients = (0..mesh.children.len()).map(|at| mesh.client(at)).collect::<Result<Vec<_>, _>>()?;
    let mut times = Vec::new();
    for client in clients.iter().cycle().take((TURN_RUNS + runs) as usize) {
        times.push(time_query(client, QUERY.into()).await?);
    }
    let mut rows = first.sql(&Query::new(QUERY), &JobOptions::default()).await?;
    while rows.next().await?.is_some() {}
    let job = rows.job().to_owned();
    if !first.run_report(&job).await?.counters.contains_key(ProgramReport::REUSED) {
        return Err(Failure::mesh("the mesh has not reused the answer", "measure again on a quiet machine"));
    }
    Ok(Latency::of(&mut times[TURN_RUNS as usize..]))
}
