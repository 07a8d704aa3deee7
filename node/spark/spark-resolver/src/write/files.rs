//! The rows of plain files.

use datafusion::common::Result;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, lit};
use shoal_spark_functions::{CastMode, TypedExpr, cast, error};
use shoal_spark_plan::{SparkType, StructField};

use super::named;
use super::target::FileLayout;
use crate::column::reference;
use crate::read::unsupported_type;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Returns the columns of the files, and then the texts that name their folders.
    pub(super) fn file_rows(
        &self,
        layout: &FileLayout,
        plan: LogicalPlan,
        data: Vec<TypedExpr>,
        partitions: Vec<TypedExpr>,
    ) -> Result<LogicalPlan> {
        let mut columns: Vec<_> = data.iter().map(|value| (value.name.clone(), value.expr.clone())).collect();
        let mut may_be_blank = None;
        match (layout, &data[..]) {
            (FileLayout::Parquet, _) => data.iter().try_for_each(|value| check_storable("Parquet", value))?,
            (FileLayout::Text, [value]) if value.data_type == SparkType::String => {}
            (FileLayout::Text, [value]) => return Err(unsupported_type("Text", &value.name, &value.data_type)),
            (FileLayout::Text, _) => {
                let what = format!("Text has one column, not {}.", data.len());
                return Err(error("TEXT_DATA_SOURCE_WITH_MULTIPLE_COLUMNS", what));
            }
            (FileLayout::Records(format), _) => {
                format.check(
                    &data.iter().map(|it| StructField::new(&it.name, it.data_type.clone())).collect::<Vec<_>>(),
                )?;
                let header = format.header(data.iter().map(|value| value.name.as_str()));
                let name = header.unwrap_or_else(|| data[0].name.clone());
                may_be_blank = (format.dialect().is_some() && data.len() == 1).then(|| reference(&name));
                columns = vec![(name, format.record(columns))];
            }
        }
        for value in partitions {
            let name = value.name.clone();
            columns.push((name, cast(value, &SparkType::String, CastMode::Ansi, self.context(plan.schema()))?.expr));
        }
        let rows = named(plan, columns)?;
        match may_be_blank {
            // Spark writes no blank line for a single NULL.
            Some(line) => LogicalPlanBuilder::from(rows).filter(line.not_eq(lit("")))?.build(),
            None => Ok(rows),
        }
    }
}

/// Refuses the types that Spark would not read back from Parquet as they were.
pub(super) fn check_storable(format: &str, value: &TypedExpr) -> Result<()> {
    fn is_storable(data_type: &SparkType) -> bool {
        use SparkType::*;
        match data_type {
            YearMonthInterval | DayTimeInterval | CalendarInterval | Time => false,
            Array { element, .. } => is_storable(element),
            Map { key, value, .. } => is_storable(key) && is_storable(value),
            Struct(fields) => !fields.is_empty() && fields.iter().all(|field| is_storable(&field.data_type)),
            _ => true,
        }
    }
    if is_storable(&value.data_type) { Ok(()) } else { Err(unsupported_type(format, &value.name, &value.data_type)) }
}
