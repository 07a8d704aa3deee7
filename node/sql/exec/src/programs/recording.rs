//! The events of a process as bytes, from which a later job replays them.
//!
//! An event is its kind in one byte, the lengths of a path and of a body in four bytes each, and those two.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BytesMut};
use datafusion::common::Result as DfResult;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_ports::{ByteStream, ProgramEvent};
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, ProgramReport, Result};

use super::spool::Spool;

const FILE: u8 = 0;
const OUTPUT: u8 = 1;
const ENDED: u8 = 2;
const HEAD_BYTES: usize = 9;

/// The part of a process's report that a replay repeats.
#[derive(Serialize, Deserialize)]
struct ProgramSummary {
    counters: BTreeMap<(String, String), i64>,
    statuses: BTreeMap<String, u64>,
    warnings: BTreeSet<String>,
}

impl Stored for ProgramSummary {
    const KIND: Kind = Kind::ProgramSummary;
}

pub(super) type Events = BoxStream<'static, Result<ProgramEvent>>;

/// Adds an event. Of a report, only the counters, statuses and warnings are recorded.
pub(super) fn record(event: &ProgramEvent, spool: &mut Spool) -> DfResult<()> {
    let (kind, path, body) = match event {
        ProgramEvent::File { path, bytes } => (FILE, path.as_str(), bytes.clone()),
        ProgramEvent::Output(bytes) => (OUTPUT, "", bytes.clone()),
        ProgramEvent::Ended { report, .. } => {
            let ProgramReport { counters, statuses, warnings, .. } = *report.clone();
            let summary = ProgramSummary { counters, statuses, warnings };
            (ENDED, "", shoal_stored::encode(&summary).map_err(external)?)
        }
    };
    let lengths = [path.len(), body.len()].map(|length| (length as u32).to_be_bytes());
    let parts: [&[u8]; 4] = [&[kind], lengths.as_flattened(), path.as_bytes(), &body];
    parts.into_iter().try_for_each(|part| spool.push(part))
}

pub(super) fn replay(pieces: ByteStream) -> Events {
    let events = stream::try_unfold((pieces, BytesMut::new()), |(mut pieces, mut buffer)| async move {
        loop {
            if let Some(event) = take_event(&mut buffer)? {
                return Ok(Some((event, (pieces, buffer))));
            }
            let Some(piece) = pieces.try_next().await? else { return Ok(None) };
            buffer.extend_from_slice(&piece);
        }
    });
    events.boxed()
}

/// Takes the first event, if all of it is there.
fn take_event(buffer: &mut BytesMut) -> Result<Option<ProgramEvent>> {
    let Some(mut head) = buffer.get(..HEAD_BYTES) else { return Ok(None) };
    let (kind, path, body) = (head.get_u8(), head.get_u32() as usize, head.get_u32() as usize);
    if buffer.len() < HEAD_BYTES + path + body {
        return Ok(None);
    }
    buffer.advance(HEAD_BYTES);
    let (path, bytes) = (buffer.split_to(path), buffer.split_to(body).freeze());
    Ok(Some(match kind {
        FILE => ProgramEvent::File { path: String::from_utf8_lossy(&path).into_owned(), bytes },
        OUTPUT => ProgramEvent::Output(bytes),
        ENDED => {
            let mut report = ProgramReport::default();
            ProgramSummary { counters: report.counters, statuses: report.statuses, warnings: report.warnings } =
                shoal_stored::decode(&bytes)?;
            ProgramEvent::Ended { report: Box::new(report), failure: None }
        }
        _ => return Err(Error::invalid("a kept result is damaged", "give another --reuse-version")),
    }))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use datafusion::execution::TaskContext;
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn events_come_back_wherever_their_bytes_are_cut() {
        let mut report = ProgramReport::default();
        report.count("g", "n", 2);
        let events = [
            ProgramEvent::File { path: "a/é".into(), bytes: Bytes::new() },
            ProgramEvent::Output(Bytes::from_static(b"line\n")),
            ProgramEvent::Ended { report: Box::new(report), failure: None },
        ];
        let mut spool = Spool::new(&TaskContext::default().runtime_env().disk_manager);
        for event in &events {
            record(event, &mut spool).unwrap();
        }
        let bytes = block_on(spool.read().unwrap().try_collect::<Vec<Bytes>>()).unwrap().concat();
        for size in 1..=bytes.len() {
            let pieces: Vec<Result<Bytes>> = bytes.chunks(size).map(|it| Ok(Bytes::copy_from_slice(it))).collect();
            assert_eq!(block_on(replay(stream::iter(pieces).boxed()).try_collect::<Vec<_>>()).unwrap(), events);
        }
    }
}
