//! Reads what tables and Parquet files record about their text columns.
//!
//! Releases 0.5.0 and 0.6.0 stored dates and numbers in local spellings as text, with their format in the column's
//! metadata. Such a column is read as its type, and a table's first write converts it. It keeps the record, so that a
//! query that was written for its text is still refused. The same record marks `jsonb`.

use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use serde::Deserialize;
use serde_json::{Value, json};
use shoal_formats::spelling::Spelling;
use shoal_formats::spelling::date::WrittenDate;

use super::evidence::UTC;
use super::{TextColumn, TextEvidence, TextMeaning};
use crate::csv::CsvOptions;
use crate::table::{OpenTable, TableSnapshot};

/// The key in the metadata of a table's column. `shoal-delta` keeps it.
pub const COLUMN_KEY: &str = "shoal.spelling";

/// The key in the metadata of a Parquet file, whose value lists the formats of its columns.
pub(crate) const FILE_KEY: &str = "shoal.spellings";

/// Stands for the file in the schema corrections of stored formats. They apply to a query's columns by name.
pub const STORED_FORMATS: &str = "a table of an earlier release";

/// A stored format outweighs any values that do not fit it, as if so many had been sampled.
const STORED_VALUES: usize = 1 << 20;

/// The rows of a script's temporary table get one more column, of NULLs, whose name lists its `jsonb` columns.
const CARRIER_PREFIX: &str = "__shoal_documents ";

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct StoredFormat {
    target: StoredKind,
    #[serde(flatten)]
    found: StoredEvidence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
enum StoredKind {
    Date,
    Timestamp,
    Moment,
    Number,
    Document,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct StoredEvidence {
    name: String,
    spellings: Vec<Spelling>,
    preferred: Option<Spelling>,
    example: Option<String>,
    plain_example: Option<String>,
    misfit: Option<String>,
    has_words: bool,
    with_unit: Option<String>,
    /// Set for values such as `7 kg`, which are plain text.
    unknown_form: Option<Value>,
    /// Set once a conversion has failed.
    stays_text: bool,
}

impl StoredFormat {
    pub(crate) fn of_column(field: &Field) -> Option<Self> {
        let mut format: Self = serde_json::from_str(field.metadata().get(COLUMN_KEY)?).ok()?;
        format.found.name.clone_from(field.name());
        Some(format)
    }

    /// Parses the value of [`FILE_KEY`].
    pub(crate) fn of_file(encoded: &str) -> Vec<Self> {
        serde_json::from_str(encoded).unwrap_or_default()
    }

    fn evidence(&self) -> Option<TextEvidence> {
        let found = Some(self.found.clone()).filter(|found| found.unknown_form.is_none())?;
        let is_whole = found.example.is_none() && found.plain_example.as_ref().is_none_or(|it| !it.contains('.'));
        let data_type = match self.target {
            StoredKind::Date => DataType::Date32,
            StoredKind::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            StoredKind::Moment => DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into())),
            StoredKind::Number if is_whole => DataType::Int64,
            StoredKind::Number => DataType::Float64,
            StoredKind::Document => return None,
        };
        let mut evidence = TextEvidence::new(&CsvOptions::default(), None);
        evidence.see_type(&data_type, STORED_VALUES, None);
        evidence.has_placeholders = found.misfit.is_some();
        let kind = if data_type.is_numeric() { &mut evidence.numbers } else { &mut evidence.dates };
        let depends = |text: &String| match WrittenDate::parse(text) {
            Some(date) => date.needs_order(),
            None => text.contains(['.', ',']),
        };
        kind.depends_on_spelling = found.example.as_ref().is_some_and(depends);
        (kind.spellings, kind.preferred) = (found.spellings, found.preferred);
        (kind.example, kind.with_unit) = (found.example, found.with_unit);
        kind.word = found.misfit.filter(|_| found.has_words);
        Some(evidence)
    }
}

