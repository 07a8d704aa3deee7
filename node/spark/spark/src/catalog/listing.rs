//! Builds the small tables that commands answer with, and matches the patterns of listings.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, ListBuilder, RecordBatch, RecordBatchOptions, StringArray, StringBuilder};
use arrow::datatypes::{Field, Schema};
use regex::{Regex, RegexBuilder};
use shoal_spark_plan::StructField;
use shoal_types::{Error, Result};

use crate::answer::LocalTable;

/// Each column takes as many values as the listing has rows, so a constant can be `repeat(value)`.
pub(crate) struct CatalogListing {
    rows: usize,
    fields: Vec<Field>,
    columns: Vec<ArrayRef>,
}

impl CatalogListing {
    pub(crate) fn of(rows: usize) -> Self {
        Self { rows, fields: Vec::new(), columns: Vec::new() }
    }

    pub(crate) fn of_one_row() -> Self {
        Self::of(1)
    }

    pub(crate) fn text(self, name: &str, values: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let column: StringArray = values.into_iter().take(self.rows).map(Some).collect();
        self.column(name, Arc::new(column), false)
    }

    pub(crate) fn optional_text(self, name: &str, values: impl Iterator<Item = Option<impl AsRef<str>>>) -> Self {
        let column: StringArray = values.take(self.rows).collect();
        self.column(name, Arc::new(column), true)
    }

    pub(super) fn flag(self, name: &str, values: impl IntoIterator<Item = bool>) -> Self {
        let column: BooleanArray = values.into_iter().take(self.rows).map(Some).collect();
        self.column(name, Arc::new(column), false)
    }

    /// Adds a column of arrays of texts.
    pub(super) fn namespace<'a>(self, values: impl Iterator<Item = Option<Option<&'a str>>>) -> Self {
        let mut column = ListBuilder::new(StringBuilder::new());
        column.extend(values.take(self.rows).map(|parts| parts.map(|part| part.into_iter().map(Some))));
        self.column("namespace", Arc::new(column.finish()), true)
    }

    pub(crate) fn table(self) -> Result<LocalTable> {
        let fields = self.fields.iter().map(StructField::of).collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        let batch = RecordBatch::try_new_with_options(Arc::new(Schema::new(self.fields)), self.columns, &options);
        Ok(LocalTable { fields, batches: vec![batch.map_err(|error| Error::bug(format!("a listing: {error}")))?] })
    }

    fn column(mut self, name: &str, column: ArrayRef, is_nullable: bool) -> Self {
        self.fields.push(Field::new(name, column.data_type().clone(), is_nullable));
        self.columns.push(column);
        self
    }
}

/// Spark's pattern: regular expressions between `|`, in which `*` is any text. Capitals do not matter.
pub(crate) struct NamePattern(Option<Vec<Regex>>);

impl NamePattern {
    /// Alternatives that are compiled, and the size of each.
    const ALTERNATIVES_MAX: usize = 1_000;
    const BYTES_MAX: usize = 64 << 10;

    pub(crate) fn new(text: Option<&str>) -> Result<Self> {
        let Some(text) = text else { return Ok(Self(None)) };
        if text.split('|').nth(Self::ALTERNATIVES_MAX).is_some() {
            return Err(Error::invalid(format!("a pattern has at most {} alternatives", Self::ALTERNATIVES_MAX), ""));
        }
        // As in Spark, an alternative that is no regular expression matches nothing.
        let compile = |part: &str| {
            let mut builder = RegexBuilder::new(&format!("^(?:{})$", part.replace('*', ".*")));
            builder.case_insensitive(true).size_limit(Self::BYTES_MAX).build().ok()
        };
        Ok(Self(Some(text.trim().split('|').filter_map(compile).collect())))
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.0.as_ref().is_none_or(|alternatives| alternatives.iter().any(|it| it.is_match(name)))
    }
}
