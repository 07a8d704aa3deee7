//! Chooses the small files that are written anew as larger ones.

use std::collections::BTreeMap;

use crate::{DataFile, Snapshot};

/// A file of this size is left alone: an eighth of the size that writers aim at.
const SMALL_FILE_BYTES: u64 = 16 << 20;

/// Compaction is due when it would take this many files.
const DUE_FILES: usize = 50;

/// A partition that still gets rows waits until it has this many files to join.
const BUSY_PARTITION_FILES: usize = 10;

/// A partition that has got no small file for so long does not wait for more.
const QUIET_MS: i64 = 3_600_000;

impl Snapshot {
    /// All small files that share their partition with another, by partition.
    pub fn small_files(&self) -> Vec<DataFile> {
        self.small_by_partition().filter(|files| files.len() > 1).flatten().cloned().collect()
    }

    /// The files to compact now, by partition; none until they are many.
    ///
    /// A file is taken only if it grows by half, so a row is rewritten a logarithmic number of times.
    pub fn files_due_for_compaction(&self, now_ms: i64) -> Vec<DataFile> {
        let mut due = Vec::new();
        for mut files in self.small_by_partition() {
            let is_quiet = files.last().is_some_and(|last| now_ms.saturating_sub(last.modified_ms) >= QUIET_MS);
            let bytes_max = largest_worth_joining(&files);
            files.retain(|file| Some(file.bytes) <= bytes_max);
            if is_quiet || files.len() >= BUSY_PARTITION_FILES {
                due.extend(files);
            }
        }
        if due.len() < DUE_FILES { Vec::new() } else { due.into_iter().cloned().collect() }
    }

    fn small_by_partition(&self) -> impl Iterator<Item = Vec<&DataFile>> {
        let mut partitions = BTreeMap::<_, Vec<_>>::new();
        let small_bytes = self.metadata.file_bytes_target().map_or(SMALL_FILE_BYTES, |bytes| bytes / 8);
        for file in self.files.iter().filter(|file| file.bytes < small_bytes) {
            partitions.entry(&file.partition_values).or_default().push(file);
        }
        partitions.into_values()
    }
}

/// The size of the largest file that is at most twice as large as all smaller ones together.
fn largest_worth_joining(files: &[&DataFile]) -> Option<u64> {
    let mut sizes: Vec<u64> = files.iter().map(|file| file.bytes).collect();
    sizes.sort_unstable();
    let (mut smaller, mut largest) = (0, None);
    for bytes in sizes {
        if smaller > 0 && bytes <= 2 * smaller {
            largest = Some(bytes);
        }
        smaller += bytes;
    }
    largest
}
