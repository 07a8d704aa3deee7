//! Opens CSV, JSON and text tables: infers the schema from samples, and finds the splits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::RECORD_BYTES_MAX;
use shoal_types::{Error, Format, Result};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::align::align_to_records;
use super::align_remote::align_remote_to_records;
use super::csv_parts::{FileHeader, headerless_parts};
use super::group::Split;
use super::types::{merge, table_schema};
use super::{
    ComputedColumns, OpenTable, PathColumns, ReadOptions, ScanFormat, SchemaCorrection, TableSnapshot, TextFallback,
    TypeGuesses, csv, format_of, json,
};
use crate::csv::Quotes;
use crate::csv::{CsvDialect, separator};
use crate::json::complete;
use crate::scan::{Compression, Encoding, RecordEnd, RecordFormat, RecordSyntax, ScanFile, read_prefix};
use crate::snapshot::{FileSnapshot, SnapshotSource, SnapshotStore};
use crate::spelling::{LeafPath, TableEvidence, TextEvidence, leaves};

/// Types are inferred from this many bytes at the start of a split.
const SAMPLE_BYTES: usize = 512 << 10;

/// A sample without a complete record grows fourfold, up to this size: the longest allowed record.
const SAMPLE_BYTES_MAX: usize = RECORD_BYTES_MAX;

/// At most this many files of a table hold a sample larger than [`SAMPLE_BYTES`] in memory at once.
const LONG_SAMPLES_AT_ONCE: usize = 1;

/// At most this many splits of a file are sampled: the first, the middle and the last.
const SAMPLED_PARTS_MAX: usize = 3;

/// This many files of a table are sampled in several splits. The others are sampled only at their start.
const SAMPLED_FILES_MAX: usize = 16;

/// Files opened at the same time.
const FILES_AT_ONCE: usize = 16;

/// The results of sniffing and sampling one file.
pub(super) struct SampledFile {
    splits: Vec<Split>,
    pub(super) columns: Vec<String>,
    pub(super) has_header: bool,
    pub(super) header: Option<FileHeader>,
    /// The refusal of a file that can be read in several ways.
    pub(super) doubt: Option<Error>,
    pub(super) dialect: CsvDialect,
    pub(super) schema: Schema,
    /// The file cannot be split.
    pub(super) is_one: bool,
    pub(super) text_fallbacks: Vec<TextFallback>,
    /// What the samples show about the values that are text.
    pub(super) texts: BTreeMap<LeafPath, TextEvidence>,
    compression: Compression,
    encoding: Encoding,
    /// The first sample covered the whole file.
    is_known: bool,
    /// The samples were all ASCII, so the encoding is still unknown.
    is_ascii: bool,
    pub(super) sampled_rows: usize,
    sampled_bytes: usize,
}

/// Opens the files of one table.
struct TableOpener<'a> {
    reader: RecordFormat,
    told: &'a ReadOptions,
    store: &'a Arc<SnapshotStore>,
    split_bytes: u64,
    growing: Semaphore,
}

/// The start of a split, as UTF-8.
struct Sample {
    text: Vec<u8>,
    /// The sample is the whole file.
    is_whole: bool,
    compression: Compression,
    encoding: Encoding,
    /// The delimiter, if the file is CSV.
    separator: u8,
}

