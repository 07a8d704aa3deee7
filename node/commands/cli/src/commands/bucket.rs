mod limits;

use std::collections::BTreeMap;

use clap::{ArgGroup, Args, Subcommand};
use serde::Serialize;
use shoal_gateway::view::{BucketView, LimitsView, StatusView};
use shoal_types::{BucketChange, BucketName, ExpiryRule, ReplicationFactor};

use self::limits::LimitArgs;
use crate::failure::Failure;
use crate::target::Target;
use crate::{stdout, timestamps, units};

/// Show and change how the objects of a bucket are kept.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bucket set app --history 30d                what is replaced or removed stays for 30 days
  shoal bucket set scratch --copies 1               one copy: fast, and lost with its disk
  shoal bucket set ledger --copies 5
  shoal bucket set feed --synced 1                  a put waits for one copy; the others follow
  shoal bucket set app --history none --copies default
  shoal bucket set team --quota 100GiB              writes beyond it are refused
  shoal bucket set team --expire 7d --prefix tmp/   objects below tmp/ go after a week, also those that are there
  shoal bucket set team --expire none --prefix tmp/
  shoal bucket show app
  shoal bucket ls --json

A bucket is the first part of a name, and is there as soon as an object is. Settings apply to later puts, through \
any peer. Existing objects get more copies once 'shoal health' finds them missing; they never get fewer.")]
pub struct BucketArgs {
    #[command(subcommand)]
    command: BucketCommand,
}

#[derive(Debug, Subcommand)]
enum BucketCommand {
    /// Buckets with settings of their own.
    Ls {
        /// As a JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// How the objects of a bucket are kept.
    Show {
        #[arg(value_name = "BUCKET")]
        name: BucketName,
        /// As one JSON object.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Change a bucket's settings. Those not given stay as they are.
    Set(Box<SetArgs>),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("expiry").multiple(true)))]
struct SetArgs {
    #[arg(value_name = "BUCKET")]
    name: BucketName,

    /// How long old versions stay readable: 12h, 30d, none. They are deleted some time later.
    #[arg(long, value_name = "TIME", value_parser = parse_history)]
    history: Option<u64>,

    /// Copies of each chunk, 1 to 7, or default: as everywhere in the mesh.
    #[arg(long, value_name = "R", value_parser = parse_copies)]
    copies: Option<u8>,

    /// Copies that are on disk before a put is done, or default: all that can be made.
    #[arg(long, value_name = "W", value_parser = parse_copies)]
    synced: Option<u8>,

    #[command(flatten)]
    limits: LimitArgs,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

fn parse_history(text: &str) -> Result<u64, String> {
    match text {
        "none" | "0" => Ok(0),
        text => timestamps::parse_seconds(text).ok_or_else(|| format!("'{text}' is no time: 12h, 30d and none are")),
    }
}

fn parse_copies(text: &str) -> Result<u8, String> {
    match text {
        "default" => Ok(0),
        text => {
            let copies = text.parse().ok().filter(|copies| (1..=ReplicationFactor::MAX).contains(copies));
            copies.ok_or_else(|| format!("'{text}' is no number of copies: 1 to 7 and default are"))
        }
    }
}

/// All settings of a bucket.
struct Bucket {
    settings: BucketView,
    limits: LimitsView,
}

#[derive(Serialize)]
struct BucketJson<'a> {
    #[serde(flatten)]
    settings: &'a BucketView,
    #[serde(skip_serializing_if = "Option::is_none")]
    quota_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    used_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<&'a [ExpiryRule]>,
}

impl Bucket {
    fn json(&self) -> BucketJson<'_> {
        let Self { settings, limits } = self;
        let expiry = Some(limits.expiry.as_slice()).filter(|rules| !rules.is_empty());
        BucketJson { settings, quota_bytes: limits.quota_bytes, used_bytes: limits.used_bytes, expiry }
    }
}

impl BucketArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        match self.command {
            BucketCommand::Ls { json, target } => list(&target, json).await,
            BucketCommand::Show { name, json, target } => {
                let client = target.client()?;
                let settings = client.bucket(&name).await?;
                show(&Bucket { settings, limits: client.limits(&name).await? }, json)
            }
            BucketCommand::Set(args) => args.run().await,
        }
    }
}

