//! Makes a [`RecordReader`] of a future that hands records over. That future runs only while the source fetches.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{BoxFuture, Fuse, FutureExt, ready};
use shoal_ports::{Fetch, Offsets, PartitionRecords, Record, RecordReader};
use shoal_types::Result;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::control::SlotState;
use super::json::JsonRow;
use super::progress::{Loss, PARTITION, Progress};

/// A fetch ends with the row of a snapshot, or with the transaction, that takes it beyond this.
pub(super) const FETCH_BYTES: usize = 8 << 20;

/// It ends inside a transaction at this size.
pub(super) const FETCH_BYTES_MAX: usize = FETCH_BYTES + (32 << 20);

/// The memory of a record beside its payload.
pub(super) const RECORD_BYTES: usize = 160;

const FETCH_WAIT: Duration = Duration::from_secs(1);

/// A wait that lasts longer is shown as the source's error.
const SILENT_WAIT: Duration = Duration::from_secs(3);

type Work = BoxFuture<'static, Result<Infallible>>;

pub(super) struct Handover {
    fetches: mpsc::Sender<Fetch>,
    obstacle: watch::Sender<Option<&'static str>>,
    retained_bytes: AtomicU64,
}

/// The records of one fetch.
#[derive(Default)]
pub(super) struct Batch {
    records: Vec<Record>,
    pub bytes: usize,
    starts_anew: bool,
    pub repeats_rows: bool,
}

struct Reader {
    work: Fuse<Work>,
    fetches: mpsc::Receiver<Fetch>,
    obstacle: watch::Receiver<Option<&'static str>>,
    stored_lsn: Arc<AtomicU64>,
    /// The last fetch, without its records.
    place: PartitionRecords,
    notes: Offsets,
}

/// `enter` takes the LSN that the source has stored, and returns where the reader keeps it up to date.
pub(super) fn reader(
    from: &Offsets,
    enter: impl FnOnce(u64) -> Arc<AtomicU64>,
    work: impl FnOnce(Handover) -> Work,
) -> Box<dyn RecordReader> {
    let ((sender, fetches), (teller, obstacle)) = (mpsc::channel(1), watch::channel(None));
    let mut notes = from.clone();
    let place = place(notes.remove(PARTITION).unwrap_or(0), 1);
    let stored_lsn = enter(place.next);
    let work = work(Handover { fetches: sender, obstacle: teller, retained_bytes: AtomicU64::new(0) }).fuse();
    Box::new(Reader { work, fetches, obstacle, stored_lsn, place, notes })
}

impl Batch {
    pub(super) fn new(starts_anew: bool) -> Self {
        Self { starts_anew, ..Self::default() }
    }

    pub(super) fn push(&mut self, lsn: u64, row: JsonRow) {
        self.bytes += row.bytes() + RECORD_BYTES;
        self.records.push(Record { offset: lsn, payload: row.finish() });
    }
}

impl Handover {
    /// Empties the batch, and returns when the source asks for more.
    ///
    /// `behind` is an estimate in rows. It is 0 only if no copy is under way: the source then deletes its stale rows.
    pub(super) async fn give(&self, batch: &mut Batch, progress: Progress, behind: u64) {
        let Batch { records, starts_anew, repeats_rows, .. } = std::mem::take(batch);
        let mut fetch = Fetch::from(vec![PartitionRecords { records, ..place(progress.log.lsn, behind) }]);
        (fetch.notes, fetch.starts_anew, fetch.repeats_rows) = (progress.notes(), starts_anew, repeats_rows);
        fetch.notes.insert(Fetch::RETAINED_BYTES.into(), self.retained_bytes.load(Relaxed));
        self.send(fetch).await;
    }

    /// Has the source forget its progress, so that any later reader starts anew too.
    pub(super) async fn give_up(&self, loss: Loss, lsn: u64) {
        let lost = Some(format!("{loss}, so the table is copied anew"));
        self.send(Fetch::from(vec![PartitionRecords { lost, ..place(lsn, 1) }])).await;
    }

    /// Shows `obstacle` if the work takes long.
    pub(super) async fn explaining<T>(&self, obstacle: &'static str, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = timeout(SILENT_WAIT, &mut work).await {
            return done;
        }
        self.obstacle.send_replace(Some(obstacle));
        work.inspect(|_| _ = self.obstacle.send_replace(None)).await
    }

    /// Tells with the next fetch how much of its log the server keeps for the slot.
    pub(super) fn note_retained(&self, slot: &SlotState) {
        self.retained_bytes.store(slot.retained_bytes(), Relaxed);
    }

    async fn send(&self, fetch: Fetch) {
        // The receiver lives as long as this future. There is room again once it has taken the fetch.
        _ = self.fetches.send(fetch).await;
        _ = self.fetches.reserve().await;
    }
}

impl RecordReader for Reader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        Box::pin(async {
            tokio::select! {
                biased;
                ended = &mut self.work => ended.map(|never| match never {}),
                Some(fetch) = self.fetches.recv() => {
                    self.place = place(fetch.partitions[0].next, fetch.partitions[0].behind);
                    self.notes.clone_from(&fetch.notes);
                    Ok(fetch)
                }
                () = sleep(FETCH_WAIT) => {
                    let mut fetch = Fetch::from(vec![self.place.clone()]);
                    (fetch.notes, fetch.obstacle) = (self.notes.clone(), self.obstacle.borrow().map(str::to_owned));
                    fetch.is_waiting = true;
                    Ok(fetch)
                }
            }
        })
    }

    fn acknowledge(&mut self) -> BoxFuture<'_, Result<()>> {
        self.stored_lsn.store(self.place.next, Relaxed);
        ready(Ok(())).boxed()
    }
}

fn place(lsn: u64, behind: u64) -> PartitionRecords {
    PartitionRecords { partition: PARTITION.into(), next: lsn, behind, ..PartitionRecords::default() }
}