pub(super) async fn open(
    table: &TableSnapshot,
    reader: RecordFormat,
    store: &Arc<SnapshotStore>,
    split_bytes: u64,
) -> Result<OpenTable> {
    let told = &table.reference.options;
    let opening = &TableOpener { reader, told, store, split_bytes, growing: Semaphore::new(LONG_SAMPLES_AT_ONCE) };
    let csv = table.snapshots.iter().find(|snapshot| format_of(snapshot) == Format::Csv);
    // A file of unknown format is sniffed under the name of the table's first CSV file.
    let like = move |file: &FileSnapshot| csv.filter(|_| format_of(file) == Format::Bytes).unwrap_or(file).name.clone();
    let open = |(file, snapshot): (usize, FileSnapshot)| async move {
        let like = like(&snapshot);
        opening.file(file, snapshot, &like).await
    };
    let mut opened: Vec<SampledFile> = stream::iter(table.snapshots.clone().into_iter().enumerate())
        .map(open)
        .buffered(table.files_at_once(FILES_AT_ONCE))
        .try_collect()
        .await?;
    if reader == RecordFormat::Csv {
        let mut bare = told.clone();
        bare.csv.header = Some(false);
        let opening = TableOpener { told: &bare, growing: Semaphore::new(LONG_SAMPLES_AT_ONCE), ..*opening };
        for file in headerless_parts(&opened) {
            let snapshot = &table.snapshots[file];
            opened[file] = Box::pin(opening.file(file, snapshot.clone(), &like(snapshot))).await?;
        }
        if let Some(doubt) = opened.iter_mut().find_map(|file| file.doubt.take()) {
            return Err(doubt);
        }
        csv::share_header(&mut opened);
    }
    let mut guesses = TypeGuesses::default();
    let schema = match reader {
        RecordFormat::Csv | RecordFormat::Json => {
            let names = table.snapshots.iter().map(|snapshot| snapshot.name.as_str());
            let guessed = merge(names.zip(opened.iter().map(|file| &file.schema)), true)?;
            let corrections = table.corrections.iter().map(SchemaCorrection::columns).collect::<Result<Vec<_>>>()?;
            let mut learned = merge([&guessed].into_iter().chain(&corrections).map(|schema| ("", schema)), true)?;
            if reader == RecordFormat::Json {
                guesses.may_have_more = told.csv.names.is_empty() && !opened.iter().all(|file| file.is_known);
                learned = json::apply_given_columns(learned, &told.csv, guesses.may_have_more);
            }
            let unseen = learned.fields().iter().filter(|field| *field.data_type() == DataType::Null);
            guesses.unseen = unseen.map(|field| field.name().clone()).collect();
            let (schema, told) = csv::apply_given_types(unknown_as_text(&learned), &told.csv)?;
            guesses.unseen.retain(|name| !told.contains(name));
            guesses.told = told;
            schema
        }
        RecordFormat::Lines { with_file: true } => text_columns(&["file", "line"]),
        RecordFormat::Lines { with_file: false } => text_columns(&["line"]),
        RecordFormat::Records(_) => RecordSyntax::schema(),
        // Avro and Arrow files carry their own schemas.
        RecordFormat::Words
        | RecordFormat::Avro
        | RecordFormat::Arrow
        | RecordFormat::Columns
        | RecordFormat::Workbook
        | RecordFormat::Orc { .. }
        | RecordFormat::Pieces { .. } => text_columns(&["word"]),
    };
    if schema.fields().is_empty() {
        let is_empty = table.snapshots.iter().all(|snapshot| snapshot.bytes == 0);
        return Err(Error::BadData {
            object: table.reference.patterns.join(", "),
            what: if is_empty { "it is empty, and so has no columns" } else { "it has no columns" }.into(),
            hint: "a CSV file begins with a line that names its columns; JSON has an object per line".into(),
        });
    }
    let statistics = estimate(&schema, &opened);
    let file = |(snapshot, file): (&FileSnapshot, &SampledFile)| ScanFile {
        key: snapshot.key.clone(),
        columns: file.columns.clone(),
        dialect: file.dialect.clone(),
        compression: file.compression,
        encoding: file.encoding.clone(),
        path_values: Vec::new(),
        region: None,
    };
    let files = table.snapshots.iter().zip(&opened).map(file).collect();
    let splits = opened.iter().flat_map(|file| file.splits.iter().copied()).collect();
    let scan_format = ScanFormat::Records { reader, files };
    guesses.computed = ComputedColumns::of_files(&schema, opened.iter().map(|file| &file.schema));
    let evidence = collect_evidence(table, (&schema, &guesses.told), &mut opened, reader == RecordFormat::Json);
    guesses.text_fallbacks = opened.into_iter().flat_map(|file| file.text_fallbacks).collect();
    guesses.text_fallbacks.extend(table.corrections.iter().flat_map(|correction| correction.text_fallbacks.clone()));
    let (snapshots, paths) = (table.snapshots.clone(), PathColumns::default());
    let mut open = OpenTable { schema: Arc::new(schema), statistics, scan_format, snapshots, splits, guesses, paths };
    if matches!(reader, RecordFormat::Csv | RecordFormat::Json) {
        open.infer_text_types(table, evidence);
    }
    Ok(open)
}

