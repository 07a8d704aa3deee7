//! Hive partitioning: columns in directory names, as in `year=2026/month=01/`.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::catalog::Session;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::Expr;
pub use shoal_formats::hive::partition_pairs;

/// The columns whose values come from each file's path.
#[derive(Debug, Clone, Default)]
pub(crate) struct PathColumns {
    pub fields: Vec<FieldRef>,
    /// For each file, the text of its value for each field.
    values: Vec<Vec<Option<String>>>,
}

impl PathColumns {
    /// Takes columns that a log declares, with the text of each file's values.
    pub(super) fn new(fields: Vec<FieldRef>, values: Vec<Vec<Option<String>>>) -> Self {
        Self { fields, values }
    }

    /// Finds the columns in the paths of a table's files, in order of first appearance.
    ///
    /// A column is an integer or a date if all its values are in that type's canonical form. `01` is text, and stays
    /// `01`.
    pub(super) fn of<'a>(paths: impl Iterator<Item = &'a str> + Clone) -> Self {
        let mut names: Vec<String> = Vec::new();
        for (name, _) in paths.clone().flat_map(partition_pairs) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let values: Vec<Vec<_>> = paths
            .map(|path| {
                let its: Vec<_> = partition_pairs(path).collect();
                // Of two directories with the same key, the inner one wins.
                let value = |name: &String| its.iter().rev().find(|(key, _)| key == name)?.1.clone();
                names.iter().map(value).collect()
            })
            .collect();
        let field = |(at, name): (usize, &String)| {
            let data_type = type_of(values.iter().filter_map(|file| file[at].as_deref()));
            Arc::new(Field::new(name, data_type, true))
        };
        Self { fields: names.iter().enumerate().map(field).collect(), values }
    }

    /// Adds the file name as the last column.
    pub(super) fn with_names<'a>(mut self, paths: impl Iterator<Item = &'a str>) -> Self {
        self.fields.push(Arc::new(Field::new("filename", DataType::Utf8View, true)));
        self.values.iter_mut().zip(paths).for_each(|(file, path)| file.push(Some(path.to_owned())));
        self
    }

    /// Makes all columns text, and puts `prefix` before their names.
    pub(super) fn into_text(self, prefix: &str) -> Self {
        let text =
            |field: &FieldRef| Arc::new(Field::new(format!("{prefix}{}", field.name()), DataType::Utf8View, true));
        Self { fields: self.fields.iter().map(text).collect(), values: self.values }
    }

    /// Leaves out the columns that the files have themselves.
    pub(super) fn without(mut self, is_in_files: impl Fn(&str) -> bool) -> Self {
        let kept: Vec<bool> = self.fields.iter().map(|field| !is_in_files(field.name())).collect();
        let mut at = kept.iter().copied();
        self.fields.retain(|_| at.next().unwrap_or_default());
        for file in &mut self.values {
            let mut at = kept.iter().copied();
            file.retain(|_| at.next().unwrap_or_default());
        }
        self
    }

    /// Appends these columns to the files' schema.
    pub(super) fn append_to(&self, files: &Schema) -> SchemaRef {
        if self.fields.is_empty() {
            return Arc::new(files.clone());
        }
        let its = files.fields().iter().filter(|field| self.fields.iter().all(|other| other.name() != field.name()));
        Arc::new(Schema::new(its.chain(&self.fields).cloned().collect::<Vec<_>>()))
    }

    /// Returns a file's values as text.
    pub(super) fn text(&self, file: usize) -> &[Option<String>] {
        self.values.get(file).map_or(&[], Vec::as_slice)
    }

    /// Returns a file's typed values.
    pub(super) fn values(&self, file: usize) -> DfResult<Vec<ScalarValue>> {
        let value =
            |(text, field): (&Option<String>, &FieldRef)| ScalarValue::try_from_array(&column([text], field)?, 0);
        self.text(file).iter().zip(&self.fields).map(value).collect()
    }

    /// Returns each file's value of a column.
    pub(super) fn values_of(&self, name: &str) -> Option<ArrayRef> {
        let at = self.fields.iter().position(|field| field.name() == name)?;
        column(self.values.iter().map(|file| &file[at]), &self.fields[at]).ok()
    }

    /// Returns for each file whether it may match the filters, judging by its path alone.
    pub(super) fn match_files(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Vec<bool>> {
        let mut wanted = vec![true; self.values.len()];
        let is_ours = |filter: &&Expr| {
            let columns = filter.column_refs();
            let known = |name: &str| self.fields.iter().any(|field| field.name() == name);
            !columns.is_empty() && columns.iter().all(|column| known(&column.name)) && !filter.is_volatile()
        };
        let ours: Vec<&Expr> = filters.iter().filter(is_ours).collect();
        if ours.is_empty() {
            return Ok(wanted);
        }
        let schema = Arc::new(Schema::new(self.fields.clone()));
        let columns = self.fields.iter().enumerate();
        let columns = columns.map(|(at, field)| column(self.values.iter().map(|file| &file[at]), field));
        let options = RecordBatchOptions::new().with_row_count(Some(self.values.len()));
        let files =
            RecordBatch::try_new_with_options(Arc::clone(&schema), columns.collect::<DfResult<Vec<_>>>()?, &options)?;
        let schema = DFSchema::try_from(schema)?;
        for filter in ours {
            // A filter that cannot be evaluated here is still applied to the scan's rows.
            let Ok(filter) = session.create_physical_expr(filter.clone(), &schema) else { continue };
            let Ok(passes) = filter.evaluate(&files).and_then(|value| value.into_array(self.values.len())) else {
                continue;
            };
            let Some(passes) = passes.as_any().downcast_ref::<BooleanArray>() else { continue };
            for (wanted, passes) in wanted.iter_mut().zip(passes) {
                *wanted &= passes == Some(true);
            }
        }
        Ok(wanted)
    }
}

