//! Computes the columns that a table has otherwise than its files.
//!
//! ```text
//! files:  id (16 bytes)         Photo, photo                        day (text with a stored format)
//! table:  uuid_text(id) AS id   coalesce(Photo, photo) AS Photo     read_text(day, …) AS day
//! ```

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::catalog::TableProvider;
use datafusion::catalog::view::ViewTable;
use datafusion::common::{Result as DfResult, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions::string::expr_fn::rtrim;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, cast, ident};

use super::supertype::supertype;
use super::uuids::uuid_text;
use crate::spelling::Reading;

/// The columns of a table that are computed from those of its files.
#[derive(Debug, Default)]
pub struct ComputedColumns {
    uuids: HashSet<String>,
    /// The texts whose trailing spaces do not count.
    padded: HashSet<String>,
    /// The texts with a stored format.
    readings: HashMap<String, Reading>,
    /// Groups of names that differ only in capitals and are one column.
    namesakes: Vec<Vec<String>>,
    /// Those of the names that the query writes. A group without any goes by its first.
    written: Vec<String>,
    /// A column of the files that the table does not have.
    hidden: Option<String>,
}

impl ComputedColumns {
    /// Groups the names that differ only in capitals, unless one file has two of them.
    pub(super) fn of_files<'a>(table: &Schema, files: impl Iterator<Item = &'a Schema> + Clone) -> Self {
        let mut groups: HashMap<String, Vec<String>> = HashMap::new();
        for field in table.fields() {
            groups.entry(field.name().to_lowercase()).or_default().push(field.name().clone());
        }
        let are_apart = |names: &Vec<String>| {
            let count = |file: &Schema| names.iter().filter(|name| file.column_with_name(name).is_some()).count();
            names.len() > 1 && files.clone().all(|file| count(file) < 2)
        };
        Self { namesakes: groups.into_values().filter(are_apart).collect(), ..Self::default() }
    }

    /// Adds the columns that hold UUIDs in some file.
    pub(super) fn with_uuids(mut self, columns: impl Iterator<Item = String>) -> Self {
        self.uuids = columns.collect();
        self
    }

    /// Adds the columns of the type `CHAR(n)`.
    pub(super) fn with_padded(mut self, columns: impl Iterator<Item = String>) -> Self {
        self.padded = columns.collect();
        self
    }

    pub(crate) fn read_as(&mut self, column: &str, reading: Reading) {
        self.readings.insert(column.to_owned(), reading);
    }

    pub(crate) fn hide(&mut self, column: String) {
        self.hidden = Some(column);
    }

    /// Names each column of several names as the query does. Returns whether the query names any.
    pub fn name_as_written(&mut self, is_written: impl Fn(&str) -> bool) -> bool {
        self.written = self.namesakes.iter().flatten().filter(|name| is_written(name)).cloned().collect();
        !self.written.is_empty()
    }

    fn is_shown(&self, name: &String, group: &[String]) -> bool {
        self.written.contains(name) || group[0] == *name && group.iter().all(|name| !self.written.contains(name))
    }

    /// Returns the table with these columns computed, and with `convert` applied to each column of the files.
    pub fn over(
        &self,
        name: &TableReference,
        table: Arc<dyn TableProvider>,
        convert: impl Fn(&str) -> Option<Expr>,
    ) -> DfResult<Arc<dyn TableProvider>> {
        let schema = table.schema();
        let mut read = HashMap::new();
        for (column, reading) in &self.readings {
            read.insert(column, reading.call(ident(column), Some(column))?);
        }
        let value = |field: &FieldRef| match convert(field.name()).or_else(|| read.get(field.name()).cloned()) {
            Some(converted) => converted,
            None if self.uuids.contains(field.name()) => uuid_text().call(vec![ident(field.name())]),
            None if self.padded.contains(field.name()) => rtrim(vec![ident(field.name())]),
            None => ident(field.name()),
        };
        let mut columns = Vec::with_capacity(schema.fields().len());
        for field in schema.fields().iter().filter(|field| self.hidden.as_ref() != Some(field.name())) {
            match self.namesakes.iter().find(|names| names.contains(field.name())) {
                None => columns.push((field.name(), value(field))),
                Some(names) if self.is_shown(field.name(), names) => {
                    let fields: Vec<_> = schema.fields().iter().filter(|field| names.contains(field.name())).collect();
                    let mut values: Vec<Expr> = fields.iter().copied().map(value).collect();
                    if fields.iter().try_fold(DataType::Null, |all, one| supertype(&all, one.data_type())).is_none() {
                        values = values.into_iter().map(|value| cast(value, DataType::Utf8View)).collect();
                    }
                    columns.push((field.name(), coalesce(values)));
                }
                Some(_) => {}
            }
        }
        if self.hidden.is_none() && columns.iter().all(|(_, value)| matches!(value, Expr::Column(_))) {
            return Ok(table);
        }
        let named = |(name, value): (&String, Expr)| match value {
            Expr::Column(_) => value,
            computed => computed.alias(name),
        };
        let scan = LogicalPlanBuilder::scan(name.clone(), provider_as_source(table), None)?;
        Ok(Arc::new(ViewTable::new(scan.project(columns.into_iter().map(named))?.build()?, None)))
    }
}
