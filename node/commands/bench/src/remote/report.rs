//! The figures of `shoal bench remote`.

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_cli::units::bytes;
use shoal_host::cores;

use super::RemoteArgs;
use crate::statistics::{geometric_mean, median};

#[derive(Debug, Serialize)]
pub(super) struct Report {
    sf: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    delay_ms: u64,
    queries: Vec<Row>,
    all: Row,
    first_geometric_mean: f64,
    second_geometric_mean: f64,
}

/// The figures of one query, or their sums.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    #[serde(skip_serializing_if = "Option::is_none")]
    query: Option<u8>,
    pub(super) first: Cost,
    pub(super) duckdb: Cost,
    /// The first run over DuckDB's.
    first_ratio: f64,
    second: Cost,
    stored_seconds: f64,
    /// The second run over that on tables of the mesh.
    second_ratio: f64,
    /// Whether each answer had DuckDB's row count and column sums.
    equal: bool,
}

/// One run in each way.
pub(super) struct Sample {
    /// The mesh, with nothing cached.
    pub(super) first: Cost,
    /// DuckDB, with nothing cached.
    pub(super) duckdb: Cost,
    /// The mesh, over the same URLs again.
    pub(super) second: Cost,
    /// The second run over objects of the mesh.
    pub(super) stored_seconds: f64,
    pub(super) equal: bool,
}

/// The time of a run, and what the server saw of it.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Cost {
    pub(super) seconds: f64,
    pub(super) requests: u64,
    pub(super) bytes: u64,
}

impl Report {
    pub(super) fn new(args: &RemoteArgs, queries: Vec<Row>) -> Self {
        let sum = |cost: fn(&Row) -> Cost| queries.iter().map(cost).fold(Cost::default(), Cost::plus);
        let all = Sample {
            first: sum(|row| row.first),
            duckdb: sum(|row| row.duckdb),
            second: sum(|row| row.second),
            stored_seconds: queries.iter().map(|row| row.stored_seconds).sum(),
            equal: queries.iter().all(|row| row.equal),
        };
        let (sf, peers, runs, delay_ms) = (args.tpch.sf, args.mesh.peers, args.options.runs, args.delay_ms);
        let first_geometric_mean = geometric_mean(queries.iter().map(|row| row.first_ratio));
        let second_geometric_mean = geometric_mean(queries.iter().map(|row| row.second_ratio));
        let all = Row::new(None, all);
        Self { sf, peers, cores: cores(), runs, delay_ms, queries, all, first_geometric_mean, second_geometric_mean }
    }

    pub(super) fn print(&self) -> Result<(), Failure> {
        let Self { sf, peers, cores, runs, delay_ms, all, .. } = self;
        eprintln!(
            "TPC-H SF {sf} from S3, {delay_ms} ms a request, {peers} peers, {cores} cores, median of {runs} runs"
        );
        for (what, cost) in [
            ("FIRST: the mesh, nothing cached", all.first),
            ("DUCKDB: nothing cached", all.duckdb),
            ("SECOND: the mesh again, with cached bytes and decoded columns", all.second),
        ] {
            eprintln!("{what}: {} requests, {}", cost.requests, bytes(cost.bytes));
        }
        eprintln!("STORED: a second run over objects of the mesh, with decoded columns");
        let (first, second) = (self.first_geometric_mean, self.second_geometric_mean);
        eprintln!("'all' has the total seconds; the geometric means of the ratios are {first:.2} and {second:.2}");
        let rows: Vec<_> = self.queries.iter().chain([all]).map(Row::cells).collect();
        stdout::table(&["QUERY", "FIRST_S", "DUCKDB_S", "RATIO", "SECOND_S", "STORED_S", "RATIO", "EQUAL"], &rows)
    }
}

impl Row {
    pub(super) fn of_medians(query: u8, samples: &[Sample]) -> Self {
        let middle = |cost: fn(&Sample) -> Cost| Cost::median(samples.iter().map(cost).collect());
        let medians = Sample {
            first: middle(|sample| sample.first),
            duckdb: middle(|sample| sample.duckdb),
            second: middle(|sample| sample.second),
            stored_seconds: median(samples.iter().map(|sample| sample.stored_seconds).collect()),
            equal: samples.iter().all(|sample| sample.equal),
        };
        Self::new(Some(query), medians)
    }

    fn new(query: Option<u8>, Sample { first, duckdb, second, stored_seconds, equal }: Sample) -> Self {
        let (first_ratio, second_ratio) = (first.seconds / duckdb.seconds, second.seconds / stored_seconds);
        Self { query, first, duckdb, first_ratio, second, stored_seconds, second_ratio, equal }
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.query.map_or_else(|| "all".to_owned(), |number| format!("Q{number}")),
            format!("{:.3}", self.first.seconds),
            format!("{:.3}", self.duckdb.seconds),
            format!("{:.2}", self.first_ratio),
            format!("{:.3}", self.second.seconds),
            format!("{:.3}", self.stored_seconds),
            format!("{:.2}", self.second_ratio),
            if self.equal { "yes" } else { "NO" }.to_owned(),
        ]
    }
}

impl Cost {
    fn plus(self, other: Self) -> Self {
        let (requests, bytes) = (self.requests + other.requests, self.bytes + other.bytes);
        Self { seconds: self.seconds + other.seconds, requests, bytes }
    }

    /// The run that took the median time.
    fn median(mut costs: Vec<Self>) -> Self {
        costs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
        costs.get(costs.len() / 2).copied().unwrap_or_default()
    }
}
