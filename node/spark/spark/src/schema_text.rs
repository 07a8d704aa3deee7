//! Schemas as text: the tree of `printSchema`, and DDL.

use std::fmt::Write;

use shoal_spark_plan::{SparkType, StructField};

/// Draws so many levels of a schema.
pub(crate) fn tree(fields: &[StructField], levels: usize) -> String {
    let mut text = "root\n".to_owned();
    branches(&mut text, &SparkType::Struct(fields.to_vec()), " |", levels);
    text
}

fn branches(text: &mut String, parent: &SparkType, prefix: &str, levels: usize) {
    let children = match parent {
        _ if levels == 0 => return,
        SparkType::Struct(fields) => {
            fields.iter().map(|field| (&*field.name, &field.data_type, Some(("nullable", field.is_nullable)))).collect()
        }
        SparkType::Array { element, contains_null } => {
            vec![("element", &**element, Some(("containsNull", *contains_null)))]
        }
        SparkType::Map { key, value, contains_null } => {
            vec![("key", &**key, None), ("value", &**value, Some(("valueContainsNull", *contains_null)))]
        }
        _ => return,
    };
    for (name, child, nulls) in children {
        let nulls = nulls.map(|(word, is_so)| format!(" ({word} = {is_so})")).unwrap_or_default();
        let _ = writeln!(text, "{prefix}-- {name}: {}{nulls}", type_name(child));
        branches(text, child, &format!("{prefix}    |"), levels - 1);
    }
}

fn type_name(data_type: &SparkType) -> String {
    match data_type {
        SparkType::Byte => "byte".into(),
        SparkType::Short => "short".into(),
        SparkType::Integer => "integer".into(),
        SparkType::Long => "long".into(),
        SparkType::Array { .. } => "array".into(),
        SparkType::Map { .. } => "map".into(),
        SparkType::Struct(_) => "struct".into(),
        other => other.to_string(),
    }
}

/// Returns columns as in `CREATE TABLE`: `id INT NOT NULL,name STRING`.
pub(crate) fn ddl(fields: &[StructField]) -> String {
    fields.iter().map(|field| field_ddl(field, " ")).collect::<Vec<_>>().join(",")
}

fn field_ddl(field: &StructField, separator: &str) -> String {
    let is_plain = field.name.starts_with(|c: char| !c.is_ascii_digit())
        && field.name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let name = if is_plain { field.name.clone() } else { format!("`{}`", field.name.replace('`', "``")) };
    let not_null = if field.is_nullable { "" } else { " NOT NULL" };
    let comment = comment(field).map(|comment| format!(" COMMENT '{}'", comment.replace('\'', "\\'")));
    format!("{name}{separator}{}{not_null}{}", type_ddl(&field.data_type), comment.unwrap_or_default())
}

fn type_ddl(data_type: &SparkType) -> String {
    match data_type {
        SparkType::Array { element, .. } => format!("ARRAY<{}>", type_ddl(element)),
        SparkType::Map { key, value, .. } => format!("MAP<{}, {}>", type_ddl(key), type_ddl(value)),
        SparkType::Struct(fields) => {
            format!("STRUCT<{}>", fields.iter().map(|field| field_ddl(field, ": ")).collect::<Vec<_>>().join(", "))
        }
        simple => simple.sql(),
    }
}

pub(crate) fn comment(field: &StructField) -> Option<String> {
    let metadata: serde_json::Value = serde_json::from_str(field.metadata.as_deref()?).ok()?;
    Some(metadata.get("comment")?.as_str()?.to_owned())
}
