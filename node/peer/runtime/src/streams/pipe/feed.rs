//! Feeds a source from a broker. One fetch is in memory at a time, so the mesh sets the pace.

use std::collections::BTreeSet;
use std::time::Duration;

use shoal_ports::{Endpoint, Envelope, Fetch, FetchedRecords, Intake, Offsets, PartitionRecords, Record};
use shoal_stream::{Append, FeedState, Partitions};
use shoal_types::{Format, Position, Result};

use super::errors::BadRecord;
use super::file_memo::hash;
use super::{Pipe, PipeStop};

/// Offsets that have moved without a record are committed no more often than this.
const OFFSETS_EVERY: Duration = Duration::from_secs(10);

/// The same for a lag that has changed.
const LAG_EVERY: Duration = Duration::from_secs(2);

/// The last good messages of a partition that tell how far its event time is.
const SAMPLED_MESSAGES: usize = 8;

impl Pipe {
    pub(super) async fn feed(&mut self, endpoint: &Endpoint, format: Format) -> Result<(), PipeStop> {
        let mut reader = self.open_reader(endpoint).await?;
        let mut partitions = Partitions::new(&self.live.definition);
        let (mut committed_at, mut committed_max_us) = (self.now(), Some(i64::MIN));
        let mut comparison = None;
        loop {
            let fetch = reader.fetch().await?;
            comparison = self.compare_from(&fetch, comparison).await?;
            let Fetch { partitions: fetched, envelopes, notes, starts_anew, obstacle, is_waiting, .. } = fetch;
            let records: Vec<_> = fetched.iter().flat_map(|it| &it.records).zip(&envelopes).collect();
            let (mut intake, truncates) = self.take_fetch(format, &records, fetched.len()).await?;
            if let Some(comparison) = &comparison {
                self.keep_differences(comparison, &mut intake).await?;
            }
            let starts_anew = starts_anew || truncates;
            self.observe(&mut partitions, &fetched, &records, format, &intake).await?;
            let now = self.now();
            let is_caught_up = records.is_empty() && obstacle.is_none() && fetched.iter().all(|it| it.behind == 0);
            let idle_us = if is_caught_up { self.idle_us() } else { 0 };
            let watermark_max_us = partitions.watermark_max_us(now);
            let mut offsets = self.live.position.offsets.clone();
            offsets.retain(|key, _| !key.starts_with(Fetch::NOTE));
            offsets.extend(fetched.iter().map(|it| (it.partition.clone(), it.next)).chain(notes));
            let before = &self.live.position.offsets;
            let (behind, oldest_us) = lag_of(&fetched, &envelopes);
            self.state.note_behind(behind, oldest_us, self.streams.wall_us());
            let stale = match &comparison {
                Some(comparison) => comparison.track_stale_rows(&mut offsets, behind),
                None => self.track_stale_rows(endpoint, &mut offsets, behind),
            };
            let stale = if starts_anew { Some(self.live.log.end.append) } else { stale };
            let told_behind = FeedState::of(&self.live).behind;
            let is_due = !records.is_empty()
                || stale.is_some()
                || fetched.iter().any(|it| it.lost.is_some())
                || idle_us > 0
                || (behind != told_behind && now >= committed_at + LAG_EVERY)
                || (watermark_max_us != committed_max_us && self.live.latest_us.is_some())
                || offsets.len() != before.len()
                || (offsets != *before && now >= committed_at + OFFSETS_EVERY);
            if is_due {
                self.set_aside_fetched(&fetched, &intake, &offsets).await?;
                let append = Append { watermark_max_us, idle_us, ..Append::default() };
                let deletions = self.delete_up_to(stale.unwrap_or(0), comparison.as_ref().map(|it| &it.known)).await?;
                self.append(vec![deletions, intake], append, Position { offsets, memo: None }, None).await?;
                (committed_at, committed_max_us) = (now, watermark_max_us);
                reader.acknowledge().await?;
            }
            comparison = comparison.filter(|_| behind > 0);
            match obstacle {
                Some(obstacle) => self.show_obstacle(obstacle).await?,
                None if is_waiting => self.refresh().await?,
                None => self.went_well().await?,
            }
        }
    }

