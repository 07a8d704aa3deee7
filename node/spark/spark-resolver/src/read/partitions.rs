//! The columns whose values are in the names of folders, as in `year=2026/`.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, StringViewArray};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_engine::ReadOptions;
use shoal_spark_functions::{CastMode, cast, cast_array, error, refusal};
use shoal_spark_plan::{SparkType, StructField};

use super::OpenedTable;
use super::source::SourceFiles;
use crate::column::reference;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Returns each column with its value. A scan skips the files that a filter on such a value rules out.
    pub(super) fn partition_columns(
        &self,
        files: &SourceFiles<'_>,
        table: &OpenedTable,
        scan: &LogicalPlan,
    ) -> Result<Vec<(StructField, Expr)>> {
        let folders: BTreeSet<_> = table.files.iter().map(|file| files.listing.partitions(file)).collect();
        let lists: BTreeSet<Vec<&str>> =
            folders.iter().map(|pairs| pairs.iter().map(|(name, _)| name.as_str()).collect()).collect();
        if lists.len() > 1 {
            let lists: Vec<String> = lists.iter().map(|names| format!("({})", names.join(", "))).collect();
            let what = format!("The files are in folders of different partition columns: {}.", lists.join(" and "));
            return Err(error("CONFLICTING_PARTITION_COLUMN_NAMES", what));
        }
        let context = self.context(scan.schema());
        let column = |(at, name): (usize, &str)| {
            let given = files.schema.into_iter().flatten().find(|column| self.settings.same_name(&column.name, name));
            let texts = || folders.iter().filter_map(|pairs| pairs[at].1.as_deref()).collect::<BTreeSet<_>>();
            let column = given.cloned().unwrap_or_else(|| StructField::new(name, type_of(&texts())));
            self.check_partition_zone(&column.data_type, files.zone)?;
            let text = context.value(reference(&format!("{}{name}", ReadOptions::PATH_PREFIX)), name)?;
            let value = cast(text, &column.data_type, CastMode::Ansi, context)?;
            Ok((column, value.expr))
        };
        lists.into_iter().flatten().enumerate().map(column).collect()
    }

    /// Folders spell timestamps in the session's time zone, where Spark would take that of the option.
    pub(crate) fn check_partition_zone(&self, column: &SparkType, option: Option<&String>) -> Result<()> {
        if *column == SparkType::Timestamp && option.is_some_and(|zone| *zone != self.settings.time_zone) {
            let what = "the option timeZone with a partition column of timestamps";
            return Err(refusal(what, "set spark.sql.session.timeZone to that zone"));
        }
        Ok(())
    }
}

fn type_of(texts: &BTreeSet<&str>) -> SparkType {
    let all = |is: fn(&str) -> bool| !texts.is_empty() && texts.iter().all(|text| is(text));
    let all_fit = |to: &SparkType| {
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        cast_array(&texts, &to.to_arrow(), CastMode::Try, "UTC").is_ok_and(|values| values.null_count() == 0)
    };
    let digits = |text: &&str| text.trim_start_matches(['+', '-', '0']).len();
    let precision = texts.iter().map(digits).max().unwrap_or(0);
    match () {
        () if all(|text| text.parse::<i32>().is_ok()) => SparkType::Integer,
        () if all(|text| text.parse::<i64>().is_ok()) => SparkType::Long,
        () if all(|text| text.parse::<i128>().is_ok()) && precision <= SparkType::PRECISION_MAX.into() => {
            SparkType::Decimal { precision: precision as u8, scale: 0 }
        }
        () if all(|text| text.parse::<f64>().is_ok_and(f64::is_finite)) => SparkType::Double,
        () if all(|text| has_shape(text, "0000-00-00")) && all_fit(&SparkType::Date) => SparkType::Date,
        () if all(is_day_or_time) && all_fit(&SparkType::Timestamp) => SparkType::Timestamp,
        () => SparkType::String,
    }
}

fn is_day_or_time(text: &str) -> bool {
    ["0000-00-00", "0000-00-00 00:00:00", "0000-00-00 00:00:00.0"].iter().any(|shape| has_shape(text, shape))
}

/// Whether a text is like `shape`, in which 0 stands for a digit.
fn has_shape(text: &str, shape: &str) -> bool {
    text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).eq(shape.bytes())
}
