//! Rows and time enter a log.

use shoal_types::{Block, Error, Live, Log, Mark, RequestId, Result, Segment};

/// The most segments of a log. Joined ones have 32–64 MiB, and take 200 bytes of the register.
pub const SEGMENTS_MAX: usize = 1_000;

/// The request ids that a source remembers, at 20 bytes each. A request that is repeated after as
/// many others counts as a new one.
pub const REQUESTS_MAX: usize = 1_024;

/// What one append brings to a source.
#[derive(Debug, Clone, Default)]
pub struct Append {
    pub block: Option<Block>,
    /// The greatest event time of its rows.
    pub latest_us: Option<i64>,
    /// Event times move the watermark no further than this: a connector's slowest partition.
    /// With `i64::MIN` they do not move it at all.
    pub watermark_max_us: Option<i64>,
    /// The time for which the source was idle. The watermark moves on by as much.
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

/// The watermark follows from the log alone, and so is the same whoever reads it and when.
fn watermark_after(source: &Live, append: &Append) -> Option<i64> {
    let delay_us = source.definition.watermark.as_ref()?.delay_us;
    let limit = append.watermark_max_us.unwrap_or(i64::MAX);
    let by_rows =
        source.latest_us.filter(|_| limit > i64::MIN).map(|latest| latest.saturating_sub(delay_us).min(limit));
    source.log.end.watermark_us.map(|before| before.saturating_add(append.idle_us)).max(by_rows)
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
            "create it WITH (retention = '…'), or with a shorter one; a sink to a table keeps every row",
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

/// The number of the append that has a request's rows, if the source remembers it.
pub fn append_of(source: &Live, request: RequestId) -> Option<u64> {
    source.requests.iter().rfind(|(id, _)| *id == request).map(|(_, append)| *append)
}

/// Notes that the last append has the rows of these requests.
pub fn remember(source: &mut Live, requests: impl IntoIterator<Item = RequestId>) {
    let append = source.log.end.append;
    source.requests.extend(requests.into_iter().map(|id| (id, append)));
    let forgotten = source.requests.len().saturating_sub(REQUESTS_MAX);
    source.requests.drain(..forgotten);
}
