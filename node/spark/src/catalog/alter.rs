//! `ALTER TABLE`, as the same statement of Shoal's SQL. It holds quoted names and types, and no expression.

use shoal_engine::catalog_folder;
use shoal_spark_plan::{SparkType, StructField, TableChange, unsupported};
use shoal_types::{QuerySource, RequestId, Result};

use crate::runner::PlanRunner;
use crate::schema_text::comment;

impl PlanRunner {
    pub(super) async fn alter_table(&self, name: &[String], change: TableChange, request: RequestId) -> Result<()> {
        if self.session.is_view(name) {
            return Err(unsupported("ALTER TABLE of a temporary view", "create the view anew"));
        }
        self.table_fields(name).await?;
        let (database, table) = self.stored_name(name)?;
        let change = match change {
            TableChange::Rename(to) => {
                let (other, table) = self.stored_name(&to)?;
                format!("RENAME TO {}", text(&catalog_folder(if to.len() > 1 { &other } else { &database }, &table)?))
            }
            TableChange::RenameColumn { from, to } => format!("RENAME COLUMN {} TO {}", quoted(&from), quoted(&to)),
            TableChange::DropColumns { names, if_exists } => {
                let names = listed(&names, |name| quoted(name));
                format!("DROP COLUMNS {}({names})", if if_exists { "IF EXISTS " } else { "" })
            }
            TableChange::AddColumns(columns) => format!("ADD COLUMNS ({})", listed(&columns, column)),
        };
        let source = QuerySource::sql(&format!("ALTER TABLE {} {change}", text(&catalog_folder(&database, &table)?)));
        self.submit(source, &format!("Spark: alter {database}.{table}"), Some(request)).await?.collect().await?;
        self.forget_cached(name);
        Ok(())
    }
}

fn column(field: &StructField) -> String {
    let comment = comment(field).map(|comment| format!(" COMMENT {}", text(&comment))).unwrap_or_default();
    format!("{}{}{comment}", typed(field), if field.is_nullable { "" } else { " NOT NULL" })
}

fn typed(field: &StructField) -> String {
    format!("{} {}", quoted(&field.name), type_name(&field.data_type))
}

fn type_name(of: &SparkType) -> String {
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

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn text(value: &str) -> String {
    format!("'{}'", value.replace('\'', "''"))
}
