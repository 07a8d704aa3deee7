//! Feeds a source with the files that appear in a folder, each name once.
//!
//! The position's memo has a hash of each file that was taken and is still there. So it is as long
//! as the folder is, however many files have passed through.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::{Intake, Offsets, Planning, Records, StoredFile, TableFile, TableStore};
use shoal_stream::Append;
use shoal_types::{Error, Format, Position, Result, is_remote_url, wire};

use super::errors::BadRecord;
use super::{Pipe, PipeStop};
use crate::streams::append::APPEND_BYTES_MAX;

/// The most files in a folder. Each takes 24 bytes of the memo.
const FILES_MAX: usize = 100_000;

/// One append takes so many files, and so many bytes unless it has only one.
const BATCH_FILES_MAX: usize = 256;
const BATCH_BYTES_MAX: u64 = 8 << 20;

const READ_AT_ONCE: usize = 8;

/// The entries of the position: all files that were ever taken, and those in the memo.
const TAKEN: &str = "files";
const REMEMBERED: &str = "remembered";

/// The hash of a file's name, and that of its version.
type FileDigest = BTreeMap<[u8; 16], [u8; 8]>;

/// What has become of one file.
struct FileOutcome {
    file: StoredFile,
    /// The reason why it is not read, in place of its rows.
    outcome: Result<Intake, String>,
}

impl Pipe {
    pub(super) async fn feed_files(
        &mut self,
        folder: &str,
        format: Option<Format>,
        pause: Duration,
    ) -> Result<(), PipeStop> {
        let mut memo: FileDigest = match &self.live.position.memo {
            Some(content) => wire::decode(&self.streams.load(content).await?)?,
            None => FileDigest::new(),
        };
        let mut missed = BTreeSet::new();
        loop {
            let tables = self.streams.tables_for(format!("feeding '{}'", self.name), &self.live);
            let store = tables.table_store().ok_or_else(|| Error::bug("a mesh has no store of tables"))?;
            let mut files = list(&store, folder).await?;
            // A name is forgotten only when two listings in a row lack it.
            let present: BTreeSet<[u8; 16]> = files.iter().map(|it| hash(&it.file.name)).collect();
            let remembered = memo.len();
            memo.retain(|name, _| present.contains(name) || !missed.contains(name));
            missed = memo.keys().filter(|name| !present.contains(*name)).copied().collect();
            files.retain(|it| memo.get(&hash(&it.file.name)) != Some(&hash(&it.etag)));
            files.sort_by_key(|it| it.modified_ms);
            if files.is_empty() {
                let idle_us = self.idle_us();
                if memo.len() < remembered {
                    self.append_files(Vec::new(), &mut memo).await?;
                } else if idle_us > 0 {
                    let (append, to) = (Append { idle_us, ..Append::default() }, self.live.position.clone());
                    self.append(Vec::new(), append, to, None).await?;
                }
            }
            let mut rest = files.as_slice();
            while !rest.is_empty() {
                let (batch, later) = rest.split_at(batch_length(rest));
                let reads: Vec<_> = batch.iter().map(|file| self.take_file(&store, file, format, &memo)).collect();
                let taken: Vec<Option<FileOutcome>> = stream::iter(reads).buffered(READ_AT_ONCE).try_collect().await?;
                self.append_files(taken.into_iter().flatten().collect(), &mut memo).await?;
                rest = later;
            }
            self.went_well().await?;
            self.streams.ports.clock.sleep(pause).await;
        }
    }

    /// `None` if the file has gone since it was listed.
    async fn take_file(
        &self,
        store: &Arc<dyn TableStore>,
        listed: &StoredFile,
        format: Option<Format>,
        memo: &FileDigest,
    ) -> Result<Option<FileOutcome>> {
        let name = &listed.file.name;
        // A listing of the mesh may show a put that is still under way. Reading the name settles it.
        let found = if is_remote_url(name) { Some(listed.clone()) } else { store.find(name).await? };
        let Some(file) = found else { return Ok(None) };
        let outcome = match memo.get(&hash(name)) {
            Some(version) if *version == hash::<8>(&file.etag) => return Ok(None),
            Some(_) => Err("the file has changed since it was read, and is not read again; use a new name".into()),
            None if file.bytes > APPEND_BYTES_MAX as u64 => {
                Err(format!("the file is longer than {} MiB; cut it, or add it with INSERT", APPEND_BYTES_MAX >> 20))
            }
            None => {
                let format = format.unwrap_or(match Format::of_name(name) {
                    Format::Text => Format::Bytes,
                    format => format,
                });
                let records = Records::File { format, bytes: store.read(&file).await? };
                let intake = self.streams.engine()?.intake(&self.name, &self.live.definition, records);
                match intake.await {
                    Ok(intake) => Ok(intake),
                    Err(Error::BadData { what, .. } | Error::Invalid { what, .. }) => Err(what),
                    Err(error) => return Err(error),
                }
            }
        };
        Ok(Some(FileOutcome { file, outcome }))
    }

    async fn append_files(&mut self, taken: Vec<FileOutcome>, memo: &mut FileDigest) -> Result<(), PipeStop> {
        let (mut intakes, mut bad) = (Vec::new(), Vec::new());
        let mut count = self.live.position.offsets.get(TAKEN).copied().unwrap_or(0);
        for FileOutcome { file, outcome } in taken {
            let name = file.file.name;
            count += u64::from(memo.insert(hash(&name), hash(&file.etag)).is_none());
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
        if !bad.is_empty() {
            // The same files after the same ones give the same memo.
            let batch = u64::from_le_bytes(hash(&format!("{count} {}", stored.content.etag)));
            let errors = self.read_errors().await?;
            if errors.covered().get(TAKEN) != Some(&batch) {
                self.set_aside(errors, &bad, Offsets::from([(TAKEN.to_owned(), batch)])).await?;
            }
        }
        let offsets = Offsets::from([(TAKEN.to_owned(), count), (REMEMBERED.to_owned(), memo.len() as u64)]);
        let to = Position { offsets, memo: Some(stored.content.clone()) };
        self.append(intakes, Append::default(), to, Some(stored)).await
    }
}

/// The files of a folder that may have rows, by name.
async fn list(store: &Arc<dyn TableStore>, folder: &str) -> Result<Vec<StoredFile>> {
    let mut files = store.list(folder, None).await?;
    files.retain(|it| {
        let is_hidden = it.file.name.get(folder.len()..).is_some_and(|path| path.split('/').any(TableFile::is_hidden));
        !is_hidden && it.bytes > 0 && it.file.manifest().is_none_or(|manifest| manifest.live_kind().is_none())
    });
    if files.len() > FILES_MAX {
        let what = format!("'{folder}' has more than {FILES_MAX} files");
        return Err(Error::invalid(what, "remove those that were read; the source then goes on"));
    }
    Ok(files)
}

fn batch_length(files: &[StoredFile]) -> usize {
    let mut bytes = 0_u64;
    let fitting = files.iter().take(BATCH_FILES_MAX).take_while(|file| {
        bytes = bytes.saturating_add(file.bytes);
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count().max(1)
}

fn hash<const BYTES: usize>(text: &str) -> [u8; BYTES] {
    let mut hash = [0; BYTES];
    blake3::Hasher::new().update(text.as_bytes()).finalize_xof().fill(&mut hash);
    hash
}
