mod candidates;
mod metrics;

use candidates::Algorithm;
use clap::Args;
use metrics::{Row, Workload, measure};
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;

use crate::options::OutputOptions;

/// Compare the placement of chunks with a hash ring: how even, how steady and how fast each is.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench placement
  shoal bench placement --peers 10,100 --zones 3 --json")]
pub(super) struct PlacementArgs {
    /// The numbers of peers to measure.
    #[arg(long, value_delimiter = ',', default_value = "10,100,1000",
        value_parser = clap::value_parser!(u16).range(4..=4_096))]
    peers: Vec<u16>,

    /// The most zones that the peers are spread over.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=4_096))]
    zones: u16,

    /// Copies of each chunk.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=3))]
    replicas: u8,

    /// Chunks for each peer.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    chunks: u32,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    zones: u16,
    replicas: u8,
    rows: Vec<Row>,
}

impl PlacementArgs {
    /// Keeps one core busy for some seconds.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let output = self.output;
        let measured = tokio::task::spawn_blocking(move || self.measure()).await;
        let report = measured.map_err(|error| Failure::request(error, ""))?;
        output.print(&report, print)
    }

    fn measure(&self) -> Report {
        let mut rows = Vec::new();
        for peers in self.peers.iter().copied().map(usize::from) {
            let setting = Workload {
                peers,
                zones: usize::from(self.zones),
                replicas: usize::from(self.replicas),
                keys: peers as u64 * u64::from(self.chunks),
            };
            rows.extend(Algorithm::ALL.map(|kind| measure(kind, setting)));
        }
        Report { zones: self.zones, replicas: self.replicas, rows }
    }
}

fn print(report: &Report) -> Result<(), Failure> {
    let row = |row: &Row| {
        vec![
            row.peers.to_string(),
            row.candidate.clone(),
            format!("{:.2}", row.largest_over_mean),
            format!("{:.2}", row.moved_by_join),
            format!("{:.2}", row.moved_by_leave),
            format!("{:.2}", row.double_weight),
            row.same_zone.to_string(),
            format!("{:.2}", row.lookup_us),
            format!("{:.1}", row.prepare_ms),
            format!("{:.1}", row.memory_bytes as f64 / 1024.0),
        ]
    };
    let rows: Vec<Vec<String>> = report.rows.iter().map(row).collect();
    eprintln!(
        "{} copies over {} zones; best possible: 1.00 of shares and moves, 2.00 of a double weight, 0 in one zone",
        report.replicas, report.zones
    );
    let header =
        ["PEERS", "PLACEMENT", "LARGEST", "JOIN", "LEAVE", "DOUBLE", "SAME_ZONE", "LOOKUP_US", "PREPARE_MS", "KIB"];
    stdout::table(&header, &rows)
}
