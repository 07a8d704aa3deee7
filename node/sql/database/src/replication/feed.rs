//! Reads the stream of a slot once for all its sources, and confirms what all of them have stored.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use shoal_types::Result;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::control::{PATIENCE, POLL, open_wire};
use super::pgoutput::{Message, changed_table, decode};
use super::shared_slot::StoredPositions;
use super::spec::SourceSpec;
use super::tap::{Messages, QueueItem, StreamEvent, Subscriber, Tap};
use super::wire::{Wire, print_lsn};
use crate::DatabaseAccess;
use crate::quoting::quote_name;

/// How often the server is told what is stored, and asked how far its log is.
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// What the slowest source may have left unread, and the size of a part of that.
const UNREAD_BYTES_MAX: usize = 16 << 20;
const PART_BYTES: usize = 256 << 10;

/// The memory of a message beside its body.
const MESSAGE_BYTES: usize = 64;

/// A source that reads nothing for so long no longer holds the others up.
const STALL_MAX: Duration = Duration::from_secs(20);

/// So many failures at one change make it impassable.
const REFUSALS_MAX: u32 = 3;

/// The feed ends when this and all its taps are dropped.
pub(super) struct FeedHandle(mpsc::UnboundedSender<Subscriber>);

struct Feed {
    spec: SourceSpec,
    access: Arc<dyn DatabaseAccess>,
    stored: Arc<StoredPositions>,
    joins: mpsc::UnboundedReceiver<Subscriber>,
    /// They wait for the stream to begin again, since only then does the server describe each table.
    joiners: Vec<Subscriber>,
    subscribers: Vec<Subscriber>,
    room: Arc<Semaphore>,
    /// How often the server has failed at the change behind `refused_lsn`.
    refusals: u32,
    refused_lsn: u64,
}

/// One connection that streams.
struct Stream {
    wire: Wire,
    /// All transactions before it are read.
    lsn: u64,
    is_in_transaction: bool,
    confirmed_lsn: u64,
    began: Instant,
    /// The position of the subscriber that was furthest at the beginning.
    furthest_lsn: u64,
    /// Known once that is reached. So a source that fails and joins again and again gets half of the time at most.
    may_restart_at: Option<Instant>,
}

impl FeedHandle {
    pub(super) fn spawn(spec: SourceSpec, access: Arc<dyn DatabaseAccess>, stored: Arc<StoredPositions>) -> Self {
        let ((sender, joins), room) = (mpsc::unbounded_channel(), Arc::new(Semaphore::new(UNREAD_BYTES_MAX)));
        let (joiners, subscribers) = (Vec::new(), Vec::new());
        tokio::spawn(
            Feed { spec, access, stored, joins, joiners, subscribers, room, refusals: 0, refused_lsn: 0 }.run(),
        );
        Self(sender)
    }

    pub(super) fn tap(&self) -> Tap {
        Tap::new(self.0.clone())
    }
}

impl Feed {
    async fn run(mut self) {
        loop {
            self.note_joins();
            self.subscribers.append(&mut self.joiners);
            if self.subscribers.is_empty() {
                let Some(first) = self.joins.recv().await else { return };
                self.joiners.push(first);
            } else if let Err(error) = self.serve().await {
                self.subscribers.drain(..).for_each(|it| it.push(QueueItem::Failed(error.clone())));
            }
        }
    }

    /// Streams until nobody reads, or others are to join.
    async fn serve(&mut self) -> Result<()> {
        let mut wire = open_wire(&self.spec, &*self.access, &self.spec.slot).await?;
        let confirmed_lsn = self.claim_slot(&mut wire).await?;
        self.note_joins();
        self.subscribers.append(&mut self.joiners);
        self.subscribers.iter().for_each(|it| it.push(QueueItem::Event(StreamEvent::Began { confirmed_lsn })));
        self.subscribers.retain(|it| confirmed_lsn.is_some_and(|confirmed| confirmed <= it.lsn));
        let positions = || self.subscribers.iter().map(|it| it.lsn);
        let (Some(confirmed_lsn), Some(lsn), Some(furthest_lsn)) =
            (confirmed_lsn, positions().min(), positions().max())
        else {
            return Ok(());
        };
        let names = quote_name(&self.spec.publication).replace('\'', "''");
        let options = format!("proto_version '1', publication_names '{names}'");
        wire.start(&format!("START_REPLICATION SLOT {} LOGICAL {} ({options})", self.spec.slot, print_lsn(lsn)))
            .await?;
        let began = Instant::now();
        let mut stream =
            Stream { wire, lsn, is_in_transaction: false, confirmed_lsn, began, furthest_lsn, may_restart_at: None };
        let ended = self.pass_on(&mut stream).await;
        if stream.wire.cannot_decode() {
            self.count_refusal(stream.lsn);
        }
        self.subscribers.iter_mut().for_each(|it| it.lsn = it.lsn.max(stream.lsn));
        ended
    }

