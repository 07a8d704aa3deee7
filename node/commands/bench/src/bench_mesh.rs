//! The local mesh that a benchmark measures, and its directory.

use std::time::Duration;

use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_host::{memory_bytes, slots};

/// Starts a local mesh. Peers with a memory limit get no more slots than fit into it.
pub async fn start_mesh(options: &MeshOptions) -> Result<LocalMesh, Failure> {
    start_mesh_with_faces(options, &[]).await
}

/// Like [`start_mesh`], with peers that serve these protocols too.
pub(crate) async fn start_mesh_with_faces(options: &MeshOptions, faces: &[&'static str]) -> Result<LocalMesh, Failure> {
    let fitting = options.memory_bytes.map(|bytes| slots(options.default_slots() as usize, bytes));
    let options = MeshOptions { slots: options.slots.or(fitting), ..options.clone() };
    LocalMesh::start(&options, faces, memory_bytes()).await
}

/// Repeats a request while the mesh recovers from a death, for a minute at most.
pub async fn repeat_while_in_trouble<T>(request: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let began = std::time::Instant::now();
    loop {
        match request().await {
            Err(failure) if failure.is_mesh_error() && began.elapsed() < Duration::from_secs(60) => {}
            answer => return answer,
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// A directory that goes with the run.
pub(crate) fn temporary_dir() -> Result<tempfile::TempDir, Failure> {
    let dir = tempfile::Builder::new().prefix("shoal-bench-").tempdir();
    dir.map_err(|error| {
        Failure::request(format!("cannot make a temporary directory: {error}"), "name a place in TMPDIR")
    })
}
