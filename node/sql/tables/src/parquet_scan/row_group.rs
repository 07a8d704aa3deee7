//! Combines the cached and the newly decoded columns of row groups, and fills the cache.

use std::sync::Arc;

use arrow::array::NullArray;
use datafusion::common::{Result as DfResult, internal_datafusion_err, internal_err};
use datafusion::datasource::physical_plan::parquet::RowGroupAccess;

use super::cache::{ColumnCache, ColumnKey, DecodedColumn, RetainedMemory, lean_bytes_max};
use super::compact::CompactArray;
use super::deferred::DeferredColumn;

/// What the cache calls a file.
#[derive(Debug, Clone)]
pub(super) struct CacheName {
    pub stored: Arc<str>,
    /// For the columns that the table gives the file, which another table or version may give other values.
    pub constants: Arc<str>,
}

/// A row group of which some or all rows are selected.
#[derive(Debug, Clone)]
pub(super) struct RowGroup {
    pub at: usize,
    /// The number of selected rows.
    pub rows: usize,
    pub access: RowGroupAccess,
    /// The cache entry of each column that is read, if there is one.
    pub known: Vec<Option<DecodedColumn>>,
    /// The columns that are decoded after the filter, in order.
    pub deferred: Vec<DeferredColumn>,
    /// The table indexes of the other columns.
    pub missing: Vec<usize>,
    /// The keys under which those are cached. There are none if only some pages are read.
    pub missing_keys: Vec<ColumnKey>,
}

impl RowGroup {
    pub(super) fn is_whole(&self) -> bool {
        matches!(self.access, RowGroupAccess::Scan)
    }

    /// Merges the cached and the newly decoded columns of one batch. A deferred column has no rows yet.
    pub(super) fn columns(&self, batch: usize, decoded: Vec<CompactArray>) -> DfResult<Vec<CompactArray>> {
        let mut decoded = decoded.into_iter();
        let is_deferred = |place| self.deferred.binary_search_by_key(&place, |column| column.place).is_ok();
        let column = |(place, known): (usize, &Option<DecodedColumn>)| match known {
            Some(column) => column.batches.get(batch).cloned(),
            None if is_deferred(place) => Some(CompactArray::Plain(Arc::new(NullArray::new(0)))),
            None => decoded.next(),
        };
        let columns: Option<Vec<_>> = self.known.iter().enumerate().map(column).collect();
        columns.ok_or_else(|| internal_datafusion_err!("columns of a row group have different batches"))
    }
}

/// Combines decoded batches with cached columns, and adds the decoded columns to the cache.
pub(super) struct ColumnMerger {
    cache: Arc<ColumnCache>,
    groups: std::vec::IntoIter<RowGroup>,
    group: Option<RowGroup>,
    batches: usize,
    rows: usize,
    collected: Vec<ColumnCollector>,
}

impl ColumnMerger {
    pub(super) fn new(groups: Vec<RowGroup>, cache: Arc<ColumnCache>) -> Self {
        Self { cache, groups: groups.into_iter(), group: None, batches: 0, rows: 0, collected: Vec::new() }
    }

    /// Returns all columns of the next batch. Batches never span row groups.
    pub(super) fn columns(&mut self, decoded: Vec<CompactArray>) -> DfResult<Vec<CompactArray>> {
        let group = match self.group.take() {
            Some(group) => group,
            None => {
                let group = self.groups.next();
                let group = group.ok_or_else(|| internal_datafusion_err!("more rows than a file's row groups have"))?;
                (self.batches, self.rows) = (0, 0);
                self.collected = group
                    .missing_keys
                    .iter()
                    .map(|key| ColumnCollector::new(key.clone(), group.rows, &self.cache))
                    .collect();
                // Beside a list, other columns are not compact. The next scan decodes them so, and caches them then.
                if group.missing_keys.iter().any(|key| key.data_type.is_nested()) {
                    let plain = self.collected.iter_mut().filter(|column| !column.key.data_type.is_nested());
                    plain.for_each(|column| column.batches = None);
                }
                group
            }
        };
        for (collected, array) in self.collected.iter_mut().zip(&decoded) {
            collected.push(array);
        }
        let rows = decoded.first().map_or(0, |column| column.rows().len());
        let columns = group.columns(self.batches, decoded)?;
        (self.batches, self.rows) = (self.batches + 1, self.rows + rows);
        if self.rows > group.rows {
            return internal_err!("a batch spans row groups");
        }
        if self.rows == group.rows {
            self.collected.drain(..).for_each(|column| column.keep(&self.cache));
        } else {
            self.group = Some(group);
        }
        Ok(columns)
    }
}

/// Collects a column for the cache. It lets go once the cache is sure to refuse, so that later pages reuse the memory.
pub(super) struct ColumnCollector {
    key: ColumnKey,
    batches: Option<Vec<CompactArray>>,
    held: RetainedMemory,
    /// The most bytes with a dictionary, and without.
    bytes_max: u64,
    plain_bytes_max: u64,
}

impl ColumnCollector {
    pub(super) fn new(key: ColumnKey, rows: usize, cache: &ColumnCache) -> Self {
        let bytes_max = cache.column_bytes_max();
        let plain_bytes_max =
            if cache.admits_bulky(&key) { bytes_max } else { bytes_max.min(lean_bytes_max(rows as u64)) };
        Self {
            key,
            batches: (bytes_max > 0).then(Vec::new),
            held: RetainedMemory::default(),
            bytes_max,
            plain_bytes_max,
        }
    }

    pub(super) fn is_collecting(&self) -> bool {
        self.batches.is_some()
    }

    pub(super) fn push(&mut self, array: &CompactArray) {
        let Some(batches) = &mut self.batches else { return };
        batches.push(array.clone());
        self.held.add(&array.rows().to_data());
        let mut bytes_max = self.plain_bytes_max;
        if let CompactArray::Dictionary { values, .. } = array {
            self.held.add(&values.to_data());
            bytes_max = self.bytes_max;
        }
        if self.held.bytes > bytes_max {
            self.batches = None;
        }
    }

    pub(super) fn keep(self, cache: &ColumnCache) {
        match self.batches {
            Some(batches) => cache.insert(self.key, batches, self.held.bytes),
            None if self.held.bytes <= self.bytes_max => cache.note(&self.key),
            None => {}
        }
    }
}
