//! The simulated engine's part in streams. It knows three views:
//!
//! | mode | what it keeps | what it emits |
//! |---|---|---|
//! | `Merged` | the sums of each input | nothing |
//! | `Merged`, over a primary key | the checksum of the present rows | nothing |
//! | `Closing` | the sums of each open window | a window's sums, once the watermark has reached its end |

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{
    Cleaning, Intake, LiveCompute, Merge, Records, RejectedRecord, Rows, Step, StepInput, StepIo, StepOutput,
};
use shoal_types::{Block, Error, Format, LiveDefinition, ObjectName, Result, Run, Segment, ViewMode, wire};

use super::changes;
use super::engine::SimCompute;
use super::events::{Event, Fact, LiveRow, Sums};

impl LiveCompute for SimCompute {
    fn intake(&self, _: &ObjectName, _: &LiveDefinition, records: Records) -> BoxFuture<'static, Result<Intake>> {
        ready(intake(records)).boxed()
    }

    fn stamp(&self, segment: &Segment, content: Bytes, after: u64) -> BoxFuture<'static, Result<Rows>> {
        ready(stamped(segment, &content, after).and_then(LiveRow::encode)).boxed()
    }

    fn concat(&self, streams: Vec<Rows>) -> BoxFuture<'static, Result<Rows>> {
        let (count, bytes): (Vec<u64>, Vec<Bytes>) = streams.into_iter().map(|rows| (rows.count, rows.bytes)).unzip();
        ready(Ok(Rows { count: count.iter().sum(), bytes: bytes.concat().into() })).boxed()
    }

    fn step(&self, step: Step, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Option<StepOutput>>> {
        async move {
            if step.inputs.iter().all(|input| input.from == input.to) {
                return Ok(None);
            }
            match (step.view.definition.mode, step.inputs.as_slice()) {
                (_, [input]) if input.live.definition.has_primary_key() => changes::step(input, &*io).await.map(Some),
                (Some(ViewMode::Merged), inputs) => keep_totals(inputs, &*io).await.map(Some),
                (Some(ViewMode::Closing), [input]) => close_windows(&step.view.runs, input, &*io).await.map(Some),
                _ => Err(Error::invalid("the simulated engine has no such view", "")),
            }
        }
        .boxed()
    }

    fn last_changes(&self, _: Vec<usize>, rows: Rows) -> BoxFuture<'static, Result<Rows>> {
        ready(LiveRow::decode(&rows.bytes).and_then(|rows| LiveRow::encode(changes::last_changes(&rows)))).boxed()
    }

    fn clean(&self, cleaning: Cleaning, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Vec<Option<Block>>>> {
        async move { changes::clean(&cleaning.live.log.segments[..cleaning.segments], &*io).await }.boxed()
    }

    fn merge(&self, merge: Merge, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Run>> {
        async move {
            if merge.inputs.iter().any(|input| input.definition.has_primary_key()) {
                return changes::merge(&merge.runs, &*io).await;
            }
            let closes = merge.view.definition.mode == Some(ViewMode::Closing);
            let closed_us = merge.view.read.first().filter(|_| closes).and_then(|read| read.watermark_us);
            let open = merged(&merge.runs, &*io).await?.into_facts(|end| Some(end) > closed_us);
            Ok(Run { blocks: store(open, &*io).await? })
        }
        .boxed()
    }
}

/// The rows of a segment's appends after `after`, with their hidden columns.
pub(crate) fn stamped(segment: &Segment, content: &[u8], after: u64) -> Result<Vec<LiveRow>> {
    let mut rows = LiveRow::decode(content)?;
    if !segment.is_joined {
        for row in &mut rows {
            (row.append, row.watermark_us) = (segment.end.append, segment.before.watermark_us);
        }
    }
    rows.retain(|row| row.append > after);
    Ok(rows)
}

/// A push is a list of events, and a message is one. JSON comes from the peer, and has bad records.
fn intake(records: Records) -> Result<Intake> {
    let (mut facts, mut rejected) = (Vec::new(), Vec::new());
    match records {
        Records::Pushed { format: Format::Json, bytes } => {
            for line in serde_json::Deserializer::from_slice(&bytes).into_iter::<serde_json::Value>() {
                let line = line.map_err(|error| Error::bug(format!("a bad record that is no JSON: {error}")))?;
                facts.push(Fact::Bad(line["origin"].as_str().unwrap_or_default().to_owned()));
            }
        }
        Records::Pushed { bytes, .. } | Records::File { bytes, .. } => {
            facts.extend(wire::decode::<Vec<Event>>(&bytes)?.into_iter().map(Fact::Event));
        }
        Records::Messages { messages, .. } => {
            for (place, message) in (0..).zip(&messages) {
                match wire::decode(message) {
                    Ok(event) => facts.push(Fact::Event(event)),
                    Err(error) => {
                        rejected.push(RejectedRecord { place, record: String::new(), reason: error.to_string() })
                    }
                }
            }
        }
    }
    let rows: Vec<LiveRow> = facts.into_iter().map(LiveRow::from).collect();
    let latest_us = rows.iter().filter_map(LiveRow::event).map(|event| event.time_us).max();
    Ok(Intake { rows: LiveRow::encode(rows)?, latest_us, rejected, ..Intake::default() })
}

async fn keep_totals(inputs: &[StepInput], io: &dyn StepIo) -> Result<StepOutput> {
    let mut sums = Sums::default();
    for (place, input) in (0..).zip(inputs) {
        sums.add_all(place, &new_rows(input, io).await?);
    }
    Ok(StepOutput { run: Run { blocks: store(sums.into_facts(|_| true), io).await? }, ..StepOutput::default() })
}

async fn close_windows(runs: &[Run], input: &StepInput, io: &dyn StepIo) -> Result<StepOutput> {
    let (before_us, watermark_us) = (input.from.watermark_us, input.to.watermark_us);
    let (rows, mut all, mut new) = (new_rows(input, io).await?, merged(runs, io).await?, Sums::default());
    all.add_by_window(&rows);
    let late_rows = new.add_by_window(&rows);
    let closing = all.into_facts(|end| before_us < Some(end) && Some(end) <= watermark_us);
    let open = new.into_facts(|end| Some(end) > watermark_us);
    let (run, output) = (Run { blocks: store(open, io).await? }, store(closing, io).await?);
    Ok(StepOutput { run, output, watermark_us, late_rows, ..StepOutput::default() })
}

async fn new_rows(input: &StepInput, io: &dyn StepIo) -> Result<Vec<LiveRow>> {
    let mut rows = Vec::new();
    for segment in input.live.log.after(input.from.append) {
        if segment.end.append <= input.to.append {
            rows.extend(stamped(segment, &load(&segment.block, io).await?, input.from.append)?);
        }
    }
    Ok(rows)
}

async fn merged(runs: &[Run], io: &dyn StepIo) -> Result<Sums> {
    let mut sums = Sums::default();
    for run in runs {
        for block in &run.blocks {
            sums.merge(&LiveRow::decode(&load(block, io).await?)?);
        }
    }
    Ok(sums)
}

pub(super) async fn load(block: &Block, io: &dyn StepIo) -> Result<Vec<u8>> {
    let mut bytes = block.content.inline.as_deref().unwrap_or_default().to_vec();
    for chunk in &block.content.chunks {
        bytes.extend_from_slice(&io.planning().read_chunk(chunk.id, None).await?);
    }
    Ok(bytes)
}

/// One block, or none for no rows.
pub(super) async fn store(facts: Vec<Fact>, io: &dyn StepIo) -> Result<Vec<Block>> {
    if facts.is_empty() {
        return Ok(Vec::new());
    }
    let rows = LiveRow::encode(facts.into_iter().map(LiveRow::from))?;
    Ok(vec![io.store(rows).await?])
}