/// Merges what the files show about each text of the table, also those files in which it has another type.
fn collect_evidence(
    table: &TableSnapshot,
    (schema, told): (&Schema, &[String]),
    opened: &mut [SampledFile],
    is_json: bool,
) -> TableEvidence {
    let (options, mut evidence) = (&table.reference.options.csv, TableEvidence::default());
    let texts = leaves(schema).into_iter().filter(|(_, path, of)| of.is_string() || told.contains(&path[0]));
    let texts: BTreeSet<LeafPath> = texts.map(|(_, path, _)| path).collect();
    for (at, (snapshot, file)) in table.snapshots.iter().zip(opened).enumerate() {
        let mut types: BTreeMap<_, _> = leaves(&file.schema).into_iter().map(|(_, path, of)| (path, of)).collect();
        types.retain(|path, _| texts.contains(path));
        // A scan may have found members that no sample had.
        texts.iter().filter(|_| at == 0).for_each(|path| _ = types.entry(path.clone()).or_insert(DataType::Null));
        for (path, data_type) in types {
            let mut found = file.texts.remove(&path).unwrap_or_else(|| {
                let mut empty = csv::new_evidence(&file.dialect, options);
                empty.is_quoted = is_json;
                empty
            });
            if !data_type.is_string() {
                found.see_type(&data_type, file.sampled_rows, Some(file.dialect.spelling.decimal));
            }
            evidence.add(path, &snapshot.name, found);
        }
    }
    evidence
}

