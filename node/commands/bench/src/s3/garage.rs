//! Starts Garage as a cluster of one node. Syncing is optional.

use std::fs;
use std::path::Path;

use object_store::aws::AwsCredential;
use serde_json::json;
use shoal_cli::failure::Failure;
use tokio::process::Command;

use super::client::{Bucket, REGION, failure};
use super::server::{self, Server};

const NAME: &str = "garage";
const CONFIG: &str = "garage.toml";

/// Garage takes `GK` and twelve bytes in hex.
const KEY_ID: &str = "GK000000000000000000000001";

/// Starts a node in the new directory `dir`.
pub(super) async fn start(program: &Path, dir: &Path, is_synced: bool) -> Result<(Server, Bucket), Failure> {
    fs::create_dir(dir).map_err(|error| Failure::file("make", dir, &error))?;
    let (rpc, s3, secret) = (server::free_address()?, server::free_address()?, server::secret()?);
    // A string of JSON is one of TOML too.
    let folder = |name: &str| json!(dir.join(name).to_string_lossy());
    let (metadata, data, rpc_secret) = (folder("metadata"), folder("data"), server::secret()?);
    let config = format!(
        r#"metadata_dir = {metadata}
data_dir = {data}
replication_factor = 1
metadata_fsync = {is_synced}
data_fsync = {is_synced}
compression_level = "none"
rpc_bind_addr = "{rpc}"
rpc_public_addr = "{rpc}"
rpc_secret = "{rpc_secret}"

[s3_api]
s3_region = "{REGION}"
api_bind_addr = "{s3}"
"#
    );
    let path = dir.join(CONFIG);
    fs::write(&path, config).map_err(|error| Failure::file("write", &path, &error))?;
    let mut server = Server::spawn(NAME, command(program, dir).arg("server"), dir)?;
    server.once_ready(|| run(program, dir, &["status"])).await?;
    let node = run(program, dir, &["node", "id", "--quiet"]).await?;
    let node = node.split('@').next().unwrap_or_default();
    run(program, dir, &["layout", "assign", "--zone", "here", "--capacity", "1T", node]).await?;
    run(program, dir, &["layout", "apply", "--version", "1"]).await?;
    run(program, dir, &["key", "import", "--yes", "-n", "bench", KEY_ID, &secret]).await?;
    run(program, dir, &["key", "allow", "--create-bucket", KEY_ID]).await?;
    let credential = AwsCredential { key_id: KEY_ID.into(), secret_key: secret, token: None };
    Ok((server, Bucket::create(NAME, &format!("http://{s3}"), credential).await?))
}

fn command(program: &Path, dir: &Path) -> Command {
    let mut command = server::command(program, dir);
    // By default it logs each request.
    command.env("RUST_LOG", "warn").arg("--config").arg(dir.join(CONFIG));
    command
}

/// Runs one of Garage's commands, and returns what it prints.
async fn run(program: &Path, dir: &Path, arguments: &[&str]) -> Result<String, Failure> {
    let output = command(program, dir).args(arguments).kill_on_drop(true).output().await;
    let output = output.map_err(|error| failure(NAME, error))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(failure(NAME, String::from_utf8_lossy(&output.stderr).trim())),
    }
}
