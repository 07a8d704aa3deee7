//! Divides files into splits, and groups those into tasks of about equal size.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_chunker::CutLimits;
use shoal_ports::{Planning, TableFile, TableSource};
use shoal_text::csv::delimiter::{HEAD_BYTES, separator};
use shoal_text::encoding::mark_bytes;
use shoal_types::{ChunkRef, Error, Format, RemoteFile, Result, wire};

use super::boundary::LOOKBACK_BYTES_MAX;
use super::csv::Layout;
use super::input_file::{FileChunks, ReadChunk};
use super::text::{Divert, RECORD_BYTES_MAX, choose_encoding};
use super::{InputFile, RowFormat, compression, json};
use crate::pipeline::source::{PlanContext, SourcePart};

/// Text makes this many tasks, as long as each gets between [`TASK_BYTES_MIN`] and one chunk.
const TEXT_TASKS_WANTED: u64 = 16;
const TASK_BYTES_MIN: u64 = 1 << 20;

/// Whole files make this many tasks however small they are, since their size says little about the work.
const FILE_TASKS_WANTED: u64 = 256;

/// Beyond this number, tasks get larger. A plan has room for several such sources.
const TASKS_MAX: u64 = 16_384;

/// The assumed ratio of compression.
const EXPANSION: u64 = 5;

/// The most chunks after a split in which its last record may end.
const FOLLOWING_CHUNKS_MAX: usize = 64;

/// Files whose first bytes the planner reads at the same time.
const HEADS_AT_ONCE: usize = 8;

/// The records of one file that begin in a range of its bytes.
#[derive(Serialize, Deserialize)]
pub(crate) struct Split {
    pub(super) file: FileChunks,
    pub(super) range: Range<u64>,
    /// `None` if the split is the whole file.
    pub(super) division: Option<Division>,
    /// Its task sets this if bad records do not fail the job.
    #[serde(skip)]
    pub(super) divert: Option<Divert>,
}

/// What the first bytes of a file say that the readers of all its splits need.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Division {
    pub(super) encoding: String,
    /// Whether each chunk begins with a record.
    pub(super) is_cut_at_records: bool,
    pub(super) has_quote_in_head: bool,
    /// The stored bytes up to the end of the first CSV record. They all belong to the first split.
    pub(super) preamble_bytes: u64,
    pub(super) csv: Option<Layout>,
}

/// A file with all its chunks.
pub(super) struct PlannedFile {
    pub(super) file: FileChunks,
    pub(super) format: Format,
    pub(super) division: Option<Division>,
}

/// Plans the tasks that read some files. It reads the first bytes of each file that is too large for one task.
pub(crate) async fn plan_files(
    files: Vec<TableFile>,
    format: &RowFormat,
    context: &PlanContext,
    partitions: Option<u32>,
) -> Result<Vec<SourcePart>> {
    let limits = context.peer.config.small_chunks.unwrap_or_default().clamped();
    let mut files: Vec<_> = files.into_iter().map(PlannedFile::new).collect::<Result<_>>()?;
    let total: u64 = files.iter().map(PlannedFile::weight).sum();
    let tasks = partitions.map_or_else(|| count_tasks(total, format, limits), u64::from).max(1);
    let mut inspections = Vec::new();
    for file in &mut files {
        let may_divide = !matches!(format, RowFormat::WholeFile) && !compression::is_compressed(file.format);
        if may_divide && file.file.bytes > total / tasks {
            inspections.push(async move {
                let head = read_head(&file.file, &*context.planning).await?;
                file.division = file.find_division(&head, format, limits)?;
                Ok::<_, Error>(())
            });
        }
    }
    stream::iter(inspections).buffered(HEADS_AT_ONCE).try_collect::<()>().await?;
    group_splits(&files, tasks)
}

pub(super) fn count_tasks(bytes: u64, format: &RowFormat, limits: CutLimits) -> u64 {
    let wanted = match format {
        RowFormat::WholeFile => FILE_TASKS_WANTED,
        RowFormat::Lines(_) | RowFormat::Json(_) | RowFormat::Csv(_) => (bytes / TASK_BYTES_MIN).min(TEXT_TASKS_WANTED),
    };
    bytes.div_ceil(limits.target_bytes as u64).clamp(wanted, TASKS_MAX)
}

