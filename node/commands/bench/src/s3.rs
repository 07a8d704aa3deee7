//! `shoal bench s3`: one peer as an S3 server, beside MinIO and Garage.

mod client;
mod garage;
mod minio;
mod report;
mod server;
mod workloads;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use object_store::aws::AwsCredential;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_host::memory_bytes;
use shoal_types::{KeyName, Rights};

use self::client::Bucket;
use self::report::{Report, Row};
use self::workloads::{LARGE_BYTES, Load, Workload};
use crate::options::OutputOptions;
use crate::statistics::median;

/// Names that each server gets before the next one has its turn.
const FILLED_AT_ONCE: usize = 2_000;

/// One peer as an S3 server beside MinIO and Garage: large and small objects, and a listing.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  micromamba create --prefix ./servers --channel conda-forge minio-server garage
  shoal bench s3 --minio servers/bin/minio --garage servers/bin/garage
  shoal bench s3 --versus minio --mb 1024 --names 1000000 --fill-seconds 3600 --json

Each server is one process on loopback that keeps one copy, and syncs it before it answers.")]
pub(super) struct S3Args {
    /// The servers to compare with.
    #[arg(long, value_delimiter = ',', default_value = "minio,garage")]
    versus: Vec<Baseline>,

    /// MinIO's server.
    #[arg(long, value_name = "PATH", default_value = "minio")]
    minio: PathBuf,

    /// Garage's server, version 1 or later.
    #[arg(long, value_name = "PATH", default_value = "garage")]
    garage: PathBuf,

    /// MiB of large objects in each run, at 32 MiB each.
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u32).range(32..=65_536))]
    mb: u32,

    /// How long small objects are put, and then got, in each run.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=600))]
    seconds: u16,

    /// Requests for small objects that are under way at once.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..=256))]
    clients: u16,

    /// How many names are listed.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..))]
    names: u32,

    /// How long putting those names may take. Then the listing has fewer, and as many on each server.
    #[arg(long, default_value_t = 150)]
    fill_seconds: u32,

    /// Runs of each measurement, of which the median counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// A directory on the disk to measure; by default the temporary one.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Baseline {
    Minio,
    Garage,
}

impl S3Args {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let parent = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let dir = tempfile::Builder::new().prefix("shoal-bench-").tempdir_in(&parent);
        let dir = dir.map_err(|error| Failure::file("make a directory in", &parent, &error))?;
        let options = MeshOptions { peers: 1, dir: Some(dir.path().join("shoal")), ..MeshOptions::default() };
        let mesh = LocalMesh::start(&options, &["s3"], memory_bytes()).await?;
        let outcome = self.compare(&mesh, dir.path()).await;
        mesh.stop().await;
        let report = outcome?;
        self.output.print(&report, Report::print)
    }

    async fn compare(&self, mesh: &LocalMesh, dir: &Path) -> Result<Report, Failure> {
        let (mut buckets, mut servers) = (vec![bucket_of(mesh).await?], Vec::new());
        if self.versus.contains(&Baseline::Minio) {
            let (server, bucket) = minio::start(&self.minio, dir).await?;
            servers.push(server);
            buckets.push(bucket);
        }
        let mut listed = buckets.clone();
        if self.versus.contains(&Baseline::Garage) {
            // A Garage that syncs takes too long to get the names, and a listing writes nothing.
            for (folder, is_synced, list) in [("garage", true, &mut buckets), ("garage-names", false, &mut listed)] {
                let (server, bucket) = garage::start(&self.garage, &dir.join(folder), is_synced).await?;
                servers.push(server);
                list.push(bucket);
            }
        }
        let rows = self.measure(&buckets, &listed).await;
        for server in servers {
            server.stop().await;
        }
        let (rows, names) = rows?;
        Ok(Report::new(self, names, rows))
    }

    /// The figures, and the number of names that were listed. The listing is of the buckets `listed`.
    async fn measure(&self, buckets: &[Bucket], listed: &[Bucket]) -> Result<(Vec<Row>, usize), Failure> {
        let large_objects = ((self.mb as usize) << 20) / LARGE_BYTES;
        let mut load = Load::new(large_objects, Duration::from_secs(self.seconds.into()), self.clients.into());
        let mut rows = Vec::new();
        for workload in Workload::ALL {
            let buckets = if workload == Workload::List { listed } else { buckets };
            if workload == Workload::List {
                self.fill(&mut load, buckets).await?;
            }
            eprintln!("measuring {}", workload.name());
            let mut rates = vec![Vec::new(); buckets.len()];
            for run in 0..usize::from(self.runs) {
                // Each server is the first in turn, since the one before may still be writing.
                for at in (0..buckets.len()).map(|turn| (turn + run) % buckets.len()) {
                    rates[at].push(load.measure(workload, &buckets[at], run).await?);
                }
            }
            let servers = buckets.iter().map(|bucket| bucket.server);
            rows.push(Row::new(workload, servers.zip(rates.into_iter().map(median)).collect()));
        }
        Ok((rows, load.names()))
    }

    /// Puts the same names on all servers, for as long as there is time.
    async fn fill(&self, load: &mut Load, buckets: &[Bucket]) -> Result<(), Failure> {
        let (wanted, started) = (self.names as usize, Instant::now());
        eprintln!("putting {wanted} names on each server, for at most {} s", self.fill_seconds);
        while load.names() < wanted {
            if load.names() > 0 && started.elapsed().as_secs() >= u64::from(self.fill_seconds) {
                eprintln!("the time is over after {} names; --fill-seconds gives more", load.names());
                break;
            }
            load.add_names(buckets, FILLED_AT_ONCE.min(wanted - load.names())).await?;
        }
        Ok(())
    }
}

async fn bucket_of(mesh: &LocalMesh) -> Result<Bucket, Failure> {
    let key = mesh.client(0)?.create_key(&KeyName::new("bench")?, &Rights::default(), None).await?;
    let credential = AwsCredential {
        key_id: key.key.access_key_id,
        secret_key: key.secret_access_key.reveal().to_owned(),
        token: None,
    };
    let url = mesh.urls("s3").pop().ok_or_else(|| Failure::request("the peer does not serve S3", ""))?;
    Bucket::create("shoal", &url, credential).await
}
