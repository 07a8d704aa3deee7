//! Values of any type as bytes that compare as the values do, for the states of aggregates.

use arrow::array::{ArrayRef, UInt64Array};
use arrow::compute::take;
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;
use shoal_functions::comparable_values;

#[derive(Debug)]
pub(super) struct RowFormat(RowConverter);

impl RowFormat {
    pub(super) fn new(types: &[DataType]) -> Result<Self> {
        Self::sorted(types.iter().cloned().map(SortField::new).collect())
    }

    pub(super) fn sorted(fields: Vec<SortField>) -> Result<Self> {
        Ok(Self(RowConverter::new(fields)?))
    }

    pub(super) fn values(&self, columns: &[ArrayRef]) -> Result<Rows> {
        Ok(self.0.convert_columns(columns)?)
    }

    /// Like [`RowFormat::values`], but -0.0 equals 0.0, and every NaN the others.
    pub(super) fn keys(&self, columns: &[ArrayRef]) -> Result<Rows> {
        self.values(&columns.iter().map(comparable_values).collect::<Result<Vec<_>>>()?)
    }

    pub(super) fn columns<'a>(&self, rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
        let parser = self.0.parser();
        let rows: Vec<_> = rows.map(|row| parser.parse(row)).collect();
        Ok(self.0.convert_rows(rows)?)
    }

    /// Returns the only column, with NULL for each missing row.
    pub(super) fn column(&self, rows: &[Option<&[u8]>]) -> Result<ArrayRef> {
        let present = self.columns(rows.iter().flatten().copied())?.swap_remove(0);
        if present.len() == rows.len() {
            return Ok(present);
        }
        let mut next = 0..;
        let positions: UInt64Array = rows.iter().map(|row| row.and_then(|_| next.next())).collect();
        Ok(take(&present, &positions, None)?)
    }
}

/// Appends two runs of bytes, each after its length.
pub(super) fn put_pair(out: &mut Vec<u8>, one: &[u8], other: &[u8]) {
    for bytes in [one, other] {
        out.extend((bytes.len() as u32).to_le_bytes());
        out.extend_from_slice(bytes);
    }
}

/// Reads what [`put_pair`] has written.
pub(super) fn pairs(mut encoded: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut next = move || {
        let (length, rest) = encoded.split_first_chunk()?;
        let (bytes, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        encoded = rest;
        Some(bytes)
    };
    std::iter::from_fn(move || Some((next()?, next()?)))
}
