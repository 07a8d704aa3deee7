//! The rows of a table: matched to its columns, and cast as Spark casts what it stores.

use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::functions::core::expr_fn::nullif;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit, when};
use shoal_arrow::error::external;
use shoal_engine::{FILE_ID_COLUMN, ROW_ID_COLUMN, partition_columns};
use shoal_spark_functions::{CastMode, TypedExpr, cast, cast_by_name, error, nullable, refusal};
use shoal_spark_plan::{Expression, Plan, Settings, SparkType, Write, WriteTarget};

use super::files::check_storable;
use super::merged_type::merged_type;
use super::target::TableLayout;
use super::{name_of_target, named, split_partitions};
use crate::column::{SparkColumn, reference};
use crate::read::{StoredName, check_distinct};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    pub(super) fn table_rows(
        &mut self,
        write: &Write,
        layout: &TableLayout,
        plan: LogicalPlan,
        mut values: Vec<TypedExpr>,
    ) -> Result<LogicalPlan> {
        let target = std::sync::Arc::clone(&self.tables.target);
        let Some(table) = self.stored(&target)? else {
            if let WriteTarget::Insert { name, .. } = &write.target {
                return Err(StoredName::of(name, self.settings)?.not_found());
            }
            values.iter().try_for_each(|value| check_storable("Delta", value))?;
            let (data, partitions) = split_partitions(values.clone(), write, self.settings)?;
            let values = if layout.is_delta { values } else { [data, partitions].concat() };
            let stored = |mut value: TypedExpr| {
                let name = std::mem::take(&mut value.name);
                let is_key = write.partition_by.iter().any(|key| self.settings.same_name(key, &name));
                (name, if is_key { partition_value(value) } else { value.expr })
            };
            return named(plan, values.into_iter().map(stored));
        };
        let (columns, mut constants) = (table.values()?, Vec::new());
        let by_name = !matches!(write.target, WriteTarget::Insert { .. });
        if let WriteTarget::Insert { columns: listed, partition, .. } = &write.target {
            let keys = partition_columns(self.session, name_of_target(write));
            let is_key = |name: &String| keys.iter().any(|at| self.settings.same_name(&columns[*at].name, name));
            if let Some((name, _)) = partition.iter().find(|(name, _)| !is_key(name)) {
                return Err(error("NON_PARTITION_COLUMN", format!("`{name}` is no partition column.")));
            }
            constants = self.constants(partition, &table)?;
            name_by_position(&mut values, listed, &columns, &constants, self.settings)?;
            values.extend(constants.iter().cloned());
        }
        check_distinct(values.iter().map(|value| value.name.as_str()), self.settings)?;
        let (context, mut row) = (self.context(plan.schema()), Vec::new());
        let keys = partition_columns(self.session, name_of_target(write));
        for (position, column) in columns.iter().enumerate() {
            let value = match values.iter().position(|value| self.settings.same_name(&value.name, &column.name)) {
                Some(at) => values.remove(at),
                // The engine fills it in.
                None if target.has_default(&column.name) && !layout.keeps_rows => continue,
                None if target.has_default(&column.name) => {
                    let what = format!("the default of `{}` in a write that replaces some rows", column.name);
                    return Err(refusal(&what, "give the column a value"));
                }
                None if layout.is_delta || !by_name => context.value(lit(ScalarValue::Null), "NULL")?,
                None => {
                    return Err(incompatible("CANNOT_FIND_DATA", format!("there is no data for `{}`", column.name)));
                }
            };
            let to = nullable(&column.data_type);
            let value = if layout.is_delta && by_name {
                let merged = merged_type(&column.name, &to, &value.data_type, layout.casts)?;
                if merged != to && (!layout.adds_columns || layout.keeps_rows) {
                    let (from, to) = (value.data_type.sql(), to.sql());
                    return Err(schema_mismatch(format!("`{}` is \"{from}\", not \"{to}\"", column.name), layout));
                }
                cast_by_name(value, &nullable(&merged), context)?
            } else if layout.is_delta || is_assignable(&value.data_type, &to, by_name) {
                cast(value, &to, CastMode::Ansi, context)?
            } else {
                let what = format!("`{}` is \"{}\", not \"{}\"", column.name, value.data_type.sql(), to.sql());
                return Err(incompatible("CANNOT_SAFELY_CAST", what));
            };
            row.push((column.name.clone(), if keys.contains(&position) { partition_value(value) } else { value.expr }));
        }
        if let Some(extra) = values.first().filter(|_| !layout.adds_columns || layout.keeps_rows) {
            return Err(schema_mismatch(format!("it has no column `{}`", extra.name), layout));
        }
        values.iter().try_for_each(|value| check_storable("Delta", value))?;
        let rows = named(plan, row.into_iter().chain(values.into_iter().map(|value| (value.name, value.expr))))?;
        if layout.keeps_rows { self.with_kept_rows(rows, table, layout, &constants) } else { Ok(rows) }
    }

    /// Counts the rows that are replaced in each file of the table, as the search of a DELETE does.
    pub(super) fn replaced_files(&mut self, write: &Write, layout: &TableLayout) -> Result<LogicalPlan> {
        let target = std::sync::Arc::clone(&self.tables.target);
        let Some(mut table) = self.stored(&target)? else { return internal_err!("a replacement lacks its table") };
        let is_id = |column: &mut SparkColumn| [FILE_ID_COLUMN, ROW_ID_COLUMN].contains(&column.name.as_str());
        let ids: Vec<Expr> = table.columns.extract_if(.., is_id).map(|column| column.expr()).collect();
        let Some(file) = ids.into_iter().next() else { return internal_err!("the rows of a table lack their files") };
        let constants = match &write.target {
            WriteTarget::Insert { partition, .. } => self.constants(partition, &table)?,
            _ => Vec::new(),
        };
        let is_replaced = self.replaced(&table, layout, &constants)?;
        let files = LogicalPlanBuilder::from(table.plan).filter(is_replaced)?;
        let files = files.aggregate([file.clone()], [count(lit(1_i64)).alias("rows")])?.build()?;
        let counts = [file].into_iter().chain(["rows"; 4].map(reference));
        named(files, counts.enumerate().map(|(at, value)| (format!("replaced {at}"), value)))
    }

    /// Resolves the values of `PARTITION (name = value)`, each as the type of its column.
    fn constants(&mut self, partition: &[(String, Expression)], table: &ResolvedRelation) -> Result<Vec<TypedExpr>> {
        let (columns, mut constants) = (table.values()?, Vec::new());
        let nothing = ResolvedRelation::new(LogicalPlanBuilder::empty(true).build()?, Vec::new());
        for (name, value) in partition {
            let column = columns.iter().find(|column| self.settings.same_name(&column.name, name));
            let column =
                column.ok_or_else(|| error("NON_PARTITION_COLUMN", format!("There is no column `{name}`.")))?;
            let value = self.value(value, &nothing)?;
            let value = cast(value, &column.data_type, CastMode::Ansi, self.context(nothing.plan.schema()))?;
            constants.push(TypedExpr { name: column.name.clone(), ..value });
        }
        Ok(constants)
    }

    /// Adds the rows of the table that are not replaced. New rows must be among those that are.
    fn with_kept_rows(
        &mut self,
        rows: LogicalPlan,
        table: ResolvedRelation,
        layout: &TableLayout,
        constants: &[TypedExpr],
    ) -> Result<LogicalPlan> {
        let new = self.adopt(rows, table.visible().map(|column| column.name.clone()).collect::<Vec<_>>())?;
        let (is_replaced, is_new) =
            (self.replaced(&table, layout, constants)?, self.replaced(&new, layout, constants)?);
        let context = self.context(new.plan.schema());
        let condition = layout.replace_where.as_deref().unwrap_or_default();
        let message = context.value(lit(format!("A written row does not match replaceWhere: {condition}")), "")?;
        let failure = cast(context.call("raise_error", vec![message])?, &SparkType::Boolean, CastMode::Ansi, context)?;
        let checked = when(is_new, lit(true)).otherwise(failure.expr)?;
        let filtered = |rows: ResolvedRelation, condition: Expr| {
            let columns: Vec<_> = rows.visible().map(|column| (column.name.clone(), column.expr())).collect();
            named(LogicalPlanBuilder::from(rows.plan).filter(condition)?.build()?, columns)
        };
        LogicalPlanBuilder::from(filtered(table, is_replaced.is_not_true())?).union(filtered(new, checked)?)?.build()
    }

    fn replaced(&mut self, rows: &ResolvedRelation, layout: &TableLayout, constants: &[TypedExpr]) -> Result<Expr> {
        let mut condition = match &layout.replace_where {
            Some(text) => {
                let mut subqueries = Plan::default();
                let condition = shoal_spark_sql::parse_expression(text, &mut subqueries).map_err(external)?;
                if subqueries.relations().next().is_some() {
                    return Err(refusal("a subquery in replaceWhere", ""));
                }
                self.condition(&condition, &[rows])?
            }
            None => lit(true),
        };
        for column in rows.values()? {
            if let Some(constant) = constants.iter().find(|constant| constant.name == column.name) {
                condition =
                    condition.and(self.context(rows.plan.schema()).call("<=>", vec![column, constant.clone()])?.expr);
            }
        }
        Ok(condition)
    }
}

