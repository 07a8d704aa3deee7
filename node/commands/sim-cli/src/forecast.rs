use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::{stdout, units};
use shoal_sim::{Bytes, Forecast, LargeJoin, Resource, forecast};

/// Say how long a large join takes on a large mesh, and what limits it.
#[derive(Debug, Args)]
#[command(
    after_help = "The real scheduler runs the join in virtual time. All rows of both tables are shuffled, and the
smaller has a fifth of the bytes. The costs of a core were measured on a slow server:
see docs/reference/benchmarks.md.

Examples:
  shoal sim forecast --size 10TB --peers 500
  shoal sim forecast --size 27.5GB --peers 50 --network 125MB    TPC-H's largest join at scale 100
  shoal sim forecast --size 200GB --peers 3 --cores 16 --network 125MB --json"
)]
pub(super) struct ForecastArgs {
    /// The Parquet files of both tables together, up to 1PB.
    #[arg(long, default_value = "10TB", value_parser = size)]
    size: u64,

    #[arg(short = 'n', long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    peers: u32,

    /// The cores of each peer.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=256))]
    cores: u32,

    /// Bytes a second that each peer's link carries in each direction.
    #[arg(long, default_value = "1250MB", value_name = "BYTES", value_parser = size)]
    network: u64,

    /// Bytes a second that each peer's disks read and write.
    #[arg(long, default_value = "1GB", value_name = "BYTES", value_parser = size)]
    disk: u64,

    /// Bytes of the files that a core scans and partitions in a second.
    #[arg(long, value_name = "BYTES", value_parser = size)]
    scan: Option<u64>,

    /// Bytes of the files whose rows a core fetches and joins in a second.
    #[arg(long, value_name = "BYTES", value_parser = size)]
    join: Option<u64>,

    #[arg(long)]
    json: bool,
}

fn size(text: &str) -> Result<u64, String> {
    match text.parse::<Bytes>()?.0 {
        bytes @ 1_000_000..=1_000_000_000_000_000 => Ok(bytes),
        _ => Err("it must be from 1MB to 1PB".into()),
    }
}

impl ForecastArgs {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut join = LargeJoin::new(self.size, self.peers);
        (join.cores, join.network, join.disk) = (self.cores, self.network as f64, self.disk as f64);
        join.scan = self.scan.map_or(join.scan, |bytes| bytes as f64);
        join.join = self.join.map_or(join.join, |bytes| bytes as f64);
        let forecast = forecast(join)?;
        if self.json { stdout::json_line(&forecast) } else { print(&forecast) }
    }
}

fn print(Forecast { course, limit, twice_as_fast, .. }: &Forecast) -> Result<(), Failure> {
    let time = |seconds: f64| units::duration((seconds * 1e3) as u64);
    let mut steps = vec![vec!["plan".into(), String::new(), time(course.planning_seconds)]];
    steps.extend(course.stages.iter().map(|it| vec![it.title.clone(), it.tasks.to_string(), time(it.done_seconds)]));
    stdout::table(&["STAGE", "TASKS", "DONE AFTER"], &steps)?;
    stdout::line("")?;
    let rows: Vec<_> = twice_as_fast.iter().map(|(it, seconds)| vec![name(*it).into(), time(*seconds)]).collect();
    stdout::table(&["IF TWICE AS FAST", "IT TAKES"], &rows)?;
    stdout::line(format_args!(
        "\nSimulated: the join takes {}, limited by the {}.\nIts tasks make {} transfers. After planning, the coordinator \
         works for {} and sends {}.",
        time(course.seconds),
        name(*limit),
        units::count(course.transfers),
        time(course.coordinator_seconds),
        units::bytes(course.coordinator_bytes),
    ))
}

fn name(resource: Resource) -> &'static str {
    match resource {
        Resource::Cores => "cores",
        Resource::Network => "network",
        Resource::Disks => "disks",
        Resource::Coordinator => "coordinator",
    }
}
