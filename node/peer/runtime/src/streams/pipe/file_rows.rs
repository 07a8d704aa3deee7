//! Reads the rows of one file that a source has not taken yet.

use bytes::Bytes;
use shoal_ports::{Intake, Records, RejectedRecord, StoredFile, TableStore};
use shoal_types::{Error, Format, Result, is_remote_url};

use super::Pipe;
use super::file_memo::{FileMemo, TakenPrefix};
use super::text_file::{count_lines, first_byte, has_open_quote, header_lengths, is_line_break, whole_lines};
use crate::streams::append::APPEND_BYTES_MAX;

const CHANGED: &str = "the file has changed since it was read, and is not read again; use a new name";
const GROWN_LINE: &str = "this line has grown since it was read, so its row has a value that is cut; write whole lines";

/// What has become of one file.
pub(super) struct FileOutcome {
    /// Without an ETag if its last line was left for later.
    pub(super) file: StoredFile,
    /// The reason why it is not read, in place of its rows.
    pub(super) outcome: Result<Intake, String>,
    pub(super) taken: Option<TakenPrefix>,
    /// Whether it has taken the name of an unrelated file.
    pub(super) is_successor: bool,
    /// Whether it is unreadable, or ends in the middle of a record.
    pub(super) looks_unfinished: bool,
}

impl FileOutcome {
    /// About the memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        let Ok(intake) = &self.outcome else { return 0 };
        intake.rows.bytes.len() + intake.rejected.iter().map(|it| it.record.len() + it.reason.len()).sum::<usize>()
    }
}

impl Pipe {
    /// `None` if the file has gone since it was listed. One that `keeps_growing` is read up to its last line break.
    pub(super) async fn take_file(
        &self,
        store: &dyn TableStore,
        listed: &StoredFile,
        format: Option<Format>,
        memo: &FileMemo,
        keeps_growing: bool,
    ) -> Result<Option<FileOutcome>> {
        let name = &listed.file.name;
        // A listing of the mesh may show a put that is still under way. Reading the name settles it.
        let found = if is_remote_url(name) { Some(listed.clone()) } else { store.find(name).await? };
        let Some(file) = found.filter(|file| !memo.has_version(file)) else { return Ok(None) };
        let taken = memo.taken(&file);
        let mut read =
            FileOutcome { file, outcome: Err(CHANGED.into()), taken, is_successor: false, looks_unfinished: false };
        if read.file.bytes > APPEND_BYTES_MAX as u64 {
            let mib = APPEND_BYTES_MAX >> 20;
            read.outcome = Err(format!("the file is longer than {mib} MiB; cut it, or add it with INSERT"));
        } else if let Some(taken) = taken {
            // A log may have been compressed since its first lines were taken.
            let mut bytes = match taken.is_empty() {
                true => store.read(&read.file).await?,
                false => self.read_text(store, &read.file).await?,
            };
            let start = match taken.length_in(&bytes) {
                Some(start) => start,
                // It may be a renamed file, which only a listing shows.
                None if read.file.etag != listed.etag => return Ok(None),
                None if memo.is_unrelated(taken, &bytes) => {
                    (read.is_successor, read.taken) = (true, Some(TakenPrefix::of(&[])));
                    0
                }
                None => return Ok(Some(read)),
            };
            let (format, whole) = (format.unwrap_or_else(|| format_of(name)), whole_lines(&bytes));
            if keeps_growing && is_text(format, &bytes) && start < whole && whole < bytes.len() {
                bytes.truncate(whole);
                read.file.etag.clear();
            }
            match self.take_rest(&mut read, format, &bytes, start).await {
                Err(Error::BadData { what, .. } | Error::Invalid { what, .. }) => {
                    (read.outcome, read.looks_unfinished) = (Err(what), true);
                }
                other => other?,
            }
        }
        Ok(Some(read))
    }

