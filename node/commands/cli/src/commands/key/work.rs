//! `shoal key rm` and `shoal key adopt`: what becomes of the work that a key owns.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use shoal_gateway::Client;
use shoal_gateway::view::JobStateView;
use shoal_types::KeyName;

use super::parse_name;
use crate::failure::Failure;
use crate::stdout;
use crate::target::Target;

/// How long a removal waits to learn what it stops. The key may have leaked.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal key rm ada --dry-run     what would stop
  shoal key rm ada")]
pub(super) struct RmArgs {
    name: String,

    /// Only say which streams, jobs and actors would stop.
    #[arg(long)]
    dry_run: bool,

    /// Those as one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal key new etl-2 --bucket shop
  shoal key adopt etl-2 --from etl     nothing stops
  shoal key rm etl
  shoal key adopt etl                  from an earlier key of the same name; what has stopped goes on")]
pub(super) struct AdoptArgs {
    /// The new owner. It needs the rights to create each of the streams, and to call each of the actors.
    name: String,

    /// The old owner, which may be removed or expired. By default an earlier key of the same name.
    #[arg(long, value_name = "NAME")]
    from: Option<String>,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

/// What stops with a key.
#[derive(Default, Serialize)]
struct OwnedWork {
    streams: Vec<String>,
    jobs: Vec<String>,
    /// Those with an alarm, unsent messages or jobs of the key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actors: Vec<String>,
}

impl RmArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let (name, client) = (parse_name(&self.name)?, self.target.client()?);
        if self.dry_run {
            if !client.keys().await?.iter().any(|key| key.name == name.as_str()) {
                let what = format!("there is no key '{name}'");
                return Err(shoal_types::Error::not_found(what, "see them with: shoal key ls").into());
            }
            let work = OwnedWork { actors: actors_of(&client, &name).await?, ..OwnedWork::of(&client, &name).await? };
            eprintln!("the key '{name}' is not removed");
            return if self.json { stdout::json(&work) } else { work.tell(&name, "would stop") };
        }
        let work = tokio::time::timeout(LOOKUP_TIME_MAX, OwnedWork::of(&client, &name)).await;
        client.remove_key(&name).await?;
        eprintln!("the key '{name}' is removed");
        let work = work.ok().and_then(Result::ok);
        if work.is_none() {
            eprintln!("warning: its streams and jobs stop, and could not be listed; see: shoal streams, shoal job ls");
        }
        // Actors remember the key, so the removal need not wait for their listing.
        let actors = tokio::time::timeout(LOOKUP_TIME_MAX, actors_of(&client, &name)).await.ok().and_then(Result::ok);
        if actors.is_none() {
            eprintln!("warning: the alarms and jobs of its actors stop, and could not be listed; see: shoal actor ls");
        }
        let work = work.map(|work| OwnedWork { actors: actors.unwrap_or_default(), ..work });
        if self.json { stdout::json(&work) } else { work.unwrap_or_default().tell(&name, "stops") }
    }
}

impl AdoptArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let (heir, from) = (parse_name(&self.name)?, parse_name(self.from.as_ref().unwrap_or(&self.name))?);
        let adopted = self.target.client()?.adopt_streams(&heir, &from).await?;
        if self.json {
            return stdout::json(&adopted);
        }
        if adopted.streams.is_empty() && adopted.actors.is_empty() {
            eprintln!(
                "nothing was adopted: no other key '{from}' owns a stream or an actor's work; shoal stat NAME shows the owner"
            );
        }
        for actor in &adopted.actors {
            stdout::line(format_args!("the work of the actor {actor} now belongs to '{heir}'"))?;
        }
        adopted.streams.iter().try_for_each(|stream| stdout::line(format_args!("{stream} now belongs to '{heir}'")))
    }
}

impl OwnedWork {
    async fn of(client: &Client, key: &KeyName) -> Result<Self, Failure> {
        let (streams, jobs) = futures::future::try_join(client.streams(), client.jobs()).await?;
        let streams = streams.into_iter().filter(|it| it.owner.as_deref() == Some(key.as_str()));
        let jobs = jobs.into_iter().filter(|it| {
            it.key.as_deref() == Some(key.as_str())
                && matches!(it.job.state, JobStateView::Planning | JobStateView::Running)
        });
        let (streams, jobs) = (streams.map(|it| it.stream.name).collect(), jobs.map(|it| it.job.id).collect());
        Ok(Self { streams, jobs, actors: Vec::new() })
    }

    fn tell(&self, key: &KeyName, verb: &str) -> Result<(), Failure> {
        self.streams.iter().try_for_each(|stream| stdout::line(format_args!("the stream {stream} {verb}")))?;
        self.jobs.iter().try_for_each(|job| stdout::line(format_args!("the job {job} {verb}")))?;
        self.actors.iter().try_for_each(|actor| stdout::line(format_args!("the work of the actor {actor} {verb}")))?;
        for (kind, names) in [("streams", &self.streams), ("actors", &self.actors)] {
            if !names.is_empty() {
                eprintln!("give its {kind} to another key with: shoal key adopt NEW --from {key}");
            }
        }
        Ok(())
    }
}

async fn actors_of(client: &Client, key: &KeyName) -> Result<Vec<String>, Failure> {
    let (mut names, mut after) = (Vec::new(), None);
    loop {
        let page = client.named_actors("", after.as_deref()).await?;
        after = page.actors.last().map(|last| last.name.clone()).filter(|_| page.more);
        names
            .extend(page.actors.into_iter().filter(|it| it.keys.iter().any(|it| it == key.as_str())).map(|it| it.name));
        if after.is_none() {
            return Ok(names);
        }
    }
}
