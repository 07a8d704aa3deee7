//! Renames, drops and retypes columns in a table's definition. A column keeps all else that the log says of it.

use arrow::datatypes::Field;
use shoal_types::{Error, Result};

use crate::TableMetadata;
use crate::file_tuning::STATISTICS_COLUMNS;
use crate::schema::DeltaField;

/// The field metadata that describes values of the old type.
const OF_OLD_TYPE: [&str; 2] = ["shoal.spelling", "delta.typeChanges"];

impl TableMetadata {
    /// Renames the column at a position. Without column mapping, the files must be written anew.
    pub fn with_column_name(&self, at: usize, name: &str) -> Result<Self> {
        let (mut changed, mut fields) = (self.clone(), self.row_type()?.fields().to_vec());
        let old = std::mem::replace(&mut fields[at].name, name.to_owned());
        for column in changed.partition_columns.iter_mut().filter(|column| column.eq_ignore_ascii_case(&old)) {
            name.clone_into(column);
        }
        changed.replace_statistics_column(&old, Some(name));
        changed.replace_key_column(&old, Some(name))?;
        changed.with_fields(fields)
    }

    /// Drops the column at a position. Without column mapping, the files must be written anew.
    pub fn without_column(&self, at: usize) -> Result<Self> {
        let (mut changed, mut fields) = (self.clone(), self.row_type()?.fields().to_vec());
        let name = fields.remove(at).name;
        if self.partition_columns.iter().any(|column| column.eq_ignore_ascii_case(&name)) {
            let what = format!("the column {name} cannot be dropped: the table is partitioned by it");
            return Err(Error::invalid(what, "CREATE OR REPLACE TABLE … AS SELECT gives it other partitions"));
        }
        if fields.is_empty() {
            let what = format!("the column {name} cannot be dropped: it is the table's last");
            return Err(Error::invalid(what, "add another column first, or drop the table"));
        }
        changed.replace_statistics_column(&name, None);
        changed.replace_key_column(&name, None)?;
        changed.with_fields(fields)
    }

    /// Gives the column at a position the type of a field. The files must be written anew.
    pub fn with_column_type(&self, at: usize, typed: &Field) -> Result<Self> {
        let mut fields = self.row_type()?.fields().to_vec();
        fields[at].data_type = DeltaField::from_arrow(typed)?.data_type;
        fields[at].metadata.retain(|key, _| !OF_OLD_TYPE.contains(&key.as_str()));
        self.clone().with_fields(fields)
    }

    fn replace_statistics_column(&mut self, old: &str, new: Option<&str>) {
        let Some(list) = self.properties.remove(STATISTICS_COLUMNS) else { return };
        let replaced = |path: &str| {
            let (column, within) = path.split_at(path.find('.').unwrap_or(path.len()));
            match column.trim().trim_matches('`').eq_ignore_ascii_case(old) {
                true => new.map(|new| format!("`{}`{within}", new.replace('`', "``"))),
                false => Some(path.to_owned()),
            }
        };
        let paths: Vec<_> = list.split(',').filter_map(replaced).collect();
        self.properties.extend((!paths.is_empty()).then(|| (STATISTICS_COLUMNS.to_owned(), paths.join(","))));
    }
}