impl TableOpener<'_> {
    async fn file(&self, file: usize, snapshot: FileSnapshot, like: &str) -> Result<SampledFile> {
        let (_, like) = Compression::of_name(like);
        let snapshot = Arc::new(snapshot);
        let first = self.first_sample(&snapshot, like).await?;
        let mut opened = SampledFile {
            splits: Vec::new(),
            columns: Vec::new(),
            has_header: false,
            header: None,
            doubt: None,
            dialect: CsvDialect { drops: self.told.ignores_errors(), ..CsvDialect::new(first.separator) },
            schema: Schema::empty(),
            is_one: false,
            text_fallbacks: Vec::new(),
            texts: BTreeMap::new(),
            compression: first.compression,
            encoding: first.encoding,
            is_known: first.is_whole,
            is_ascii: first.text.is_ascii(),
            sampled_rows: 0,
            sampled_bytes: first.text.len(),
        };
        let mut rows = &first.text[..];
        if self.reader == RecordFormat::Csv {
            csv::begin(&mut opened, &snapshot, rows, first.separator, &self.told.csv)?;
            rows = rows.get(usize::try_from(opened.dialect.skipped_bytes).unwrap_or(usize::MAX)..).unwrap_or_default();
        }
        let lines = memchr::memchr_iter(b'\n', &first.text[..first.text.len() - rows.len()]).count();
        self.add_sample(&mut opened, &snapshot, rows, 0, lines)?;
        drop(first.text);

        opened.splits = self.splits(file, &snapshot, like, first.separator, &opened).await?;
        let parts = if file < SAMPLED_FILES_MAX { SAMPLED_PARTS_MAX } else { 1 };
        for part in pick_sample_ranges(&opened.splits, parts) {
            let from = part.start;
            let sample = self.later_sample(&snapshot, part, &mut opened).await?;
            opened.sampled_bytes += sample.len();
            self.add_sample(&mut opened, &snapshot, &sample, from, 0)?;
        }
        if file >= SAMPLED_FILES_MAX {
            // With a hundred thousand files, these would be numerous and repetitive.
            opened.text_fallbacks = Vec::new();
        }
        Ok(opened)
    }

    /// Updates a file's schema and row count from a sample, which starts `lines` lines after byte `from`.
    fn add_sample(
        &self,
        opened: &mut SampledFile,
        snapshot: &FileSnapshot,
        rows: &[u8],
        from: u64,
        lines: usize,
    ) -> Result<()> {
        match self.reader {
            RecordFormat::Csv => csv::sample(opened, snapshot, rows, (from, lines), &self.told.csv)?,
            RecordFormat::Json => json::sample(opened, snapshot, rows, from == 0, &self.told.csv)?,
            RecordFormat::Lines { .. } | RecordFormat::Records(_) => {
                opened.sampled_rows += memchr::memchr_iter(b'\n', rows).count()
            }
            // About six bytes to a word and its blank.
            RecordFormat::Words
            | RecordFormat::Avro
            | RecordFormat::Arrow
            | RecordFormat::Columns
            | RecordFormat::Workbook
            | RecordFormat::Orc { .. }
            | RecordFormat::Pieces { .. } => opened.sampled_rows += rows.len() / 6,
        }
        Ok(())
    }

    /// Reads a file's first records: at least one, and possibly all. Fails if the first is longer than the largest
    /// sample.
    async fn first_sample(&self, snapshot: &Arc<FileSnapshot>, like: &str) -> Result<Sample> {
        let mut compression = self.told.compression.unwrap_or_else(|| Compression::of_name(&snapshot.name).0);
        let (mut wanted, mut permit) = (SAMPLE_BYTES, None);
        loop {
            let bytes = read_prefix(self.store, snapshot, 0..snapshot.bytes, compression, wanted).await?;
            // A file that was uploaded with a `Content-Encoding` keeps its plain name.
            if let (None, Compression::None, Some(found)) =
                (self.told.compression, compression, Compression::of_magic(&bytes))
            {
                compression = found;
                continue;
            }
            let is_whole = bytes.len() < wanted;
            let encoding = match (&self.told.encoding, Encoding::of_bytes(&bytes)) {
                // The byte order mark decides the byte order of UTF-16.
                (Some(told), found) if told.is_utf_16() && found.is_utf_16() => found,
                (Some(told), _) => told.clone(),
                (None, found) => found,
            };
            let mut text = encoding.decoded_head(bytes);
            let separator = match self.reader {
                RecordFormat::Csv => self.told.csv.delimiter.unwrap_or_else(|| separator(like, &text, is_whole)),
                _ => 0,
            };
            if !is_whole {
                text.truncate(self.complete(&text, separator));
            }
            // For lines and words, the sample affects only the row estimate.
            if is_whole || !text.is_empty() || self.parses_nothing() {
                return Ok(Sample { text, is_whole, compression, encoding, separator });
            }
            if wanted >= SAMPLE_BYTES_MAX {
                return Err(long_first_record(snapshot));
            }
            if permit.is_none() {
                permit = Some(self.grow().await?);
            }
            wanted = (wanted * 4).min(SAMPLE_BYTES_MAX);
        }
    }

    /// Reads the first records of a later split. Returns none if the first is longer than the largest sample; the scan
    /// reports that if it gets there.
    async fn later_sample(
        &self,
        snapshot: &Arc<FileSnapshot>,
        part: Range<u64>,
        opened: &mut SampledFile,
    ) -> Result<Vec<u8>> {
        let (mut wanted, mut permit) = (SAMPLE_BYTES, None);
        loop {
            let bytes = read_prefix(self.store, snapshot, part.clone(), opened.compression, wanted).await?;
            let is_whole = bytes.len() < wanted;
            if opened.is_ascii && opened.encoding == Encoding::Utf8 && self.told.encoding.is_none() {
                (opened.encoding, opened.is_ascii) = (Encoding::of_bytes(&bytes), bytes.is_ascii());
            }
            let mut text = opened.encoding.decoded_head(bytes);
            if !is_whole {
                text.truncate(self.complete(&text, opened.dialect.delimiter));
            }
            let is_enough = !text.is_empty() || self.parses_nothing();
            if is_whole || is_enough || wanted >= SAMPLE_BYTES_MAX {
                return Ok(text);
            }
            if permit.is_none() {
                permit = Some(self.grow().await?);
            }
            wanted = (wanted * 4).min(SAMPLE_BYTES_MAX);
        }
    }

    fn parses_nothing(&self) -> bool {
        matches!(self.reader, RecordFormat::Lines { .. } | RecordFormat::Words | RecordFormat::Records(_))
    }

    /// Returns the end of the last complete record in a sample.
    fn complete(&self, text: &[u8], separator: u8) -> usize {
        match self.reader {
            RecordFormat::Json => complete(text),
            reader => complete_records(text, (reader == RecordFormat::Csv).then_some(separator)),
        }
    }

    async fn grow(&self) -> Result<SemaphorePermit<'_>> {
        self.growing.acquire().await.map_err(|_| Error::bug("a semaphore was closed"))
    }

    /// Divides a file into splits. `separator` is the delimiter that the cutter assumes.
    async fn splits(
        &self,
        file: usize,
        snapshot: &FileSnapshot,
        like: &str,
        separator: u8,
        opened: &SampledFile,
    ) -> Result<Vec<Split>> {
        let whole = || vec![Split { file, start: 0, end: snapshot.bytes }];
        let is_cut_right = match self.reader {
            RecordFormat::Csv => opened.dialect.ends_as_cut(separator),
            RecordFormat::Records(syntax) => matches!(syntax.end, RecordEnd::Line | RecordEnd::Byte(b'\n')),
            _ => true,
        };
        let can_be_split = opened.compression == Compression::None && opened.encoding.can_be_split() && is_cut_right;
        if snapshot.bytes == 0 || opened.is_one || !can_be_split {
            return Ok(whole());
        }
        let ranges = match &snapshot.source {
            SnapshotSource::Object(manifest) => {
                // Chunks end at record boundaries only if the object was cut for the format that it is read as.
                let cut_for = match self.reader {
                    RecordFormat::Csv => manifest.format == Format::Csv,
                    _ => matches!(manifest.format, Format::Csv | Format::Json | Format::Text),
                };
                if !cut_for || manifest.inline.is_some() {
                    return Ok(whole());
                }
                manifest.offsets().map(|(at, chunk)| (at, at + u64::from(chunk.bytes))).collect()
            }
            SnapshotSource::Member(_) | SnapshotSource::Lost(_) => return Ok(whole()),
            SnapshotSource::Remote(_) => {
                let delimiter = (self.reader == RecordFormat::Csv).then_some(separator);
                align_remote_to_records(self.store, snapshot, self.split_bytes, delimiter).await?
            }
            SnapshotSource::Local { path, .. } => {
                let csv = (self.reader == RecordFormat::Csv).then(|| like.to_owned());
                let (path, bytes, split_bytes) = (path.clone(), snapshot.bytes, self.split_bytes);
                tokio::task::spawn_blocking(move || align_to_records(&path, bytes, split_bytes, csv.as_deref()))
                    .await
                    .map_err(|error| Error::bug(format!("cutting a file was interrupted: {error}")))?
                    .map_err(|error| bad(snapshot, format!("cannot be read: {error}"), ""))?
            }
        };
        Ok(ranges.into_iter().map(|(start, end)| Split { file, start, end }).collect())
    }
}

