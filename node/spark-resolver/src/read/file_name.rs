//! `input_file_name()`: a hidden column of the files that a query reads.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_engine::ReadOptions;
use shoal_spark_functions::{Value, refusal};
use shoal_spark_plan::{Expression, SparkType, StructField};

use crate::column::{Visibility, reference};
use crate::resolved::Resolved;
use crate::resolver::Resolver;
use crate::scope::Scope;

pub(crate) const INPUT_FILE_NAME: &str = "input_file_name";

const HIDDEN_COLUMN: &str = "_input_file_name";

impl Resolver<'_> {
    /// Returns these columns, and the hidden one if the scan has the names of its files.
    pub(super) fn with_file_name(
        &mut self,
        plan: LogicalPlan,
        mut columns: Vec<(StructField, Expr)>,
    ) -> Result<Resolved> {
        let (field, shown) = (format!("{}filename", ReadOptions::PATH_PREFIX), columns.len());
        if plan.schema().has_column_with_unqualified_name(&field) {
            columns.push((StructField::new(HIDDEN_COLUMN, SparkType::String), reference(&field)));
        }
        let mut rows = self.with_columns_of(plan, columns)?;
        rows.columns.iter_mut().skip(shown).for_each(|column| column.visibility = Visibility::Hidden);
        Ok(rows)
    }

    pub(crate) fn input_file_name(&mut self, scope: &mut Scope<'_>) -> Result<Value> {
        let column = Expression::column(HIDDEN_COLUMN);
        let remedy = "call it on the rows of one spark.read of plain files, before a view, a join or an aggregate";
        let value = self.expression(&column, scope).map_err(|_| refusal("input_file_name() here", remedy))?;
        Ok(Value { name: format!("{INPUT_FILE_NAME}()"), ..value })
    }
}
