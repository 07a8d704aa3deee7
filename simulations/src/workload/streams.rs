//! The clients of streams: pushers, the broker's producer, a follower and an inspector.

mod create;
mod inspect;
mod update;

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::{join, join_all, join3};
use shoal_runtime::{LogRows, Peer};
use shoal_types::{AppendReceipt, ObjectName, RequestId, Result, wire};

use super::asking::pieces;
use crate::compute::{Event, LiveRow};
use crate::host::HostId;
use crate::ledger::streams::{EVENTS_ONCE, PUSHED, Receipt, Streams, Verdict};
use crate::random::Random;
use crate::world::World;

/// After this a client asks another peer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The longest pause between two pushes of a client, and between two tries of a request.
const PAUSE_MAX: Duration = Duration::from_millis(800);

/// The most events of a usual push, and the events of the rare one that needs a chunk.
const PUSH_EVENTS_MAX: u64 = 6;
const LARGE_PUSH_EVENTS: u64 = 280;

/// A push is repeated behind fewer others than a source remembers.
const REPEATED_BEHIND_MAX: u64 = 40_000;

/// The longest pause between two messages to the broker. It keeps those of some six seconds.
const MESSAGE_PAUSE_MAX: Duration = Duration::from_millis(200);
const MESSAGES_KEPT: u64 = 30;

/// The longest that the broker is away, and the chance of that at each message.
const AWAY_MAX: Duration = Duration::from_secs(8);
const AWAY_CHANCE: f64 = 0.003;

/// With so many pushers, a further client updates a source with a primary key.
const PUSHERS_BESIDE_UPDATES: u32 = 3;

impl World {
    /// Creates the streams and keeps them busy until `end`. The inspector goes on until they have caught up.
    pub(crate) fn run_streams(&self, pushers: u32, end: Duration) {
        if pushers == 0 {
            return;
        }
        self.state().ledger.streams.backlog = Some("the sources, views and sinks are not created".into());
        self.state().ledger.streams.clients = pushers;
        if pushers >= PUSHERS_BESIDE_UPDATES {
            self.state().ledger.streams.clients += 1;
            let world = self.clone();
            tokio::spawn(async move {
                world.update_rows(end).await;
                world.state().ledger.streams.clients -= 1;
            });
        }
        let world = self.clone();
        tokio::spawn(async move {
            world.create_streams().await;
            let pushing = join_all((0..pushers).map(|origin| world.push(origin, end)));
            join(join3(pushing, world.produce(end), world.follow(end)), world.inspect(end)).await;
            world.state().ledger.streams.backlog = None;
        });
    }

    /// Has the ledger judge what a client at a host has seen.
    pub(crate) fn judge_streams(&self, host: HostId, judge: impl FnOnce(&mut Streams) -> Verdict) {
        if self.may_have_forgotten() {
            return;
        }
        let verdict = judge(&mut self.state().ledger.streams);
        if let Err((invariant, what)) = verdict {
            self.violate(invariant, &[host], what);
        }
    }

    /// Each push is sent under its id until it is acknowledged. The first is sent once more behind all others.
    async fn push(&self, origin: u32, end: Duration) {
        let (mut random, mut next) = (self.random(&[611, u64::from(origin)]), 0);
        let mut first = None;
        while self.now() < end {
            self.sleep(random.time_below(PAUSE_MAX)).await;
            let count = if random.below(40) == 0 { LARGE_PUSH_EVENTS } else { 1 + random.below(PUSH_EVENTS_MAX) };
            let numbers = next..next + count;
            let events: Vec<Event> = numbers.clone().map(|number| self.event(origin, number, &mut random)).collect();
            let bytes = wire::encode(&events).unwrap_or_default();
            let id = RequestId::from_bytes(((u128::from(origin) << 64) | u128::from(next)).to_le_bytes());
            let Some((host, receipt)) = self.send_push(PUSHED, id, &bytes, &mut random).await else { break };
            first.get_or_insert((id, bytes, numbers.clone()));
            self.tell(Some(host), format!("events {numbers:?} of pusher {origin} are append {}", receipt.append));
            next = numbers.end;
            self.state().ledger.streams.receipts.push(Receipt { origin, numbers, append: receipt.append });
        }
        if let Some((id, bytes, numbers)) = first
            && (self.state().ledger.streams.receipts.len() as u64) < REPEATED_BEHIND_MAX
            && let Some((_, receipt)) = self.send_push(PUSHED, id, &bytes, &mut random).await
        {
            self.state().ledger.streams.receipts.push(Receipt { origin, numbers, append: receipt.append });
        }
        self.state().ledger.streams.clients -= 1;
    }

