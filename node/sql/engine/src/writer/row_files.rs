//! Reads, hashes and writes whole data files in memory, for a [merge](super::row_merge).

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch, new_null_array};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use bytes::Bytes;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::errors::ParquetError;
use parquet::file::metadata::PageIndexPolicy;
use shoal_arrow::parquet_footer::read_footer;
use shoal_arrow::parquet_pages::{check_file_pages, guarded_batches};
use shoal_delta::{DataFile, DeltaLog, NewFile, Snapshot, file_statistics, partition_folder};
use shoal_ports::TableStore;
use shoal_tables::delta_scan::{conform, file_schema, find_field};
use shoal_types::{Error, Result};
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_128;

use super::FileFormat;
use super::encoder::FileEncoder;

/// The values of the partition columns, in their order.
pub(super) type Partition = Vec<Option<String>>;

/// The files of one table.
pub(super) struct RowFiles<'a> {
    store: &'a Arc<dyn TableStore>,
    log: &'a DeltaLog,
    /// The columns of a file: as they are searched in old files, and as they are written.
    searched: SchemaRef,
    written: SchemaRef,
    partition_columns: Vec<String>,
    indexed_columns: Option<Vec<usize>>,
}

/// Hashes each row with 128 bits.
pub(super) fn hash_rows(rows: &RecordBatch) -> Result<Vec<u128>, ArrowError> {
    let fields = rows.columns().iter().map(|column| SortField::new(column.data_type().clone())).collect();
    let encoded = RowConverter::new(fields)?.convert_columns(rows.columns())?;
    Ok(encoded.iter().map(|row| xxh3_128(row.data())).collect())
}

impl<'a> RowFiles<'a> {
    pub(super) fn new(store: &'a Arc<dyn TableStore>, log: &'a DeltaLog, table: &Snapshot) -> Result<Self> {
        let (metadata, mapping) = (&table.metadata, table.column_mapping()?);
        let (schema, physical) = (metadata.schema()?, metadata.physical_schema(mapping)?);
        let position = |name: &String| schema.fields().iter().position(|it| it.name().eq_ignore_ascii_case(name));
        let partitioning: Vec<_> = metadata.partition_columns.iter().filter_map(position).collect();
        let stored: Vec<_> = (0..schema.fields().len()).filter(|at| !partitioning.contains(at)).collect();
        let bug = |error: ArrowError| Error::bug(error.to_string());
        Ok(Self {
            store,
            log,
            searched: physical.project(&stored).map_err(bug)?.into(),
            written: metadata.file_schema(mapping)?.project(&stored).map_err(bug)?.into(),
            partition_columns: partitioning.iter().map(|at| physical.field(*at).name().clone()).collect(),
            indexed_columns: metadata.file_tuning()?.indexed_columns,
        })
    }

    pub(super) fn partition_of(&self, file: &DataFile) -> Partition {
        let value = |name: &String| file.partition_value(name).filter(|text| !text.is_empty()).map(str::to_owned);
        self.partition_columns.iter().map(value).collect()
    }

    /// Returns the conflict for rows that cannot be merged.
    pub(super) fn refusal(&self, why: impl Display) -> Error {
        refusal(self.log, why)
    }

