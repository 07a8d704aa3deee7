//! The rows that an accumulator keeps, and their order.

use arrow::array::{ArrayRef, UInt32Array, new_empty_array};
use arrow::compute::{cast, concat, take};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use datafusion::common::{Result as DfResult, internal_err, resources_err};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use shoal_arrow::batches::has_dictionary;

use crate::exchange::{value_bytes, without_waste};

/// Rows are numbered in 32 bits, with room for those of one more batch.
const ROWS_MAX: usize = 1 << 31;

/// Columns that grow by batches.
pub(super) struct KeptRows {
    types: Vec<DataType>,
    batches: Vec<Vec<ArrayRef>>,
    rows: usize,
    bytes: usize,
}

impl KeptRows {
    pub(super) fn new(types: Vec<DataType>) -> Self {
        Self { types, batches: Vec::new(), rows: 0, bytes: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.rows
    }

    /// It follows from the values alone, so every peer finds the same size.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The fields of a nested argument may differ from those of the state in their nullability.
    pub(super) fn conform(&self, columns: &[ArrayRef]) -> DfResult<Vec<ArrayRef>> {
        Ok(columns.iter().zip(&self.types).map(|(column, to)| cast(column, to)).collect::<Result<_, _>>()?)
    }

    pub(super) fn push(&mut self, columns: Vec<ArrayRef>) -> DfResult<()> {
        if columns[0].is_empty() {
            return Ok(());
        }
        self.rows += columns[0].len();
        self.bytes += columns.iter().map(|column| value_bytes(column)).sum::<usize>();
        self.batches.push(columns.into_iter().map(without_waste).collect());
        if self.rows > ROWS_MAX {
            resources_err!("an aggregate keeps more than {ROWS_MAX} rows in one task")
        } else {
            Ok(())
        }
    }

    /// Removes all rows, and returns them.
    pub(super) fn take_all(&mut self) -> DfResult<Vec<ArrayRef>> {
        let batches = std::mem::replace(self, Self::new(self.types.clone())).batches;
        let column = |(at, of): (usize, &DataType)| match &batches[..] {
            [] => Ok(new_empty_array(of)),
            batches => concat(&batches.iter().map(|columns| columns[at].as_ref()).collect::<Vec<_>>()),
        };
        Ok(self.types.iter().enumerate().map(column).collect::<Result<_, _>>()?)
    }

    /// Removes all rows, and returns some of them with the first columns.
    pub(super) fn take(&mut self, rows: &[u32], columns: usize) -> DfResult<Vec<ArrayRef>> {
        let rows = UInt32Array::from(rows.to_vec());
        let all = self.take_all()?;
        Ok(all.iter().take(columns).map(|column| take(column, &rows, None)).collect::<Result<_, _>>()?)
    }
}

/// Encodes the order keys of a call, given the types of its value and of those keys. `None` if they cannot be kept.
pub(super) fn order_converter(call: &AggregateFunctionExpr, types: &[DataType]) -> DfResult<Option<RowConverter>> {
    let keys = types[1..].iter().zip(call.order_bys());
    let fields: Vec<_> = keys.map(|(of, key)| SortField::new_with_options(of.clone(), key.options)).collect();
    let is_plain =
        |of: &DataType| !has_dictionary(of) && !matches!(of, DataType::Union(..) | DataType::RunEndEncoded(..));
    let is_supported = types.len() == 1 + call.order_bys().len()
        && types.iter().all(is_plain)
        && RowConverter::supports_fields(&fields);
    Ok(is_supported.then(|| RowConverter::new(fields)).transpose()?)
}

/// The hash aggregate takes all groups at once, and then drops the accumulator.
pub(super) fn require_all(emit_to: EmitTo) -> DfResult<()> {
    if matches!(emit_to, EmitTo::All) { Ok(()) } else { internal_err!("an accumulator gives only all its groups") }
}
