//! Group commit: requests that wait for the same source become one append.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use futures::channel::oneshot;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::lock;
use shoal_objects::metadata::streams::{LiveChangeOutcome, Occupant};
use shoal_ports::{Intake, Rows};
use shoal_stream::{Append, append_of};
use shoal_types::{AppendReceipt, Error, Live, ObjectName, RequestId, Result};
use tokio::sync::OwnedSemaphorePermit;

use crate::streams::Streams;

/// Requests are gathered up to so many bytes of rows.
const GATHERED_BYTES_MAX: usize = 8 << 20;

/// The requests that wait, by source. A source has an entry while a task commits for it.
#[derive(Default)]
pub(super) struct AppendQueues(Mutex<BTreeMap<(ObjectName, u64), VecDeque<QueuedAppend>>>);

struct QueuedAppend {
    id: Option<RequestId>,
    intake: Intake,
    primary_key: Option<Vec<usize>>,
    answer: oneshot::Sender<Result<AppendReceipt>>,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Streams {
    /// Commits rows to a source, with others that wait at this peer.
    pub(super) async fn gather(
        self: &Arc<Self>,
        name: &ObjectName,
        source: &Live,
        id: Option<RequestId>,
        intake: Intake,
        permits: Vec<OwnedSemaphorePermit>,
    ) -> Result<AppendReceipt> {
        let (key, (answer, answered)) = ((name.clone(), source.id), oneshot::channel());
        let primary_key = source.definition.primary_key();
        let is_first = {
            let mut queues = lock(&self.queues.0);
            let is_first = !queues.contains_key(&key);
            queues.entry(key.clone()).or_default().push_back(QueuedAppend {
                id,
                intake,
                primary_key,
                answer,
                _permits: permits,
            });
            is_first
        };
        if is_first {
            let streams = self.clone();
            self.spawn("append", async move {
                while let Some(group) = streams.queues.next_group(&key) {
                    streams.commit_group(&key.0, key.1, group).await;
                }
            });
        }
        // It may have been committed.
        answered.await.map_err(|_| Error::Timeout { what: format!("an append to '{name}'"), ms: 0 })?
    }

    async fn commit_group(self: &Arc<Self>, name: &ObjectName, source_id: u64, mut group: Vec<QueuedAppend>) {
        while !group.is_empty() {
            let (source, is_written) = match self.try_group(name, source_id, &group).await {
                Ok(tried) => tried,
                Err(error) => return group.into_iter().for_each(|it| _ = it.answer.send(Err(error.clone()))),
            };
            let end = source.log.end;
            // If one of them was made before, nothing was written, and the others go again.
            for waiting in std::mem::take(&mut group) {
                let made = if is_written { Some(end.append) } else { waiting.id.and_then(|id| append_of(&source, id)) };
                let Some(append) = made else {
                    group.push(waiting);
                    continue;
                };
                let (rows, watermark_us) = (waiting.intake.rows.count, end.watermark_us);
                // Its client may have gone.
                let _ = waiting.answer.send(Ok(AppendReceipt { append, rows, watermark_us, is_repeated: !is_written }));
            }
            if is_written {
                self.appended(name, &source).await;
            }
        }
    }

    /// Returns the source, and whether the group was added to it.
    async fn try_group(&self, name: &ObjectName, source_id: u64, group: &[QueuedAppend]) -> Result<(Arc<Live>, bool)> {
        let key = group.first().and_then(|it| it.primary_key.clone());
        let rows = self.as_one_append(key, group.iter().map(|it| it.intake.rows.clone()).collect()).await?;
        let (block, unlisted) = self.store_rows(name, rows).await?;
        let latest_us = group.iter().filter_map(|it| it.intake.latest_us).max();
        let append = Append { block: Some(block), latest_us, ..Append::default() };
        let ids: Vec<RequestId> = group.iter().filter_map(|it| it.id).collect();
        let mut add = |found: &mut Occupant| match found {
            Occupant::Live(source) if source.id == source_id && source.moving_to.is_none() => {
                if ids.iter().any(|id| append_of(source, *id).is_some()) {
                    return Ok(false);
                }
                self.add_append(name, source, &append)?;
                shoal_stream::remember(source, ids.iter().copied());
                Ok(true)
            }
            _ => Err(gone(name)),
        };
        let LiveChangeOutcome { is_written, value } =
            self.objects.change_live(name, &[unlisted], None, &mut add).await?;
        Ok((Arc::new(value.into_live().ok_or_else(|| gone(name))?), is_written))
    }

    /// Adds an append to a value that is about to be written.
    pub(super) fn add_append(&self, name: &ObjectName, source: &mut Live, append: &Append) -> Result<()> {
        if self.has_injected(InjectedBug::WatermarkFromClock) {
            source.latest_us = source.latest_us.max(Some(self.wall_us()));
        }
        shoal_stream::commit_append(name.as_str(), source, append, self.wall_us())
    }

    /// Follows each append. If the keeper does not keep up with joining, the appender does it, and so slows down.
    pub(super) async fn appended(self: &Arc<Self>, name: &ObjectName, live: &Arc<Live>) {
        self.announce(name, live);
        if shoal_stream::is_crowded(live)
            && let Err(error) = self.join(name, live).await
        {
            tracing::info!(%error, %name, "segments could not be joined");
        }
    }

    /// One or more streams as one.
    pub(super) async fn concat(&self, mut streams: Vec<Rows>) -> Result<Rows> {
        if streams.len() == 1 { Ok(streams.swap_remove(0)) } else { self.engine()?.concat(streams).await }
    }
}

impl AppendQueues {
    /// The next requests for a source, no two with the same id. If there are none, its entry goes.
    fn next_group(&self, key: &(ObjectName, u64)) -> Option<Vec<QueuedAppend>> {
        let mut queues = lock(&self.0);
        let Some(queue) = queues.get_mut(key).filter(|queue| !queue.is_empty()) else {
            queues.remove(key);
            return None;
        };
        let (mut bytes, mut ids) = (0, BTreeSet::new());
        let fitting = queue.iter().take_while(|waiting| {
            bytes += waiting.intake.rows.bytes.len();
            bytes <= GATHERED_BYTES_MAX && waiting.id.is_none_or(|id| ids.insert(id))
        });
        let count = fitting.count().max(1);
        Some(queue.drain(..count).collect())
    }
}

fn gone(name: &ObjectName) -> Error {
    Error::not_found(format!("the source '{name}' has just been dropped or moved"), "nothing was added")
}