/// Names the values of an INSERT after the columns that they go to.
fn name_by_position(
    values: &mut [TypedExpr],
    listed: &[String],
    columns: &[TypedExpr],
    constants: &[TypedExpr],
    settings: &Settings,
) -> Result<()> {
    let open = columns.iter().map(|column| &column.name).filter(|name| constants.iter().all(|it| it.name != **name));
    if let Some(name) = listed.iter().find(|name| columns.iter().all(|it| !settings.same_name(&it.name, name))) {
        return Err(error("UNRESOLVED_COLUMN.WITHOUT_SUGGESTION", format!("The table has no column `{name}`.")));
    }
    let names: Vec<String> = if listed.is_empty() { open.cloned().collect() } else { listed.to_vec() };
    if names.len() != values.len() {
        let class = if names.len() < values.len() { "TOO_MANY_DATA_COLUMNS" } else { "NOT_ENOUGH_DATA_COLUMNS" };
        let what = format!("Cannot write {} columns to ({}).", values.len(), names.join(", "));
        return Err(error(&format!("INSERT_COLUMN_ARITY_MISMATCH.{class}"), what));
    }
    values.iter_mut().zip(names).for_each(|(value, name)| value.name = name);
    Ok(())
}

/// Delta stores the empty text of a partition column as NULL.
pub(super) fn partition_value(value: TypedExpr) -> Expr {
    if value.data_type == SparkType::String { nullif(value.expr, lit("")) } else { value.expr }
}

