//! Fetches from the leaders of some topics, with at most one request under way to each.
//!
//! A partition that fails stops no other. It counts as behind, and so holds the watermark.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Fetch, Offsets, PartitionRecords, RecordReader};
use shoal_types::{Error, Result};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::cluster::{Cluster, Topic};
use super::connection::Connection;
use super::cursor::Cursor;
use super::fetch::{PartitionFetch, fetch_from, is_by_id};
use super::stall::{RETRY_PAUSE, Stall};
use super::tombstones::TombstoneWatch;
use crate::options::Start;

/// A partition whose leader is silent for this long may have records, and so does not count as idle.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The notes: a topic's id, how many of the stored offsets belong to that id, and a partition's leader epoch.
const ID: &str = "id";
const PARTITIONS: &str = "partitions";
const EPOCH: &str = "epoch";

pub(super) struct KafkaReader {
    cluster: Cluster,
    /// The offsets and notes with which it was opened.
    from: Offsets,
    partitions: Vec<Partition>,
    /// A leader that waits for records does not hold up one that has some.
    fetches: JoinSet<Answer>,
    /// The leaders that a request is under way to.
    asked: BTreeSet<String>,
    rounds: usize,
    tombstones: Option<TombstoneWatch>,
}

struct Partition {
    /// Its number, behind `TOPIC/` if there are several topics.
    name: String,
    /// The place of its topic in the cluster.
    topic: usize,
    /// What the next fetch tells of it.
    state: PartitionFetch,
    /// Since when a request for it is under way.
    asked_at: Option<Instant>,
    /// The last round in which it has moved.
    served_in: usize,
    stall: Stall,
}

/// How a request to one leader has ended.
struct Answer {
    leader: String,
    connection: Result<Connection>,
    partitions: Vec<PartitionFetch>,
}

impl KafkaReader {
    pub(super) async fn open(cluster: Cluster, from: Offsets, start: Start) -> Result<Self> {
        // A partition that is added later is read from its start, whatever the option says.
        let start = if from.is_empty() { start } else { Start::Earliest };
        let (partitions, fetches, asked) = Default::default();
        let mut reader = Self { cluster, from, partitions, fetches, asked, rounds: 0, tombstones: None };
        reader.add_partitions(start).await?;
        Ok(reader)
    }

    /// For a source whose rows are deleted by tombstones.
    pub(super) async fn watch_tombstones(&mut self) {
        self.tombstones = TombstoneWatch::open(&mut self.cluster, &self.from).await;
    }

    async fn add_partitions(&mut self, start: Start) -> Result<()> {
        let has_several = self.cluster.topics.len() > 1;
        for (place, topic) in self.cluster.topics.clone().into_iter().enumerate() {
            for number in self.partitions.iter().filter(|it| it.topic == place).count()..topic.leaders.len() {
                let name = if has_several { format!("{}/{number}", topic.name.0) } else { number.to_string() };
                let is_counted = self.noted(PARTITIONS, &topic.name).is_none_or(|count| count > number as u64);
                let stored = self.from.get(&name).copied().filter(|_| is_counted);
                let cursor = Cursor::new(topic.clone(), number, stored.unwrap_or(0), self.noted(EPOCH, &name));
                let mut state = PartitionFetch::new(self.partitions.len(), cursor);
                if stored.is_none() || self.is_created_anew(&topic) {
                    self.seek(&mut state.cursor, start).await?;
                    state.lost = stored.map(|next| {
                        format!(
                            "the topic was deleted and created anew: the old one was read up to offset {next}, \
                             and the new one is read from offset {}",
                            state.cursor.next
                        )
                    });
                }
                let stall = Stall::None;
                self.partitions.push(Partition { name, topic: place, state, asked_at: None, served_in: 0, stall });
            }
        }
        Ok(())
    }

    /// Only a leader knows the offset of a time or of the end. The start is 0, or else its first answer tells.
    async fn seek(&mut self, cursor: &mut Cursor, start: Start) -> Result<()> {
        let leader = cursor.leader().url.clone();
        if leader.is_err() && start == Start::Earliest {
            (cursor.next, cursor.epoch) = (0, -1);
            return Ok(());
        }
        let mut connection = self.cluster.take(&leader?).await?;
        cursor.seek(&mut connection, start).await?;
        self.cluster.keep(connection);
        Ok(())
    }

    async fn fetch_some(&mut self) -> Result<Fetch> {
        if self.failures().next().is_some() {
            self.cluster.refresh_sooner().await?;
        }
        self.cluster.refresh().await?;
        self.add_partitions(Start::Earliest).await?;
        if self.partitions.iter().all(|it| it.state.lost.is_none()) {
            self.ask_idle_leaders();
            self.take_answers().await?;
        }
        if let Some(error) = self.failures().next().filter(|_| self.failures().count() == self.partitions.len()) {
            return Err(error.clone());
        }
        let mut fetch = Fetch::default();
        fetch.obstacle = self.partitions.iter().find_map(|it| it.stall.explain(&it.name));
        fetch.notes = self.notes();
        for Partition { name, state, asked_at, stall, .. } in &mut self.partitions {
            let is_silent = stall.error().is_some() || asked_at.is_some_and(|since| since.elapsed() > SILENCE_MAX);
            fetch.envelopes.extend(std::mem::take(&mut state.envelopes));
            fetch.partitions.push(PartitionRecords {
                partition: name.clone(),
                records: std::mem::take(&mut state.records),
                next: state.cursor.next,
                behind: state.behind.max(is_silent.into()),
                lost: state.lost.take(),
            });
        }
        self.tombstones.iter_mut().for_each(|watch| watch.observe(&mut fetch));
        Ok(fetch)
    }

