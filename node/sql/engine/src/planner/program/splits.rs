//! Cuts input files into splits, one for each process, and groups those into tasks.

use std::sync::Arc;

use shoal_tables::csv::{HEAD_BYTES, separator};
use shoal_tables::scan::{Compression, MAGIC_BYTES};
use shoal_tables::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};
use shoal_tables::table::{Split, align_remote_to_records, align_to_records};
use shoal_types::{Error, Format, ProgramReport, Result};

use super::headers::{has_header, is_csv, prefix};

/// A job has about this many map tasks, before they grow to the size of a scan's.
/// Programs take longer for their bytes than queries do.
const MAP_TASKS_WANTED: u64 = 32;

/// No map task is made for fewer bytes, to have more of them.
const MAP_BYTES_MIN: u64 = 64 << 10;

/// The same for splits that are cut file by file.
const STABLE_SPLIT_BYTES_MIN: u64 = 4 << 20;

/// Starting a process for another object takes as long as reading so many bytes, or longer.
pub const START_BYTES: u64 = 1 << 20;

/// The most map tasks. More items than this share tasks.
pub const TASKS_MAX: usize = 1024;

/// Cuts files at the ends of lines.
pub(super) struct LineSplitter<'a> {
    pub(super) snapshots: &'a [FileSnapshot],
    pub(super) store: &'a Arc<SnapshotStore>,
    /// The bytes that a task reads at most, while there are few tasks.
    pub(super) task_bytes_max: u64,
    /// Whether each part gets the header. A CSV file is then cut only outside quotes, which reads a local one whole.
    pub(super) repeats_header: bool,
    pub(super) report: &'a mut ProgramReport,
}

impl LineSplitter<'_> {
    /// Tasks of about the same cost.
    pub(super) async fn balanced_tasks(&mut self) -> Result<Vec<Vec<Split>>> {
        let total = self.snapshots.iter().map(|snapshot| snapshot.bytes + START_BYTES).sum::<u64>();
        let target = self.target(total, MAP_BYTES_MIN);
        let mut splits = Vec::new();
        for file in 0..self.snapshots.len() {
            splits.extend(self.cut(file, target).await?);
        }
        Ok(group_by_cost(&splits, target))
    }

    /// Splits that depend on their own file alone, so that they are the same when a job resumes
    /// with other files changed or added.
    pub(super) async fn stable_splits(&mut self) -> Result<Vec<Split>> {
        let mut splits = Vec::new();
        for (file, snapshot) in self.snapshots.iter().enumerate() {
            let target = self.target(snapshot.bytes, STABLE_SPLIT_BYTES_MIN);
            splits.extend(group_by_cost(&self.cut(file, target).await?, target).concat());
        }
        Ok(splits)
    }

    fn target(&self, total: u64, least: u64) -> u64 {
        let most = self.task_bytes_max;
        (total / MAP_TASKS_WANTED).clamp(least.min(most), most).max(total / TASKS_MAX as u64)
    }

    /// The parts of a file that begin and end where lines do. A compressed file is one part.
    async fn cut(&mut self, file: usize, target: u64) -> Result<Vec<Split>> {
        let snapshot = &self.snapshots[file];
        let may_be_cut = match &snapshot.source {
            SnapshotSource::Object(manifest) => {
                matches!(manifest.format, Format::Csv | Format::Json | Format::Text) && manifest.chunks.len() > 1
            }
            SnapshotSource::Local { .. } | SnapshotSource::Remote(_) => snapshot.bytes > target,
            SnapshotSource::Member(_) | SnapshotSource::Lost(_) => false,
        };
        if !may_be_cut
            || Compression::of_name(&snapshot.name).0 != Compression::None
            || Compression::of_magic(&prefix(snapshot, self.store, MAGIC_BYTES).await?).is_some()
        {
            return Ok(vec![Split { file, start: 0, end: snapshot.bytes }]);
        }
        // A program that skips its first line would lose a row of each later part.
        if !self.repeats_header && has_header(snapshot, self.store).await? {
            if snapshot.bytes > STABLE_SPLIT_BYTES_MIN {
                self.report
                    .warn(&format!("'{}' has a header, so one process reads it; --header splits it", snapshot.name));
            }
            return Ok(vec![Split { file, start: 0, end: snapshot.bytes }]);
        }
        let ranges = match &snapshot.source {
            SnapshotSource::Object(manifest) => {
                manifest.offsets().map(|(at, chunk)| (at, at + u64::from(chunk.bytes))).collect()
            }
            SnapshotSource::Member(_) | SnapshotSource::Lost(_) => vec![(0, snapshot.bytes)],
            SnapshotSource::Remote(_) => {
                let mut delimiter = None;
                if self.repeats_header && is_csv(snapshot) {
                    delimiter =
                        Some(separator(&snapshot.name, &prefix(snapshot, self.store, HEAD_BYTES).await?, false));
                }
                align_remote_to_records(self.store, snapshot, target, delimiter).await?
            }
            SnapshotSource::Local { path, .. } => {
                let (path, bytes) = (path.clone(), snapshot.bytes);
                let csv = (self.repeats_header && is_csv(snapshot)).then(|| snapshot.name.clone());
                tokio::task::spawn_blocking(move || align_to_records(&path, bytes, target, csv.as_deref()))
                    .await
                    .map_err(|error| Error::bug(format!("cutting a file was interrupted: {error}")))?
                    .map_err(|error| Error::invalid(format!("cannot read '{}': {error}", snapshot.name), ""))?
            }
        };
        Ok(ranges.into_iter().map(|(start, end)| Split { file, start, end }).collect())
    }
}

/// Puts adjacent units into one task while they cost less than reading `target` bytes.
/// Parts of an object that touch become one.
pub fn group_by_cost(splits: &[Split], target: u64) -> Vec<Vec<Split>> {
    let mut tasks: Vec<Vec<Split>> = Vec::new();
    let mut filled = 0;
    for split in splits {
        let cost = split.bytes() + if split.start == 0 { START_BYTES } else { 0 };
        match tasks.last_mut() {
            Some(task) if filled + cost <= target => {
                filled += cost;
                match task.last_mut() {
                    Some(last) if last.file == split.file && last.end == split.start => last.end = split.end,
                    _ => task.push(*split),
                }
            }
            _ => {
                filled = cost;
                tasks.push(vec![*split]);
            }
        }
    }
    tasks
}

/// Makes one task per item, or groups items to stay within [`TASKS_MAX`]. No items are one empty task.
pub fn group_by_count<T>(items: Vec<T>) -> Vec<Vec<T>> {
    let each = items.len().div_ceil(TASKS_MAX).max(1);
    let mut tasks: Vec<Vec<T>> = vec![Vec::new()];
    for item in items {
        match tasks.last_mut() {
            Some(last) if last.len() < each => last.push(item),
            _ => tasks.push(vec![item]),
        }
    }
    tasks
}
