//! The report of a suite: by query, by kind, and in all.

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_cli::units::{count, counted};

use super::queries::NamedQuery;
use crate::statistics::geometric_mean;
use crate::versus::{Versus, yes_or_no};

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) rows: u64,
    pub(super) seed: u64,
    pub(super) peers: u16,
    pub(super) cores: usize,
    pub(super) runs: u16,
    pub(super) keep_peers: bool,
    pub(super) from_python: bool,
    pub(super) comparisons: Vec<Comparison>,
}

/// The mesh beside one other engine.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    versus: Versus,
    queries: Vec<Row>,
    kinds: Vec<Total>,
    all: Total,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    query: &'static str,
    kind: &'static str,
    #[serde(flatten)]
    times: Times,
}

/// The sums over several queries, and the geometric means of their ratios.
#[derive(Debug, Serialize)]
struct Total {
    kind: &'static str,
    #[serde(flatten)]
    times: Times,
    first_geometric_mean: f64,
    later_geometric_mean: f64,
}

#[derive(Debug, Serialize)]
struct Times {
    first_seconds: f64,
    later_seconds: f64,
    /// The other engine's later runs. Both ratios are over these.
    versus_seconds: f64,
    first_ratio: f64,
    later_ratio: f64,
    /// Whether the engines agree, and all runs on the mesh gave the same bits.
    equal: bool,
}

impl Report {
    pub(super) fn print(&self) -> Result<(), Failure> {
        let (rows, peers) = (count(self.rows), counted(self.peers.into(), "peer", "peers"));
        let client = if self.from_python { "Python" } else { "this process" };
        eprintln!("{rows} rows, {peers} asked from {client}, {} cores; all files are in the page cache", self.cores);
        match self.keep_peers {
            true => eprintln!("first: a query's first run, with the columns that earlier queries have decoded"),
            false => eprintln!("first: a query's first run, on restarted peers that have decoded and planned nothing"),
        }
        eprintln!("later: the median of {} more; peers keep plans and decoded Parquet columns", self.runs);
        eprintln!("nothing keeps answers, or rows of CSV and JSON");
        eprintln!(
            "other engines: the median of as many runs after a first, in one process that reads the files each time"
        );
        self.comparisons.iter().try_for_each(Comparison::print)
    }
}

impl Comparison {
    pub(super) fn new(versus: Versus, queries: Vec<Row>) -> Self {
        Self { versus, kinds: Total::by_kind(&queries), all: Total::of("all", &queries), queries }
    }

    fn print(&self) -> Result<(), Failure> {
        let times = ["FIRST_S", "LATER_S", self.versus.column_title(), "FIRST_RATIO", "LATER_RATIO", "EQUAL"];

        let query = |row: &Row| [vec![row.query.into(), row.kind.into()], row.times.cells()].concat();
        let queries: Vec<_> = self.queries.iter().map(query).collect();
        eprintln!("\nby query");
        stdout::table(&[&["QUERY", "KIND"][..], &times].concat(), &queries)?;

        eprintln!("\nby kind: total seconds, the ratios of the totals, and the geometric means of the queries' ratios");
        let kind = |total: &Total| {
            let means = [total.first_geometric_mean, total.later_geometric_mean].map(|mean| format!("{mean:.2}"));
            [vec![total.kind.into()], total.times.cells(), means.into()].concat()
        };
        let kinds: Vec<_> = self.kinds.iter().chain([&self.all]).map(kind).collect();
        stdout::table(&[&["KIND"][..], &times, &["FIRST_GEOMEAN", "LATER_GEOMEAN"]].concat(), &kinds)
    }
}

impl Row {
    pub(super) fn new(
        query: NamedQuery,
        first_seconds: f64,
        later_seconds: f64,
        versus_seconds: f64,
        equal: bool,
    ) -> Self {
        Self {
            query: query.name,
            kind: query.kind,
            times: Times::new(first_seconds, later_seconds, versus_seconds, equal),
        }
    }
}

impl Total {
    /// The queries of a kind follow each other.
    fn by_kind(rows: &[Row]) -> Vec<Self> {
        let kinds = rows.chunk_by(|row, next| row.kind == next.kind);
        kinds.map(|rows| Self::of(rows[0].kind, rows)).collect()
    }

    fn of(kind: &'static str, rows: &[Row]) -> Self {
        let each = |figure: fn(&Times) -> f64| rows.iter().map(move |row| figure(&row.times));
        Self {
            kind,
            times: Times::new(
                each(|times| times.first_seconds).sum(),
                each(|times| times.later_seconds).sum(),
                each(|times| times.versus_seconds).sum(),
                rows.iter().all(|row| row.times.equal),
            ),
            first_geometric_mean: geometric_mean(each(|times| times.first_ratio)),
            later_geometric_mean: geometric_mean(each(|times| times.later_ratio)),
        }
    }
}

impl Times {
    fn new(first_seconds: f64, later_seconds: f64, versus_seconds: f64, equal: bool) -> Self {
        let (first_ratio, later_ratio) = (first_seconds / versus_seconds, later_seconds / versus_seconds);
        Self { first_seconds, later_seconds, versus_seconds, first_ratio, later_ratio, equal }
    }

    fn cells(&self) -> Vec<String> {
        let seconds = [self.first_seconds, self.later_seconds, self.versus_seconds].map(|it| format!("{it:.3}"));
        let ratios = [self.first_ratio, self.later_ratio].map(|it| format!("{it:.2}"));
        seconds.into_iter().chain(ratios).chain([yes_or_no(self.equal)]).collect()
    }
}