    fn failures(&self) -> impl Iterator<Item = &Error> {
        self.partitions.iter().filter_map(|it| it.stall.error())
    }

    fn ask_idle_leaders(&mut self) {
        let mut wanted = BTreeMap::<String, Vec<PartitionFetch>>::new();
        for (place, partition) in self.partitions.iter_mut().enumerate() {
            if partition.asked_at.is_some() || partition.stall.is_paused() {
                continue;
            }
            let mut cursor = partition.state.cursor.clone();
            cursor.topic = self.cluster.topics[partition.topic].clone();
            match cursor.leader().url.clone() {
                Err(error) => partition.stall.note_failure(error, Instant::now()),
                Ok(leader) if self.asked.contains(&leader) => {}
                Ok(leader) => {
                    partition.asked_at = Some(Instant::now());
                    // The lag stays as it is known, unless the answer tells it.
                    let behind = partition.state.behind.max(1);
                    wanted
                        .entry(leader)
                        .or_default()
                        .push(PartitionFetch { behind, ..PartitionFetch::new(place, cursor) });
                }
            }
        }
        self.rounds = self.rounds.wrapping_add(1);
        for (leader, mut partitions) in wanted {
            // A broker fills its answer in the order of the request, so those that have waited longest go first.
            partitions.sort_by_key(|it| self.partitions[it.place].served_in);
            let connection = self.cluster.take(&leader);
            self.asked.insert(leader.clone());
            self.fetches.spawn(async move {
                let fetched = async {
                    let mut connection = connection.await?;
                    fetch_from(&mut connection, &mut partitions).await.map(|()| connection)
                };
                Answer { leader, connection: fetched.await, partitions }
            });
        }
    }

    /// Waits for one answer or the next retry, and takes all that have come.
    async fn take_answers(&mut self) -> Result<()> {
        let time_max = if self.failures().next().is_some() { RETRY_PAUSE } else { Duration::MAX };
        let mut done = timeout(time_max, self.fetches.join_next()).await.unwrap_or_default();
        let mut may_be_of_new_topic = false;
        while let Some(answer) = done {
            let Answer { leader, connection, partitions } =
                answer.map_err(|_| Error::bug("a fetch from Kafka panicked"))?;
            let is_by_name = !connection.as_ref().is_ok_and(|it| is_by_id(it, &partitions));
            self.asked.remove(&leader);
            let failure = connection.map(|it| self.cluster.keep(it)).err();
            for mut state in partitions {
                let partition = &mut self.partitions[state.place];
                match state.failure.take().or_else(|| failure.clone()) {
                    Some(error) => partition.stall.note_failure(error, partition.asked_at.unwrap_or_else(Instant::now)),
                    None => partition.stall.note_answer(state.open_transaction),
                }
                if state.cursor.next != partition.state.cursor.next {
                    may_be_of_new_topic |= is_by_name && state.cursor.topic.id != 0;
                    partition.served_in = self.rounds;
                }
                (partition.state, partition.asked_at) = (state, None);
            }
            done = self.fetches.try_join_next();
        }
        if may_be_of_new_topic { self.cluster.ask_for_leaders().await } else { Ok(()) }
    }

    fn notes(&self) -> Offsets {
        let epoch = |it: &Partition| Some((note(EPOCH, &it.name), it.state.cursor.note()?));
        let mut notes: Offsets = self.partitions.iter().filter_map(epoch).collect();
        for (place, topic) in self.cluster.topics.iter().enumerate() {
            let Some(id) = short_id(topic) else { continue };
            let before = self.noted(PARTITIONS, &topic.name).filter(|_| !self.is_created_anew(topic));
            let count = self.partitions.iter().filter(|it| it.topic == place).count() as u64;
            notes.insert(note(ID, &topic.name), id);
            notes.insert(note(PARTITIONS, &topic.name), count.max(before.unwrap_or(0)));
        }
        notes
    }

    fn noted(&self, kind: &str, of: &str) -> Option<u64> {
        self.from.get(&note(kind, of)).copied()
    }

    fn is_created_anew(&self, topic: &Topic) -> bool {
        self.noted(ID, &topic.name).zip(short_id(topic)).is_some_and(|(before, now)| before != now)
    }
}

impl RecordReader for KafkaReader {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        self.fetch_some().boxed()
    }
}

fn note(kind: &str, of: &str) -> String {
    format!("{}{kind} {of}", Fetch::NOTE)
}

fn short_id(topic: &Topic) -> Option<u64> {
    (topic.id != 0).then_some((topic.id ^ (topic.id >> 63)) as u64)
}
