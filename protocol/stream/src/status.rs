//! What users are told about a live name.

use shoal_types::{InputStatus, Live, LiveKind, LiveStatus, ObjectName, PlannerVersion, Run, ViewMode};

use crate::FeedState;
use crate::step::check_input;

/// The state of a name whose inputs are these now, without its keeper.
pub fn status(name: &ObjectName, live: &Live, inputs: &[Option<&Live>], now_us: i64) -> LiveStatus {
    let definition = &live.definition;
    let (mut listed, mut marks, feed) = (Vec::new(), Vec::new(), FeedState::of(live));
    let mut lag_us = feed.behind_since_us.map_or(0, |since_us| now_us.saturating_sub(since_us).max(0));
    let mut error = error_of(name, live);
    for ((input, read), found) in definition.inputs.iter().zip(&live.read).zip(inputs) {
        let log = found.filter(|found| found.id == input.id).map(|found| &found.log);
        let end = log.map_or(*read, |log| log.end);
        // It reads all that there is each time.
        let needed = if definition.mode == Some(ViewMode::Recomputed) { end } else { *read };
        let read = if live.logs_changes() { *read } else { needed };
        if let Err(broken) = check_input(name.as_str(), input, needed, *found) {
            error = Some(format!("{broken}; {}", broken.hint()));
        }
        if let Some(next) = log.and_then(|log| log.after(read.append).first()) {
            let since_us = if next.is_joined { next.before.at_us.max(read.at_us) } else { next.end.at_us };
            lag_us = lag_us.max(now_us.saturating_sub(since_us));
        }
        marks.push(read);
        listed.push(InputStatus {
            name: input.name.clone(),
            read: read.append,
            behind_appends: end.append.saturating_sub(read.append),
            behind_rows: end.rows.saturating_sub(read.rows),
        });
    }
    let rows = match definition.kind {
        LiveKind::Sink => marks.iter().map(|mark| mark.rows).sum(),
        _ if definition.is_append_only() => live.log.rows(),
        LiveKind::Source => live.log.segments.iter().map(|segment| segment.block.rows).sum(),
        LiveKind::View => live.runs.iter().map(Run::rows).sum(),
    };
    LiveStatus {
        name: name.clone(),
        kind: definition.kind,
        mode: definition.mode,
        why_recomputed: definition.why_recomputed.clone(),
        has_earlier_rules: definition.kind == LiveKind::View && definition.planner_version < PlannerVersion::CURRENT,
        statement: definition.statement.clone(),
        columns: definition.columns.clone(),
        connector: definition.connector().map(str::to_owned),
        dropped_appends: live.trimmed().append,
        appends: live.log.end.append,
        rows,
        bytes: live.contents().map(|content| content.bytes).sum(),
        segments: live.log.segments.len() as u64,
        runs: live.runs.len() as u64,
        watermark_us: marks.iter().map(|mark| mark.watermark_us).min().unwrap_or(live.log.end.watermark_us),
        late_rows: live.late_rows,
        behind_rows: listed.iter().map(|input| input.behind_rows).fold(feed.behind, u64::saturating_add),
        inputs: listed,
        lag_ms: lag_us.unsigned_abs() / 1_000,
        readers: live.readers.iter().map(|reader| reader.name.clone()).collect(),
        position: live.position.offsets.clone(),
        keeper: None,
        error,
        modified_ms: live.modified_ms,
    }
}

/// The recorded error of a name, or that all its records are bad.
pub fn error_of(name: &ObjectName, live: &Live) -> Option<String> {
    live.error.clone().or_else(|| FeedState::of(live).error(name.as_str()))
}