async fn read_head(file: &FileChunks, planning: &dyn Planning) -> Result<Vec<u8>> {
    if let Some(remote) = &file.remote {
        return Ok(planning.read_remote(remote, 0..file.bytes.min(HEAD_BYTES as u64)).await?.into());
    }
    let mut head = file.inline.to_vec();
    for (_, chunk) in file.overlapping(0..HEAD_BYTES as u64) {
        let end = chunk.bytes.min(HEAD_BYTES.saturating_sub(head.len()) as u32);
        head.extend_from_slice(&planning.read_chunk(chunk.id, Some((0, end))).await?);
    }
    Ok(head)
}

/// Makes at least one task, and at most `tasks`. Each range goes to the task whose share holds its middle.
pub(super) fn group_splits(files: &[PlannedFile], tasks: u64) -> Result<Vec<SourcePart>> {
    let total: u64 = files.iter().map(PlannedFile::weight).sum();
    let task_bytes = total.div_ceil(tasks).max(1);
    let mut parts = Vec::new();
    let mut group: Vec<(&PlannedFile, Range<u64>)> = Vec::new();
    let mut group_task = 0;
    let mut passed = 0;
    for file in files {
        for range in file.divide(task_bytes) {
            let weight = file.weight_of(&range);
            let task = (passed + weight / 2) / task_bytes;
            passed += weight;
            if task != group_task && !group.is_empty() {
                parts.push(describe_task(&std::mem::take(&mut group))?);
            }
            group_task = task;
            match group.last_mut() {
                Some((_, last)) if range.start > 0 => last.end = range.end,
                _ => group.push((file, range)),
            }
        }
    }
    parts.push(describe_task(&group)?);
    Ok(parts)
}

fn describe_task(group: &[(&PlannedFile, Range<u64>)]) -> Result<SourcePart> {
    let splits: Vec<_> = group.iter().map(|(file, range)| file.split(range.clone())).collect();
    let chunks = group.iter().flat_map(|(file, range)| file.file.overlapping(range.clone()));
    let mut seen = BTreeSet::new();
    Ok(SourcePart {
        description: wire::encode(&splits)?,
        chunks: chunks.map(|(_, chunk)| chunk.id).filter(|id| seen.insert(*id)).collect(),
        bytes: group.iter().map(|(file, range)| file.weight_of(range)).sum(),
    })
}

impl PlannedFile {
    fn new(file: TableFile) -> Result<Self> {
        if let TableSource::Remote(remote) = file.source {
            let block = |range: Range<u64>| {
                (range.start, ChunkRef { id: remote.block_id(range.start), bytes: (range.end - range.start) as u32 })
            };
            let chunks = RemoteFile::cut_at_blocks(0..remote.bytes).map(block).collect();
            let format = Format::of_name(&file.name);
            let file =
                FileChunks { name: file.name, bytes: remote.bytes, inline: Bytes::new(), chunks, remote: Some(remote) };
            return Ok(Self { file, format, division: None });
        }
        let Some(manifest) = file.manifest() else {
            let hint = "put it there first, or read it with Sources::sql";
            return Err(Error::invalid(format!("'{}' is not in the mesh", file.name), hint));
        };
        let chunks = FileChunks {
            name: file.name.clone(),
            bytes: manifest.bytes,
            inline: manifest.inline.clone().unwrap_or_default(),
            chunks: manifest.offsets().map(|(offset, chunk)| (offset, chunk.clone())).collect(),
            remote: None,
        };
        Ok(Self { file: chunks, format: manifest.format, division: None })
    }

