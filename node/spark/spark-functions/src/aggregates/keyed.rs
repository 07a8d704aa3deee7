//! Values with sort keys, for the aggregates that pick or list values in some order.
//!
//! Their arguments are `value, option, directions, key…`, since a window's call has no `order_by`. The keys of
//! `order_by` come after these, and decide ties.

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::row::{Rows, SortField};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, SortExpr, lit};

use super::method::AggregateSetup;
use super::row_format::RowFormat;

/// The position of a constant whose meaning the aggregate defines.
pub(super) const OPTION: usize = 1;
const DIRECTIONS: usize = 2;
pub(super) const FIRST_KEY: usize = 3;

const DESCENDING: u8 = 1;
const NULLS_FIRST: u8 = 2;

pub(super) fn arguments(value: Expr, option: ScalarValue, keys: &[SortExpr]) -> Vec<Expr> {
    let direction = |key: &SortExpr| u8::from(!key.asc) * DESCENDING + u8::from(key.nulls_first) * NULLS_FIRST;
    let directions: Vec<u8> = keys.iter().map(direction).collect();
    [value, lit(option), lit(directions)].into_iter().chain(keys.iter().map(|key| key.expr.clone())).collect()
}

#[derive(Debug)]
pub(super) struct KeyedFormat {
    pub values: RowFormat,
    keys: Option<RowFormat>,
}

#[derive(Debug)]
pub(super) struct KeyedRows {
    values: Rows,
    keys: Option<Rows>,
}

impl KeyedFormat {
    pub(super) fn new(setup: &AggregateSetup) -> Result<Self> {
        let directions = match setup.constant(DIRECTIONS)? {
            ScalarValue::Binary(Some(directions)) => directions.as_slice(),
            _ => &[],
        };
        let keys = setup.types.iter().skip(FIRST_KEY).zip(directions).map(|(data_type, direction)| {
            let options = SortOptions::new(direction & DESCENDING != 0, direction & NULLS_FIRST != 0);
            SortField::new_with_options(data_type.clone(), options)
        });
        let keys: Vec<_> = keys.chain(setup.order.iter().cloned()).collect();
        let keys = (!keys.is_empty()).then(|| RowFormat::sorted(keys)).transpose()?;
        Ok(Self { values: RowFormat::new(&setup.types[..1])?, keys })
    }

    pub(super) fn read(&self, columns: &[ArrayRef]) -> Result<KeyedRows> {
        let keys = self.keys.as_ref().map(|keys| keys.keys(&columns[FIRST_KEY..])).transpose()?;
        Ok(KeyedRows { values: self.values.values(&columns[..1])?, keys })
    }
}

impl KeyedRows {
    /// Returns a row's key and its value. Without keys, all are empty and so equal.
    pub(super) fn get(&self, row: usize) -> (&[u8], &[u8]) {
        (self.keys.as_ref().map_or(&[], |keys| keys.row(row).data()), self.values.row(row).data())
    }
}