fn column<'a>(values: impl IntoIterator<Item = &'a Option<String>>, field: &Field) -> DfResult<ArrayRef> {
    let text: StringArray = values.into_iter().map(Option::as_deref).collect();
    Ok(cast(&text, field.data_type())?)
}

fn type_of<'a>(values: impl Iterator<Item = &'a str> + Clone) -> DataType {
    let all = |is: fn(&str) -> bool| values.clone().all(is) && values.clone().next().is_some();
    if all(|value| value.parse::<i64>().is_ok_and(|number| number.to_string() == value)) {
        DataType::Int64
    } else if all(is_day) {
        DataType::Date32
    } else {
        DataType::Utf8View
    }
}

fn is_day(text: &str) -> bool {
    text.len() == 10 && chrono::NaiveDate::parse_from_str(text, "%Y-%m-%d").is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    type Named = Vec<(String, DataType)>;

    fn check(paths: &[&str]) -> (Named, Vec<Vec<Option<String>>>) {
        let columns = PathColumns::of(paths.iter().copied());
        (columns.fields.iter().map(|field| (field.name().clone(), field.data_type().clone())).collect(), columns.values)
    }

    #[test]
    fn values_keep_what_was_written() {
        let (fields, values) = check(&["t/year=2025/month=12/a.csv", "t/year=2026/month=01/b=c.csv"]);
        assert_eq!(fields, [("year".into(), DataType::Int64), ("month".into(), DataType::Utf8View)]);
        assert_eq!(values[1], [Some("2026".into()), Some("01".into())]);
        assert_eq!(check(&["day=2026-01-31/a", "day=2024-02-29/a"]).0, [("day".into(), DataType::Date32)]);
        assert_eq!(check(&["day=2026-01-31/a", "day=2026-02-30/a"]).0, [("day".into(), DataType::Utf8View)]);
        assert_eq!(check(&["n=-0/a"]).0, [("n".into(), DataType::Utf8View)]);
        assert_eq!(check(&["a.csv", "t/=1/b.csv"]).0, []);
    }

    #[test]
    fn names_of_directories_are_decoded_and_may_say_that_there_is_no_value() {
        let (fields, values) = check(&["at=10%3A30/x%20y=100%/a", "at=__HIVE_DEFAULT_PARTITION__/a"]);
        assert_eq!(fields[1].0, "x y");
        assert_eq!(values, [[Some("10:30".into()), Some("100%".into())], [None, None]]);
        assert_eq!(check(&["k=%ff%zz%/a"]).1, [[Some("%ff%zz%".into())]]);
    }
}