    /// Returns `None` if one task must read the whole file.
    pub(super) fn find_division(&self, head: &[u8], format: &RowFormat, limits: CutLimits) -> Result<Option<Division>> {
        let encoding = match format {
            RowFormat::Lines(options) | RowFormat::Json(options) => choose_encoding(options, head)?,
            RowFormat::Csv(options) => choose_encoding(&options.text, head)?,
            RowFormat::WholeFile => return Ok(None),
        };
        let has_plain_newlines = encoding == encoding_rs::UTF_8 || encoding.is_single_byte();
        if !compression::is_plain(head) || !has_plain_newlines || !head.contains(&b'\n') {
            return Ok(None);
        }
        let (text, _) = encoding.decode_with_bom_removal(head);
        let has_forced_cut = self.file.chunks.iter().any(|(_, chunk)| chunk.bytes as usize == limits.max_bytes);
        let mut division = Division {
            encoding: encoding.name().to_owned(),
            is_cut_at_records: self.format.is_text() && !has_forced_cut && self.file.remote.is_none(),
            has_quote_in_head: head.contains(&b'"'),
            preamble_bytes: 0,
            csv: None,
        };
        if let RowFormat::Csv(options) = format {
            let name = &self.file.name;
            let is_whole = head.len() < HEAD_BYTES;
            let Some(layout) = Layout::sniff(name, &text, is_whole, options)? else { return Ok(None) };
            let (preamble, ..) = encoding.encode(&text[..layout.first.end]);
            division.preamble_bytes = (mark_bytes(head) + preamble.len()) as u64;
            // The chunker has tracked quotes with the delimiter that it sniffed, also in skipped lines.
            division.is_cut_at_records &= self.format == Format::Csv
                && layout.syntax.delimiter == separator(name, head, is_whole)
                && !text[..layout.first.start].contains('"');
            division.csv = Some(layout);
        }
        Ok((!matches!(format, RowFormat::Json(_)) || json::has_json_lines(&text)).then_some(division))
    }

    fn weight(&self) -> u64 {
        self.weight_of(&(0..self.file.bytes))
    }

    /// Estimates the uncompressed size of a range.
    fn weight_of(&self, range: &Range<u64>) -> u64 {
        (range.end - range.start).max(1) * if compression::is_compressed(self.format) { EXPANSION } else { 1 }
    }

    /// Divides each chunk into equal ranges, so that most tasks read only one chunk.
    fn divide(&self, task_bytes: u64) -> Vec<Range<u64>> {
        let mut cuts = vec![0];
        if let Some(division) = &self.division {
            let chunks = self.file.chunks.iter().map(|(offset, chunk)| (*offset, u64::from(chunk.bytes)));
            for (offset, bytes) in chunks.chain([(0, self.file.inline.len() as u64)]) {
                let count = ((bytes + task_bytes / 2) / task_bytes).max(1);
                let starts = (0..count).map(|at| offset + bytes * at / count);
                cuts.extend(starts.filter(|start| *start > division.preamble_bytes));
            }
        }
        cuts.push(self.file.bytes);
        cuts.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }

    fn split(&self, range: Range<u64>) -> Split {
        let Some(division) = self.division.clone().filter(|_| range != (0..self.file.bytes)) else {
            return Split { file: self.file.clone(), range, division: None, divert: None };
        };
        let (lookback, following) = match division.is_cut_at_records {
            true => (0, 1),
            false => (if division.csv.is_some() { LOOKBACK_BYTES_MAX + 1 } else { 1 }, FOLLOWING_CHUNKS_MAX),
        };
        let start = range.start.saturating_sub(lookback);
        let count = self.file.overlapping(start..range.end).len() + following;
        let chunks = self.file.overlapping(start..range.end + RECORD_BYTES_MAX as u64);
        let file = FileChunks {
            name: self.file.name.clone(),
            bytes: self.file.bytes,
            inline: self.file.inline.clone(),
            chunks: chunks.iter().take(count).cloned().collect(),
            remote: self.file.remote.clone(),
        };
        Split { file, range, division: Some(division), divert: None }
    }
}

impl FileChunks {
    fn overlapping(&self, range: Range<u64>) -> &[(u64, ChunkRef)] {
        let before_end = &self.chunks[..self.chunks.partition_point(|(offset, _)| *offset < range.end)];
        &before_end[before_end.partition_point(|(offset, chunk)| offset + u64::from(chunk.bytes) <= range.start)..]
    }
}

impl Split {
    pub(super) fn open(&self, read: &ReadChunk) -> InputFile {
        InputFile::new(self.file.clone(), read.clone())
    }
}
