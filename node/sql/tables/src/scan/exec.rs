use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{Result as DfResult, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::{BatchStream, RECORD_BYTES_MAX};
use shoal_arrow::error::external;
use shoal_arrow::leaf_plan_methods;
use shoal_arrow::schema_codec::decode_schema;
use shoal_types::shown_url;

use super::avro::avro_decoder;
use super::bytes::{stream_bytes, stream_sniffed, stream_text};
use super::columns::ColumnsDecode;
use super::csv::CsvDecode;
use super::ipc::ArrowDecode;
use super::json::JsonDecode;
use super::locate::located;
use super::orc::read_stripes;
use super::paths::PathValues;
use super::pieces::PiecesDecode;
use super::records::RecordsDecode;
use super::rejects::RejectWriter;
use super::text::TextDecode;
use super::{BatchDecoder, RecordFormat, RecordScan, ScanFile, ScanSlice};
use crate::json::NewMembers;
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::spelling::TextConverter;
use crate::workbook::read_region;

/// The bytes after a slice are inspected in pieces of this size.
const LOOKAHEAD_BYTES: u64 = 64 << 10;

/// A leaf that reads CSV, JSON lines, lines or words.
#[derive(Debug, Clone)]
pub struct RecordScanExec {
    pub scan: Arc<RecordScan>,
    pub table: SchemaRef,
    pub statistics: Arc<Statistics>,
    store: Arc<SnapshotStore>,
    properties: Arc<PlanProperties>,
}

impl RecordScanExec {
    /// `statistics` are of the columns that the scan gives.
    pub fn new(
        scan: RecordScan,
        table: SchemaRef,
        statistics: Statistics,
        store: Arc<SnapshotStore>,
    ) -> DfResult<Self> {
        let schema = Arc::new(table.project(&scan.projection)?);
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(scan.partitions.len()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Ok(Self { scan: Arc::new(scan), table, statistics: Arc::new(statistics), store, properties })
    }

    /// Returns the same scan for another task.
    #[must_use]
    pub fn with_store(&self, store: Arc<SnapshotStore>) -> Self {
        Self { store, ..self.clone() }
    }
}

impl DisplayAs for RecordScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.scan.reader {
            RecordFormat::Csv => "csv",
            RecordFormat::Json => "json",
            RecordFormat::Lines { .. } => "lines",
            RecordFormat::Words => "words",
            RecordFormat::Avro => "avro",
            RecordFormat::Arrow => "arrow",
            RecordFormat::Columns => "columns",
            RecordFormat::Orc { .. } => "orc",
            RecordFormat::Workbook => "workbook",
            RecordFormat::Pieces { .. } => "bytes",
            RecordFormat::Records(_) => "records",
        };
        let columns: Vec<_> = self.scan.projection.iter().map(|at| self.table.field(*at).name().as_str()).collect();
        let (files, partitions) = (self.scan.files.len(), self.scan.partitions.len());
        write!(f, "RecordScanExec: {what}, files={files}, partitions={partitions}, columns=[{}]", columns.join(", "))?;
        match self.scan.limit {
            Some(limit) => write!(f, ", limit={limit}"),
            None => Ok(()),
        }
    }
}

impl ExecutionPlan for RecordScanExec {
    fn name(&self) -> &'static str {
        "RecordScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    leaf_plan_methods!();

    fn statistics_from_inputs(&self, _: &[Arc<Statistics>], args: &StatisticsArgs) -> DfResult<Arc<Statistics>> {
        Ok(match args.partition() {
            None => Arc::clone(&self.statistics),
            Some(_) => Arc::new(Statistics::new_unknown(&self.schema())),
        })
    }

