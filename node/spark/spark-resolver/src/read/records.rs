//! Turns the records of CSV, JSON and text into columns.

use datafusion::common::{Result, UnnestOptions};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit, not};
use shoal_engine::RecordSyntax;
use shoal_spark_functions::{RecordFormat, error};
use shoal_spark_plan::{RelationId, SparkType, StructField};

use super::unsupported_type;
use crate::column::reference;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Returns the records in the first column of a relation.
    pub(super) fn records_in_column(&mut self, input: RelationId) -> Result<(LogicalPlan, Expr)> {
        let input = self.relation(input)?;
        let first = input.values()?.into_iter().next().filter(|value| value.data_type == SparkType::String);
        let first =
            first.ok_or_else(|| error("DATAFRAME_INPUT_NOT_STRING_TYPE", "The first column must be a string."))?;
        let records = LogicalPlanBuilder::from(input.plan).filter(first.expr.clone().not_eq(lit("")))?;
        Ok((records.build()?, first.expr))
    }

    /// Returns a plan with a row for each row of the records, and the values of its columns. The plan keeps its fields.
    pub(super) fn parse(
        &self,
        records: LogicalPlan,
        record: Expr,
        format: &RecordFormat,
        columns: &[StructField],
    ) -> Result<(LogicalPlan, Vec<Expr>)> {
        format.check(columns)?;
        if columns.is_empty() {
            return Ok((records, Vec::new()));
        }
        let id = self.new_id("parsed");
        let kept = records.schema().columns().into_iter().map(Expr::Column);
        let with = |parsed: Expr| LogicalPlanBuilder::from(records).project(kept.chain([parsed.alias(&id)]));
        Ok(match format.fields(record.clone(), columns) {
            Some(fields) => {
                let value = |(at, column): (usize, &StructField)| format.column(reference(&id), at, &column.data_type);
                (with(fields)?.build()?, columns.iter().enumerate().map(value).collect())
            }
            None => {
                let column = datafusion::common::Column::new_unqualified(&id);
                let options = UnnestOptions::new().with_preserve_nulls(false);
                let rows = with(format.rows(record, columns))?.unnest_column_with_options(column, options)?;
                (rows.build()?, columns.iter().map(|column| get_field(reference(&id), column.name.as_str())).collect())
            }
        })
    }
}

/// Returns the records of a scan without the headers.
pub(super) fn rows_of_files(scan: LogicalPlan, format: &RecordFormat) -> Result<(LogicalPlan, Expr)> {
    let mut rows = LogicalPlanBuilder::from(scan);
    if format.dialect().is_some_and(|dialect| dialect.has_header) {
        rows = rows.filter(not(reference(RecordSyntax::IS_FIRST)))?;
    }
    Ok((rows.build()?, reference(RecordSyntax::RECORD)))
}

/// Returns the one column of text files.
pub(super) fn text_column(given: Option<Vec<StructField>>) -> Result<Vec<(StructField, Expr)>> {
    let columns = given.unwrap_or_else(|| vec![StructField::new("value", SparkType::String)]);
    match &columns[..] {
        [column] if column.data_type != SparkType::String => {
            Err(unsupported_type("Text", &column.name, &column.data_type))
        }
        [] | [_] => Ok(columns.into_iter().map(|column| (column, reference(RecordSyntax::RECORD))).collect()),
        _ => {
            Err(error("TEXT_DATA_SOURCE_WITH_MULTIPLE_COLUMNS", format!("Text has one column, not {}.", columns.len())))
        }
    }
}
