//! Writes rows into Hive partitions: `folder/year=2026/month=1/data_0.parquet`.
//!
//! Rows wait in memory up to a bound. Then each partition that has some gets one more file, so only
//! one file is open at a time. The folder gets its name once it is whole.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::interleave_record_batch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_formats::hive::FolderEscapes;
use shoal_formats::write::{CellFormatter, NestedFormat};
use tempfile::TempDir;

use super::{OutputFormat, Sink, WriteOptions};
use crate::distinct_names::DistinctNames;
use crate::failure::Failure;
use crate::guarded::check_local_overwrite;

/// The memory for rows that wait, in bytes.
const WAITING_BYTES_MAX: usize = 256 << 20;

/// The most partitions. More are a sign of a wrong column, and too many files for a table.
const PARTITIONS_MAX: usize = 10_000;

/// The rows of a batch that goes to a file.
const BATCH_ROWS: usize = 8192;

pub(super) struct PartitionWriter {
    folder: PathBuf,
    /// A hidden folder beside it that holds the files until all are written.
    staging: TempDir,
    shape: OutputFormat,
    options: WriteOptions,
    /// The indices of the columns that name folders, and of those in the files.
    keys: Vec<usize>,
    others: Vec<usize>,
    file_schema: SchemaRef,
    batches: Vec<RecordBatch>,
    waiting_bytes: usize,
    pub(super) waiting_bytes_max: usize,
    /// By path below the folder.
    partitions: BTreeMap<String, Partition>,
    names: DistinctNames,
}

#[derive(Default)]
struct Partition {
    /// The batch and the row of each row that waits.
    rows: Vec<(usize, usize)>,
    files: usize,
}

impl PartitionWriter {
    pub(super) fn begin(
        folder: &Path,
        schema: &Schema,
        shape: OutputFormat,
        options: &WriteOptions,
    ) -> Result<Self, Failure> {
        let keys = key_columns(schema, &options.partition_by)?;
        let others: Vec<usize> = (0..schema.fields().len()).filter(|at| !keys.contains(at)).collect();
        if others.is_empty() {
            return Err(Failure::request("PARTITION_BY leaves no column for the files", "name fewer columns"));
        }
        let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        check_replaceable(&folder, options.overwrites == Some(true))?;
        let staging = hidden_folder_beside(&folder).map_err(|error| Failure::file("write", &folder, &error))?;
        let mut options = options.clone();
        options.partition_by.clear();
        Ok(Self {
            file_schema: Arc::new(schema.project(&others).map_err(failed)?),
            options,
            folder,
            staging,
            shape,
            keys,
            others,
            batches: Vec::new(),
            waiting_bytes: 0,
            waiting_bytes_max: WAITING_BYTES_MAX,
            partitions: BTreeMap::new(),
            names: DistinctNames::new("spell the values alike, for example with lower(), or write into a mesh"),
        })
    }

    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        let (keys, nested) = (batch.project(&self.keys).map_err(failed)?, NestedFormat::as_json());
        let mut columns = CellFormatter::for_columns(&keys, &nested).map_err(failed)?;
        let (mut path, mut value) = (String::new(), String::new());
        for row in 0..batch.num_rows() {
            path.clear();
            for (cells, field) in columns.iter_mut().zip(keys.schema_ref().fields()) {
                value.clear();
                let has_value = cells.write(row, &mut value).map_err(failed)?;
                FolderEscapes::Portable.push_folder(&mut path, field.name(), has_value.then_some(&value));
            }
            self.partitions.entry(path.clone()).or_default().rows.push((self.batches.len(), row));
        }
        if self.partitions.len() > PARTITIONS_MAX {
            let hint = "take a column with fewer values, such as the month in the place of the time";
            return Err(Failure::request(format!("PARTITION_BY makes more than {PARTITIONS_MAX} folders"), hint));
        }
        // Columns of one batch share their allocation, so only their own slices count.
        let sizes = batch.columns().iter().map(|column| column.to_data().get_slice_memory_size());
        self.waiting_bytes += sizes.sum::<Result<usize, _>>().map_err(failed)?;
        self.waiting_bytes += batch.num_rows() * size_of::<(usize, usize)>();
        self.batches.push(batch.project(&self.others).map_err(failed)?);
        if self.waiting_bytes > self.waiting_bytes_max { self.write_files() } else { Ok(()) }
    }

    /// Writes the last files, and renames the folder into place.
    pub(super) fn finish(mut self) -> Result<(), Failure> {
        self.write_files()?;
        check_replaceable(&self.folder, self.options.overwrites == Some(true))?;
        replace(&self.folder, self.staging).map_err(|error| Failure::file("write", &self.folder, &error))
    }

    fn write_files(&mut self) -> Result<(), Failure> {
        let batches = std::mem::take(&mut self.batches);
        let batches: Vec<&RecordBatch> = batches.iter().collect();
        self.waiting_bytes = 0;
        for (path, partition) in self.partitions.iter_mut().filter(|(_, partition)| !partition.rows.is_empty()) {
            let folder = self.staging.path().join(path);
            fs::create_dir_all(&folder).map_err(|error| Failure::file("write", &self.folder.join(path), &error))?;
            // Rows in the folder of another value would be read back with that value.
            self.names.claim(self.staging.path(), path)?;
            let file = folder.join(format!("data_{}{}", partition.files, self.shape.extension()));
            partition.files += 1;
            let mut sink = Sink::new(self.shape, Some(file)).with_options(self.options.clone());
            sink.begin(&self.file_schema)?;
            for rows in std::mem::take(&mut partition.rows).chunks(BATCH_ROWS) {
                // Rows are in the order of their batches: look only at those that they come from.
                let (first, last) = (rows[0].0, rows[rows.len() - 1].0);
                let rows: Vec<_> = rows.iter().map(|(batch, row)| (batch - first, *row)).collect();
                sink.write(&interleave_record_batch(&batches[first..=last], &rows).map_err(failed)?)?;
            }
            sink.finish()?;
        }
        Ok(())
    }
}

