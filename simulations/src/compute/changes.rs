//! The simulated engine's logs of changes. An event's origin is its key, and every fourth event is a delete.

use std::collections::BTreeSet;

use shoal_ports::{StepInput, StepIo, StepOutput};
use shoal_types::{Block, Result, Run, Segment};

use super::events::{Fact, LiveRow};
use super::keep::{load, stamped, store};

const DELETE_EVERY: u64 = 4;

/// The rows that are neither overwritten nor deleted after an append, in their order.
pub(crate) fn present_rows(log: &[LiveRow], append: u64) -> Vec<LiveRow> {
    let mut rows = last_changes(&log[..log.partition_point(|row| row.append <= append)]);
    rows.retain(|row| row.event().is_some_and(|event| !event.number.is_multiple_of(DELETE_EVERY)));
    rows
}

/// A sum over the [`present_rows`].
pub(crate) fn checksum(log: &[LiveRow], append: u64) -> u64 {
    let rows = present_rows(log, append);
    rows.iter().filter_map(LiveRow::event).map(|event| event.number.wrapping_pow(3)).fold(0, u64::wrapping_add)
}

/// The checksum in the runs of a view.
pub(crate) fn kept_checksum(kept: &[LiveRow]) -> u64 {
    kept.iter().fold(0, |sum, row| if let Fact::Checksum(part) = row.fact { sum.wrapping_add(part) } else { sum })
}

pub(super) fn last_changes(log: &[LiveRow]) -> Vec<LiveRow> {
    let mut keys = BTreeSet::new();
    let mut last: Vec<_> =
        log.iter().rev().filter(|row| keys.insert(row.event().map(|it| it.origin))).cloned().collect();
    last.reverse();
    last
}

/// Takes old rows back by looking them up in the log, as the real engine does. So an early cleaning shows.
pub(super) async fn step(input: &StepInput, io: &dyn StepIo) -> Result<StepOutput> {
    let log = rows_of(&input.live.log.segments, io).await?;
    let added = checksum(&log, input.to.append).wrapping_sub(checksum(&log, input.from.append));
    Ok(StepOutput { run: Run { blocks: store(vec![Fact::Checksum(added)], io).await? }, ..StepOutput::default() })
}

pub(super) async fn merge(runs: &[Run], io: &dyn StepIo) -> Result<Run> {
    let mut kept = Vec::new();
    for run in runs {
        for block in &run.blocks {
            kept.extend(LiveRow::decode(&load(block, io).await?)?);
        }
    }
    Ok(Run { blocks: store(vec![Fact::Checksum(kept_checksum(&kept))], io).await? })
}

pub(super) async fn clean(segments: &[Segment], io: &dyn StepIo) -> Result<Vec<Option<Block>>> {
    let (mut present, mut blocks) = (present_rows(&rows_of(segments, io).await?, u64::MAX), Vec::new());
    for segment in segments {
        let count = present.partition_point(|row| row.append <= segment.end.append);
        let rows = LiveRow::encode(present.drain(..count))?;
        blocks.push(if count > 0 { Some(io.store(rows).await?) } else { None });
    }
    Ok(blocks)
}

async fn rows_of(segments: &[Segment], io: &dyn StepIo) -> Result<Vec<LiveRow>> {
    let mut rows = Vec::new();
    for segment in segments {
        rows.extend(stamped(segment, &load(&segment.block, io).await?, 0)?);
    }
    Ok(rows)
}
