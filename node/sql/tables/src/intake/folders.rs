//! Gives columns the values of partition folders, such as `day=2026-01-31/`.

use arrow::array::{Array, ArrayRef, Scalar};
use arrow::compute::is_null;
use arrow::compute::kernels::zip::zip;
use arrow::error::ArrowError;
use shoal_formats::hive::partition_pairs;

use super::IntakeTarget;
use super::values::{RowFaults, parse_column};

/// Fills in where a record has no value itself. Of two folders with one name the inner counts, as in a query.
pub(super) fn fill(
    target: &IntakeTarget<'_>,
    columns: &mut [ArrayRef],
    faults: &mut RowFaults,
) -> Result<(), ArrowError> {
    let folders: Vec<_> = partition_pairs(&target.path).collect();
    for (field, column) in target.schema.fields().iter().zip(columns).filter(|(_, column)| column.null_count() > 0) {
        let folder = folders.iter().rfind(|(name, _)| name.to_lowercase() == field.name().to_lowercase());
        let Some((name, Some(text))) = folder else { continue };
        let mut fault = RowFaults::new();
        let value = parse_column(&[Some(text.into())], field, target.value_rules(), &mut fault)?;
        if let Some(why) = fault.get(&0) {
            for row in (0..column.len()).filter(|row| column.is_null(*row)) {
                faults.entry(row).or_insert_with(|| format!("in its folder {name}={text}, {why}"));
            }
        }
        *column = zip(&is_null(column.as_ref())?, &Scalar::new(value), &*column)?;
    }
    Ok(())
}
