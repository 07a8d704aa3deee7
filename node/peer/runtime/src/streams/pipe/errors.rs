//! Sets bad records aside in the source `NAME.errors`.
//!
//! They get there before the position moves past them. That source has a position of its own, which
//! says how far it is covered, so a second attempt adds none of them again.

use std::sync::Arc;

use serde::Serialize;
use shoal_ports::{Offsets, Records, RejectedRecord};
use shoal_stream::Append;
use shoal_types::{Error, Format, Live, LiveKind, ObjectName, Result};

use super::{Pipe, PipeStop};

/// The characters that are kept of a record, and of a reason.
const TEXT_CHARS_MAX: usize = 16 << 10;

/// The intake may have cut a record of this length.
const CUT_BYTES: usize = 15 << 10;

/// The bytes that are kept of a message, and about those of one intake.
const MESSAGE_BYTES_MAX: usize = 2 << 20;

/// The entry of the position that names the source whose offsets the others are.
const SOURCE_ID: &str = "source id";

/// A row of `NAME.errors`.
#[derive(Serialize)]
pub(super) struct BadRecord {
    pub(super) origin: String,
    pub(super) record: Option<String>,
    pub(super) reason: String,
}

impl BadRecord {
    pub(super) fn of(origin: String, rejected: &RejectedRecord) -> Self {
        let cut = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect();
        Self { origin, record: Some(cut(&rejected.record)), reason: cut(&rejected.reason) }
    }

    /// The bad records of one message. If their texts would lose bytes, it is kept whole instead.
    pub(super) fn of_message(origin: &str, payload: &[u8], rejected: &[RejectedRecord]) -> Vec<Self> {
        let each = rejected.iter().map(|it| Self::of(origin.to_owned(), it));
        let whole = match str::from_utf8(payload).ok().filter(|text| !text.contains('\0')) {
            Some(_) if rejected.iter().all(|it| it.record.len() < CUT_BYTES) => return each.collect(),
            Some(text) => text[..text.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned(),
            None => in_hex(&payload[..payload.len().min(MESSAGE_BYTES_MAX)]),
        };
        each.zip([whole]).map(|(first, whole)| Self { record: Some(whole), ..first }).collect()
    }
}

/// Writes bytes as a source reads a BLOB from JSON: `\x` and hex digits.
fn in_hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).filter_map(|it| char::from_digit(it.into(), 16));
    "\\x".chars().chain(digits).collect()
}

/// `NAME.errors` as it was read.
pub(super) struct ErrorLog {
    name: ObjectName,
    live: Arc<Live>,
    source_id: u64,
}

impl ErrorLog {
    /// What the last call of [`Pipe::set_aside`] for this source has recorded.
    pub(super) fn covered(&self) -> Offsets {
        let offsets = &self.live.position.offsets;
        if offsets.get(SOURCE_ID) == Some(&self.source_id) { offsets.clone() } else { Offsets::new() }
    }
}

impl Pipe {
    pub(super) async fn read_errors(&self) -> Result<ErrorLog> {
        let name = ObjectName::new(format!("{}.errors", self.name))?;
        let is_plain = |it: &Arc<Live>| it.definition.kind == LiveKind::Source && it.definition.connector().is_none();
        let live = self.streams.read(&name).await?.filter(is_plain).ok_or_else(|| {
            Error::invalid(
                format!("a bad record cannot be set aside: there is no source '{name}'"),
                format!("CREATE SOURCE '{name}' (origin VARCHAR, record VARCHAR, reason VARCHAR)"),
            )
        })?;
        Ok(ErrorLog { name, live, source_id: self.live.id })
    }

    pub(super) async fn set_aside(
        &self,
        errors: ErrorLog,
        bad: &[BadRecord],
        mut covered: Offsets,
    ) -> Result<(), PipeStop> {
        if bad.is_empty() {
            return Ok(());
        }
        // They may fit a column that has just been added.
        self.read().await?.filter(|found| super::is_in_place(found, &self.live)).ok_or(PipeStop::Overtaken)?;
        let (streams, ErrorLog { name, live, source_id }) = (&self.streams, errors);
        let (mut lines, mut rows) = (Vec::new(), Vec::new());
        for (record, count) in bad.iter().zip(1..) {
            serde_json::to_writer(&mut lines, record).map_err(|error| Error::bug(error.to_string()))?;
            lines.push(b'\n');
            if lines.len() >= MESSAGE_BYTES_MAX || count == bad.len() {
                let records = Records::Pushed { format: Format::Json, bytes: std::mem::take(&mut lines).into() };
                rows.push(streams.engine()?.intake(&name, &live.definition, records).await?.rows);
            }
        }
        let (block, stored) = streams.store_rows(&name, streams.concat(rows).await?).await?;
        let append = Append { block: Some(block), ..Append::default() };
        covered.insert(SOURCE_ID.to_owned(), source_id);
        let add = |found: &mut Live| -> Result<bool> {
            let is_unmoved = found.position == live.position;
            found.position.offsets.clone_from(&covered);
            streams.add_append(&name, found, &append).map(|()| is_unmoved)
        };
        let written = streams.update(&name, live.id, &[stored], add).await?.ok_or(PipeStop::Overtaken)?;
        streams.appended(&name, &written).await;
        Ok(())
    }
}
