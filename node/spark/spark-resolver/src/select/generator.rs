//! Generators such as `explode`, which give any number of rows for one row.

use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::common::{Column as Reference, NullHandling, RecursionUnnestOption, Result, UnnestOptions};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Unnest};
use shoal_spark_functions::{FunctionKind, TypedExpr, error};
use shoal_spark_plan::{Expression, SparkType};

use super::Clauses;
use super::items::{Generator, SelectItem};
use crate::column::OutputColumn;
use crate::expression::field_of;
use crate::resolved::{ResolvedRelation, column_value};
use crate::resolver::Resolver;
use crate::scope::NameScope;
use crate::syntax::{kind_of, without_alias};

/// More rows than any relation has.
const ALL_ROWS: usize = usize::MAX >> 8;

impl Resolver<'_> {
    /// Resolves a generator in the place of a table.
    pub(crate) fn generator_table(&mut self, name: &str, arguments: &[Expression]) -> Result<ResolvedRelation> {
        let call = Expression::call(name, arguments.to_vec());
        if !matches!(kind_of(&call), Some(FunctionKind::Generator { .. })) {
            let class =
                if kind_of(&call).is_some() { "NOT_A_TABLE_FUNCTION" } else { "UNRESOLVABLE_TABLE_VALUED_FUNCTION" };
            let what = format!("Could not resolve `{name}` to a table-valued function.");
            return Err(error(class, what));
        }
        self.select(ResolvedRelation::new(LogicalPlanBuilder::empty(true).build()?, Vec::new()), &[call])
    }

    /// Appends the columns of a generator under the qualifier `alias`, and under `names` if there are any.
    pub(crate) fn lateral_view(
        &mut self,
        input: ResolvedRelation,
        generator: &Expression,
        is_outer: bool,
        alias: &str,
        names: &[String],
    ) -> Result<ResolvedRelation> {
        let Some(FunctionKind::Generator { is_outer: is_always_outer }) = kind_of(generator) else {
            return Err(error(
                "UNSUPPORTED_GENERATOR.NOT_GENERATOR",
                "LATERAL VIEW needs a generator, such as `explode`.",
            ));
        };
        let generator = Expression::Alias { child: Box::new(generator.clone()), names: names.to_vec(), metadata: None };
        let mut scope = NameScope::new(&[&input])?;
        let mut generated = self.generator_items(&generator, is_outer || is_always_outer, &mut scope)?;
        generated.iter_mut().for_each(|item| item.column.qualifier = vec![alias.into()]);
        let (time_window, items) =
            (scope.time_window, input.visible().map(SelectItem::kept).chain(generated).collect());
        self.build(input, Clauses { time_window, items, ..Clauses::default() })
    }

    /// Returns an item for the structs of a generator, and one for each of their fields.
    pub(super) fn generator_items(
        &mut self,
        expression: &Expression,
        is_outer: bool,
        scope: &mut NameScope<'_>,
    ) -> Result<Vec<SelectItem>> {
        let (array, _) = self.any_call(without_alias(expression), scope)?;
        let row = self.new_column("row");
        scope.declare([element_field(&array, &row.id, scope)?])?;
        let value = column_value(&row, &scope.schema)?;
        let fields: Vec<String> = match &value.data_type {
            SparkType::Struct(fields) => fields.iter().map(|field| field.name.clone()).collect(),
            _ => Vec::new(),
        };
        let names = match expression {
            Expression::Alias { names, .. } if !names.is_empty() => names,
            _ => &fields,
        };
        if names.len() != fields.len() {
            let what = format!("\"{}\" needs {} aliases, but got {}.", array.name, fields.len(), names.join(","));
            return Err(error("UDTF_ALIAS_NUMBER_MISMATCH", what));
        }
        let mut items = vec![SelectItem {
            column: row,
            expr: array.expr,
            generator: Some(Generator { is_outer }),
            is_shown: false,
        }];
        for (field, name) in fields.iter().zip(names) {
            let field = field_of(value.clone(), field, self.context(&scope.schema))?;
            items.push(SelectItem::new(self.new_column(name), field.expr));
        }
        Ok(items)
    }

    /// Repeats each row for the elements of `array`, which become the field `id`.
    pub(super) fn generate(
        &mut self,
        input: ResolvedRelation,
        id: &str,
        array: Expr,
        generator: Generator,
    ) -> Result<ResolvedRelation> {
        let array_id = self.new_id("array");
        let mut input = self.extend(input, vec![(array_id.clone(), array)])?;
        if !input.order.is_empty() {
            // A later sort would mix the elements of rows that tie. The limit keeps this one, and makes one stream.
            input = input.sorted();
            input.plan = LogicalPlanBuilder::from(input.plan).limit(0, Some(ALL_ROWS))?.build()?;
        }
        let (array, element) = (Reference::new_unqualified(array_id), Reference::new_unqualified(id));
        let nulls = if generator.is_outer { NullHandling::PreserveAndExpandEmpty } else { NullHandling::Drop };
        let renamed = RecursionUnnestOption { input_column: array.clone(), output_column: element, depth: 1 };
        let options = UnnestOptions::new().with_null_handling(nulls).with_recursions(renamed);
        let plan = LogicalPlan::Unnest(Unnest::try_new(Arc::new(input.plan), vec![array], options)?);
        Ok(ResolvedRelation::new(plan, input.columns))
    }

    /// Makes the call of `window` a column of the input, and returns that column.
    pub(crate) fn time_window(&self, call: TypedExpr, scope: &mut NameScope<'_>) -> Result<TypedExpr> {
        let column = match &scope.time_window {
            Some(known) if known.expr == call.expr => known.column.clone(),
            Some(_) => {
                let what = "Multiple time window expressions would result in a cartesian product of rows.";
                return Err(error("_LEGACY_ERROR_TEMP_1039", what));
            }
            None => {
                let column = self.new_column(&call.name);
                scope.declare([element_field(&call, &column.id, scope)?])?;
                scope.aliases.push(column.clone());
                scope.time_window = Some(OutputColumn { column: column.clone(), expr: call.expr });
                column
            }
        };
        column_value(&column, &scope.schema)
    }

    /// Gives each row once for each window that it is in. A row without a time is in none.
    pub(super) fn add_time_window(
        &mut self,
        input: ResolvedRelation,
        OutputColumn { column, expr }: OutputColumn,
    ) -> Result<ResolvedRelation> {
        if matches!(self.context(input.plan.schema()).value(expr.clone(), "")?.data_type, SparkType::Array { .. }) {
            return self.generate(input, &column.id, expr, Generator { is_outer: false });
        }
        let input = self.extend(input, vec![(column.id.clone(), expr)])?;
        self.filter(input, column.expr().is_not_null())
    }
}

/// Returns the field for the elements of an array, or for any other value itself.
fn element_field(value: &TypedExpr, id: &str, scope: &NameScope<'_>) -> Result<Field> {
    let data_type = match value.expr.get_type(&scope.schema)? {
        arrow::datatypes::DataType::List(element) => element.data_type().clone(),
        other => other,
    };
    Ok(Field::new(id, data_type, true))
}
