//! Finds the values before which a column has only a few row groups, if the table is sorted by it or nearly so.

use std::cmp::Ordering;

use arrow::compute::cast;
use arrow::datatypes::Field;
use datafusion::common::ScalarValue;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::ParquetMetaData;

/// The cutoffs leave the row groups divided by these.
const SHARES: [usize; 3] = [64, 16, 4];

/// The first and the last value of a row group, in the wanted order.
pub(in crate::table) type GroupBounds = (ScalarValue, ScalarValue);

/// Returns the bounds of a column in each row group of a file that has any.
pub(in crate::table) fn group_bounds(
    metadata: &ParquetMetaData,
    column: &Field,
    is_ascending: bool,
) -> Option<Vec<GroupBounds>> {
    let file = metadata.file_metadata();
    let schema = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata()).ok()?;
    let statistics = StatisticsConverter::try_new(column.name(), &schema, file.schema_descr()).ok()?;
    let groups = metadata.row_groups();
    let [least, most] = [statistics.row_group_mins(groups), statistics.row_group_maxes(groups)]
        .map(|values| cast(&values.ok()?, column.data_type()).ok());
    let (firsts, lasts) = if is_ascending { (least?, most?) } else { (most?, least?) };
    let value = |values, at| ScalarValue::try_from_array(values, at).ok().filter(|value| !value.is_null());
    (0..groups.len()).map(|at| value(&firsts, at).zip(value(&lasts, at))).collect()
}

/// Returns cutoffs in order. Only a few row groups have values before one, and at least half of those have no others.
pub(in crate::table) fn cutoffs(mut groups: Vec<GroupBounds>, is_ascending: bool) -> Vec<ScalarValue> {
    let compare = |one: &ScalarValue, other: &ScalarValue| {
        let order = one.partial_cmp(other).unwrap_or(Ordering::Equal);
        if is_ascending { order } else { order.reverse() }
    };
    groups.sort_by(|one, other| compare(&one.0, &other.0));
    let cutoff = |share: usize| {
        let count = groups.len().div_ceil(share);
        let (cutoff, _) = groups.get(count).filter(|_| 2 * count < groups.len())?;
        let is_before = |(first, last): &&GroupBounds| compare(first, cutoff).is_lt() && compare(last, cutoff).is_le();
        (2 * groups[..count].iter().filter(is_before).count() >= count).then(|| cutoff.clone())
    };
    let mut cutoffs: Vec<_> = SHARES.into_iter().filter_map(cutoff).collect();
    cutoffs.dedup();
    cutoffs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cutoffs_of(count: i64, bounds: fn(i64) -> (i64, i64), is_ascending: bool) -> Vec<ScalarValue> {
        cutoffs((0..count).map(bounds).map(|(first, last)| (first.into(), last.into())).collect(), is_ascending)
    }

    #[test]
    fn only_a_sorted_column_has_cutoffs() {
        assert_eq!(cutoffs_of(128, |at| (at * 10, at * 10 + 11), true), [20_i64, 80, 320].map(ScalarValue::from));
        assert_eq!(cutoffs_of(8, |at| (at * 10 + 9, at * 10), false), [69_i64, 59].map(ScalarValue::from));
        assert_eq!(cutoffs_of(128, |at| (at, 10_000 - at), true), []);
        assert_eq!(cutoffs_of(128, |_| (7, 7), true), []);
        assert_eq!(cutoffs_of(2, |at| (at, at), true), []);
    }
}
