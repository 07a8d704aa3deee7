//! Runs the connector of a source or sink. See docs/design/connectors.md.
//!
//! Each keeper has a pipe. The first in rank whose owner allows the connector works, and the others
//! stand by. After a failure a pipe starts again from the register, unless its writer can go on.
//!
//! | module | job |
//! |---|---|
//! | `spec` | reads and checks the options |
//! | `owner` | finds the keeper that works |
//! | `feed`, `files` | append what a broker or a folder has |
//! | `folder`, `file_memo` | which files count, and what was taken of them |
//! | `file_rows`, `text_file` | read one file from where it was left |
//! | `messages` | turns a broker's records into rows |
//! | `replica`, `comparison` | serve a source that mirrors a database's table |
//! | `shared_slot`, `slot_members` | run the mirrors of one database together |
//! | `lifecycle` | tells the other system of `CREATE` and `DROP` |
//! | `errors` | sets bad records aside |
//! | `deliver` | sends rows to a broker, a web hook or a table |

mod comparison;
mod deliver;
mod errors;
mod feed;
mod file_memo;
mod file_rows;
mod files;
mod folder;
mod lifecycle;
mod messages;
mod owner;
mod renamed_files;
mod replica;
mod shared_slot;
mod slot_members;
mod spec;
mod text_file;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use shoal_objects::objects::streams::UnlistedBlock;
use shoal_ports::{Connector, Intake};
use shoal_stream::{Append, FeedState};
use shoal_types::{Error, FieldUsage, Live, ObjectName, Position, Result};

use self::owner::ConnectorOwner;
use self::spec::PipeSpec;
pub(super) use self::spec::connector_folder;
use crate::streams::Streams;
use crate::streams::registry::TaskGuard;

/// The pause after a first failure. It doubles with each further one.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Failures that are not recorded: a leader that moves causes one or two.
const FAILURES_UNTOLD: u32 = 2;

/// A failure that has taken so long, such as a timeout, is recorded at once.
const SLOW_FAILURE: Duration = Duration::from_secs(5);

/// A source counts as healthy after so long without a failure. One partition may work while another fails.
const STEADY: Duration = Duration::from_secs(2);

/// How often a pipe with nothing to do reads its register.
const REFRESH_EVERY: Duration = Duration::from_secs(2);

/// Starts the pipe of a name that has a connector.
pub(super) fn start(streams: &Arc<Streams>, name: &ObjectName, live: &Arc<Live>) -> Option<TaskGuard> {
    live.definition.connector()?;
    Some(spawn(streams, name, live, |pipe| match slot_members::slot_of(&pipe.live.definition).map(str::to_owned) {
        Some(slot) => pipe.share_slot(slot).boxed(),
        None => pipe.run().boxed(),
    }))
}

/// Runs a pipe under the supervisor. After a panic, a new one continues from the position in the register.
fn spawn(
    streams: &Arc<Streams>,
    name: &ObjectName,
    live: &Arc<Live>,
    run: fn(Pipe) -> BoxFuture<'static, ()>,
) -> TaskGuard {
    let owner = streams.clone();
    let name = name.clone();
    let live = live.clone();
    let start = Box::new(move || run(Pipe::new(&owner, &name, &live)));
    TaskGuard(streams.spawn("pipe", streams.node.supervised("pipe", start)))
}

struct Pipe {
    streams: Arc<Streams>,
    name: ObjectName,
    /// The value as this pipe has last read or written it.
    live: Arc<Live>,
    /// What the next append records of a source.
    state: FeedState,
    failures: u32,
    /// When this attempt began.
    began: Duration,
    read_at: Duration,
    /// When this attempt last added rows or idle time.
    appended_at: Duration,
}

/// Why an attempt has ended.
enum PipeStop {
    /// Another peer has moved the position, the source was altered, or the name is gone.
    Overtaken,
    Failed(Error),
}

impl From<Error> for PipeStop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Pipe {
    fn new(streams: &Arc<Streams>, name: &ObjectName, live: &Arc<Live>) -> Self {
        let (now, state) = (streams.ports.clock.now(), FeedState::default());
        let (streams, name, live) = (streams.clone(), name.clone(), live.clone());
        Self { streams, name, live, state, failures: 0, began: now, read_at: now, appended_at: now }
    }

    async fn run(mut self) {
        let (streams, name, first) = (self.streams.clone(), self.name.clone(), self.live.clone());
        loop {
            let stop = match streams.connector_owner(&name, &first.definition).await {
                ConnectorOwner::OtherPeer => {
                    streams.until_ranks_may_change().await;
                    continue;
                }
                ConnectorOwner::Nobody(error) => PipeStop::Failed(error),
                ConnectorOwner::ThisPeer => {
                    let passed = streams.until_owner_changes(&name, &first.definition).boxed();
                    match select(self.attempt().boxed(), passed).await {
                        Either::Left((Err(stop), _)) => stop,
                        _ => PipeStop::Overtaken,
                    }
                }
            };
            if let PipeStop::Failed(error) = stop {
                self.fail(&error).await;
            }
            streams.ports.clock.sleep(self.retry_pause()).await;
        }
    }

    fn retry_pause(&self) -> Duration {
        (RETRY_PAUSE_MIN * (1 << self.failures.saturating_sub(1).min(8))).min(RETRY_PAUSE_MAX)
    }

    /// Works for as long as nothing stops it.
    async fn attempt(&mut self) -> Result<(), PipeStop> {
        self.live = self.read().await?.ok_or(PipeStop::Overtaken)?;
        self.streams.check_owner(&self.live).await?;
        let now = self.now();
        self.state = FeedState::of(&self.live);
        (self.began, self.read_at, self.appended_at) = (now, now, now);
        match PipeSpec::of(self.live.definition.kind, &self.live.definition.options, self.live.id)? {
            PipeSpec::Broker { endpoint, format } => self.feed(&endpoint, format).await,
            PipeSpec::Files { folder, format, interval } => self.feed_files(&folder, format, interval).await,
            PipeSpec::Outlet(endpoint) => self.deliver(&endpoint).await,
            PipeSpec::Table { folder, interval } => self.deliver_to_table(&folder, interval).await,
        }
    }

