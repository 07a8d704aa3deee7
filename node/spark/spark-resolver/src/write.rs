//! Writes rows to files and tables.
//!
//! The engine stores and commits. Here the rows get the columns that it takes: those of the table, or for CSV, JSON and
//! text one column of lines.

mod change;
mod comments;
mod files;
mod merged_type;
mod table;
mod table_options;
mod target;

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use shoal_engine::{QueryPart, TARGET_TABLE, TableOptions, TableRequest, WriteRequest};
use shoal_spark_functions::{TypedExpr, discard, error};
use shoal_spark_plan::table_option::REPLACED_PART;
use shoal_spark_plan::{Query, Settings, Write, WriteTarget};

pub(crate) use self::change::change_query;
pub(crate) use self::comments::stored_metadata;
use self::comments::with_comments;
use self::target::{WriteDestination, WriteLayout};
use crate::read::check_distinct;
use crate::resolver::Resolver;

/// The session's name for the table that is written.
const TARGET: &str = "target";

/// Returns [`TARGET`], or the engine's name for the files that a change reads.
pub(crate) fn target_name(query: &Query) -> &'static str {
    query.write.as_ref().map_or(TARGET, name_of_target)
}

fn name_of_target(write: &Write) -> &'static str {
    let is_narrowed = matches!(write.target, WriteTarget::Change(_)) || write.options.contains_key(REPLACED_PART);
    if is_narrowed { TARGET_TABLE } else { TARGET }
}

/// Returns a query that the engine asks for, of a write that replaces some rows. `None` for any other write.
pub(crate) fn replacement_query(query: &Query, part: &QueryPart) -> Option<Query> {
    let layout = WriteDestination::of(query).ok()??.layout;
    matches!(layout, WriteLayout::Table(table) if table.keeps_rows).then_some(())?;
    let (mut query, part) = (query.clone(), if *part == QueryPart::TouchedFiles { "files" } else { "rows" });
    query.write.as_mut()?.options.insert(REPLACED_PART.into(), part.into());
    Some(query)
}

/// Returns what the engine is to do with the rows of a query. It checks the writer's options.
pub(crate) fn write_request(query: &Query) -> Result<Option<(WriteRequest, TableOptions)>> {
    Ok(WriteDestination::of(query)?.map(|target| match target.layout {
        WriteLayout::Table(table) => (target.request, *table.options),
        _ => (target.request, TableOptions::default()),
    }))
}

/// Returns the request for the table whose columns the rows must get.
pub(crate) fn target_request(query: &Query) -> Result<Option<TableRequest>> {
    Ok(WriteDestination::of(query)?.and_then(|target| match target.layout {
        _ if target_name(query) == TARGET_TABLE => Some(TableRequest::new(TARGET_TABLE, vec![target.request.folder])),
        WriteLayout::Table(table) if table.keeps_rows => Some(TableRequest::delta(TARGET, target.request.folder, None)),
        WriteLayout::Table(table) if table.keeps_columns => {
            Some(TableRequest::columns_of(TARGET, target.request.folder))
        }
        _ => None,
    }))
}

impl Resolver<'_> {
    /// Returns the plan of what a query writes.
    pub(crate) fn written(&mut self, query: &Query, write: &Write) -> Result<LogicalPlan> {
        if let WriteTarget::Change(change) = &write.target {
            let evolves_schema = write_request(query)?.is_some_and(|(_, options)| options.widens_columns);
            return self.change_plan(query, change, evolves_schema);
        }
        let rows = self.relation(query.root)?.sorted().only_visible()?;
        let (values, plan, columns) = (rows.values()?, rows.plan, rows.columns);
        if values.is_empty() {
            return Err(error("EMPTY_SCHEMA_NOT_SUPPORTED_FOR_DATASOURCE", "Rows without columns cannot be written."));
        }
        if crate::jdbc::database_write(query)?.is_some() {
            check_distinct(values.iter().map(|value| value.name.as_str()), self.settings)?;
            return named(plan, values.into_iter().map(|value| (value.name, value.expr)));
        }
        let Some(WriteDestination { layout, .. }) = WriteDestination::of(query)? else {
            return LogicalPlanBuilder::from(plan)
                .filter(discard(values.into_iter().map(|it| it.expr).collect()))?
                .build();
        };
        match layout {
            WriteLayout::Table(table) if table.searches_files => self.replaced_files(write, &table),
            WriteLayout::Table(table) => with_comments(self.table_rows(write, &table, plan, values)?, &columns),
            WriteLayout::Files(format) => {
                let (data, mut partitions) = split_partitions(values, write, self.settings)?;
                let zone = write.options.get("timezone");
                partitions.iter().try_for_each(|value| self.check_partition_zone(&value.data_type, zone))?;
                // Folders are spelled as in `partitionBy`, and those of a table as its columns.
                partitions.iter_mut().zip(&write.partition_by).for_each(|(value, name)| value.name.clone_from(name));
                self.file_rows(&format, plan, data, partitions)
            }
        }
    }
}

/// Returns the columns of the files, and those that name folders.
fn split_partitions(
    mut values: Vec<TypedExpr>,
    write: &Write,
    settings: &Settings,
) -> Result<(Vec<TypedExpr>, Vec<TypedExpr>)> {
    check_distinct(values.iter().map(|value| value.name.as_str()), settings)?;
    check_distinct(write.partition_by.iter().map(String::as_str), settings)?;
    let mut partitions = Vec::new();
    for name in &write.partition_by {
        let at = values.iter().position(|value| settings.same_name(&value.name, name));
        let missing =
            || error("PARTITION_COLUMN_NOT_FOUND_IN_SCHEMA", format!("There is no column `{name}` to partition by."));
        let value = values.remove(at.ok_or_else(missing)?);
        if value.data_type.to_arrow().is_nested() {
            let what = format!("Cannot use \"{}\" for the partition column `{name}`.", value.data_type.sql());
            return Err(error("INVALID_PARTITION_COLUMN_DATA_TYPE", what));
        }
        partitions.push(value);
    }
    if values.is_empty() {
        return Err(error("ALL_PARTITION_COLUMNS_NOT_ALLOWED", "Cannot use all columns for partition columns."));
    }
    Ok((values, partitions))
}

/// Projects values under their names.
fn named(plan: LogicalPlan, values: impl IntoIterator<Item = (String, Expr)>) -> Result<LogicalPlan> {
    LogicalPlanBuilder::from(plan).project(values.into_iter().map(|(name, expr)| expr.alias(name)))?.build()
}