    async fn send_push(
        &self,
        name: &'static str,
        id: RequestId,
        bytes: &Bytes,
        random: &mut Random,
    ) -> Option<(HostId, AppendReceipt)> {
        let pushed = self.insist("a push", random, |peer| {
            let body = pieces(bytes, 1_000);
            async move { peer.append_rows(ObjectName::new(name)?, None, Some(id), body).await }
        });
        pushed.await
    }

    /// Fills the broker, also while that is away for its readers.
    async fn produce(&self, end: Duration) {
        let mut random = self.random(&[612]);
        loop {
            self.sleep(random.time_below(MESSAGE_PAUSE_MAX)).await;
            let (now, origin) = (self.now(), random.below(2) as u32);
            if now >= end {
                return;
            }
            let event = self.event(origin, 0, &mut random);
            let mut state = self.state();
            let broker = &mut state.ledger.streams.broker;
            let partition = &mut broker.partitions[origin as usize];
            let message = (random.below(30) > 0).then_some(Event { number: partition.end(), ..event });
            partition.produce(message, MESSAGES_KEPT);
            if random.chance(AWAY_CHANCE) {
                broker.away_until = now + random.time_below(AWAY_MAX);
            }
        }
    }

    /// Tails the pushed source, at another peer each time, and slowly enough for segments to be joined.
    async fn follow(&self, end: Duration) {
        let (mut random, mut after, mut seen) = (self.random(&[613]), 0, 0);
        while self.now() < end {
            self.sleep(random.time_below(8 * PAUSE_MAX)).await;
            let tailed = self.insist("a tail", &mut random, move |peer| async move {
                peer.tail(ObjectName::new(PUSHED)?, Some(after), false).await?.try_collect::<Vec<LogRows>>().await
            });
            let Some((host, batches)) = tailed.await else { return };
            for LogRows { end, rows } in batches {
                self.judge_streams(host, |streams| streams.saw(PUSHED, seen, &decode(&rows.bytes)?));
                (after, seen) = (end.append, seen + rows.count);
            }
        }
    }

    /// Most events are a little out of order, and some are late. Their time is far from any wall clock.
    fn event(&self, origin: u32, number: u64, random: &mut Random) -> Event {
        let age_us_max = if random.below(10) == 0 { 6_000_000 } else { 900_000 };
        Event { origin, number, time_us: self.now().as_micros() as i64 - random.below(age_us_max) as i64 }
    }

    /// Asks one peer after another, until one answers or the mesh is excused.
    async fn insist<T, F>(
        &self,
        what: &str,
        random: &mut Random,
        mut request: impl FnMut(Peer) -> F,
    ) -> Option<(HostId, T)>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        while !self.are_streams_beyond_repair() {
            if let Some((host, peer)) = self.any_peer(random) {
                match self.ask_at(host, PATIENCE, request(peer)).await {
                    Some(Ok(answer)) => return Some((host, answer)),
                    Some(Err(error)) => {
                        self.note_failure(what, &error);
                        self.tell(Some(host), format!("{what} failed: {error}"));
                    }
                    None => {}
                }
            }
            self.sleep(random.time_below(PAUSE_MAX)).await;
        }
        None
    }

    /// Whether faults have taken a register, or all copies of a listed chunk. `durable` judges if they could.
    fn are_streams_beyond_repair(&self) -> bool {
        if self.may_have_forgotten() {
            return true;
        }
        let state = self.state();
        let ledger = &state.ledger;
        let is_needed = |chunk| {
            ledger.copies.names(chunk).any(|name| name.bucket() == "live" && ledger.registers.lists(name, chunk))
        };
        ledger.copies.lost().any(is_needed)
    }
}

fn decode(bytes: &Bytes) -> Result<Vec<LiveRow>, (&'static str, String)> {
    LiveRow::decode(bytes).map_err(|error| (EVENTS_ONCE, error.to_string()))
}