fn schema_mismatch(why: String, layout: &TableLayout) -> datafusion::common::DataFusionError {
    let remedy = if layout.keeps_rows { "ALTER TABLE" } else { "the option mergeSchema" };
    let why = format!("{why} ({remedy} changes that)");
    match layout.is_delta {
        true => error(
            "DELTA_METADATA_MISMATCH",
            format!("A schema mismatch detected when writing to the Delta table: {why}."),
        ),
        false => incompatible("EXTRA_COLUMNS", why),
    }
}

fn incompatible(class: &str, why: String) -> datafusion::common::DataFusionError {
    error(&format!("INCOMPATIBLE_DATA_FOR_TABLE.{class}"), format!("Cannot write this data to the table: {why}."))
}

/// Whether ANSI's store assignment allows a cast. The fields of structs meet by position.
fn is_assignable(from: &SparkType, to: &SparkType, needs_same_names: bool) -> bool {
    use SparkType::*;
    let nested = |from, to| is_assignable(from, to, needs_same_names);
    match (from, to) {
        (Null, _) | (Date | Timestamp | TimestampNtz, Date | Timestamp | TimestampNtz) => true,
        (Array { element: from, .. }, Array { element: to, .. }) => nested(from, to),
        (Map { key, value, .. }, Map { key: to_key, value: to_value, .. }) => {
            nested(key, to_key) && nested(value, to_value)
        }
        (Struct(from), Struct(to)) if from.len() == to.len() => from.iter().zip(to).all(|(from, to)| {
            (!needs_same_names || from.name.eq_ignore_ascii_case(&to.name)) && nested(&from.data_type, &to.data_type)
        }),
        (Array { .. } | Map { .. } | Struct(_), _) => false,
        _ => from == to || *to == String || from.is_numeric() && to.is_numeric(),
    }
}