    fn execute(&self, partition: usize, _: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let Some(slices) = self.scan.partitions.get(partition) else {
            return internal_err!("a scan has no partition {partition}");
        };
        let (scan, store, table) = (Arc::clone(&self.scan), Arc::clone(&self.store), Arc::clone(&self.table));
        let batches = stream::iter(slices.clone())
            .map(move |slice| Ok((slice, Arc::clone(&scan), Arc::clone(&store), Arc::clone(&table))))
            .and_then(|(slice, scan, store, table)| async move { read_slice(slice, scan, store, table) })
            .try_flatten();
        let batches = first_rows(batches.boxed(), self.scan.limit);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

/// No more than `limit` rows, give or take a batch: whoever set it counts again.
fn first_rows(batches: BatchStream, limit: Option<usize>) -> BatchStream {
    let Some(limit) = limit else { return batches };
    let mut left = limit;
    batches
        .try_take_while(move |batch| {
            let more = left > 0;
            left = left.saturating_sub(batch.num_rows());
            async move { Ok(more) }
        })
        .boxed()
}

/// The bytes of a slice being decoded.
struct SliceReader<S> {
    bytes: S,
    decoder: Box<dyn BatchDecoder>,
    ready: VecDeque<RecordBatch>,
    /// The last byte that came, and whether all have come.
    last: Option<u8>,
    ended: bool,
}

fn read_slice(
    slice: ScanSlice,
    scan: Arc<RecordScan>,
    store: Arc<SnapshotStore>,
    table: SchemaRef,
) -> DfResult<BatchStream> {
    let Some(file) = scan.files.get(slice.file as usize) else {
        return internal_err!("a scan has no file {}", slice.file);
    };
    let snapshot = Arc::clone(store.snapshot(&file.key).map_err(external)?);
    let paths = PathValues::new(&scan, &table, file)?;
    let in_files = paths.as_ref().map_or(scan.as_ref(), |paths| &paths.in_files);
    let converter = TextConverter::new(&table, in_files)?.map(|converter| (converter, Arc::clone(&snapshot)));
    let table = converter.as_ref().map_or(table, |(converter, _)| Arc::clone(&converter.decoded));
    if let Some(region) = &file.region {
        let schema = Arc::new(table.project(&in_files.projection)?);
        return Ok(with_paths(with_types(read_region(store, snapshot, region.clone(), schema), converter), paths));
    }
    if let RecordFormat::Orc { has_instants } = scan.reader {
        let schema = Arc::new(table.project(&in_files.projection)?);
        return Ok(with_paths(read_stripes(store, snapshot, slice, schema, has_instants), paths));
    }
    let decoder = decoder(in_files, &table, slice, file, &snapshot)?;
    let range = slice.start..slice.end;
    let bytes = match scan.reader {
        RecordFormat::Pieces { is_lines: true } if range == (0..snapshot.bytes) => {
            stream_sniffed(Arc::clone(&store), Arc::clone(&snapshot), file.compression)
        }
        RecordFormat::Pieces { .. } => stream_bytes(Arc::clone(&store), Arc::clone(&snapshot), range, file.compression),
        _ => stream_text(Arc::clone(&store), Arc::clone(&snapshot), range, file.compression, &file.encoding),
    };
    let reading = SliceReader { bytes, decoder, ready: VecDeque::new(), last: None, ended: false };
    let batches = stream::try_unfold((reading, scan, store, snapshot), move |mut state| async move {
        let (reading, scan, store, snapshot) = &mut state;
        while reading.ready.is_empty() && !reading.ended {
            let mut out = Vec::new();
            if let Err(error) = reading.decoder.resume(&mut out) {
                return Err(external(located(store, snapshot, scan, slice, error).await));
            }
            if !out.is_empty() {
                reading.ready.extend(out);
                break;
            }
            let decoded = match reading.bytes.try_next().await? {
                Some(bytes) => {
                    reading.last = bytes.last().copied().or(reading.last);
                    reading.decoder.push(&bytes, &mut out)
                }
                None => {
                    reading.ended = true;
                    let is_cut = reading.last.is_some_and(|last| last != b'\n') || reading.decoder.is_open();
                    let is_text = !matches!(
                        scan.reader,
                        RecordFormat::Avro
                            | RecordFormat::Arrow
                            | RecordFormat::Columns
                            | RecordFormat::Pieces { is_lines: false }
                    );
                    if is_text && slice.end < snapshot.bytes && is_cut {
                        return Err(external(unaligned(snapshot, slice)));
                    }
                    let has_rows = reading.decoder.has_blank_lines() && has_text_after(store, snapshot, slice).await?;
                    let pushed = if has_rows { reading.decoder.push_blank_lines(&mut out) } else { Ok(()) };
                    pushed.and_then(|()| reading.decoder.finish(&mut out))
                }
            };
            if let Err(error) = decoded {
                return Err(external(located(store, snapshot, scan, slice, error).await));
            }
            if reading.decoder.unfinished_bytes() > RECORD_BYTES_MAX {
                return Err(external(endless(snapshot)));
            }
            reading.ready.extend(out);
        }
        Ok(reading.ready.pop_front().map(|batch| (batch, state)))
    });
    Ok(with_paths(with_types(batches.boxed(), converter), paths))
}

fn with_types(batches: BatchStream, converter: Option<(TextConverter, Arc<FileSnapshot>)>) -> BatchStream {
    match converter {
        Some((converter, file)) => batches.map(move |batch| converter.convert(&batch?, &file)).boxed(),
        None => batches,
    }
}

/// Whether anything but line ends follows a slice. Only a plain file has several slices.
async fn has_text_after(store: &Arc<SnapshotStore>, snapshot: &Arc<FileSnapshot>, slice: ScanSlice) -> DfResult<bool> {
    let mut start = slice.end;
    while start < snapshot.bytes {
        let end = snapshot.bytes.min(start + LOOKAHEAD_BYTES);
        let bytes = store.read(snapshot, start..end).await.map_err(external)?;
        if bytes.iter().any(|byte| !matches!(byte, b'\n' | b'\r')) {
            return Ok(true);
        }
        start = end;
    }
    Ok(false)
}

fn with_paths(batches: BatchStream, paths: Option<PathValues>) -> BatchStream {
    match paths {
        Some(paths) => batches.map(move |batch| paths.added_to(&batch?)).boxed(),
        None => batches,
    }
}

fn decoder(
    scan: &RecordScan,
    table: &Schema,
    slice: ScanSlice,
    file: &ScanFile,
    snapshot: &FileSnapshot,
) -> DfResult<Box<dyn BatchDecoder>> {
    if let Some(rejects) = &scan.rejects {
        let writer = Some(RejectWriter::new(rejects.output, &scan.projection, shown_url(&snapshot.name)));
        let table = decode_schema(&rejects.columns)?;
        let rows = RecordScan {
            reader: scan.reader,
            files: Vec::new(),
            partitions: Vec::new(),
            projection: Vec::new(),
            limit: None,
            told: rejects.told.clone(),
            unseen: rejects.unseen.clone(),
            texts: rejects.texts.clone(),
            new_members: NewMembers::None,
            rejects: None,
        };
        return Ok(match scan.reader {
            RecordFormat::Json => Box::new(JsonDecode::new(&table, &rows, file, writer)?),
            _ => Box::new(CsvDecode::new(&table, &rows, file, slice.start == 0, writer)?),
        });
    }
    Ok(match scan.reader {
        RecordFormat::Csv => Box::new(CsvDecode::new(table, scan, file, slice.start == 0, None)?),
        RecordFormat::Json => Box::new(JsonDecode::new(table, scan, file, None)?),
        RecordFormat::Lines { with_file } => {
            let file = with_file.then(|| snapshot.name.clone());
            Box::new(TextDecode::new(table, &scan.projection, file, false)?)
        }
        RecordFormat::Words => Box::new(TextDecode::new(table, &scan.projection, None, true)?),
        RecordFormat::Avro => avro_decoder(table, &scan.projection)?,
        RecordFormat::Arrow => Box::new(ArrowDecode::new(table, &scan.projection)?),
        RecordFormat::Columns => Box::new(ColumnsDecode::new(table, &scan.projection)?),
        RecordFormat::Orc { .. } => return internal_err!("an ORC file is not read from start to end"),
        RecordFormat::Workbook => return internal_err!("the scan of a workbook has no region"),
        RecordFormat::Pieces { .. } => Box::new(PiecesDecode::new(snapshot.name.clone())),
        RecordFormat::Records(syntax) => Box::new(RecordsDecode::new(syntax, &scan.projection, slice.start == 0)),
    })
}

/// A record that goes on in the next chunk would be read as two wrong ones.
fn unaligned(snapshot: &FileSnapshot, slice: ScanSlice) -> shoal_types::Error {
    if snapshot.is_remote() {
        return shoal_types::Error::BadData {
            object: snapshot.name.clone(),
            what: format!("the quoted field around byte {} is too long to split the file where it lies", slice.end),
            hint: "a quote before it may never close; if not, copy the file into the mesh first: shoal cp".into(),
        };
    }
    shoal_types::Error::BadData {
        object: snapshot.name.clone(),
        what: format!("the record around byte {} is longer than a chunk", slice.end),
        hint: "a quote before it may never close; a record has at most 64 MiB".into(),
    }
}

fn endless(snapshot: &FileSnapshot) -> shoal_types::Error {
    shoal_types::Error::BadData {
        object: snapshot.name.clone(),
        what: format!("a record is longer than {} MiB", RECORD_BYTES_MAX >> 20),
        hint: "records end at newlines; look at how the object begins and ends, or name another format for it".into(),
    }
}
