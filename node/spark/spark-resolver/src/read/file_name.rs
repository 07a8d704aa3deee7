//! `input_file_name()` and `_metadata`: a hidden column of the files that a query reads.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, lit};
use shoal_engine::ReadOptions;
use shoal_spark_functions::{TypedExpr, refusal};
use shoal_spark_plan::{Expression, Literal, SparkType, StructField};

use crate::column::{Visibility, reference};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;

pub(crate) const INPUT_FILE_NAME: &str = "input_file_name";

pub(crate) const FILE_METADATA: &str = "_metadata";

const HIDDEN_COLUMN: &str = "_input_file_name";

impl Resolver<'_> {
    /// Returns these columns, and the hidden one if the scan has the names of its files.
    pub(super) fn with_file_name(
        &mut self,
        plan: LogicalPlan,
        mut columns: Vec<(StructField, Expr)>,
    ) -> Result<ResolvedRelation> {
        let (field, shown) = (format!("{}filename", ReadOptions::PATH_PREFIX), columns.len());
        if plan.schema().has_column_with_unqualified_name(&field) {
            columns.push((StructField::new(HIDDEN_COLUMN, SparkType::String), reference(&field)));
        } else if matches!(plan, LogicalPlan::EmptyRelation(_)) {
            let name = lit(ScalarValue::Utf8View(Some(String::new())));
            columns.push((StructField::new(HIDDEN_COLUMN, SparkType::String), name));
        }
        let mut rows = self.with_columns_of(plan, columns)?;
        rows.columns.iter_mut().skip(shown).for_each(|column| column.visibility = Visibility::Hidden);
        Ok(rows)
    }

    pub(crate) fn input_file_name(&mut self, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        self.of_file_path(Expression::column(HIDDEN_COLUMN), format!("{INPUT_FILE_NAME}()"), scope)
    }

    /// Resolves a field of `_metadata`.
    pub(crate) fn file_metadata(&mut self, fields: &[String], scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        let (path, field) = (Expression::column(HIDDEN_COLUMN), fields.join("."));
        let expression = match field.as_str() {
            "file_path" => path,
            "file_name" => {
                let arguments = vec![path, Literal::String("/".into()).into(), Literal::Integer(-1).into()];
                Expression::call("substring_index", arguments)
            }
            _ => return Err(refusal("this use of _metadata", "name _metadata.file_path or _metadata.file_name")),
        };
        self.of_file_path(expression, field, scope)
    }

    fn of_file_path(&mut self, expression: Expression, name: String, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        let remedy = "use it on the rows of one spark.read of plain files, before a view, a join or an aggregate";
        let value = self.expression(&expression, scope).map_err(|_| refusal(format!("{name} here"), remedy))?;
        Ok(TypedExpr { name, ..value })
    }
}
