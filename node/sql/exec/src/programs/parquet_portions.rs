//! The result of a portion as a Parquet file, and the joining of such files into a task's output.
//!
//! Row groups are copied as they are, so a reused result is never decoded or compressed again.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result as ParquetResult;
use parquet::file::metadata::{FileMetaData, PageIndexPolicy, ParquetMetaData};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use shoal_arrow::parquet_footer::read_footer;

use super::pieces::{Out, PieceWriter};
use super::rows::{parquet_error, parquet_writer};
use super::spool::Spool;
use super::spooled_rows::SpooledRows;
use super::step::part;

/// A file with so many row groups takes no more portions. This bounds its footer.
const ROW_GROUPS_MAX: usize = 1024;

type FileWriter = SerializedFileWriter<Vec<u8>>;

/// Writes rows to an empty spool, as one file.
pub(super) async fn encode(mut rows: SpooledRows, mut file: Spool) -> DfResult<Spool> {
    let mut writer = parquet_writer(&rows.schema)?;
    while let Some(batch) = rows.next().await? {
        writer.write(&batch).map_err(parquet_error)?;
        file.push(&std::mem::take(writer.inner_mut()))?;
    }
    file.push(&writer.into_inner().map_err(parquet_error)?)?;
    Ok(file)
}

/// Joins the files of a task's portions. It begins another file where their columns differ.
pub(super) struct ParquetJoiner {
    pieces: PieceWriter,
    partition: usize,
    writer: Option<FileWriter>,
    /// How many have been begun.
    files: usize,
    /// The last file without rows.
    empty: Option<Bytes>,
}

impl ParquetJoiner {
    pub(super) fn new(partition: usize, out: Out) -> Self {
        Self { pieces: PieceWriter::new(out), partition, writer: None, files: 0, empty: None }
    }

    pub(super) async fn push(&mut self, file: Bytes) -> DfResult<()> {
        let footer = read_footer(&file, PageIndexPolicy::Optional).map_err(parquet_error)?;
        if footer.file_metadata().num_rows() == 0 {
            self.empty = Some(file);
            return Ok(());
        }
        let mut writer = match self.writer.take_if(|writer| can_take(writer, footer.file_metadata())) {
            Some(writer) => writer,
            None => self.begin_file(footer.file_metadata()).await?,
        };
        for group in 0..footer.num_row_groups() {
            copy_row_group(&file, &footer, group, &mut writer).map_err(parquet_error)?;
            self.pieces.push(&std::mem::take(writer.inner_mut())).await?;
        }
        self.writer = Some(writer);
        Ok(())
    }

    /// Ends the output. The first task tells its columns even without rows.
    pub(super) async fn finish(mut self) -> DfResult<()> {
        self.end_file().await?;
        if let (0, 0, Some(empty)) = (self.partition, self.files, &self.empty) {
            self.pieces.begin(&part(0, "parquet")).await?;
            self.pieces.push(empty).await?;
        }
        self.pieces.flush().await
    }

    async fn begin_file(&mut self, like: &FileMetaData) -> DfResult<FileWriter> {
        self.end_file().await?;
        let name = match self.files {
            0 => part(self.partition, "parquet"),
            file => format!("part-{:05}_{file:05}.parquet", self.partition),
        };
        self.files += 1;
        self.pieces.begin(&name).await?;
        let properties = WriterProperties::builder().set_key_value_metadata(like.key_value_metadata().cloned()).build();
        FileWriter::new(Vec::new(), like.schema_descr().root_schema_ptr(), Arc::new(properties)).map_err(parquet_error)
    }

    async fn end_file(&mut self) -> DfResult<()> {
        let Some(writer) = self.writer.take() else { return Ok(()) };
        self.pieces.push(&writer.into_inner().map_err(parquet_error)?).await
    }
}

/// The key-value metadata has the Arrow schema, from which Parquet's follows.
fn can_take(writer: &FileWriter, file: &FileMetaData) -> bool {
    writer.flushed_row_groups().len() < ROW_GROUPS_MAX
        && writer.properties().key_value_metadata() == file.key_value_metadata()
}

fn copy_row_group(file: &Bytes, footer: &ParquetMetaData, group: usize, writer: &mut FileWriter) -> ParquetResult<()> {
    let (source, mut target) = (footer.row_group(group), writer.next_row_group()?);
    for (at, column) in source.columns().iter().enumerate() {
        let chunk = ColumnCloseResult {
            metadata: column.clone(),
            rows_written: source.num_rows().unsigned_abs(),
            bytes_written: column.compressed_size().unsigned_abs(),
            column_index: footer.page_index().and_then(|index| index.column_index(group, at).cloned()),
            offset_index: footer.page_index().and_then(|index| index.offset_index(group, at).cloned()),
            bloom_filter: None,
        };
        target.append_column(file, chunk)?;
    }
    target.close().map(drop)
}