/// Picks the splits to sample besides the first.
fn pick_sample_ranges(splits: &[Split], parts: usize) -> Vec<Range<u64>> {
    let picks: &[usize] = match splits.len() {
        0 | 1 => &[],
        _ if parts == 1 => &[],
        2 => &[1],
        count => &[count / 2, count - 1],
    };
    picks.iter().filter_map(|at| splits.get(*at)).map(|split| split.start..split.end).collect()
}

/// Returns the length of the complete records in a sample. CSV records end where the cutter and the reader end them.
fn complete_records(sample: &[u8], delimiter: Option<u8>) -> usize {
    let end = match delimiter {
        Some(delimiter) => Quotes::new(delimiter).advance(sample).or_else(|| last_return(sample, delimiter)),
        None => memchr::memrchr(b'\n', sample).map(|newline| newline + 1),
    };
    end.unwrap_or(0)
}

/// Returns the offset after the last carriage return outside quotes, which ends a record in a CSV without newlines.
fn last_return(sample: &[u8], delimiter: u8) -> Option<usize> {
    let (mut quotes, mut from, mut end) = (Quotes::new(delimiter), 0, None);
    for at in memchr::memchr_iter(b'\r', sample) {
        quotes.advance(&sample[from..=at]);
        from = at + 1;
        end = if quotes.is_open() { end } else { Some(from) };
    }
    end
}

