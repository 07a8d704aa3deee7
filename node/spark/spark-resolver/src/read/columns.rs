//! Gives the columns of scans Spark's types.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{DFSchema, DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::expr_rewriter::normalize_col;
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, lit};
use shoal_arrow::error::external;
use shoal_arrow::table_kind::TableKind;
use shoal_engine::ReadOptions;
use shoal_spark_functions::{cast_by_name, error, nullable, refusal};
use shoal_spark_plan::{Settings, SparkType, StructField};

use super::OpenedTable;
use super::source::{SourceFiles, SourceFormat};
use crate::column::{OutputColumn, SparkColumn, reference};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::write::stored_metadata;

impl Resolver<'_> {
    /// Returns the rows of a table with a schema, if there is one.
    pub(crate) fn stored(&mut self, table: &OpenedTable) -> Result<Option<ResolvedRelation>> {
        let Some(scan) = table.scan()? else { return Ok(None) };
        let column = |field: &FieldRef| {
            let mut column = StructField::of(field).map_err(external)?;
            column.metadata = column
                .metadata
                .or_else(|| stored_metadata(table.declared.as_ref()?.field_with_name(field.name()).ok()?));
            let value = as_type(field, &column.data_type);
            Ok((column, value))
        };
        let columns = scan.schema().fields().iter().map(column).collect::<Result<_>>()?;
        self.with_columns_of(scan, columns).map(Some)
    }

    /// Returns the columns of files that have a schema: all of them, or those of `given` by name.
    pub(super) fn typed_columns(
        &self,
        scan: &LogicalPlan,
        kind: TableKind,
        given: Option<&[StructField]>,
    ) -> Result<Vec<(StructField, Expr)>> {
        let fields = scan.schema().fields().iter().filter(|field| !field.name().starts_with(ReadOptions::PATH_PREFIX));
        let context = self.context(scan.schema());
        let read = |field: &Field, to: Option<&SparkType>| {
            let stored = nullable(&SparkType::of(field.data_type()).map_err(external)?);
            let from = spelled_as(&stored, to.unwrap_or(&stored), self.settings);
            let to = to.unwrap_or(&from);
            if !is_readable_as(&from, to) {
                let (name, from, to) = (field.name(), from.sql(), to.sql());
                let what = format!("The column `{name}` is {from} in the files, and cannot be read as {to}.");
                if kind == TableKind::Orc {
                    let what = format!("reading the {from} column `{name}` of ORC files as {to}");
                    return Err(refusal(what, "give it the type that it has in the files, and cast it"));
                }
                return Err(error("FAILED_READ_FILE.PARQUET_COLUMN_DATA_TYPE_MISMATCH", what));
            }
            if from == stored {
                return Ok((to.clone(), as_type(field, to)));
            }
            let renamed = cast_by_name(context.value(as_type(field, &stored), "")?, &from, context)?;
            Ok((to.clone(), datafusion::logical_expr::cast(renamed.expr, to.to_arrow())))
        };
        let own = |field: &FieldRef| {
            read(field, None).map(|(data_type, value)| (StructField::new(field.name(), data_type), value))
        };
        let by_name = |name: &str, to: &SparkType| -> Result<Option<Expr>> {
            let mut namesakes = fields.clone().filter(|field| self.settings.same_name(field.name(), name));
            check_distinct(namesakes.clone().map(|field| field.name().as_str()), self.settings)?;
            namesakes.next().map(|field| read(field, Some(to)).map(|(_, value)| value)).transpose()
        };
        // Hive 1 keeps the names of columns in its metastore, and only their positions in ORC files.
        let has_positions = kind == TableKind::Orc && fields.clone().any(|field| field.name() == "_col0");
        let wanted = |(at, column): (usize, &StructField)| {
            let to = nullable(&column.data_type);
            let numbered = if has_positions { by_name(&format!("_col{at}"), &to)? } else { None };
            let named =
                if has_positions && column.name.starts_with("_col") { None } else { by_name(&column.name, &to)? };
            let value = match (named, numbered) {
                // Each file has only one of them.
                (Some(named), Some(numbered)) => {
                    context.call("coalesce", vec![context.value(named, "")?, context.value(numbered, "")?])?.expr
                }
                (Some(only), None) | (None, Some(only)) => only,
                (None, None) => lit(ScalarValue::try_from(to.to_arrow())?),
            };
            Ok((column.clone(), value))
        };
        match given {
            None => fields.clone().map(own).collect(),
            Some(given) => given.iter().enumerate().map(wanted).collect(),
        }
    }

    /// Returns no rows. Only a given schema, or that of text, tells their columns.
    pub(super) fn no_files(&mut self, files: &SourceFiles<'_>) -> Result<ResolvedRelation> {
        let columns = match (files.schema, &files.format) {
            (Some(schema), _) => schema.to_vec(),
            (None, SourceFormat::Text) => vec![StructField::new("value", SparkType::String)],
            (None, _) => {
                return Err(error("UNABLE_TO_INFER_SCHEMA", "There is no file to infer a schema from: give one."));
            }
        };
        let field = |(at, column): (usize, &StructField)| {
            Field::new(at.to_string(), nullable(&column.data_type).to_arrow(), true)
        };
        let schema = DFSchema::try_from(Schema::new(columns.iter().enumerate().map(field).collect::<Vec<_>>()))?;
        let values = schema.columns().into_iter().map(Expr::Column);
        let plan = LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema: Arc::new(schema) });
        self.with_file_name(plan, columns.into_iter().zip(values).collect())
    }

    pub(super) fn with_columns_of(
        &mut self,
        plan: LogicalPlan,
        columns: Vec<(StructField, Expr)>,
    ) -> Result<ResolvedRelation> {
        let output = |(StructField { name, metadata, .. }, expr)| {
            // The optimizer compares columns with their qualifiers.
            Ok(OutputColumn {
                column: SparkColumn { metadata, ..self.new_column(name) },
                expr: normalize_col(expr, &plan)?,
            })
        };
        let outputs = columns.into_iter().map(output).collect::<Result<_>>()?;
        self.project(ResolvedRelation::new(plan, Vec::new()), outputs)
    }
}

