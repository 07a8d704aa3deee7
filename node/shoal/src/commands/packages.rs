use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::Args;
use serde::Deserialize;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_cli::target::Target;
use shoal_cli::transfer::{self, Source, Upload};
use shoal_gateway::{Client, ClientError};
use shoal_runtime::PutCondition;
use shoal_types::{BucketName, Error, Format, ObjectName};
use tokio::process::Command;

/// A link to `python/src/shoal/_calls/pinning.py`.
const PINNING: &str = include_str!("../../pin-packages");

/// Where wheels and their lock files are. The Python client keeps them there too.
const BUCKET: &str = "shoal-packages";

/// Pin Python packages, store their wheels in the mesh, and print the name of their lock file.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal packages numpy 'pandas>=2'
  shoal packages requirements.txt

The name stands for exactly these wheels: in shoal run --packages, in shoal.connect(packages=…), and in Spark's \
setting spark.shoal.packages. They are pinned for the python3 of this shell, by its pip.")]
pub(crate) struct PackagesArgs {
    /// A requirement as pip takes it, or a requirements file.
    #[arg(value_name = "PACKAGE", required = true)]
    packages: Vec<String>,

    /// Keep the wheels on this machine, for jobs over local files, whether or not a peer runs.
    #[arg(long, conflicts_with = "peer")]
    local: bool,

    /// Store them in this bucket, so that every key for it can use them.
    #[arg(long, value_name = "BUCKET", conflicts_with = "local")]
    bucket: Option<String>,

    #[command(flatten)]
    target: Target,
}

/// How long stored packages stay.
pub(super) enum Retention {
    /// They expire once no job uses them.
    Temporary,
    /// They stay until they are removed, in this bucket or in the usual place.
    Lasting(Option<BucketName>),
}

/// Files in a cache of this machine. The last one is the lock file.
#[derive(Deserialize)]
struct PinnedFiles {
    cache: PathBuf,
    files: Vec<String>,
}

impl PackagesArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let mesh = self.target.mesh_unless_local(self.local)?.map(Failover::new);
        let retention = Retention::Lasting(self.bucket.as_deref().map(BucketName::new).transpose()?);
        if mesh.is_none() && self.bucket.is_some() {
            return Err(Failure::request("--bucket needs a mesh, and no peer runs", "leave it out for local files"));
        }
        stdout::line(store_packages(&self.packages, retention, mesh.as_ref()).await?.unwrap_or_default())
    }
}

/// Pins packages, and stores what the mesh lacks. Returns the name of their lock file: without a mesh, a path.
pub(super) async fn store_packages(
    packages: &[String],
    retention: Retention,
    mesh: Option<&Failover>,
) -> Result<Option<String>, Failure> {
    let is_lasting = matches!(retention, Retention::Lasting(_));
    let PinnedFiles { cache, files } = match packages {
        [] => return Ok(None),
        [name] if is_lock(name) && is_lasting => {
            return Err(Failure::request(format!("'{name}' is pinned already"), "name its packages instead"));
        }
        [name] if is_lock(name) => return Ok(Some(name.clone())),
        _ => pin(packages, is_lasting && mesh.is_none(), peer_platforms(mesh).await?).await?,
    };
    let lock = files.last().ok_or_else(|| Error::bug("packages without a lock file"))?;
    let Some(mesh) = mesh else { return Ok(Some(cache.join(lock).display().to_string())) };
    let parent = match retention {
        Retention::Lasting(Some(bucket)) => Some(bucket.to_string()),
        Retention::Lasting(None) | Retention::Temporary => {
            let key = mesh.ask(async |client| client.own_key().await).await?;
            let limited = key.filter(|key| key.buckets.as_ref().is_some_and(|its| its.iter().all(|it| it != BUCKET)));
            limited.and_then(|key| key.scratch_folder)
        }
    };
    let mut folder = parent.map_or_else(|| BUCKET.to_owned(), |parent| format!("{parent}/_{BUCKET}"));
    let lasting_lock = ObjectName::new(format!("{folder}/{lock}"))?;
    if !is_lasting && !mesh.ask(async |client| is_stored(&client, &lasting_lock).await).await? {
        folder.push_str("/temporary");
    }
    for file in &files {
        let (object, path) = (ObjectName::new(format!("{folder}/{file}"))?, cache.join(file));
        mesh.ask(async |client| put_if_missing(&client, &object, &path).await).await?;
    }
    Ok(Some(format!("{folder}/{lock}")))
}

fn is_lock(name: &str) -> bool {
    let parts = name.strip_suffix(".lock").and_then(|stem| stem.rsplit_once('/'));
    parts.is_some_and(|(_, hash)| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns the peers' platforms as JSON for the script.
async fn peer_platforms(mesh: Option<&Failover>) -> Result<String, ClientError> {
    let Some(mesh) = mesh else { return Ok("{}".to_owned()) };
    Ok(mesh.ask(async |client| client.program_platforms().await).await?.to_string())
}

async fn pin(packages: &[String], is_lasting: bool, platforms: String) -> Result<PinnedFiles, Failure> {
    let failed = |why: String| {
        Failure::request(format!("python3 cannot pin the packages: {why}"), "this needs Python 3.11 or later, with pip")
    };
    let run = async {
        // Python imports from the folder of its script, so that holds no other module.
        let dir = tempfile::Builder::new().prefix("shoal-pinning-").tempdir()?;
        let script = dir.path().join("pinning.py");
        std::fs::write(&script, PINNING)?;
        let platforms_file = dir.path().join("platforms.json");
        std::fs::write(&platforms_file, &platforms)?;
        let mut python = Command::new("python3");
        python.arg(script).arg(if is_lasting { "lasting" } else { "temporary" }).arg(platforms_file);
        python.args(packages).stdin(Stdio::null()).stdout(Stdio::piped());
        python.kill_on_drop(true).spawn()?.wait_with_output().await
    };
    let output = run.await.map_err(|error: std::io::Error| failed(error.to_string()))?;
    let pinned: Result<PinnedFiles, (String, String)> =
        serde_json::from_slice(&output.stdout).map_err(|_| failed(output.status.to_string()))?;
    pinned.map_err(|(message, hint)| Failure::request(message, hint))
}

async fn is_stored(client: &Client, object: &ObjectName) -> Result<bool, ClientError> {
    match client.stat(object).await {
        Err(ClientError::Shoal(Error::NotFound { .. })) => Ok(false),
        found => found.map(|_| true),
    }
}

async fn put_if_missing(client: &Client, object: &ObjectName, file: &Path) -> Result<(), ClientError> {
    if is_stored(client, object).await? {
        return Ok(());
    }
    let progress = transfer::status_line();
    let body = Upload::new(Source::File(file.to_owned())).open(progress.clone()).await?;
    let stored = client.put(object, Some(Format::Bytes), &PutCondition::Always, body).await;
    progress.finish_and_clear();
    stored.map(drop)
}
