//! TPC-H through PySpark: on a mesh, on Spark and on Sail, beside the mesh's own SQL.

mod rdds;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::{Args, ValueEnum};
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_cli::stdout;
use shoal_engine::tpch_query;
use shoal_host::{cores, memory_bytes};

use crate::generate::parse_scale;
use crate::options::{OutputOptions, PeerOptions};
use crate::statistics::median;
use crate::tpch::generate;
use crate::tpch_data;
use crate::versus::{PythonEngine, put_tables, query_on_mesh};

const PROGRAM: &str = include_str!("spark/pyspark_queries.py");

const HINT: &str = "name a Python that has them: python3 -m venv v && v/bin/pip install 'pyspark[connect]==4.2.0' \
                    pysail, then --python v/bin/python; Spark needs Java 17";

/// The queries of TPC-H through PySpark: seconds on the mesh, by its own SQL, and by Spark and Sail.
///
/// A word count and PageRank by RDDs follow, beside Spark in local mode, unless --queries is given.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench spark --python venv/bin/python
  shoal bench spark --python venv/bin/python --sf 10 --versus sail --queries 1,6,18 --json")]
pub(super) struct SparkArgs {
    /// The scale factor.
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    sf: f64,

    #[command(flatten)]
    mesh: PeerOptions,

    /// What to compare with; the option alone stands for nothing.
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0.., default_value = "spark,sail")]
    versus: Vec<Baseline>,

    /// The Python that has the packages pyspark[connect] and pysail.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Which queries; by default all.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(1..=22))]
    queries: Vec<u8>,

    /// Only the word count and PageRank. At scale 1 they read ten million words and a million links.
    #[arg(long, conflicts_with_all = ["queries", "data"])]
    rdds: bool,

    /// Counted runs of each query, after one that is not counted; the median is shown.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// Where the generated files are kept for the next time; by default they go with the run.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Baseline {
    /// Apache Spark in local mode.
    Spark,
    /// Sail in one process.
    Sail,
}

#[derive(Debug, Serialize)]
struct Report {
    sf: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    queries: Vec<u8>,
    /// The mesh through PySpark, the baselines, and last the mesh's own SQL.
    engines: Vec<Times>,
    rdds: Vec<rdds::RddTimes>,
}

#[derive(Debug, Default, Serialize)]
struct Times {
    engine: &'static str,
    /// From the start of Python, with no server running, to the count of a small table.
    first_answer_seconds: Option<f64>,
    /// The first run of each query.
    first_seconds: Vec<f64>,
    /// The median of the later runs of each query.
    seconds: Vec<f64>,
    /// The queries whose row count or column sums are not those of the mesh's own SQL.
    unequal: Vec<u8>,
}

