//! Feeds a source with the files that appear in a folder, each row once.
//!
//! The position's memo has a hash of each file that was taken and is still there. So it is as long
//! as the folder is, however many files have passed through.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::{Intake, Offsets, Records, StoredFile, TableStore};
use shoal_stream::{Append, FeedState};
use shoal_types::{Error, Format, Position, Result, is_remote_url, wire};

use super::errors::BadRecord;
use super::file_memo::{FileMemo, TakenPrefix, hash};
use super::folder::{list, refuse_table};
use super::{Pipe, PipeStop};
use crate::streams::append::APPEND_BYTES_MAX;

/// A file that looks half-written is taken once it has been the same for so long.
const SETTLING: Duration = Duration::from_secs(5);

/// One append takes so many files, and so many bytes unless it has only one.
const BATCH_FILES_MAX: usize = 256;
const BATCH_BYTES_MAX: u64 = 8 << 20;

const READ_AT_ONCE: usize = 8;

/// The entries of the position: all files that were ever taken, and those in the memo.
const TAKEN: &str = "files";
const REMEMBERED: &str = "remembered";

const CHANGED: &str = "the file has changed since it was read, and is not read again; use a new name";

/// What has become of one file.
struct FileOutcome {
    file: StoredFile,
    /// The reason why it is not read, in place of its rows.
    outcome: Result<Intake, String>,
    taken: Option<TakenPrefix>,
    /// Whether it is unreadable, or ends in the middle of a line.
    looks_unfinished: bool,
}

impl Pipe {
    pub(super) async fn feed_files(
        &mut self,
        folder: &str,
        format: Option<Format>,
        pause: Duration,
    ) -> Result<(), PipeStop> {
        let mut memo: FileMemo = match &self.live.position.memo {
            Some(content) => wire::decode(&self.streams.load(content).await?)?,
            None => FileMemo::default(),
        };
        refuse_table(&*self.streams.files_for(&self.name, &self.live)?, folder).await?;
        let mut first_seen = BTreeMap::new();
        loop {
            let store = self.streams.files_for(&self.name, &self.live)?;
            let mut files = list(&*store, folder).await?;
            let (has_forgotten, now) = (memo.forget_missing(&files), self.now());
            files.retain(|it| !memo.has_version(it));
            files.sort_by_key(|it| it.modified_ms);
            first_seen =
                files.iter().map(version).map(|it| (it, first_seen.get(&it).copied().unwrap_or(now))).collect();
            let is_ready = |it: &FileOutcome| {
                !it.looks_unfinished || first_seen.get(&version(&it.file)).is_some_and(|at| now >= *at + SETTLING)
            };
            let (mut rest, mut behind) = (files.as_slice(), files.len());
            self.state.note_behind(behind as u64, None, self.streams.wall_us());
            while !rest.is_empty() {
                let batch = rest.split_off(..batch_length(rest)).unwrap_or_default();
                let reads: Vec<_> = batch.iter().map(|file| self.take_file(&*store, file, format, &memo)).collect();
                let taken: Vec<Option<FileOutcome>> = stream::iter(reads).buffered(READ_AT_ONCE).try_collect().await?;
                let mut taken: Vec<FileOutcome> = taken.into_iter().flatten().collect();
                // A later file would make the rows of one that waits late, or be overwritten by them.
                let needs_order = self.live.definition.watermark.is_some() || self.live.definition.has_primary_key();
                if let Some(waiting) = taken.iter().position(|it| needs_order && !is_ready(it)) {
                    taken.truncate(waiting);
                    rest = &[];
                }
                taken.retain(is_ready);
                if !taken.is_empty() {
                    behind -= taken.len();
                    self.state.note_behind(behind as u64, None, self.streams.wall_us());
                    self.append_files(taken, &mut memo).await?;
                }
            }
            let idle_us = if files.is_empty() { self.idle_us() } else { 0 };
            if has_forgotten && behind == files.len() {
                self.append_files(Vec::new(), &mut memo).await?;
            } else if idle_us > 0 || self.state != FeedState::of(&self.live) {
                let (append, to) = (Append { idle_us, ..Append::default() }, self.live.position.clone());
                self.append(Vec::new(), append, to, None).await?;
            }
            self.went_well().await?;
            self.streams.ports.clock.sleep(if behind > 0 { pause.min(SETTLING) } else { pause }).await;
        }
    }

    /// `None` if the file has gone since it was listed.
    async fn take_file(
        &self,
        store: &dyn TableStore,
        listed: &StoredFile,
        format: Option<Format>,
        memo: &FileMemo,
    ) -> Result<Option<FileOutcome>> {
        let name = &listed.file.name;
        // A listing of the mesh may show a put that is still under way. Reading the name settles it.
        let found = if is_remote_url(name) { Some(listed.clone()) } else { store.find(name).await? };
        let Some(file) = found.filter(|file| !memo.has_version(file)) else { return Ok(None) };
        let taken = memo.taken(&file);
        let mut read = FileOutcome { file, outcome: Err(CHANGED.into()), taken, looks_unfinished: false };
        if read.file.bytes > APPEND_BYTES_MAX as u64 {
            let mib = APPEND_BYTES_MAX >> 20;
            read.outcome = Err(format!("the file is longer than {mib} MiB; cut it, or add it with INSERT"));
        } else if let Some(taken) = taken {
            let bytes = store.read(&read.file).await?;
            if let Some(start) = taken.length_in(&bytes) {
                self.take_rest(&mut read, format.unwrap_or_else(|| format_of(name)), &bytes, start).await?;
            }
        }
        Ok(Some(read))
    }