/// Gives the text type to columns in which no value was seen.
pub(super) fn unknown_as_text(schema: &Schema) -> Schema {
    let fields: Vec<_> = schema
        .fields()
        .iter()
        .map(|field| match field.data_type() {
            DataType::Null => Field::new(field.name(), DataType::Utf8, true),
            known => Field::new(field.name(), known.clone(), true),
        })
        .collect();
    table_schema(&Schema::new(fields))
}

fn text_columns(names: &[&str]) -> Schema {
    Schema::new(names.iter().map(|name| Field::new(*name, DataType::Utf8View, false)).collect::<Vec<_>>())
}

/// Estimates the number of rows from the samples.
fn estimate(schema: &Schema, opened: &[SampledFile]) -> Statistics {
    let rows: usize = opened.iter().map(|file| file.sampled_rows).sum();
    let sampled: usize = opened.iter().map(|file| file.sampled_bytes).sum();
    let total: u64 = opened.iter().flat_map(|file| &file.splits).map(Split::bytes).sum();
    let mut statistics = Statistics::new_unknown(schema);
    if sampled > 0 {
        let rows = rows as u128 * u128::from(total) / sampled as u128;
        statistics.num_rows = Precision::Inexact(usize::try_from(rows).unwrap_or(usize::MAX));
    }
    statistics.total_byte_size = Precision::Inexact(usize::try_from(total).unwrap_or(usize::MAX));
    statistics
}

fn long_first_record(snapshot: &FileSnapshot) -> Error {
    let what = format!("its first record is longer than {} MiB", SAMPLE_BYTES_MAX >> 20);
    bad(snapshot, what, "records end at newlines; a quote may never close, or it is of another format")
}

pub(super) fn bad(snapshot: &FileSnapshot, what: String, hint: &str) -> Error {
    Error::BadData { object: snapshot.name.clone(), what, hint: hint.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_ends_with_a_whole_record() {
        assert_eq!(complete_records(b"a,b\n1,\"x\ny", Some(b',')), 4);
        assert_eq!(complete_records(b"a\"\nb\tc", Some(b'\t')), 3);
        assert_eq!(complete_records(b"\"a\nb", None), 3);
        assert_eq!(complete_records(b"a", None), 0);
        assert_eq!(complete_records(b"a\r1\r2", Some(b',')), 4);
        assert_eq!(complete_records(b"a\r\"1\r\n2", Some(b',')), 2);
        assert_eq!(complete_records(b"\"a\r\nb\"\r\"1\"\r2", Some(b',')), 11);
        assert_eq!(complete_records(b"a\n1\r2", Some(b',')), 2);
    }
}
