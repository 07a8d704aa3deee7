//! Starts MinIO on one drive. It syncs what it writes by default.

use std::path::Path;

use object_store::aws::AwsCredential;
use shoal_cli::failure::Failure;

use super::client::Bucket;
use super::server::{self, Server};

const NAME: &str = "minio";
const KEY_ID: &str = "bench";

pub(super) async fn start(program: &Path, dir: &Path) -> Result<(Server, Bucket), Failure> {
    let (address, secret) = (server::free_address()?.to_string(), server::secret()?);
    let mut command = server::command(program, dir);
    command.args(["server", "--quiet", "--address", &address]).arg(dir.join(NAME));
    command.env("MINIO_ROOT_USER", KEY_ID).env("MINIO_ROOT_PASSWORD", &secret);
    command.env("MINIO_UPDATE", "off").env("MINIO_BROWSER", "off");
    let mut server = Server::spawn(NAME, &mut command, dir)?;
    let url = format!("http://{address}");
    let credential = || AwsCredential { key_id: KEY_ID.into(), secret_key: secret.clone(), token: None };
    let bucket = server.once_ready(|| Bucket::create(NAME, &url, credential())).await?;
    Ok((server, bucket))
}
