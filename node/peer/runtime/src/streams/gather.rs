//! Group commit: requests that wait for the same source become one append.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures::channel::oneshot;
use parking_lot::Mutex;
use shoal_cluster::common::background;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_objects::metadata::streams::{LiveChangeOutcome, Occupant};
use shoal_ports::{Intake, Rows};
use shoal_stream::{Append, recent_request};
use shoal_types::{AppendReceipt, Error, Live, Mark, ObjectName, RequestId, Result};
use tokio::sync::OwnedSemaphorePermit;

use crate::streams::Streams;
use crate::streams::requests::AppendRequest;

/// Requests are gathered up to so many bytes of rows.
const GATHERED_BYTES_MAX: usize = 8 << 20;

/// The requests that wait, by source. A source has an entry while a task commits for it.
#[derive(Default)]
pub(super) struct AppendQueues(Mutex<BTreeMap<(ObjectName, u64), VecDeque<QueuedAppend>>>);

struct QueuedAppend {
    request: Option<AppendRequest>,
    intake: Intake,
    /// The source when it was last seen not to have this request.
    seen: Arc<Live>,
    /// The value that the rows were computed from. None of their keys may have changed since.
    based_on: Option<Arc<Live>>,
    answer: oneshot::Sender<Result<AppendReceipt>>,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Streams {
    /// Commits rows to a source, with others that wait at this peer.
    pub(super) async fn gather(
        self: &Arc<Self>,
        name: &ObjectName,
        source: &Arc<Live>,
        request: Option<AppendRequest>,
        intake: Intake,
        based_on: Option<Arc<Live>>,
        permits: Vec<OwnedSemaphorePermit>,
    ) -> Result<AppendReceipt> {
        let (key, (answer, answered)) = ((name.clone(), source.id), oneshot::channel());
        let is_first = {
            let mut queues = self.queues.0.lock();
            let is_first = !queues.contains_key(&key);
            queues.entry(key.clone()).or_default().push_back(QueuedAppend {
                request,
                intake,
                seen: source.clone(),
                based_on,
                answer,
                _permits: permits,
            });
            is_first
        };
        if is_first {
            let streams = self.clone();
            self.spawn("append", async move {
                while let Some(group) = streams.queues.next_group(&key) {
                    // Later appends wait in this queue, so it must outlive a panic.
                    if let Err(error) = background::catch_panic(streams.commit_group(&key.0, key.1, group)).await {
                        tracing::error!(%error, source = %key.0, "a group of appends failed");
                    }
                }
            });
        }
        // It may have been committed.
        answered.await.map_err(|_| Error::Timeout { what: format!("an append to '{name}'"), ms: 0 })?
    }

    async fn commit_group(self: &Arc<Self>, name: &ObjectName, source_id: u64, mut group: Vec<QueuedAppend>) {
        while !group.is_empty() {
            let tried = async {
                let (source, is_written) = self.try_group(name, source_id, &group).await?;
                let ids = if is_written { Vec::new() } else { ids_of(&group) };
                Ok::<_, Error>((self.find_requests(&source, &ids).await?, source, is_written))
            };
            // Rows that were computed from the source must be computed again after a conflict.
            let is_blind = group.iter().all(|it| it.based_on.is_none());
            let tried = tried.await.map_err(|error| if is_blind { self.busy_if_contended(error) } else { error });
            let (made, source, is_written) = match tried {
                Ok(tried) => tried,
                Err(error) => return group.into_iter().for_each(|it| _ = it.answer.send(Err(error.clone()))),
            };
            let Mark { append, watermark_us, .. } = source.log.end;
            // If one of them may have been made before, nothing was written, and the others go again.
            for waiting in std::mem::take(&mut group) {
                let rows = waiting.intake.rows.count;
                let repeated = waiting.request.and_then(|it| Some((it, made.iter().find(|made| made.id == it.id)?)));
                let answer = match repeated {
                    Some((request, made)) => request.repeat(*made, name, &source, rows),
                    None if is_written => Ok(AppendReceipt { append, rows, watermark_us, is_repeated: false }),
                    None => {
                        group.push(QueuedAppend { seen: source.clone(), ..waiting });
                        continue;
                    }
                };
                // Its client may have gone.
                let _ = waiting.answer.send(answer);
            }
            if is_written {
                self.appended(name, &source).await;
            }
        }
    }

    /// Returns the source, and whether the group was added to it.
    async fn try_group(&self, name: &ObjectName, source_id: u64, group: &[QueuedAppend]) -> Result<(Arc<Live>, bool)> {
        let key = group.first().and_then(|it| it.seen.definition.primary_key());
        let rows = self.as_one_append(key, group.iter().map(|it| it.intake.rows.clone()).collect()).await?;
        let (block, unlisted) = self.store_rows(name, rows.clone()).await?;
        let checked_rows = match group.first().and_then(|it| it.based_on.as_deref()) {
            Some(based_on) => Some(self.check_keys_unchanged(name, based_on, &rows).await?),
            None => None,
        };
        let latest_us = group.iter().filter_map(|it| it.intake.latest_us).max();
        let append = Append { block: Some(block), latest_us, ..Append::default() };
        let mut add = |found: &mut Occupant| match found {
            Occupant::Live(source) if source.id == source_id && source.moving_to.is_none() => {
                let is_checked = checked_rows.is_none_or(|rows| rows == source.log.end.rows);
                if !is_checked || !group.iter().all(|it| it.is_new_to(source)) {
                    return Ok(false);
                }
                self.add_append(name, source, &append)?;
                for request in group.iter().filter_map(|it| it.request) {
                    shoal_stream::remember(source, request.id, request.digest);
                }
                Ok(true)
            }
            _ => Err(gone(name)),
        };
        let LiveChangeOutcome { is_written, value } =
            self.objects.change_live(name, &[unlisted], None, &mut add).await?;
        Ok((Arc::new(value.into_live().ok_or_else(|| gone(name))?), is_written))
    }

    /// Refuses changes if the source has changed one of their keys since `based_on`. Returns the rows that it has had.
    async fn check_keys_unchanged(&self, name: &ObjectName, based_on: &Live, changes: &Rows) -> Result<u64> {
        let conflict = || Error::conflict(name.to_string(), "another writer has changed the same rows meanwhile");
        let (source, mut after) = (self.require(name).await?, based_on.log.end.append);
        let is_comparable = source.id == based_on.id
            && source.definition.schema == based_on.definition.schema
            && source.log.require_deletes_after(name.as_str(), after).is_ok();
        let key = source.definition.primary_key().filter(|_| is_comparable).ok_or_else(conflict)?;
        let _hold = self.gc.holds.hold(source.chunks().map(|chunk| chunk.id).collect());
        while let Some(later) = self.rows_after(&source, after).await? {
            if later.rows.count > 0 && self.engine()?.share_a_key(key.clone(), [changes.clone(), later.rows]).await? {
                return Err(conflict());
            }
            after = later.end.append;
        }
        Ok(source.log.end.rows)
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
        if shoal_stream::has_many_requests(live)
            && let Err(error) = self.archive_requests(name, live).await
        {
            tracing::info!(%error, %name, "request ids could not be archived");
        }
    }

    /// One or more streams as one.
    pub(super) async fn concat(&self, mut streams: Vec<Rows>) -> Result<Rows> {
        if streams.len() == 1 { Ok(streams.swap_remove(0)) } else { self.engine()?.concat(streams).await }
    }
}

impl QueuedAppend {
    /// Whether the register alone shows that this request has not been made.
    fn is_new_to(&self, source: &Live) -> bool {
        self.request.is_none_or(|it| {
            shoal_stream::has_requests_since(source, &self.seen) && recent_request(source, it.id).is_none()
        })
    }
}

fn ids_of(group: &[QueuedAppend]) -> Vec<RequestId> {
    group.iter().filter_map(|it| Some(it.request?.id)).collect()
}

impl AppendQueues {
    /// The next requests for a source, no two with the same id, all with the same columns. One that depends
    /// on the source's rows goes alone. If there are none, its entry goes.
    fn next_group(&self, key: &(ObjectName, u64)) -> Option<Vec<QueuedAppend>> {
        let mut queues = self.0.lock();
        let Some(queue) = queues.get_mut(key).filter(|queue| !queue.is_empty()) else {
            queues.remove(key);
            return None;
        };
        let (mut bytes, mut ids) = (0, BTreeSet::new());
        let fitting = queue.iter().take_while(|waiting| {
            bytes += waiting.intake.rows.bytes.len();
            bytes <= GATHERED_BYTES_MAX
                && waiting.based_on.is_none()
                && waiting.seen.definition.schema == queue[0].seen.definition.schema
                && waiting.request.is_none_or(|it| ids.insert(it.id))
        });
        let count = fitting.count().max(1);
        Some(queue.drain(..count).collect())
    }
}

fn gone(name: &ObjectName) -> Error {
    Error::not_found(format!("the source '{name}' has just been dropped or moved"), "nothing was added")
}