/// Returns a field as a type. It is not cast for its layout alone, which would hide it from the scan's filters.
fn as_type(field: &Field, to: &SparkType) -> Expr {
    let (value, to) = (reference(field.name()), to.to_arrow());
    if differs_in_layout_only(field.data_type(), &to) { value } else { datafusion::logical_expr::cast(value, to) }
}

fn differs_in_layout_only(given: &DataType, wanted: &DataType) -> bool {
    match (given, wanted) {
        (DataType::Utf8, DataType::Utf8View) | (DataType::BinaryView, DataType::Binary) => true,
        _ => given == wanted,
    }
}

/// Returns `from` with the capitals that `to` has in the names of fields. Fields of the same name become one.
fn spelled_as(from: &SparkType, to: &SparkType, settings: &Settings) -> SparkType {
    use SparkType::{Array, Map, Struct};
    let inner = |from, to| Box::new(spelled_as(from, to, settings));
    match (from, to) {
        (Array { element, contains_null }, Array { element: to, .. }) => {
            Array { element: inner(element, to), contains_null: *contains_null }
        }
        (Map { key, value, contains_null }, Map { key: to_key, value: to_value, .. }) => {
            Map { key: inner(key, to_key), value: inner(value, to_value), contains_null: *contains_null }
        }
        (Struct(from), Struct(to)) => {
            let mut fields: Vec<StructField> = Vec::new();
            for field in from {
                let is_same = |other: &StructField| settings.same_name(&other.name, &field.name);
                if !fields.iter().any(is_same) {
                    let wanted = to.iter().find(|other| is_same(other)).unwrap_or(field);
                    let data_type = spelled_as(&field.data_type, &wanted.data_type, settings);
                    fields.push(StructField { name: wanted.name.clone(), data_type, ..field.clone() });
                }
            }
            Struct(fields)
        }
        _ => from.clone(),
    }
}

/// Whether Spark's reader of Parquet gives values of one type as another. Fields of structs meet by name.
fn is_readable_as(from: &SparkType, to: &SparkType) -> bool {
    use SparkType::*;
    match (from, to) {
        (Null, _) | (Byte | Short | Integer, Long | Double) | (Byte | Short, Integer) | (Byte, Short) => true,
        (Float, Double) | (Date | Timestamp, TimestampNtz) | (TimestampNtz, Timestamp) => true,
        (String, Binary) | (Binary, String) => true,
        (Decimal { precision, scale }, Decimal { precision: wider, scale: finer }) => {
            finer >= scale && *wider as i8 - finer >= *precision as i8 - scale
        }
        (Byte | Short | Integer, Decimal { precision, scale }) => *precision as i8 - scale >= 10,
        (Long, Decimal { precision, scale }) => *precision as i8 - scale >= 20,
        (Array { element: from, .. }, Array { element: to, .. }) => is_readable_as(from, to),
        (Map { key, value, .. }, Map { key: to_key, value: to_value, .. }) => {
            is_readable_as(key, to_key) && is_readable_as(value, to_value)
        }
        (Struct(from), Struct(to)) => to.iter().all(|wanted| {
            let found = from.iter().find(|field| field.name == wanted.name);
            found.is_none_or(|field| is_readable_as(&field.data_type, &wanted.data_type))
        }),
        _ => from == to,
    }
}

pub(crate) fn check_distinct<'a>(names: impl Iterator<Item = &'a str>, settings: &Settings) -> Result<()> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(if settings.is_case_sensitive { name.to_owned() } else { name.to_lowercase() }) {
            let what =
                format!("The column `{name}` already exists. Choose another name or rename the existing column.");
            return Err(error("COLUMN_ALREADY_EXISTS", what));
        }
    }
    Ok(())
}

pub(crate) fn unsupported_type(format: &str, name: &str, data_type: &SparkType) -> DataFusionError {
    let what =
        format!("The {format} datasource doesn't support the column `{name}` of the type \"{}\".", data_type.sql());
    error("UNSUPPORTED_DATA_TYPE_FOR_DATASOURCE", what)
}