impl SparkArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        if self.rdds {
            return self.output.print(&rdds::measure(&self).await?, |times| rdds::print(times));
        }
        let options = self.mesh.mesh_options();
        let mesh = LocalMesh::start(&options, &["spark"], memory_bytes()).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        let mut report = outcome?;
        if self.queries.is_empty() {
            report.rdds = rdds::measure(&self).await?;
        }
        self.output.print(&report, Report::print)
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let dir = self.data.clone().unwrap_or_else(|| mesh.dir().join("data")).join(format!("tpch-sf{}", self.sf));
        let mut files = Vec::new();
        for table in tpch_data::TABLES {
            files.push(generate(table, self.sf, &dir).await?);
        }
        let client = mesh.client(0)?;
        put_tables(&client, &files).await?;
        let (mut engines, mut times) = self.start_engines(mesh, &dir).await?;
        times.push(Times { engine: "sql", ..Times::default() });
        let queries: Vec<u8> = (1..=22).filter(|n| self.queries.is_empty() || self.queries.contains(n)).collect();
        for (&number, sql) in queries.iter().filter_map(|number| Some((number, tpch_query(usize::from(*number))?))) {
            let mut runs = vec![Vec::new(); times.len()];
            for _ in 0..=self.runs {
                let mut summaries = Vec::new();
                for engine in &mut engines {
                    summaries.push(engine.ask(sql).await?);
                }
                let started = Instant::now();
                let (batches, ..) = query_on_mesh(&client, sql).await?;
                runs[engines.len()].push(started.elapsed().as_secs_f64());
                for ((summary, runs), times) in summaries.iter().zip(&mut runs).zip(&mut times) {
                    runs.push(summary.seconds);
                    if !summary.matches(&batches) && !times.unequal.contains(&number) {
                        times.unequal.push(number);
                    }
                }
            }
            for (times, mut runs) in times.iter_mut().zip(runs) {
                times.first_seconds.push(runs.remove(0));
                times.seconds.push(median(runs));
            }
            eprintln!("Q{number} is done");
        }
        Ok(Report {
            sf: self.sf,
            peers: self.mesh.peers,
            cores: cores(),
            runs: self.runs,
            queries,
            engines: times,
            rdds: Vec::new(),
        })
    }

    /// Starts the engines one by one. Shoal's start is that of `shoal spark`; its queries then go to the mesh.
    async fn start_engines(&self, mesh: &LocalMesh, dir: &Path) -> Result<(Vec<PythonEngine>, Vec<Times>), Failure> {
        let binary = std::env::current_exe().map_err(|error| Failure::request(error.to_string(), ""))?;
        let files = format!("{}/{{}}.parquet", dir.display());
        let (_, ours) = self.start("shoal", &[&files, &binary.to_string_lossy()]).await?;
        let remote = mesh.urls("spark").pop().ok_or_else(|| Failure::mesh("no peer serves Spark Connect", ""))?;
        let (on_mesh, _) = self.start("shoal", &["{}/", &remote]).await?;
        let mut started = vec![(on_mesh, ours)];
        for baseline in &self.versus {
            let name = match baseline {
                Baseline::Spark => "spark",
                Baseline::Sail => "sail",
            };
            started.push(self.start(name, &[&files]).await?);
        }
        Ok(started.into_iter().unzip())
    }

    async fn start(&self, name: &'static str, args: &[&str]) -> Result<(PythonEngine, Times), Failure> {
        let started = Instant::now();
        let mut engine = PythonEngine::with_program(PROGRAM, name, &self.python, args)?;
        let failed = |_| Failure::request(format!("PySpark on {name} has ended: what it said is above"), HINT);
        engine.ask("SELECT count(*) FROM nation").await.map_err(failed)?;
        let first_answer_seconds = Some(started.elapsed().as_secs_f64());
        Ok((engine, Times { engine: name, first_answer_seconds, ..Times::default() }))
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        let Self { sf, peers, cores, runs, queries, engines, rdds } = self;
        eprintln!("TPC-H SF {sf} through PySpark, {peers} peers, {cores} cores, median of {runs} runs after a first");
        eprintln!("all files are in the page cache; in later runs the mesh has its columns decoded");
        let row = |title: &str, cell: &dyn Fn(&Times) -> String| -> Vec<String> {
            std::iter::once(title.to_owned()).chain(engines.iter().map(cell)).collect()
        };
        let sum = |seconds: &[f64]| seconds.iter().sum::<f64>();
        let query = |(at, number): (usize, &u8)| row(&format!("Q{number}"), &|it| format!("{:.3}", it.seconds[at]));
        let mut rows: Vec<_> = queries.iter().enumerate().map(query).collect();
        rows.extend([
            row("all", &|it| format!("{:.3}", sum(&it.seconds))),
            row("ratio", &|it| format!("{:.2}", sum(&it.seconds) / sum(&engines[0].seconds))),
            row("first runs", &|it| format!("{:.3}", sum(&it.first_seconds))),
            row("first answer", &|it| it.first_answer_seconds.map_or(String::new(), |seconds| format!("{seconds:.2}"))),
            row("equal", &|it| if it.unequal.is_empty() { "yes".into() } else { format!("NOT {:?}", it.unequal) }),
        ]);
        let header = row("QUERY", &|it| format!("{}_S", it.engine.to_uppercase()));
        stdout::table(&header.iter().map(String::as_str).collect::<Vec<_>>(), &rows)?;
        if rdds.is_empty() { Ok(()) } else { stdout::line("").and_then(|()| rdds::print(rdds)) }
    }
}