    /// Ends the stream of a peer that hangs, and returns how far the slot is confirmed.
    async fn claim_slot(&self, wire: &mut Wire) -> Result<Option<u64>> {
        let (slot, deadline) = (&self.spec.slot, Instant::now() + PATIENCE);
        let own = format!("FROM pg_replication_slots WHERE slot_name = '{slot}' AND database = current_database()");
        while !wire.run(&format!("SELECT 1 {own} AND active")).await?.is_empty() {
            if Instant::now() >= deadline {
                let streams = format!("pid IN (SELECT active_pid {own}) AND application_name = '{slot}'");
                let end = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = session_user";
                wire.run(&format!("{end} AND {streams}")).await?;
                break;
            }
            sleep(POLL).await;
        }
        let row = wire.run(&format!("SELECT confirmed_flush_lsn - '0/0' {own} AND wal_status <> 'lost'")).await?;
        Ok(row.first().and_then(|lsn| lsn.parse().ok()))
    }

    async fn pass_on(&mut self, stream: &mut Stream) -> Result<()> {
        let mut reports = interval(REPORT_EVERY);
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.subscribers.is_empty() && !self.is_restart_due(stream) {
            tokio::select! {
                first = stream.wire.next() => self.pass_part(stream, first).await?,
                _ = reports.tick() => stream.report(&self.stored).await?,
                joiner = self.joins.recv() => self.joiners.extend(joiner),
            }
            self.note_joins();
        }
        Ok(())
    }

    /// Passes a message on, with those behind it that have arrived.
    async fn pass_part(&mut self, stream: &mut Stream, first: Result<Option<Bytes>>) -> Result<()> {
        let (mut bodies, mut bytes, mut next) = (Vec::new(), 0, Some(first));
        while let Some(body) = next.take() {
            let body = body?.ok_or_else(|| stream.wire.malformed())?;
            self.note_message(stream, &body).await?;
            bytes += body.len() + MESSAGE_BYTES;
            bodies.push(body);
            if bytes < PART_BYTES && !self.is_restart_due(stream) {
                next = stream.wire.next().now_or_never();
            }
        }
        let (bytes, stalled_at) = (bytes.min(UNREAD_BYTES_MAX) as u32, Instant::now() + STALL_MAX);
        let room = loop {
            if let Ok(room) = timeout(REPORT_EVERY, Arc::clone(&self.room).acquire_many_owned(bytes)).await {
                break room.ok();
            }
            stream.report(&self.stored).await?;
            self.note_joins();
            let is_any_waiting = !self.joiners.is_empty() || !self.subscribers.iter().all(Subscriber::has_unread);
            if is_any_waiting && Instant::now() >= stalled_at {
                self.subscribers.extract_if(.., |it| it.has_unread()).for_each(Subscriber::evict);
            }
        };
        let part = QueueItem::Messages(Arc::new(Messages { bodies, _room: room }));
        self.subscribers.iter().for_each(|it| it.push(part.clone()));
        Ok(())
    }

    async fn note_message(&mut self, stream: &mut Stream, body: &[u8]) -> Result<()> {
        if changed_table(body).is_some() {
            return Ok(());
        }
        match decode(body).ok_or_else(|| stream.wire.malformed())? {
            Message::Keepalive { lsn, wants_reply } => {
                if wants_reply {
                    // A server that shuts down waits until all is stored, unless the answer leaves that open.
                    stream.wire.report(lsn, 0, false).await?;
                }
                if !stream.is_in_transaction {
                    stream.reach(lsn);
                }
            }
            Message::Begin { .. } => stream.is_in_transaction = true,
            Message::Commit { end_lsn } => {
                stream.is_in_transaction = false;
                stream.reach(end_lsn);
                if end_lsn > self.refused_lsn {
                    self.refusals = 0;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Has those who are before a change that always fails begin behind it.
    fn count_refusal(&mut self, lsn: u64) {
        (self.refusals, self.refused_lsn) = (self.refusals + 1, self.refused_lsn.max(lsn));
        if self.refusals >= REFUSALS_MAX {
            let before = self.subscribers.extract_if(.., |it| it.lsn <= lsn);
            before.for_each(|it| it.push(QueueItem::Event(StreamEvent::Impassable)));
        }
    }

    fn is_restart_due(&self, stream: &Stream) -> bool {
        let is_allowed = || !stream.is_in_transaction && stream.may_restart_at.is_some_and(|at| at <= Instant::now());
        !self.joiners.is_empty() && is_allowed()
    }

    fn note_joins(&mut self) {
        self.joiners.extend(std::iter::from_fn(|| self.joins.try_recv().ok()));
        self.joiners.retain(Subscriber::is_open);
        self.subscribers.retain(Subscriber::is_open);
    }
}

impl Stream {
    fn reach(&mut self, lsn: u64) {
        self.lsn = self.lsn.max(lsn);
        if self.may_restart_at.is_none() && self.lsn >= self.furthest_lsn {
            self.may_restart_at = Some(Instant::now() + self.began.elapsed());
        }
    }

    /// Never moves the slot back, which would hide from a source that its changes are gone.
    async fn report(&mut self, stored: &StoredPositions) -> Result<()> {
        self.confirmed_lsn = self.confirmed_lsn.max(stored.least(self.confirmed_lsn));
        self.wire.report(self.lsn, self.confirmed_lsn, true).await
    }
}
