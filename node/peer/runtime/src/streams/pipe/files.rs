//! Feeds a source with the files that appear in a folder, each row once.
//!
//! The position's memo has a hash of each file that was taken and is still there. So it is as long
//! as the folder is, however many files have passed through.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::{Offsets, StoredFile};
use shoal_stream::{Append, FeedState};
use shoal_types::{Format, Position, Result};

use super::errors::BadRecord;
use super::file_memo::{FileMemo, hash};
use super::file_rows::FileOutcome;
use super::folder::{list, refuse_table};
use super::{Pipe, PipeStop};

/// A file that looks half-written is taken once it has been the same for so long.
const SETTLING: Duration = Duration::from_secs(5);

/// One append takes so many files, and so many bytes unless it has only one.
const BATCH_FILES_MAX: usize = 256;
const BATCH_BYTES_MAX: u64 = 8 << 20;

/// An append takes no further file once it has so many bytes of rows: small files may unpack to large ones.
const UNPACKED_BYTES_MAX: usize = 16 << 20;

const READ_AT_ONCE: usize = 8;

/// The entries of the position: all files that were ever taken, and those in the memo.
const TAKEN: &str = "files";
const REMEMBERED: &str = "remembered";

/// Since when each name in the last listing, and each version, has waited to be taken.
#[derive(Default)]
struct WaitingFiles {
    since: BTreeMap<[u8; 16], Duration>,
    listed_at: Duration,
}

impl WaitingFiles {
    fn observe(&mut self, files: &[StoredFile], now: Duration) {
        let keys = files.iter().flat_map(|it| [version(it), hash(&it.file.name)]);
        self.since = keys.map(|key| (key, self.since.get(&key).copied().unwrap_or(now))).collect();
        self.listed_at = now;
    }

    fn has_settled(&self, file: &StoredFile) -> bool {
        self.is_old(version(file))
    }

    fn keeps_growing(&self, file: &StoredFile) -> bool {
        self.is_old(hash(&file.file.name)) && !self.has_settled(file)
    }

    fn is_old(&self, key: [u8; 16]) -> bool {
        self.since.get(&key).is_some_and(|at| self.listed_at >= *at + SETTLING)
    }
}

impl Pipe {
    pub(super) async fn feed_files(
        &mut self,
        folder: &str,
        format: Option<Format>,
        pause: Duration,
    ) -> Result<(), PipeStop> {
        let mut memo: FileMemo = match &self.live.position.memo {
            Some(content) => shoal_stored::decode(&self.streams.load(content).await?)?,
            None => FileMemo::default(),
        };
        refuse_table(&*self.streams.files_for(&self.name, &self.live)?, folder).await?;
        let mut waiting = WaitingFiles::default();
        loop {
            let store = self.streams.files_for(&self.name, &self.live)?;
            let mut files = list(&*store, folder).await?;
            let has_renames = Box::pin(self.follow_renames(&*store, &files, &mut memo)).await?;
            let has_copies = Box::pin(self.follow_copies(&*store, &files, &mut memo)).await?;
            let now = self.now();
            let is_memo_changed = memo.forget_missing(&files, now) || has_renames || has_copies;
            files.retain(|it| !memo.has_version(it));
            files.sort_by_key(|it| it.modified_ms);
            waiting.observe(&files, now);
            let taken_versions = if files.is_empty() { BTreeSet::new() } else { memo.versions() };
            // A copy may be the first half of a rename.
            let is_copy =
                |it: &FileOutcome| !it.file.etag.is_empty() && taken_versions.contains(&hash::<8>(&it.file.etag));
            let is_ready = |it: &FileOutcome| !(it.looks_unfinished || is_copy(it)) || waiting.has_settled(&it.file);
            let (mut rest, mut behind) = (files.as_slice(), files.len());
            self.state.note_behind(behind as u64, None, self.streams.wall_us());
            while !rest.is_empty() {
                let batch = rest[..batch_length(rest)].iter();
                let reads: Vec<_> =
                    batch.map(|it| self.take_file(&*store, it, format, &memo, waiting.keeps_growing(it))).collect();
                let (mut reads, mut taken, mut bytes) = (stream::iter(reads).buffered(READ_AT_ONCE), Vec::new(), 0);
                while bytes < UNPACKED_BYTES_MAX
                    && let Some(read) = reads.try_next().await?
                {
                    bytes += read.as_ref().map_or(0, FileOutcome::bytes);
                    taken.extend(read);
                    rest = &rest[1..];
                }
                drop(reads);
                // A later file would make the rows of one that waits late, or be overwritten by them.
                let needs_order = self.live.definition.watermark.is_some() || self.live.definition.has_primary_key();
                if let Some(unfinished) = taken.iter().position(|it| needs_order && !is_ready(it)) {
                    taken.truncate(unfinished);
                    rest = &[];
                }
                taken.retain(is_ready);
                if !taken.is_empty() {
                    behind -= taken.len();
                    self.state.note_behind(behind as u64, None, self.streams.wall_us());
                    self.append_files(taken, &mut memo, !rest.is_empty()).await?;
                }
            }
            let idle_us = if files.is_empty() { self.idle_us() } else { 0 };
            if is_memo_changed && behind == files.len() {
                self.append_files(Vec::new(), &mut memo, false).await?;
            } else if idle_us > 0 || self.state != FeedState::of(&self.live) {
                let (append, to) = (Append { idle_us, ..Append::default() }, self.live.position.clone());
                self.append(Vec::new(), append, to, None).await?;
            }
            self.went_well().await?;
            self.streams.ports.clock.sleep(if behind > 0 { pause.min(SETTLING) } else { pause }).await;
        }
    }

    /// The watermark stays while the listing `has_more`: files that are there together make none of each other's
    /// rows late, however they are cut into appends.
    async fn append_files(
        &mut self,
        taken: Vec<FileOutcome>,
        memo: &mut FileMemo,
        has_more: bool,
    ) -> Result<(), PipeStop> {
        let (mut intakes, mut bad) = (Vec::new(), Vec::new());
        let mut count = self.live.position.offsets.get(TAKEN).copied().unwrap_or(0);
        for FileOutcome { file, outcome, taken, is_successor, .. } in taken {
            if is_successor {
                memo.retire(hash(&file.file.name));
            }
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
        let stored =
            self.streams.objects.store_unlisted(&self.name, Format::Bytes, shoal_stored::encode(&*memo)?).await?;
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
        let append = Append { watermark_max_us: has_more.then_some(i64::MIN), ..Append::default() };
        self.append(intakes, append, to, Some(stored)).await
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