    /// Notes how far each partition is. A sample can only tell too early a time, which is safe.
    async fn observe(
        &self,
        partitions: &mut Partitions,
        fetched: &FetchedRecords,
        messages: &[(&Record, &Envelope)],
        format: Format,
        all: &Intake,
    ) -> Result<()> {
        let has_several = fetched.iter().filter(|it| !it.records.is_empty()).count() > 1;
        let (bad, mut first) = (BTreeSet::from_iter(all.rejected.iter().map(|it| it.place as usize)), 0);
        for PartitionRecords { partition, records, behind, .. } in fetched {
            let places = first..messages.len().min(first + records.len());
            first = places.end;
            let latest_us = if records.is_empty() || all.latest_us.is_none() {
                None
            } else if has_several {
                let good = places.clone().rev().filter(|at| !bad.contains(at) && !messages[*at].1.is_tombstone);
                let sample: Vec<_> = good.take(SAMPLED_MESSAGES).map(|at| messages[at]).collect();
                // A message with a bad row may have good ones too.
                self.take_in(format, if sample.is_empty() { &messages[places] } else { &sample }).await?.latest_us
            } else {
                all.latest_us
            };
            partitions.observe(partition, latest_us, latest_us.is_some() || *behind > 0, self.now());
        }
        Ok(())
    }

    /// Sets aside the bad records and the losses of a fetch, but for those that an earlier attempt has.
    async fn set_aside_fetched(
        &mut self,
        fetched: &FetchedRecords,
        intake: &Intake,
        to: &Offsets,
    ) -> Result<(), PipeStop> {
        if intake.rejected.is_empty() && fetched.iter().all(|it| it.lost.is_none()) {
            return Ok(());
        }
        let errors = self.read_errors().await?;
        let (mut covered, mut bad) = (errors.covered(), Vec::new());
        for it in fetched {
            let Some(reason) = &it.lost else { continue };
            tracing::warn!(name = %self.name, partition = it.partition, reason, "a source has lost records");
            let before = self.live.position.offsets.get(&it.partition);
            self.state.note_set_aside(1, reason);
            // The same loss from the same place has the same hash.
            let loss = hash(format!("{:?} {} {}", self.live.position.offsets, self.live.log.end.rows, reason));
            let loss = u64::from_le_bytes(loss);
            if covered.insert(format!("{}lost {}", Fetch::NOTE, it.partition), loss) == Some(loss) {
                continue;
            }
            bad.push(BadRecord { origin: format!("partition {}", it.partition), record: None, reason: reason.clone() });
            // The partition has started anew, and its offsets will come again.
            if before.is_some_and(|before| it.records.first().map_or(it.next, |first| first.offset) < *before) {
                covered.remove(&it.partition);
            }
        }
        let places: Vec<(&String, &Record)> =
            fetched.iter().flat_map(|it| it.records.iter().map(|record| (&it.partition, record))).collect();
        for rejected in intake.rejected.chunk_by(|one, next| one.place == next.place) {
            let Some((partition, Record { offset, payload })) = places.get(rejected[0].place as usize) else {
                continue;
            };
            let records = BadRecord::of_message(&format!("partition {partition}, offset {offset}"), payload, rejected);
            self.state.note_set_aside(records.len(), &rejected[0].reason);
            if covered.get(*partition).is_none_or(|next| offset >= next) {
                bad.extend(records);
            }
        }
        for (partition, next) in to {
            let known = covered.entry(partition.clone()).or_default();
            *known = (*known).max(*next);
        }
        self.set_aside(errors, &bad, covered).await
    }
}

/// How far all partitions are behind, and the least time at which one that is behind has stopped.
fn lag_of(fetched: &FetchedRecords, mut envelopes: &[Envelope]) -> (u64, Option<i64>) {
    let times = fetched
        .iter()
        .filter_map(|it| envelopes.split_off(..it.records.len())?.last()?.time_us.filter(|_| it.behind > 0));
    (fetched.iter().map(|it| it.behind).fold(0, u64::saturating_add), times.min())
}
