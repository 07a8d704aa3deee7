//! `shoal bench breadth`: every function, and the forms of aggregates, windows, joins and files, beside DuckDB.

use std::path::PathBuf;

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use tokio::process::Command;

use crate::bench_mesh::start_mesh;
use crate::options::{PeerOptions, RunOptions};
use crate::versus::HINT;

/// The first is the program, which imports the others.
const MODULES: [(&str, &str); 4] = [
    ("measure_breadth.py", include_str!("breadth/measure_breadth.py")),
    ("breadth_calls.py", include_str!("breadth/breadth_calls.py")),
    ("breadth_engines.py", include_str!("breadth/breadth_engines.py")),
    ("breadth_queries.py", include_str!("breadth/breadth_queries.py")),
];

/// Every function that DuckDB has too, and aggregates, windows, joins and files: the worst ratios and the steepest growth.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench breadth --python venv/bin/python
  shoal bench breadth --python venv/bin/python --queries 'joins|string_agg' --json")]
pub(super) struct BreadthArgs {
    /// Rows of the large table. Each query also runs on a tenth of them.
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u64).range(10_000..=200_000_000))]
    rows: u64,

    #[command(flatten)]
    mesh: PeerOptions,

    /// The Python that has the packages duckdb and pyarrow.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Only the queries whose family or name matches this regular expression.
    #[arg(long, value_name = "REGEX", default_value = "")]
    queries: String,

    #[command(flatten)]
    options: RunOptions,
}

impl BreadthArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let mesh = start_mesh(&self.mesh.mesh_options()).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        outcome
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<(), Failure> {
        for (name, text) in MODULES {
            let path = mesh.dir().join(name);
            std::fs::write(&path, text).map_err(|error| Failure::file("write", &path, &error))?;
        }
        let settings = serde_json::json!({
            "gateway": mesh.gateways().first(),
            "folder": self.options.data_dir(mesh.dir(), "breadth"),
            "rows": self.rows,
            "runs": self.options.runs,
            "pattern": self.queries,
            "as_json": self.options.output.json,
        });
        let mut program = Command::new(&self.python);
        let ended =
            program.arg(mesh.dir().join(MODULES[0].0)).arg(settings.to_string()).kill_on_drop(true).status().await;
        let ended = ended
            .map_err(|error| Failure::usage(format!("cannot start '{}': {error}", self.python.display()), HINT))?;
        if ended.success() { Ok(()) } else { Err(Failure::request("the benchmark failed with the error above", HINT)) }
    }
}