    /// Takes in the bytes of a file from `start` on.
    async fn take_rest(&self, read: &mut FileOutcome, format: Format, bytes: &Bytes, mut start: usize) -> Result<()> {
        let is_text = is_text(format, bytes);
        let is_json =
            format != Format::Csv && (format == Format::Json || matches!(first_byte(bytes), Some(b'{' | b'[')));
        let grown = grown_line(bytes, &mut start);
        let header = if is_json || start == 0 { Some(0) } else { self.header_length(bytes.slice(..start)).await? };
        let Some(header) = header.filter(|_| !is_json || grown.is_none()) else { return Ok(()) };
        let rest = if header == 0 { bytes.slice(start..) } else { [&bytes[..header], &bytes[start..]].concat().into() };
        let lines_skipped = count_lines(&bytes[header..start]) - 1;
        let format = if is_json && start > 0 { Format::Json } else { format };
        let records = Records::File { format, bytes: rest };
        let (engine, path) = (self.streams.engine()?, &read.file.file.name);
        let mut intake = engine.intake_file(&self.name, self.live.clone(), path, records).await?;
        intake.rejected.iter_mut().for_each(|it| it.place += lines_skipped);
        let cut_at = is_text.then(|| cut_record(bytes, start, &intake, is_json)).flatten();
        let is_open = match is_json {
            true => first_byte(&bytes[start..]) == Some(b'[') && !bytes.trim_ascii_end().ends_with(b"]"),
            false => whole_lines(bytes) < bytes.len(),
        };
        read.looks_unfinished = cut_at.is_some() || is_text && is_open;
        // What has given no row is read again if the file changes.
        if intake.rows.count > 0 || start > 0 {
            read.taken = is_text.then(|| TakenPrefix::of(&bytes[..cut_at.unwrap_or(bytes.len())]));
        }
        intake.rejected.extend(grown);
        read.outcome = Ok(intake);
        Ok(())
    }

    /// The length of a CSV file's header, with all above it. The engine confirms it, so no row can come twice.
    async fn header_length(&self, text: Bytes) -> Result<Option<usize>> {
        for length in header_lengths(&text).into_iter().filter(|length| *length > 0) {
            let records = Records::File { format: Format::Csv, bytes: text.slice(..length) };
            match self.streams.engine()?.intake_file(&self.name, self.live.clone(), "", records).await {
                Ok(intake) if intake.rows.count == 0 && intake.rejected.is_empty() => return Ok(Some(length)),
                Ok(_) | Err(Error::BadData { .. } | Error::Invalid { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

/// If `start` is within a line, moves it to that line's end, and returns the line.
fn grown_line(bytes: &[u8], start: &mut usize) -> Option<RejectedRecord> {
    let (taken, rest) = bytes.split_at(*start);
    if [taken.last(), rest.first()].into_iter().any(|byte| byte.is_none_or(is_line_break)) {
        return None;
    }
    *start += rest.iter().position(is_line_break).unwrap_or(rest.len());
    let record = String::from_utf8_lossy(&bytes[whole_lines(taken)..*start]).into_owned();
    Some(RejectedRecord { place: count_lines(taken), record, reason: GROWN_LINE.into() })
}

/// Where to read on, if the last record is bad and further bytes may complete it.
fn cut_record(bytes: &[u8], start: usize, intake: &Intake, is_json: bool) -> Option<usize> {
    let (last, last_line) = (intake.rejected.last()?, whole_lines(bytes).max(start));
    let record = last.record.as_bytes();
    let is_open =
        if is_json { record.starts_with(b"{") && !record.ends_with(b"}") } else { has_open_quote(bytes, record) };
    let before = bytes.trim_ascii_end().strip_suffix(record).filter(|before| before.len() >= start);
    if let Some(before) = before.filter(|it| is_open && whole_lines(it) == it.len() && count_lines(it) == last.place) {
        return Some(before.len());
    }
    // One line of JSON may have several records, of which the first have given rows.
    let is_alone = !is_json
        || before.map_or_else(
            || intake.rows.count + intake.rejected.len() as u64 <= count_lines(&bytes[start..]),
            |before| before.trim_ascii_end().len() <= last_line,
        );
    let ends_badly =
        last_line < bytes.len() && bytes[..last_line].last() != Some(&b'\r') && last.place == count_lines(bytes);
    ends_badly.then_some(if is_alone { last_line } else { bytes.len() })
}

fn is_text(format: Format, bytes: &[u8]) -> bool {
    (format.is_text() || format == Format::Bytes) && !bytes.contains(&0) && !bytes.starts_with(b"BZh")
}

/// The format that a name tells, behind the ending of a compression. With [`Format::Bytes`] the bytes tell.
fn format_of(name: &str) -> Format {
    match Format::of_name(name) {
        Format::Gzip | Format::Zstd | Format::Bzip2 => format_of(name.rsplit_once('.').map_or("", |(inner, _)| inner)),
        Format::Text => Format::Bytes,
        format => format,
    }
}