    /// Takes in the bytes of a file from `start` on.
    async fn take_rest(&self, read: &mut FileOutcome, format: Format, bytes: &Bytes, start: usize) -> Result<()> {
        let lines_in = |bytes: &[u8]| bytes.split(|byte| *byte == b'\n').count() as u64;
        let is_text =
            (format.is_text() || format == Format::Bytes) && !bytes.contains(&0) && !bytes.starts_with(b"BZh");
        let is_json = format != Format::Csv && (format == Format::Json || bytes.trim_ascii_start().starts_with(b"{"));
        let header =
            bytes[..start].split_inclusive(|byte| *byte == b'\n').next().filter(|_| !is_json).unwrap_or_default();
        let rest = if header.is_empty() {
            bytes.slice(start..)
        } else {
            // If the last line that was taken had no break, the rest begins with it.
            let has_break = bytes[..start].ends_with(b"\n");
            [if has_break { header } else { header.trim_ascii_end() }, &bytes[start..]].concat().into()
        };
        let lines_skipped = if start > 0 { lines_in(bytes) - lines_in(&rest) } else { 0 };
        let records = Records::File { format, bytes: rest };
        let intake =
            self.streams.engine()?.intake_file(&self.name, &self.live.definition, &read.file.file.name, records);
        let mut intake = match intake.await {
            Ok(intake) => intake,
            Err(Error::BadData { what, .. } | Error::Invalid { what, .. }) => {
                (read.outcome, read.looks_unfinished) = (Err(what), true);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        intake.rejected.iter_mut().for_each(|it| it.place += lines_skipped);
        let last_line = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1).max(start);
        let is_open = is_text && last_line < bytes.len();
        let ends_badly = is_open && intake.rejected.last().is_some_and(|it| it.place == lines_in(bytes));
        read.looks_unfinished = ends_badly || is_open && !is_json;
        // What has given no row is read again if the file changes. One line of JSON may have several.
        let has_one_record_a_line = intake.rows.count + intake.rejected.len() as u64 <= lines_in(&bytes[start..]);
        if intake.rows.count > 0 || start > 0 {
            let end = if ends_badly && has_one_record_a_line { last_line } else { bytes.len() };
            read.taken = is_text.then(|| TakenPrefix::of(&bytes[..end]));
        }
        read.outcome = Ok(intake);
        Ok(())
    }

    async fn append_files(&mut self, taken: Vec<FileOutcome>, memo: &mut FileMemo) -> Result<(), PipeStop> {
        let (mut intakes, mut bad) = (Vec::new(), Vec::new());
        let mut count = self.live.position.offsets.get(TAKEN).copied().unwrap_or(0);
        for FileOutcome { file, outcome, taken, .. } in taken {
            count += u64::from(memo.insert(&file, taken));
            let name = file.file.name;
            match outcome {
                Ok(intake) => {
                    bad.extend(
                        intake.rejected.iter().map(|it| BadRecord::of(format!("{name}, line {}", it.place), it)),
                    );
                    intakes.push(intake);
                }
                Err(reason) => bad.push(BadRecord { origin: name, record: None, reason }),
            }
        }
        let stored = self.streams.objects.store_unlisted(&self.name, Format::Bytes, wire::encode(&*memo)?).await?;
        if let Some(last) = bad.last() {
            self.state.note_set_aside(bad.len(), &last.reason);
            // The same files after the same ones give the same memo.
            let batch = u64::from_le_bytes(hash(format!("{count} {}", stored.content.etag)));
            let errors = self.read_errors().await?;
            if errors.covered().get(TAKEN) != Some(&batch) {
                self.set_aside(errors, &bad, Offsets::from([(TAKEN.to_owned(), batch)])).await?;
            }
        }
        let offsets = Offsets::from([(TAKEN.to_owned(), count), (REMEMBERED.to_owned(), memo.files() as u64)]);
        let to = Position { offsets, memo: Some(stored.content.clone()) };
        self.append(intakes, Append::default(), to, Some(stored)).await
    }
}

/// The format that a name tells, behind the ending of a compression. With [`Format::Bytes`] the bytes tell.
fn format_of(name: &str) -> Format {
    match Format::of_name(name) {
        Format::Gzip | Format::Zstd | Format::Bzip2 => format_of(name.rsplit_once('.').map_or("", |(inner, _)| inner)),
        Format::Text => Format::Bytes,
        format => format,
    }
}

fn version(file: &StoredFile) -> [u8; 16] {
    hash(format!("{} {}", file.etag, file.file.name))
}

fn batch_length(files: &[StoredFile]) -> usize {
    let mut bytes = 0_u64;
    let fitting = files.iter().take(BATCH_FILES_MAX).take_while(|file| {
        bytes = bytes.saturating_add(file.bytes);
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count().max(1)
}
