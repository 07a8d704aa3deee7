//! Refuses times far in the future. One of them would move the watermark for good, and make all later rows late.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, Schema};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;

use super::values::{RowFaults, tick_ns};

/// The latest time that a source takes in the column of its watermark.
#[derive(Debug, Clone)]
pub struct Horizon {
    pub column: String,
    pub time_us: i64,
}

impl Horizon {
    /// Adds a fault for each row beyond it.
    pub(super) fn check(
        &self,
        schema: &Schema,
        columns: &[ArrayRef],
        faults: &mut RowFaults,
    ) -> Result<(), ArrowError> {
        let times = &columns[schema.index_of(&self.column)?];
        let DataType::Timestamp(unit, _) = times.data_type() else { return Ok(()) };
        let last = (i128::from(self.time_us) * 1_000).div_euclid(tick_ns(*unit));
        let counts = cast(times, &DataType::Int64)?;
        for (row, count) in counts.as_primitive::<Int64Type>().iter().enumerate() {
            if count.is_some_and(|count| i128::from(count) > last) {
                let time = array_value_to_string(times, row).unwrap_or_default();
                faults.entry(row).or_insert_with(|| {
                    format!(
                        "'{time}' in the column {} is further ahead of the peer's clock than the source's option \
                         max_ahead allows, and would make the rows after it late",
                        self.column
                    )
                });
            }
        }
        Ok(())
    }
}
