use std::collections::BTreeMap;
use std::io::{IsTerminal, Read};
use std::path::Path;

use clap::{Args, Subcommand};
use serde::Serialize;
use shoal_gateway::Client;
use shoal_remote::{CredentialFile, Environment, check_credential, settings_from_environment};
use shoal_types::{Credential, CredentialSummary, SecretText};

use crate::CommandFuture;
use crate::failure::Failure;
use crate::interrupt::say;
use crate::stdout;
use crate::target::Target;

/// The most that is read of standard input or of a key file. A credential is shorter.
const INPUT_BYTES_MAX: u64 = 64 << 10;

/// Store keys for S3, Azure, Google Cloud Storage and web servers.
#[derive(Debug, Args)]
#[command(
    after_help = "A URL uses the credential with the longest scope that covers it. Without one it uses the peer's
environment, as the cloud's own tools do.

Examples:
  shoal credentials add lake s3://lake --from-env
  shoal credentials ls
  shoal credentials rm lake"
)]
pub struct CredentialsArgs {
    #[command(subcommand)]
    command: CredentialsCommand,
}

#[derive(Debug, Subcommand)]
enum CredentialsCommand {
    Add(AddArgs),
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    #[command(visible_alias = "remove")]
    Rm(RemoveArgs),
}

/// Store a credential: in the mesh if a peer runs, else in the user's file.
#[derive(Debug, Args)]
#[command(after_help = "Settings:
  s3://     access_key_id, secret_access_key, session_token, region, endpoint,
            url_style (path or virtual), anonymous (true), request_payer (requester);
            server_side_encryption (AES256, aws:kms or aws:kms:dsse), sse_kms_key_id;
            role_arn, with external_id, role_session_name, duration_seconds, sts_endpoint
  az://     account with account_key, sas_token, token, or client_id, client_secret and tenant_id;
            connection_string, endpoint, anonymous
  gs://     service_account_key, token, endpoint, anonymous, user_project
  https://  token, or user and password
  kafka://  user, password, mechanism (PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512)
  nats://   token, or user and password
  mqtt://   user and password
            all three also sslcert, sslkey, sslrootcert (@FILE)
  postgres://  user, password, sslmode, sslrootcert (@FILE)

Other users of this machine can see a command line. Give secrets by --from-env, --stdin or @FILE.
Everybody who can use the mesh can use its credentials; no command shows their values.

Examples:
  shoal credentials add lake s3://lake --from-env
  shoal credentials add minio s3:// endpoint=http://10.0.0.5:9000 --stdin < keys.env
  shoal credentials add sales gs://sales service_account_key=@key.json
  shoal credentials add open s3://open-data anonymous=true")]
struct AddArgs {
    name: String,

    /// The URL prefix that it is used for, such as s3://lake/sales.
    scope: String,

    /// A setting. KEY=@FILE reads its value from a file.
    #[arg(value_name = "KEY=VALUE")]
    settings: Vec<String>,

    /// Take the settings from this shell's environment and the cloud's own files, such as ~/.aws.
    #[arg(long)]
    from_env: bool,

    /// Read KEY=VALUE lines from standard input.
    #[arg(long)]
    stdin: bool,

    /// Replace a credential of the same name.
    #[arg(long)]
    replace: bool,

    #[command(flatten)]
    place: Place,
}

/// List the credentials of the mesh and of the user's file, without their values.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal credentials ls --json")]
struct ListArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    place: Place,
}

/// Remove a credential: from the mesh if a peer runs, else from the user's file.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal credentials rm lake")]
struct RemoveArgs {
    name: String,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
struct Place {
    /// Only the user's file, ~/.config/shoal/credentials.json, also where a peer runs. [env: SHOAL_CREDENTIALS_FILE]
    #[arg(long, conflicts_with = "peer")]
    local: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct ListedCredential {
    #[serde(flatten)]
    credential: CredentialSummary,
    /// `mesh` or `local`.
    place: &'static str,
}

impl CredentialsArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(async move {
            match self.command {
                CredentialsCommand::Add(add) => add.run().await,
                CredentialsCommand::Ls(list) => list.run().await,
                CredentialsCommand::Rm(remove) => remove.run().await,
            }
        })
    }
}

