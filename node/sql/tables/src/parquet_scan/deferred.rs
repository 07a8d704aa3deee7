//! Decodes the columns that a filter does not test, in only those batches of which it leaves a row.
//!
//! A column that was skipped in part cannot be cached. The cache notes it instead, and the next scan decodes all of it.

use std::sync::Arc;

use datafusion::common::{Result as DfResult, internal_datafusion_err};
use parquet::arrow::async_reader::AsyncFileReader;

use super::cache::{ColumnCache, ColumnKey};
use super::compact::CompactArray;
use super::decode::{FileDecoder, RowGroupDecoder};
use super::row_group::{ColumnCollector, RowGroup};

/// A column of a row group that is decoded after the filter.
#[derive(Debug, Clone)]
pub(super) struct DeferredColumn {
    /// Its place among the columns that the scan reads.
    pub place: usize,
    /// Its place among those of the file's decoder.
    pub field: usize,
    pub key: ColumnKey,
}

/// Follows the batches of a file's row groups, and fills in their deferred columns.
pub(super) struct DeferredReader {
    decoder: FileDecoder,
    reader: Box<dyn AsyncFileReader + Send>,
    cache: Arc<ColumnCache>,
    groups: std::vec::IntoIter<RowGroup>,
    open: Option<OpenGroup>,
}

struct OpenGroup {
    group: RowGroup,
    /// The first row of the next batch.
    row: usize,
    /// There is none until a batch is wanted, so a row group without a match is not even fetched.
    decoder: Option<RowGroupDecoder>,
    /// There are none once a batch was skipped.
    collected: Vec<ColumnCollector>,
}

impl DeferredReader {
    pub(super) fn new(
        decoder: FileDecoder,
        reader: Box<dyn AsyncFileReader + Send>,
        cache: Arc<ColumnCache>,
        groups: Vec<RowGroup>,
    ) -> Self {
        Self { decoder, reader, cache, groups: groups.into_iter(), open: None }
    }

    /// Passes the next batch, of `rows` rows. Puts its deferred columns among the `wanted` ones, if there are any.
    pub(super) async fn advance(&mut self, rows: usize, wanted: Option<&mut [CompactArray]>) -> DfResult<()> {
        let mut open = self.open.take().map_or_else(|| self.next_group(), Ok)?;
        match wanted.filter(|_| !open.group.deferred.is_empty()) {
            Some(columns) => self.fill(&mut open, rows, columns).await?,
            None => open.collected.clear(),
        }
        open.row += rows;
        if open.row < open.group.rows {
            self.open = Some(open);
        } else if open.collected.is_empty() {
            open.group.deferred.iter().for_each(|column| self.cache.note(&column.key));
        } else {
            open.collected.into_iter().for_each(|column| column.keep(&self.cache));
        }
        Ok(())
    }

    fn next_group(&mut self) -> DfResult<OpenGroup> {
        let group = self.groups.next();
        let group = group.ok_or_else(|| internal_datafusion_err!("more rows than a file's row groups have"))?;
        let collect = |column: &DeferredColumn| ColumnCollector::new(column.key.clone(), group.rows, &self.cache);
        Ok(OpenGroup { collected: group.deferred.iter().map(collect).collect(), group, row: 0, decoder: None })
    }

    async fn fill(&mut self, open: &mut OpenGroup, rows: usize, columns: &mut [CompactArray]) -> DfResult<()> {
        let decoder = match open.decoder.take() {
            Some(decoder) => decoder,
            None => {
                let fields: Vec<_> = open.group.deferred.iter().map(|column| column.field).collect();
                self.decoder.select(&fields).open(self.reader.as_mut(), open.group.at, open.row).await?
            }
        };
        let mut decoded = open.decoder.insert(decoder).read(open.row, rows)?;
        for (collected, array) in open.collected.iter_mut().zip(&mut decoded).filter(|(it, _)| it.is_collecting()) {
            *array = array.applied()?;
            collected.push(array);
        }
        open.group.deferred.iter().zip(decoded).for_each(|(column, array)| columns[column.place] = array);
        Ok(())
    }
}
