//! Corrects the number of rows in a Parquet footer.

use std::sync::Arc;

use parquet::file::metadata::{FileMetaData, ParquetMetaData, ParquetMetaDataBuilder};

/// Sets a file's number of rows to that of its row groups. Some writers leave it at 0, and Arrow's reader then returns
/// no rows.
pub(super) fn with_counted_rows(metadata: Arc<ParquetMetaData>) -> Arc<ParquetMetaData> {
    let rows = metadata.row_groups().iter().map(|group| group.num_rows()).fold(0, i64::saturating_add);
    let file = metadata.file_metadata();
    if rows == file.num_rows() {
        return metadata;
    }
    let file = FileMetaData::new(
        file.version(),
        rows,
        file.created_by().map(str::to_owned),
        file.key_value_metadata().cloned(),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    let counted = ParquetMetaDataBuilder::new(file).set_row_groups(metadata.row_groups().to_vec());
    Arc::new(counted.set_page_index(metadata.page_index().cloned()).build())
}