impl AddArgs {
    async fn run(self) -> Result<(), Failure> {
        let credential = Credential { settings: self.gather_settings()?, name: self.name, scope: self.scope };
        check_credential(&credential)?;
        let done = format!("stored '{}' for {}", credential.name, credential.scope);
        if let Some(client) = self.place.mesh()? {
            client.add_credential(credential, self.replace).await?;
            say(format!("{done} in the mesh"));
        } else {
            let file = user_file()?;
            file.add(credential, self.replace)?;
            say(format!("{done} in {}", file.path().display()));
        }
        Ok(())
    }

    /// Arguments win over standard input, and that over the environment.
    fn gather_settings(&self) -> Result<BTreeMap<String, SecretText>, Failure> {
        let mut settings = BTreeMap::new();
        if self.from_env {
            settings = settings_from_environment(&self.scope, &Environment::of_process())?;
        }
        if self.stdin {
            if std::io::stdin().is_terminal() {
                say("type KEY=VALUE lines, then Ctrl-D");
            }
            let text = read_bounded(std::io::stdin())
                .map_err(|error| Failure::request(format!("cannot read standard input: {error}"), ""))?;
            for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
                let (key, value) = split_setting(line.strip_prefix("export ").unwrap_or(line))?;
                let unquoted = ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
                settings.insert(key, SecretText::new(unquoted.unwrap_or(value)));
            }
        }
        for setting in &self.settings {
            let (key, value) = split_setting(setting)?;
            let value = match value.strip_prefix('@').map(Path::new) {
                Some(path) => std::fs::File::open(path).and_then(read_bounded).map_err(|error| {
                    let hint = "give a value that begins with '@' by --stdin";
                    Failure::request(format!("cannot read the file after '@': {error}"), hint)
                })?,
                None => value.to_owned(),
            };
            settings.insert(key, SecretText::new(value));
        }
        Ok(settings)
    }
}

impl ListArgs {
    async fn run(self) -> Result<(), Failure> {
        let mut listed = Vec::new();
        if let Some(client) = self.place.mesh()? {
            listed.extend(
                client
                    .credentials()
                    .await?
                    .into_iter()
                    .map(|credential| ListedCredential { credential, place: "mesh" }),
            );
        }
        if let Some(file) = CredentialFile::locate(&Environment::of_process()) {
            listed.extend(
                file.all()?.iter().map(|local| ListedCredential { credential: local.summary(), place: "local" }),
            );
        }
        listed.sort_by(|a, b| a.credential.name.cmp(&b.credential.name));
        if self.json {
            return stdout::json(&listed);
        }
        if listed.is_empty() {
            say("there are no credentials; store one with: shoal credentials add NAME SCOPE --from-env");
            return Ok(());
        }
        let row = |ListedCredential { credential, place }| {
            vec![credential.name, credential.scope, String::from(place), credential.settings.join(", ")]
        };
        stdout::table(&["NAME", "SCOPE", "PLACE", "SETTINGS"], &listed.into_iter().map(row).collect::<Vec<_>>())
    }
}

impl RemoveArgs {
    async fn run(self) -> Result<(), Failure> {
        match self.place.mesh()? {
            Some(client) => client.remove_credential(&self.name).await?,
            None => user_file()?.remove(&self.name)?,
        }
        say(format!("removed '{}'", self.name));
        Ok(())
    }
}

impl Place {
    fn mesh(&self) -> Result<Option<Client>, Failure> {
        self.target.mesh_unless_local(self.local)
    }
}

fn user_file() -> Result<CredentialFile, Failure> {
    CredentialFile::locate(&Environment::of_process())
        .ok_or_else(|| Failure::request("there is no home directory for credentials", "set SHOAL_CREDENTIALS_FILE"))
}

/// Splits `KEY=VALUE`. `AWS_ACCESS_KEY_ID` stands for `access_key_id`, so that such files can be piped in.
fn split_setting(text: &str) -> Result<(String, &str), Failure> {
    // The text may be a secret, so the error does not quote it.
    let (key, value) = text
        .split_once('=')
        .ok_or_else(|| Failure::usage("a setting has no '='", "write KEY=VALUE, such as region=eu-west-1"))?;
    let key = key.trim();
    let is_variable = key.starts_with("AWS_") || key.starts_with("aws_");
    let key = if is_variable { key[4..].to_ascii_lowercase() } else { key.to_owned() };
    Ok((key, value.trim()))
}

fn read_bounded(source: impl Read) -> std::io::Result<String> {
    std::io::read_to_string(source.take(INPUT_BYTES_MAX))
}