    /// Returns the rows of a file that are not deleted.
    pub(super) async fn read(
        &self,
        file: &DataFile,
    ) -> Result<impl Iterator<Item = Result<RecordBatch>> + Send + use<'a>> {
        let found = self.store.find(&format!("{}/{}", self.log.folder(), file.path)).await?;
        let bytes = self.store.read(&found.ok_or_else(|| self.refusal("a VACUUM has deleted one of them"))?).await?;
        let deleted = self.log.deleted_rows(std::slice::from_ref(file)).await?.concat();
        let batches =
            open(bytes).and_then(|it| it.build()).map(guarded_batches).map_err(|error| self.refusal(error))?;
        let (log, searched, written) = (self.log, Arc::clone(&self.searched), Arc::clone(&self.written));
        let mut position = 0;
        let mut convert = move |rows: RecordBatch| {
            let column =
                |(searched, written): (&FieldRef, &FieldRef)| match find_field(rows.schema_ref().fields(), searched) {
                    Some(at) => conform(rows.column(at), searched.data_type(), written.data_type()),
                    None => Ok(new_null_array(written.data_type(), rows.num_rows())),
                };
            let columns = searched.fields().iter().zip(written.fields()).map(column).collect::<Result<_, _>>()?;
            let positions = position..position + rows.num_rows() as u64;
            position = positions.end;
            let is_live = |at| deleted.get(deleted.partition_point(|run| run.end <= at)).is_none_or(|it| at < it.start);
            let are_live = BooleanArray::from(positions.map(is_live).collect::<Vec<_>>());
            filter_record_batch(&RecordBatch::try_new(Arc::clone(&written), columns)?, &are_live)
        };
        Ok(batches.map(move |rows| rows.and_then(&mut convert).map_err(|error| refusal(log, error))))
    }

    /// Copies some rows of files into one new file for each partition. Each file comes with a flag for each row.
    pub(super) async fn copy(&self, sources: Vec<(&DataFile, Vec<bool>)>) -> Result<Vec<NewFile>> {
        let mut partitions = BTreeMap::<_, Vec<_>>::new();
        for (file, are_copied) in sources {
            if are_copied.contains(&true) {
                partitions.entry(self.partition_of(file)).or_default().push((file, BooleanArray::from(are_copied)));
            }
        }
        let mut files = Vec::new();
        for (partition, sources) in partitions {
            files.push(self.write(partition, &sources).await?);
        }
        Ok(files)
    }

    async fn write(&self, partition: Partition, sources: &[(&DataFile, BooleanArray)]) -> Result<NewFile> {
        let encoder = FileEncoder::new(&FileFormat::of_tables(), Arc::clone(&self.written));
        let (mut encoder, mut content) = (encoder.map_err(|error| self.refusal(error))?, Vec::new());
        for (file, are_copied) in sources {
            let (batches, mut first) = (self.read(file).await?, 0);
            for rows in batches {
                let rows = rows?;
                let copied = filter_record_batch(&rows, &are_copied.slice(first, rows.num_rows()));
                let encoded = encoder.write(&copied.map_err(|error| self.refusal(error))?);
                content.extend_from_slice(&encoded.map_err(|error| self.refusal(error))?);
                first += rows.num_rows();
                tokio::task::yield_now().await;
            }
        }
        let (last, footer) = encoder.finish().map_err(|error| self.refusal(error))?;
        content.extend_from_slice(&last);
        let statistics = footer.map(|it| file_statistics(&it, &self.written, self.indexed_columns.as_deref()));
        let folder = partition_folder(&self.partition_columns, &partition);
        let (path, bytes) = (format!("{folder}part-merged-{}.parquet", Uuid::new_v4().simple()), content.len() as u64);
        self.store.create(&format!("{}/{path}", self.log.folder()), content.into()).await?;
        let partition_values = self.partition_columns.iter().cloned().zip(partition).collect();
        Ok(NewFile { path, bytes, partition_values, statistics: statistics.unwrap_or_default() })
    }
}

fn open(bytes: Bytes) -> Result<ParquetRecordBatchReaderBuilder<Bytes>, ParquetError> {
    let footer = read_footer(&bytes, PageIndexPolicy::Skip)?;
    check_file_pages(&footer, &bytes)?;
    let schema = Arc::new(file_schema(footer.file_metadata().schema_descr())?);
    let footer = ArrowReaderMetadata::try_new(Arc::new(footer), ArrowReaderOptions::new().with_schema(schema))?;
    Ok(ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, footer))
}

fn refusal(log: &DeltaLog, why: impl Display) -> Error {
    let found = format!(
        "conflict with a concurrent write that rewrote the same files, which cannot be merged: {why}; this transaction changed nothing"
    );
    Error::conflict(log.folder(), found)
}
