//! `df.to(schema)`: picks, orders and casts columns and the fields of structs by name.

use datafusion::common::Result;
use shoal_spark_functions::{cast_by_name, error};
use shoal_spark_plan::{Literal, RelationId, Settings, SparkType, StructField};

use super::constant;
use crate::column::SparkColumn;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    pub(crate) fn reconcile(&mut self, input: RelationId, schema: &[StructField]) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let (context, values, columns) =
            (self.context(input.plan.schema()), input.values()?, Vec::from_iter(input.visible()));
        let given = values.iter().map(|value| StructField {
            is_nullable: value.is_nullable,
            ..StructField::new(&value.name, value.data_type.clone())
        });
        let (given, mut outputs) = (Vec::from_iter(given), Vec::new());
        for field in schema {
            let at = find(&given, field, self.settings)?;
            let value = match at {
                Some(at) => cast_by_name(values[at].clone(), &field.data_type, context)?,
                None => constant(Literal::Null(field.data_type.clone()), context)?,
            };
            let mut output = self.named(&field.name, value.expr);
            let old: Option<&SparkColumn> = at.map(|at| columns[at]);
            if let Some(old) = old.filter(|old| old.expr() == output.expr && old.name == field.name) {
                output = old.keep();
            }
            output.column.metadata = merged(old.and_then(|old| old.metadata.as_deref()), field.metadata.as_deref());
            outputs.push(output);
        }
        self.project(input, outputs)
    }
}

/// Returns the position of the field that becomes `wanted`, and checks that it can. `None` stands for NULL.
fn find(given: &[StructField], wanted: &StructField, settings: &Settings) -> Result<Option<usize>> {
    let name = &wanted.name;
    let mut matches = given.iter().enumerate().filter(|(_, field)| settings.same_name(&field.name, name));
    match (matches.next(), matches.next()) {
        (None, _) if wanted.is_nullable => Ok(None),
        (None, _) => {
            let what = format!("A column or field with name `{name}` cannot be resolved, and may not be NULL.");
            Err(error("UNRESOLVED_COLUMN.WITHOUT_SUGGESTION", what))
        }
        (Some((at, field)), None) => {
            check_nulls(name, field.is_nullable, wanted.is_nullable)?;
            check_type(name, &field.data_type, &wanted.data_type, settings).map(|()| Some(at))
        }
        _ => Err(error("AMBIGUOUS_COLUMN_OR_FIELD", format!("Column or field `{name}` is ambiguous."))),
    }
}

fn check_nulls(name: &str, has_nulls: bool, takes_nulls: bool) -> Result<()> {
    let what = || format!("Column or field `{name}` is nullable while it's required to be non-nullable.");
    if has_nulls && !takes_nulls { Err(error("NULLABLE_COLUMN_OR_FIELD", what())) } else { Ok(()) }
}

/// Allows the casts that storing a value in a table does.
fn check_type(name: &str, from: &SparkType, to: &SparkType, settings: &Settings) -> Result<()> {
    use SparkType::*;
    let is_assignable = match (from, to) {
        (Struct(given), Struct(wanted)) => {
            return wanted.iter().try_for_each(|field| find(given, field, settings).map(drop));
        }
        (Array { element, contains_null }, Array { element: wanted, contains_null: takes_nulls }) => {
            check_nulls(name, *contains_null, *takes_nulls)?;
            return check_type(name, element, wanted, settings);
        }
        (Map { key, value, contains_null }, Map { key: wanted_key, value: wanted, contains_null: takes_nulls }) => {
            check_nulls(name, *contains_null, *takes_nulls)?;
            return check_type(name, key, wanted_key, settings).and(check_type(name, value, wanted, settings));
        }
        (Struct(_) | Array { .. } | Map { .. }, _) => false,
        (Null, _) | (_, String) | (Date | Timestamp | TimestampNtz, Date | Timestamp | TimestampNtz) => true,
        _ => from == to || (from.is_numeric() && to.is_numeric()),
    };
    let what = || {
        format!("Column or field `{name}` is of type \"{}\" while it's required to be \"{}\".", from.sql(), to.sql())
    };
    if is_assignable { Ok(()) } else { Err(error("INVALID_COLUMN_OR_FIELD_DATA_TYPE", what())) }
}

/// Merges two JSON objects. The keys of the second win.
fn merged(old: Option<&str>, new: Option<&str>) -> Option<String> {
    type Object = serde_json::Map<String, serde_json::Value>;
    let objects = [old, new].into_iter().flatten().filter_map(|text| serde_json::from_str::<Object>(text).ok());
    let all: Object = objects.flatten().collect();
    (!all.is_empty()).then(|| serde_json::Value::Object(all).to_string())
}
