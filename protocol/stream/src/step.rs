//! New appends enter a view.

use std::time::Duration;

use bytes::Bytes;
use shoal_types::{Block, Error, Live, LiveRef, Log, Mark, Result, Run};

use crate::append::extend;
use crate::idleness::note_floor;

/// A view that is only read waits until so many appends, so many bytes or so much time have
/// gathered. Its readers make up for the rest, and each step costs a write.
const DUE_APPENDS: u64 = 8;
const DUE_BYTES: u64 = 8 << 20;
const DUE_AFTER: Duration = Duration::from_secs(1);

/// What a step makes of a view.
#[derive(Debug, Clone, Default)]
pub struct StepResult {
    /// How far it has read each input.
    pub read: Vec<Mark>,
    /// The idle inputs whose watermark it raises, each with its last append that had rows.
    pub raised: Vec<(usize, u64)>,
    pub run: Run,
    pub replaces_runs: bool,
    pub output: Vec<Block>,
    pub watermark_us: Option<i64>,
    pub late_rows: u64,
    pub memo: Bytes,
}

/// Checks that `reader`, which is at `read`, can go on reading an input that is `found` now.
///
/// # Errors
/// [`Error::Invalid`] if the input was dropped, or no longer has the next rows.
pub fn check_input(reader: &str, input: &LiveRef, read: Mark, found: Option<&Live>) -> Result<()> {
    let what = match found.filter(|found| found.id == input.id) {
        None => format!("'{reader}' reads '{}', which was dropped", input.name),
        Some(found) if found.trimmed().append > read.append => format!(
            "'{reader}' has read '{}' up to append {}, and retention has dropped the appends up to {}",
            input.name, read.append, found.log.start.append
        ),
        Some(_) => return Ok(()),
    };
    Err(Error::invalid(what, format!("drop '{reader}' and create it again")))
}

/// Whether a view takes in what its inputs have, after that has `waited` so long.
pub fn is_step_due<'a>(view: &Live, inputs: impl IntoIterator<Item = &'a Log>, waited: Duration) -> bool {
    let (mut appends, mut bytes) = (0u64, 0u64);
    for (log, read) in inputs.into_iter().zip(&view.read) {
        appends = appends.saturating_add(log.end.append.saturating_sub(read.append));
        bytes = log.after(read.append).iter().fold(bytes, |sum, it| sum.saturating_add(it.block.content.bytes));
    }
    let is_awaited = view.definition.is_append_only() || view.logs_changes();
    appends > 0 && (is_awaited || appends >= DUE_APPENDS || bytes >= DUE_BYTES || waited >= DUE_AFTER)
}

/// How far a reader gets from append `after` with about `bytes_max`: one segment at least, and
/// never into the middle of one.
pub fn read_until(log: &Log, after: u64, bytes_max: u64) -> Mark {
    let (segments, mut bytes) = (log.after(after), 0u64);
    for (segment, next) in segments.iter().zip(segments.iter().skip(1)) {
        bytes = bytes.saturating_add(segment.block.content.bytes);
        if bytes.saturating_add(next.block.content.bytes) > bytes_max {
            return segment.end;
        }
    }
    log.end
}

/// Moves marks, state and output together. Returns `false` if another step was made since `before`.
/// Joins and merges in between do no harm: they change no row.
///
/// # Errors
/// [`Error::Invalid`] if the view's log is full.
pub fn commit_step(name: &str, view: &mut Live, before: &Live, step: &StepResult, now_us: i64) -> Result<bool> {
    // A step that moves nothing could be made twice.
    let moves = step.read != before.read || step.memo != before.memo;
    if !moves || view.read != before.read || view.memo != before.memo || view.log.end != before.log.end {
        return Ok(false);
    }
    if step.replaces_runs {
        view.runs.clear();
    }
    if !step.run.blocks.is_empty() {
        view.runs.push(step.run.clone());
    }
    if view.definition.is_append_only() {
        let is_idle = step.read.iter().zip(&before.read).all(|(to, from)| to.rows == from.rows);
        let mut blocks = step.output.iter().cloned();
        let last = blocks.next_back();
        for block in blocks {
            extend(name, &mut view.log, Some(block), None, now_us)?;
        }
        // Its readers learn that time has passed, even without rows.
        if last.is_some() || is_idle || step.watermark_us > view.log.end.watermark_us {
            extend(name, &mut view.log, last, step.watermark_us, now_us)?;
        }
    } else if before.logs_changes() {
        for block in &step.output {
            extend(name, &mut view.log, Some(block.clone()), None, now_us)?;
        }
    } else if !view.logs_changes() {
        view.log.segments.clear();
        view.log.start.append = view.log.end.append;
    }
    for (input, last_rows_append) in &step.raised {
        note_floor(view, *input, step.read[*input], *last_rows_append);
    }
    view.late_rows = view.late_rows.saturating_add(step.late_rows);
    (view.read, view.memo, view.error) = (step.read.clone(), step.memo.clone(), None);
    Ok(true)
}
