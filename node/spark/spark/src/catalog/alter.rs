//! `ALTER TABLE`, as the same statement of Shoal's SQL. It holds quoted names and types, and no expression.

use shoal_engine::{catalog_folder, schema_drop_check};
use shoal_spark_plan::{SparkType, StructField, TableAddress, TableChange, unsupported};
use shoal_types::{Error, RequestId, Result};

use crate::runner::PlanRunner;
use crate::schema_text::comment;

impl PlanRunner {
    pub(crate) async fn alter_table(&self, name: &[String], change: TableChange, request: RequestId) -> Result<()> {
        if self.session.is_view(name) {
            return Err(unsupported("ALTER TABLE of a temporary view", "create the view anew"));
        }
        let (database, table) = self.stored_name(name)?;
        let folder = match change {
            TableChange::Rename(_) => catalog_folder(&database, &table)?,
            _ => self.delta_table(&TableAddress::of(name.to_vec())).await?.folder,
        };
        let change = match change {
            TableChange::SetProperties(mut all) if all.contains_key("comment") => match all.len() {
                1 => TableChange::SetComment { column: None, text: all.remove("comment") },
                _ => return Err(unsupported("the property comment beside others", "set it in a statement of its own")),
            },
            other => other,
        };
        let change = match change {
            TableChange::Rename(to) => {
                self.check_movable(&folder).await?;
                self.forget_cached(name);
                let (other, table) = self.stored_name(&to)?;
                format!(
                    "RENAME TO {}",
                    quoted_text(&catalog_folder(if to.len() > 1 { &other } else { &database }, &table)?)
                )
            }
            TableChange::RenameColumn { from, to } => format!("RENAME COLUMN {} TO {}", quoted(&from), quoted(&to)),
            TableChange::DropColumns { names, if_exists } => {
                let names = listed(&names, |name| quoted(name));
                format!("DROP COLUMNS {}({names})", if if_exists { "IF EXISTS " } else { "" })
            }
            TableChange::AddColumns(columns) => format!("ADD COLUMNS ({})", listed(&columns, column)),
            TableChange::SetType(field) => {
                check_widens(&self.table_fields(name).await?, &field)?;
                format!("ALTER COLUMN {} TYPE {}", quoted(&field.name), type_name(&field.data_type))
            }
            TableChange::SetNullable { column, is_nullable } => {
                format!("ALTER COLUMN {} {} NOT NULL", quoted(&column), if is_nullable { "DROP" } else { "SET" })
            }
            TableChange::SetComment { column: Some(column), text: comment } => {
                format!("ALTER COLUMN {} COMMENT {}", quoted(&column), quoted_text(&comment.unwrap_or_default()))
            }
            TableChange::SetComment { column: None, text: comment } => {
                let clause = format!("IS {}", comment.map_or("NULL".into(), |comment| quoted_text(&comment)));
                return self.run_statement("COMMENT ON TABLE", &folder, &clause, request).await.map(drop);
            }
            TableChange::SetProperties(all) => {
                let all = Vec::from_iter(all);
                format!(
                    "SET TBLPROPERTIES ({})",
                    listed(&all, |(key, value)| format!("{} = {}", quoted_text(key), quoted_text(value)))
                )
            }
            TableChange::UnsetProperties(keys) => {
                format!("UNSET TBLPROPERTIES IF EXISTS ({})", listed(&keys, |key| quoted_text(key)))
            }
            TableChange::DropCheck { name, if_exists } => {
                format!("DROP CONSTRAINT {}{}", if if_exists { "IF EXISTS " } else { "" }, quoted(&name))
            }
        };
        self.run_statement("ALTER TABLE", &folder, &change, request).await.map(drop)
    }

    /// A rename moves the files. Spark never moves those that a program has saved by their path.
    async fn check_movable(&self, folder: &str) -> Result<()> {
        let check =
            async { self.submit(schema_drop_check(folder), "Spark: check a rename", None).await?.collect().await };
        check.await.map(drop).map_err(|error| match error {
            error @ Error::Invalid { .. } => error.with_hint("if its files are to move, rename it in shoal sql"),
            other => other,
        })
    }
}

/// Allows the changes of type that keep every value. The engine would convert others by its own casts.
fn check_widens(columns: &[StructField], new: &StructField) -> Result<()> {
    use SparkType::*;
    let Some(old) = columns.iter().find(|old| old.name.eq_ignore_ascii_case(&new.name)) else { return Ok(()) };
    match (&old.data_type, &new.data_type) {
        (from, to) if from == to => Ok(()),
        (Byte, Short) | (Byte | Short, Integer) | (Byte | Short | Integer, Long | Double) => Ok(()),
        (Float, Double) | (Date, TimestampNtz) => Ok(()),
        (Decimal { precision, scale }, Decimal { precision: wider, scale: finer })
            if finer >= scale && *wider as i8 - finer >= *precision as i8 - scale =>
        {
            Ok(())
        }
        (from, to) => {
            let what = format!("changing the column `{}` from {} to {}", old.name, from.sql(), to.sql());
            Err(unsupported(what, "cast it, and overwrite the table with the option overwriteSchema"))
        }
    }
}

fn column(field: &StructField) -> String {
    let comment = comment(field).map(|comment| format!(" COMMENT {}", quoted_text(&comment))).unwrap_or_default();
    format!("{}{}{comment}", typed(field), if field.is_nullable { "" } else { " NOT NULL" })
}

fn typed(field: &StructField) -> String {
    format!("{} {}", quoted(&field.name), type_name(&field.data_type))
}

pub(crate) fn type_name(of: &SparkType) -> String {
    match of {
        SparkType::Float => "REAL".into(),
        SparkType::Timestamp => "TIMESTAMPTZ".into(),
        SparkType::Array { element, .. } => format!("{}[]", type_name(element)),
        SparkType::Map { key, value, .. } => format!("MAP({}, {})", type_name(key), type_name(value)),
        SparkType::Struct(fields) => format!("STRUCT({})", listed(fields, typed)),
        same => same.to_string(),
    }
}

fn listed<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    items.iter().map(show).collect::<Vec<_>>().join(", ")
}

pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(crate) fn quoted_text(value: &str) -> String {
    format!("'{}'", value.replace('\'', "''"))
}
