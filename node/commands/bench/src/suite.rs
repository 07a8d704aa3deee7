//! `shoal bench groupby` and `shoal bench weblog`: everyday queries, first and later runs apart.

mod files;
mod mesh_client;
mod queries;
mod report;
mod tables;

use std::path::PathBuf;

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::MeshOptions;
use shoal_host::cores;

pub(crate) use self::files::DataOptions;
use self::mesh_client::MeshClient;
pub(crate) use self::queries::{GROUPBY, NamedQuery, WEBLOG, choose_queries};
use self::report::{Comparison, Report, Row};
use crate::bench_mesh::{start_mesh, temporary_dir};
use crate::options::{PeerOptions, RunOptions};
use crate::statistics::median;
use crate::versus::{BaselineEngine, Versus, put_tables};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench groupby --python venv/bin/python
  shoal bench groupby --python venv/bin/python --versus duckdb,polars --from-python
  shoal bench groupby --versus datafusion --queries group-by,csv --json
  shoal bench weblog --python venv/bin/python --peers 3 --rows 10000000 --data /tmp/tables")]
pub(crate) struct SuiteArgs {
    #[command(flatten)]
    tables: DataOptions,

    #[command(flatten)]
    mesh: PeerOptions,

    /// What to compare with: one engine or several.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "duckdb")]
    versus: Vec<Versus>,

    /// The Python that has the packages duckdb and pyarrow, or polars.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Ask the mesh from that Python too, which then needs the package shoal.
    #[arg(long)]
    from_python: bool,

    /// Which queries, by name or by kind; by default all.
    #[arg(long, value_delimiter = ',')]
    queries: Vec<String>,

    /// Do not restart the peers before each query. A first run then finds the columns that earlier queries decoded.
    #[arg(long)]
    keep_peers: bool,

    #[command(flatten)]
    options: RunOptions,
}

impl SuiteArgs {
    /// Measures the queries of one file, [`GROUPBY`] or [`WEBLOG`].
    pub(crate) async fn run(self, suite: &'static str) -> Result<(), Failure> {
        let queries = choose_queries(&[suite], &self.queries)?;
        let temporary = temporary_dir()?;
        // Fail before the tables are generated, if another engine is missing.
        for versus in &self.versus {
            BaselineEngine::start(*versus, &self.python, &[]).await?.summarize("SELECT 1").await?;
        }
        let files = self.tables.files(&queries, &self.options, temporary.path()).await?;
        let mut others = Vec::new();
        for versus in &self.versus {
            others.push(BaselineEngine::start(*versus, &self.python, &files).await?);
        }

        let mesh_options = MeshOptions { dir: Some(temporary.path().join("mesh")), ..self.mesh.mesh_options() };
        let mut mesh = start_mesh(&mesh_options).await?;
        put_tables(&mesh.client(0)?, &files).await?;
        let mut rows: Vec<Vec<Row>> = others.iter().map(|_| Vec::new()).collect();
        for query in queries {
            if !self.keep_peers {
                mesh.stop().await;
                mesh = start_mesh(&mesh_options).await?;
            }
            let mut client = MeshClient::connect(&mesh, self.from_python.then_some(&self.python))?;
            for (rows, row) in rows.iter_mut().zip(self.measure(query, &mut client, &mut others).await?) {
                rows.push(row);
            }
        }
        mesh.stop().await;

        let report = Report {
            rows: self.tables.rows,
            seed: self.tables.seed,
            peers: self.mesh.peers,
            cores: cores(),
            runs: self.options.runs,
            keep_peers: self.keep_peers,
            from_python: self.from_python,
            comparisons: self.versus.iter().zip(rows).map(|(versus, rows)| Comparison::new(*versus, rows)).collect(),
        };
        self.options.output.print(&report, Report::print)
    }

    /// Runs a query on all in turn, and returns a row for each other engine. Their first runs are not counted.
    async fn measure(
        &self,
        query: NamedQuery,
        client: &mut MeshClient,
        others: &mut [BaselineEngine],
    ) -> Result<Vec<Row>, Failure> {
        let first = client.summarize(query).await?;
        let mut agreed = Vec::new();
        for other in others.iter_mut() {
            agreed.push(other.summarize(query.sql).await?.agrees_with(&first));
        }
        let (mut ours, mut theirs, mut same_bits) = (Vec::new(), vec![Vec::new(); others.len()], true);
        for _ in 0..self.options.runs {
            let later = client.summarize(query).await?;
            ours.push(later.seconds);
            same_bits &= later.fingerprint == first.fingerprint;
            for (other, times) in others.iter_mut().zip(&mut theirs) {
                times.push(other.summarize(query.sql).await?.seconds);
            }
        }
        let later_seconds = median(ours);
        eprintln!("{}: first {:.3} s, later {later_seconds:.3} s", query.name, first.seconds);
        let row = |(times, agreed)| Row::new(query, first.seconds, later_seconds, median(times), agreed && same_bits);
        Ok(theirs.into_iter().zip(agreed).map(row).collect())
    }
}
