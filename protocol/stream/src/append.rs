//! Rows and time enter a log.

use shoal_types::{Block, Error, Live, LiveDefinition, Log, Mark, Result, Segment};

/// The most segments of a log. Joined ones have 32–64 MiB, and take 200 bytes of the register.
pub const SEGMENTS_MAX: usize = 1_000;

/// What one append brings to a source.
#[derive(Debug, Clone, Default)]
pub struct Append {
    pub block: Option<Block>,
    /// The greatest event time of its rows.
    pub latest_us: Option<i64>,
    /// Event times move the watermark no further than this: a connector's slowest partition.
    /// With `i64::MIN` they do not move it at all.
    pub watermark_max_us: Option<i64>,
    /// The time for which the source was idle. If it has the option `idle`, the watermark moves on by as much.
    pub idle_us: i64,
}

/// Adds an append to a source. One that brings no rows and no time gets no number.
///
/// # Errors
/// [`Error::Invalid`] if the source is full.
pub fn commit_append(name: &str, source: &mut Live, append: &Append, now_us: i64) -> Result<()> {
    source.latest_us = source.latest_us.max(append.latest_us);
    let watermark_us = watermark_after(source, append);
    if append.block.is_none() && append.idle_us == 0 && watermark_us == source.log.end.watermark_us {
        return Ok(());
    }
    extend(name, &mut source.log, append.block.clone(), watermark_us, now_us)
}

/// Adds an append that moves only `_at`. Returns `false` if that has reached `due_us` already.
pub fn commit_tick(source: &mut Live, due_us: i64, now_us: i64) -> bool {
    source.log.end.at_us < due_us && extend("", &mut source.log, None, None, now_us).is_ok()
}

/// The watermark follows from the log alone, and so is the same whoever reads it and when.
fn watermark_after(source: &Live, append: &Append) -> Option<i64> {
    let delay_us = source.definition.watermark.as_ref()?.delay_us;
    let limit = append.watermark_max_us.unwrap_or(i64::MAX);
    let by_rows =
        source.latest_us.filter(|_| limit > i64::MIN).map(|latest| latest.saturating_sub(delay_us).min(limit));
    let idle_us = if source.definition.idle_ms == LiveDefinition::IDLE_UNSET { 0 } else { append.idle_us };
    source.log.end.watermark_us.map(|before| before.saturating_add(idle_us)).max(by_rows)
}

/// Gives a log its next append.
pub(crate) fn extend(
    name: &str,
    log: &mut Log,
    block: Option<Block>,
    watermark_us: Option<i64>,
    now_us: i64,
) -> Result<()> {
    let (before, block) = (log.end, block.filter(|block| block.rows > 0));
    if block.is_some() && log.segments.len() >= SEGMENTS_MAX {
        return Err(Error::invalid(
            format!("'{name}' is full: it has {SEGMENTS_MAX} segments"),
            "create it WITH (retention = '…'), or with a shorter one; a sink to a table keeps every row. \
             With a PRIMARY KEY, mend or drop the view or sink that is behind: shoal streams",
        ));
    }
    log.end = Mark {
        append: before.append.saturating_add(1),
        rows: before.rows.saturating_add(block.as_ref().map_or(0, |block| block.rows)),
        // The clocks of peers differ.
        at_us: now_us.max(before.at_us),
        watermark_us: watermark_us.max(before.watermark_us),
    };
    log.segments.extend(block.map(|block| Segment { before, end: log.end, is_joined: false, block }));
    Ok(())
}
