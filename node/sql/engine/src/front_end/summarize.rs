//! `SUMMARIZE`: statistics for each column of a query.
//!
//! The plan computes one row of aggregates in one pass, and unnests it into a row for each column.

use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::functions::expr_fn::{arrow_cast, get_field, named_struct, round};
use datafusion::functions_nested::expr_fn::make_array;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, ident, lit, when};
use shoal_arrow::type_names::sql_type_name;

use crate::session::TableBytes;

/// Quartiles are exact for tables up to this size. Exact quartiles hold all values in memory.
const EXACT_BYTES_MAX: u64 = 32 << 20;

/// The columns that an aggregate fills, where a column's type has it.
const FIGURES: [&str; 8] = ["min", "max", "approx_unique", "avg", "std", "q25", "q50", "q75"];

/// Builds the plan that summarizes the rows of `query`.
pub(crate) fn summarize(query: LogicalPlan, session: &SessionState) -> DfResult<LogicalPlan> {
    let is_small = session.config().get_extension::<TableBytes>().is_some_and(|bytes| bytes.0 <= EXACT_BYTES_MAX);
    let quantile = if is_small { "percentile_cont" } else { "approx_percentile_cont" };
    let mut aggregates = Aggregates { session, quantile, calls: Vec::new() };
    let count = aggregates.add("count", vec![lit(1_i64)])?;
    let columns = query.schema().iter().map(|column| aggregates.describe(Expr::from(column), column.1, &count));
    let rows = columns.collect::<DfResult<Vec<_>>>()?;
    let names = ["column_name", "column_type"].into_iter().chain(FIGURES).chain(["count", "null_percentage"]);
    LogicalPlanBuilder::from(query)
        .aggregate(Vec::<Expr>::new(), aggregates.calls)?
        .project([make_array(rows).alias("figures")])?
        .unnest_column("figures")?
        .project(names.map(|name| get_field(ident("figures"), name).alias(name)))?
        .build()
}

/// The aggregates of the one pass.
struct Aggregates<'a> {
    session: &'a SessionState,
    quantile: &'a str,
    calls: Vec<Expr>,
}

impl Aggregates<'_> {
    /// Adds a call, and returns the column of its result.
    fn add(&mut self, function: &str, arguments: Vec<Expr>) -> DfResult<Expr> {
        let name = format!("__figure_{}", self.calls.len());
        self.calls.push(self.session.udaf(function)?.call(arguments).alias(&name));
        Ok(ident(name))
    }

    /// Returns the struct that becomes the row of a column.
    fn describe(&mut self, column: Expr, field: &Field, count: &Expr) -> DfResult<Expr> {
        let mut row =
            vec![lit("column_name"), lit(field.name()), lit("column_type"), lit(sql_type_name(field.data_type()))];
        for (name, figure) in FIGURES.into_iter().zip(self.figures(&column, field.data_type())?) {
            let shown_as = if name == "approx_unique" { DataType::Int64 } else { DataType::Utf8View };
            row.extend([lit(name), cast(figure.unwrap_or(lit(ScalarValue::Null)), shown_as)]);
        }
        let nulls = count.clone() - self.add("count", vec![column])?;
        let percentage = round(vec![lit(100.0) * nulls / count.clone(), lit(2_i64)]);
        let percentage = when(count.clone().gt(lit(0_i64)), percentage).end()?;
        row.extend([lit("count"), count.clone(), lit("null_percentage"), percentage]);
        Ok(named_struct(row))
    }

    /// Returns the [`FIGURES`] of a column.
    fn figures(&mut self, column: &Expr, data_type: &DataType) -> DfResult<[Option<Expr>; 8]> {
        if data_type.is_nested() || data_type.is_null() {
            return Ok(Default::default());
        }
        // The cast keeps the order of texts, also where they spell dates.
        let compared = if data_type.is_string() { cast(column.clone(), DataType::Utf8View) } else { column.clone() };
        let min = self.add("min", vec![compared.clone()])?;
        let max = self.add("max", vec![compared])?;
        // `approx_distinct` does not take floats, so it counts their text.
        let counted = if data_type.is_floating() { cast(column.clone(), DataType::Utf8View) } else { column.clone() };
        let unique = self.add("approx_distinct", vec![counted])?;
        let (mut average, mut deviation, mut quartiles) = (None, None, [None, None, None]);
        if data_type.is_numeric() {
            let value = cast(column.clone(), DataType::Float64);
            average = Some(self.add("avg", vec![value.clone()])?);
            deviation = Some(self.add("stddev", vec![value.clone()])?);
            quartiles = self.quartiles(&value)?.map(Some);
        } else if matches!(data_type, DataType::Date32 | DataType::Timestamp(..)) {
            let whole = if *data_type == DataType::Date32 { "Int32" } else { "Int64" };
            let value = cast(arrow_cast(column.clone(), lit(whole)), DataType::Float64);
            let back = |figure| arrow_cast(arrow_cast(round(vec![figure]), lit(whole)), lit(data_type.to_string()));
            quartiles = self.quartiles(&value)?.map(back).map(Some);
        }
        let [q25, q50, q75] = quartiles;
        Ok([Some(min), Some(max), Some(unique), average, deviation, q25, q50, q75])
    }

    fn quartiles(&mut self, value: &Expr) -> DfResult<[Expr; 3]> {
        let mut at = |share: f64| self.add(self.quantile, vec![value.clone(), lit(share)]);
        Ok([at(0.25)?, at(0.5)?, at(0.75)?])
    }
}