fn key_columns(schema: &Schema, names: &[String]) -> Result<Vec<usize>, Failure> {
    let columns: Vec<&str> = schema.fields().iter().map(|field| field.name().as_str()).collect();
    let mut keys = Vec::new();
    for name in names {
        let refused = |why: &str| {
            let hint = format!("the columns are: {}", columns.join(", "));
            Failure::request(format!("PARTITION_BY names '{name}', which {why}"), hint)
        };
        let exact = columns.iter().position(|column| column == name);
        let found = exact.or_else(|| columns.iter().position(|column| column.to_lowercase() == name.to_lowercase()));
        match found {
            None => return Err(refused("is no column of the query")),
            Some(at) if keys.contains(&at) => return Err(refused("it has named before")),
            Some(at) if schema.field(at).data_type().is_nested() => return Err(refused("holds more than one value")),
            Some(at) => keys.push(at),
        }
    }
    Ok(keys)
}

/// Refuses a folder that has files: they would mix with the new ones, or be lost.
fn check_replaceable(folder: &Path, overwrites: bool) -> Result<(), Failure> {
    let entries = match fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries.map_err(|error| Failure::file("write partitions into", folder, &error))?,
    };
    let shown = folder.display();
    if !overwrites && !entries.is_empty() {
        let hint = "name a new folder, or replace all that is in it with the option OVERWRITE";
        return Err(Failure::request(format!("the folder '{shown}' is not empty"), hint));
    }
    match entries.iter().find(|entry| !entry.path().is_dir() || !entry.file_name().to_string_lossy().contains('=')) {
        Some(other) => Err(Failure::request(
            format!("the folder '{shown}' has '{}', which is no partition", other.file_name().display()),
            "OVERWRITE replaces only folders of partitions; name another folder, or move that away",
        )),
        None => check_local_overwrite(folder),
    }
}

fn hidden_folder_beside(folder: &Path) -> io::Result<TempDir> {
    let parent = folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let made = tempfile::Builder::new().prefix(".shoal-").permissions(Permissions::from_mode(0o777)).tempdir_in(parent);
    // The error would name the temporary folder.
    made.map_err(|error| error.kind().into())
}

/// Puts `new` in the place of `folder`, whose old content is removed only then.
fn replace(folder: &Path, new: TempDir) -> io::Result<()> {
    let old = hidden_folder_beside(folder)?;
    let had_old = folder.exists();
    if had_old {
        fs::rename(folder, old.path())?;
    }
    let renamed = fs::rename(new.path(), folder);
    if renamed.is_err() && had_old {
        fs::rename(old.keep(), folder)?;
    }
    renamed
}

fn failed(error: ArrowError) -> Failure {
    Failure::request(format!("the rows cannot be partitioned: {error}"), "")
}
