mod work;

use clap::{Args, Subcommand};
use shoal_gateway::view::{KeyView, NewKeyView};
use shoal_types::{BucketName, KeyName, Rights};

use self::work::{AdoptArgs, RmArgs};
use crate::failure::Failure;
use crate::target::Target;
use crate::{CommandFuture, stdout, timestamps, units};

/// Make, list and remove the keys by which people and programs use the mesh.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal key new ada                                 reads and writes all buckets
  shoal key new report --bucket trips --read-only --expires 30d
  shoal key new ops --admin
  eval \"$(shoal key new backup --env)\"              for shoal, aws and hadoop in this shell
  shoal key ls
  shoal key adopt ada-2 --from ada                  its views, sinks and sources go on
  shoal key rm ada

One key serves the command, Python, HTTP, the live page, S3 and WebHDFS. Its secret is shown once.")]
pub struct KeyArgs {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Debug, Subcommand)]
enum KeyCommand {
    /// Make a key, and print it. Every peer takes it at once.
    New(NewArgs),
    /// All keys with their rights, without their secrets.
    Ls {
        /// As a JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a key. Its jobs, transfers, materialized views, connectors and actors' alarms stop.
    Rm(RmArgs),
    /// Give a key the materialized views, sinks, sources and scheduled work of another.
    Adopt(AdoptArgs),
}

#[derive(Debug, Args)]
struct NewArgs {
    /// What listings and logs call it: a person, or a purpose.
    name: String,

    /// Only this bucket, and no URLs of other stores. It can be given several times.
    #[arg(long, value_name = "BUCKET", value_delimiter = ',', conflicts_with = "admin")]
    bucket: Vec<BucketName>,

    /// It reads and queries, and changes nothing.
    #[arg(long, conflicts_with = "admin")]
    read_only: bool,

    /// It may run programs. They run as the peer's account, which no limit of a key binds.
    #[arg(long)]
    exec: bool,

    /// It may do everything: make keys, run programs, change the mesh, see all jobs.
    #[arg(long)]
    admin: bool,

    /// After how long it is refused, or from when on (UTC): 12h, 90d, 2030-01-01. By default never.
    #[arg(long, value_name = "TIME", value_parser = timestamps::parse_deadline)]
    expires: Option<timestamps::Moment>,

    /// As lines for a shell: SHOAL_KEY, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and HADOOP_USER_NAME.
    #[arg(long, conflicts_with = "json")]
    env: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl KeyArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self.command {
            KeyCommand::New(args) => args.run().await,
            KeyCommand::Ls { json, target } => {
                let client = target.client()?;
                let keys = client.keys().await?;
                if json { stdout::json(&keys) } else { list(&keys, timestamps::mesh_now_ms(&client).await?) }
            }
            KeyCommand::Rm(args) => args.run().await,
            KeyCommand::Adopt(args) => args.run().await,
        }
    }
}

impl NewArgs {
    async fn run(self) -> Result<(), Failure> {
        let name = parse_name(&self.name)?;
        let buckets = (!self.bucket.is_empty()).then(|| self.bucket.into_iter().collect());
        let rights = Rights { buckets, is_read_only: self.read_only, may_exec: self.exec, is_admin: self.admin };
        let client = self.target.client()?;
        let lifetime_ms = match self.expires {
            Some(moment) => Some(moment.time_left_ms(&client).await?),
            None => None,
        };
        let new = client.create_key(&name, &rights, lifetime_ms).await?;
        if rights.may_exec && (rights.buckets.is_some() || rights.is_read_only) {
            eprintln!("warning: programs run as the peer's account, and can reach what this key may not");
        }
        if self.json {
            return stdout::json(&new);
        }
        if self.env {
            return exports(&new).iter().try_for_each(stdout::line);
        }
        let key = &new.key;
        let expires = expiry(key, key.created_ms);
        eprintln!("made the key '{name}': {}; buckets: {}; expires: {expires}", rights_of(key), buckets_of(key));
        eprintln!(
            "it is shown only now; for S3, the access key id is {}, and the secret is the part behind the last _",
            key.access_key_id
        );
        stdout::line(new.token.reveal())
    }
}

/// Clap would repeat a wrong name, which may be a token.
fn parse_name(text: &str) -> Result<KeyName, Failure> {
    KeyName::new(text).map_err(|error| Failure::usage(&error, error.hint()))
}

fn exports(new: &NewKeyView) -> [String; 4] {
    // The values come from a peer, and a shell evaluates them.
    let quoted = |value: &str| match value.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        true => value.to_owned(),
        false => format!("'{}'", value.replace('\'', r"'\''")),
    };
    [
        ("SHOAL_KEY", new.token.reveal()),
        ("AWS_ACCESS_KEY_ID", new.key.access_key_id.as_str()),
        ("AWS_SECRET_ACCESS_KEY", new.secret_access_key.reveal()),
        ("HADOOP_USER_NAME", new.token.reveal()),
    ]
    .map(|(name, value)| format!("export {name}={}", quoted(value)))
}

fn list(keys: &[KeyView], now_ms: u64) -> Result<(), Failure> {
    if keys.is_empty() {
        eprintln!("no keys; make one with: shoal key new NAME");
        return Ok(());
    }
    let row = |key: &KeyView| {
        let made = units::time(key.created_ms);
        vec![key.name.clone(), rights_of(key), key.access_key_id.clone(), made, expiry(key, now_ms), buckets_of(key)]
    };
    let header = ["NAME", "RIGHTS", "ACCESS KEY ID", "MADE (UTC)", "EXPIRES (UTC)", "BUCKETS"];
    stdout::table(&header, &keys.iter().map(row).collect::<Vec<_>>())
}

fn rights_of(key: &KeyView) -> String {
    match key.admin {
        true => "admin".into(),
        false => ["read", if key.read_only { "" } else { ",write" }, if key.exec { ",exec" } else { "" }].concat(),
    }
}

fn buckets_of(key: &KeyView) -> String {
    key.buckets.as_ref().map_or_else(|| "*".into(), |buckets| buckets.join(","))
}

fn expiry(key: &KeyView, now_ms: u64) -> String {
    match key.expires_ms {
        None => "never".into(),
        Some(ms) if ms <= now_ms => "expired".into(),
        Some(ms) => units::time(ms),
    }
}