    async fn fail(&mut self, error: &Error) {
        self.failures = self.failures.saturating_add(1);
        if self.now() >= self.read_at + SLOW_FAILURE {
            self.failures = self.failures.max(FAILURES_UNTOLD + 1);
        }
        if self.failures == FAILURES_UNTOLD + 1 {
            tracing::warn!(%error, name = %self.name, "a connector fails, and is tried again");
        }
        if self.failures > FAILURES_UNTOLD
            && let Ok(Some(live)) = self.read().await
        {
            self.streams.report(&self.name, &live, Some(error), false).await;
            if let Err(error) = self.renew_retained(&live).await {
                tracing::debug!(%error, name = %self.name, "could not note the log that a slot keeps");
            }
        }
    }

    /// Notices what others have changed.
    async fn refresh(&mut self) -> Result<(), PipeStop> {
        self.streams.check_owner(&self.live).await?;
        let now = self.now();
        if now >= self.read_at + REFRESH_EVERY {
            let found = self.read().await?.filter(|found| is_in_place(found, &self.live));
            (self.live, self.read_at) = (found.ok_or(PipeStop::Overtaken)?, now);
        }
        Ok(())
    }

    /// Follows each round that went well, and clears the error.
    async fn went_well(&mut self) -> Result<(), PipeStop> {
        self.refresh().await?;
        if self.now() >= self.began + STEADY {
            self.failures = 0;
            if self.live.error.is_some() {
                let clear = |found: &mut Live| {
                    found.error = None;
                    Ok(())
                };
                self.commit(&[], clear).await?;
            }
        }
        Ok(())
    }

    /// Adds rows to the source and moves its position, in one compare-and-set.
    async fn append(
        &mut self,
        intakes: Vec<Intake>,
        mut append: Append,
        to: Position,
        memo: Option<UnlistedBlock>,
    ) -> Result<(), PipeStop> {
        let (streams, name) = (self.streams.clone(), self.name.clone());
        streams.check_owner(&self.live).await?;
        append.latest_us = intakes.iter().filter_map(|intake| intake.latest_us).max();
        let mut fields = FieldUsage::default();
        intakes.iter().for_each(|intake| fields.add(&intake.fields));
        self.state.note_fields(&self.live, &fields);
        let rows: Vec<_> = intakes.into_iter().map(|intake| intake.rows).filter(|rows| rows.count > 0).collect();
        let bytes = rows.iter().map(|rows| rows.bytes.len() as u64).sum();
        let _charge = streams.objects.charge(&name, false, bytes).await?;
        let mut unlisted = Vec::from_iter(memo);
        if !rows.is_empty() {
            let rows = streams.as_one_append(self.live.definition.primary_key(), rows).await?;
            let (block, stored) = streams.store_rows(&name, rows).await?;
            append.block = Some(block);
            unlisted.push(stored);
            self.state.note_rows();
        }
        let (end, state) = (self.live.log.end, self.state.encode());
        let add = |found: &mut Live| {
            // Idle time leaves the position as it is, and must not count twice.
            let idle_us = if shoal_stream::is_quiet_since(found, end) { append.idle_us } else { 0 };
            found.position.clone_from(&to);
            found.memo.clone_from(&state);
            streams.add_append(&name, found, &Append { idle_us, ..append.clone() })
        };
        self.commit(&unlisted, add).await?;
        if append.block.is_some() || append.idle_us > 0 {
            self.appended_at = self.now();
        }
        streams.appended(&name, &self.live).await;
        Ok(())
    }

    /// The time by which a source that has read everything moves on now; 0 unless it is idle.
    fn idle_us(&self) -> i64 {
        let (source, quiet) = (&self.live, self.now().saturating_sub(self.appended_at));
        let is_long = shoal_stream::idle_after(&source.definition).is_some_and(|idle| quiet >= idle);
        let is_idle = !source.readers.is_empty() && source.log.end.rows > 0 && is_long;
        if is_idle { i64::try_from(quiet.as_micros()).unwrap_or(i64::MAX) } else { 0 }
    }

    /// Changes the value, unless another peer has moved it on since this pipe saw it.
    async fn commit(
        &mut self,
        unlisted: &[UnlistedBlock],
        change: impl Fn(&mut Live) -> Result<()> + Send + Sync,
    ) -> Result<(), PipeStop> {
        let before = &self.live;
        let if_in_place = |found: &mut Live| -> Result<bool> {
            if is_in_place(found, before) { change(found).map(|()| true) } else { Ok(false) }
        };
        let written = self.streams.update(&self.name, before.id, unlisted, if_in_place).await?;
        (self.live, self.read_at) = (written.ok_or(PipeStop::Overtaken)?, self.now());
        Ok(())
    }

    async fn read(&self) -> Result<Option<Arc<Live>>> {
        Ok(self.streams.read(&self.name).await?.filter(|found| found.id == self.live.id))
    }

    fn now(&self) -> Duration {
        self.streams.ports.clock.now()
    }
}

fn is_in_place(found: &Live, seen: &Live) -> bool {
    found.position == seen.position && found.read == seen.read && found.definition.has_same_rules(&seen.definition)
}

impl Streams {
    fn connector(&self) -> Result<&Arc<dyn Connector>> {
        self.ports.connector.as_ref().ok_or_else(|| Error::invalid("this peer has no connectors for brokers", ""))
    }
}