impl SetArgs {
    async fn run(self) -> Result<(), Failure> {
        let Self { name, history, copies, synced, limits, json, target } = self;
        let change = BucketChange { history_s: history, replicas: copies, write_copies: synced };
        let (client, limits_change) = (target.client()?, limits.change());
        // Limits come last: a command that is refused must not leave a rule that deletes.
        let settings = match change == BucketChange::default() && limits_change.is_some() {
            true => client.bucket(&name).await?,
            false => client.change_bucket(&name, &change).await?,
        };
        let limits = match &limits_change {
            Some(change) => client.change_limits(&name, change).await?,
            None => client.limits(&name).await?,
        };
        let has_history = settings.history_s > 0;
        show(&Bucket { settings, limits }, json)?;
        // The settings are applied either way. The notes are only advice.
        if let (Some(copies), Ok(status)) = (copies, client.status().await)
            && let Some(note) = too_few_members_note(copies, &status)
        {
            eprintln!("note: {note}");
        }
        let change = limits_change.unwrap_or_default();
        if !has_history && change.versions_s > Some(0) {
            eprintln!("note: '{name}' keeps no old versions; --history turns that on");
        }
        if change.prefix.starts_with(&format!("{name}/")) {
            eprintln!("note: a prefix is without the bucket, so this rule is for {name}/{}", change.prefix);
        }
        Ok(())
    }
}

async fn list(target: &Target, json: bool) -> Result<(), Failure> {
    let client = target.client()?;
    let plain = |settings: BucketView| (settings.name.clone(), Bucket { settings, limits: LimitsView::default() });
    let mut buckets: BTreeMap<String, Bucket> = client.buckets().await?.into_iter().map(plain).collect();
    for limits in client.all_limits().await? {
        let usual = BucketView { name: limits.name.clone(), history_s: 0, replicas: None, write_copies: None };
        let settings = buckets.remove(&limits.name).map_or(usual, |bucket| bucket.settings);
        buckets.insert(limits.name.clone(), Bucket { settings, limits });
    }
    if json {
        return stdout::json(&buckets.values().map(Bucket::json).collect::<Vec<_>>());
    }
    if buckets.is_empty() {
        eprintln!("no bucket has settings of its own; see: shoal bucket set --help");
    }
    for bucket in buckets.values() {
        stdout::line(line(&bucket.settings))?;
        for (label, text) in limits::describe(&bucket.limits) {
            stdout::line(format_args!("  {label} {text}"))?;
        }
    }
    Ok(())
}

/// A note for the user if fewer members hold data than there are copies wanted.
fn too_few_members_note(copies: u8, status: &StatusView) -> Option<String> {
    let keeping = status.members.iter().filter(|member| member.in_layout && member.weight > 0).count();
    match keeping {
        0 => None,
        1 if copies > 1 => Some("1 member keeps data: there is 1 copy of it until more have joined".into()),
        few if few < usize::from(copies) => {
            Some(format!("{few} members keep data: there are {few} copies of it until more have joined"))
        }
        _ => None,
    }
}

fn show(all: &Bucket, json: bool) -> Result<(), Failure> {
    if json {
        return stdout::json(&all.json());
    }
    let bucket = &all.settings;
    let default = || "as everywhere in the mesh".to_owned();
    let rows = [
        ("bucket", bucket.name.clone()),
        ("history", format_history(bucket.history_s)),
        ("copies", bucket.replicas.map_or_else(default, |copies| copies.to_string())),
        ("synced", bucket.write_copies.map_or_else(|| "all before a put is done".into(), |copies| copies.to_string())),
    ];
    rows.into_iter()
        .chain(limits::describe(&all.limits))
        .try_for_each(|(name, value)| stdout::line(format_args!("{name:<8} {value}")))
}

fn line(bucket: &BucketView) -> String {
    let of = |copies: Option<u8>| copies.map_or_else(|| "default".into(), |copies| copies.to_string());
    let (copies, synced) = (of(bucket.replicas), of(bucket.write_copies));
    format!("history {:<8}  copies {copies:<7}  synced {synced:<7}  {}", format_history(bucket.history_s), bucket.name)
}

fn format_history(history_s: u64) -> String {
    if history_s == 0 { "none".into() } else { units::age(history_s as f64) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_numbers_are_those_that_people_write() {
        assert_eq!(
            (parse_history("none"), parse_history("90s"), parse_history("2w")),
            (Ok(0), Ok(90), Ok(14 * 86_400))
        );
        assert_eq!((parse_copies("default"), parse_copies("7")), (Ok(0), Ok(7)));
        for bad in ["", "8", "0", "-1", "many"] {
            assert!(parse_copies(bad).is_err(), "{bad}");
        }
        assert!(parse_history("2026-01-01").is_err());
    }
}