impl OpenTable {
    /// Gives the text columns the types of their stored formats. Several Parquet files may have one for a column.
    pub(crate) fn apply_stored_formats(&mut self, table: &TableSnapshot, formats: &[StoredFormat]) {
        for field in self.schema.fields().iter().filter(|_| !formats.is_empty()) {
            let own: Vec<_> = formats.iter().filter(|format| format.found.name == *field.name()).collect();
            let (Some(first), path) = (own.first(), vec![field.name().clone()]) else { continue };
            if first.target == StoredKind::Document && field.data_type().is_string() {
                self.guesses.texts.push(TextColumn { path, meaning: TextMeaning::Document });
                continue;
            }
            let Some(mut evidence) = first.evidence() else { continue };
            own[1..].iter().filter_map(|format| format.evidence()).for_each(|other| evidence.merge(other));
            let corrections = table.corrections.iter().filter(|correction| correction.file == STORED_FORMATS);
            let late = corrections.flat_map(|correction| &correction.late_values).filter(|late| late.path == path);
            let late: Vec<&String> = late.flat_map(|late| &late.values).collect();
            late.iter().for_each(|value| evidence.see(value));
            let is_text = field.data_type().is_string();
            match is_text {
                true => evidence.stays_text = first.found.stays_text || table.reference.options.keeps_spellings,
                false => evidence.see_type(field.data_type(), 1, None),
            }
            let Some(meaning) = evidence.meaning(&path, None, false, &late) else { continue };
            match &meaning {
                TextMeaning::Typed { reading, .. } if is_text => {
                    self.guesses.computed.read_as(field.name(), reading.clone());
                }
                TextMeaning::Undecided { .. } if !is_text => continue,
                _ => {}
            }
            self.guesses.texts.push(TextColumn { path, meaning });
        }
    }

    /// Takes the `jsonb` columns from the column that carries their names, if the table has one.
    pub fn read_carried_documents(&mut self) {
        if let Some(last) = self.schema.fields().iter().rfind(|field| field.name().starts_with(CARRIER_PREFIX))
            && let Ok(names) = serde_json::from_str::<Vec<String>>(&last.name()[CARRIER_PREFIX.len()..])
        {
            let document = |name| TextColumn { path: vec![name], meaning: TextMeaning::Document };
            self.guesses.texts.extend(names.into_iter().map(document));
            self.guesses.computed.hide(last.name().clone());
        }
    }
}

impl TableSnapshot {
    /// Whether a text column may have dates or numbers without a single reading.
    pub fn may_have_undecided_texts(&self) -> bool {
        self.delta.as_ref().is_none_or(|delta| memchr::memmem::find(&delta.schema, COLUMN_KEY.as_bytes()).is_some())
    }
}

/// Returns the indexes of a table's text columns that are read as another type.
pub fn needs_conversion(table: &Schema) -> Vec<usize> {
    let is_typed = |format: StoredFormat| {
        let meaning = format.evidence().and_then(|evidence| evidence.meaning(&[String::new()], None, false, &[]));
        !format.found.stays_text && matches!(meaning, Some(TextMeaning::Typed { .. }))
    };
    let texts = (0..table.fields().len()).filter(|at| table.field(*at).data_type().is_string());
    texts.filter(|at| StoredFormat::of_column(table.field(*at)).is_some_and(is_typed)).collect()
}

/// Returns the value of [`COLUMN_KEY`] for a column that could not be converted.
pub fn keep_as_text(field: &Field) -> Option<String> {
    let mut format: Value = serde_json::from_str(field.metadata().get(COLUMN_KEY)?).ok()?;
    format.as_object_mut()?.insert("stays_text".into(), true.into());
    Some(format.to_string())
}

/// Records that a column holds JSON documents.
pub fn mark_documents(field: &mut Field) {
    field.metadata_mut().insert(COLUMN_KEY.to_owned(), json!({ "target": "Document" }).to_string());
}

pub fn is_document(field: &Field) -> bool {
    field.data_type().is_string()
        && StoredFormat::of_column(field).is_some_and(|format| format.target == StoredKind::Document)
}

/// Returns the name of the column that says which others hold documents.
pub fn carrier_name(documents: &[&String]) -> String {
    format!("{CARRIER_PREFIX}{}", json!(documents))
}
