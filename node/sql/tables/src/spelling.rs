//! Gives their types to columns that hold dates or numbers as text, such as `01/20/2026`, `1.250,40` or `NA`.
//!
//! ```text
//! plan:  samples ─▶ TextEvidence ─▶ TextMeaning ─▶ the table's schema
//! run:   decoder (text) ─▶ TextConverter ─▶ typed batches, or a schema correction with the values that did not fit
//! ```
//!
//! A column gets a type if exactly one spelling fits all its values. `docs/design/tables.md` has the rules.

mod converter;
mod evidence;
mod function;
mod leaves;
mod reading;
mod refusal;
mod stored;

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Schema};
use shoal_formats::spelling::Spelling;
use shoal_types::Error;

pub use self::converter::{LateValues, ScannedText};
pub(crate) use self::converter::{TextConverter, as_decoded};
pub(crate) use self::evidence::TextEvidence;
pub use self::function::READ_TEXT;
pub(crate) use self::function::read_text;
pub use self::leaves::with_leaf_type;
pub(crate) use self::leaves::{LeafPath, leaves};
pub use self::reading::Reading;
pub(crate) use self::refusal::reader_of;
pub use self::stored::{
    COLUMN_KEY, STORED_FORMATS, carrier_name, is_document, keep_as_text, mark_documents, needs_conversion,
};
pub(crate) use self::stored::{FILE_KEY, StoredFormat};
use crate::scan::RecordFormat;
use crate::table::{OpenTable, ScanFormat, TableSnapshot};

/// A column, or a member of a nested one, whose files have text that means more than text.
#[derive(Debug, Clone)]
pub struct TextColumn {
    /// The name of the column, and those of the members below it.
    pub path: Vec<String>,
    pub meaning: TextMeaning,
}

#[derive(Debug, Clone)]
pub enum TextMeaning {
    /// The table has the column in the type of its one reading.
    Typed {
        reading: Reading,
        /// The error for a query that takes it as text.
        refusal: Error,
        /// The error for a query that divides its integers, if an earlier release read them as `DOUBLE`.
        division_refusal: Option<Error>,
    },
    /// The column stays text, which must not be ordered or cast.
    Undecided {
        refusal: Error,
        /// The type that its values suggest.
        data_type: DataType,
        /// The one reading of those values that have any.
        partial_reading: Option<Reading>,
        is_storable: bool,
        /// The reading by which the materialized views of 0.6.0 have grouped it, if any.
        group_reading: Option<Reading>,
    },
    /// The column is declared as `jsonb`.
    Document,
}

/// The evidence for each text of a table, with the name of the first file that gave any.
#[derive(Debug, Default)]
pub(crate) struct TableEvidence(BTreeMap<LeafPath, (String, TextEvidence)>);

impl TableEvidence {
    pub(crate) fn add(&mut self, path: LeafPath, file: &str, evidence: TextEvidence) {
        match self.0.get_mut(&path) {
            Some((_, known)) => known.merge(evidence),
            None => _ = self.0.insert(path, (file.to_owned(), evidence)),
        }
    }

    /// Beside `99,95`, the `1.500` of another column is fifteen hundred.
    fn share_decimal_comma(&mut self) {
        let shows = |mark| self.0.values().any(|(_, evidence)| evidence.shows(mark));
        if shows(Spelling::DecimalComma) && !shows(Spelling::DecimalPoint) {
            self.0.values_mut().for_each(|(_, evidence)| evidence.prefer_decimal_comma());
        }
    }
}

impl OpenTable {
    /// Gives types to the text columns of CSV, JSON or workbooks. The scan converts them.
    pub(crate) fn infer_text_types(&mut self, table: &TableSnapshot, mut evidence: TableEvidence) {
        let options = &table.reference.options;
        if options.csv.is_all_text {
            return;
        }
        let is_csv = matches!(self.scan_format, ScanFormat::Records { reader: RecordFormat::Csv, .. });
        evidence.share_decimal_comma();
        let late = || table.corrections.iter().flat_map(|correction| &correction.late_values);
        let mut fields: Vec<_> = self.schema.fields().iter().map(|field| field.as_ref().clone()).collect();
        for (at, path, declared) in leaves(&self.schema) {
            let is_told = self.guesses.told.contains(&path[0]);
            let found = evidence.0.remove(&path);
            let is_inferred = declared.is_string() && !is_told && !self.guesses.unseen.contains(&path[0]);
            let Some((file, mut found)) = found else { continue };
            if is_told && (is_csv || !options.ignores_errors()) {
                let given = Some(declared.to_string());
                let reading = found.reading_as(&declared, &options.csv);
                let text = reading.map(|it| ScannedText { path: path.clone(), spelling: it.spelling, given });
                self.guesses.scanned_texts.extend(text);
            }
            if !is_inferred {
                continue;
            }
            let late: Vec<&String> = late().filter(|it| it.path == path).flat_map(|it| &it.values).collect();
            late.iter().for_each(|value| found.see(value));
            found.stays_text = options.keeps_spellings && !options.has_real_types;
            let meaning = found.meaning(&path, Some(&file), options.has_real_types, &late);
            let spelling = match &meaning {
                Some(TextMeaning::Typed { reading, .. }) => {
                    let typed = with_leaf_type(fields[at].data_type(), &path[1..], &reading.data_type);
                    fields[at].set_data_type(typed);
                    Some(reading.spelling)
                }
                None if !found.has_values() => Some(None),
                _ => None,
            };
            let text = spelling.map(|spelling| ScannedText { path: path.clone(), spelling, given: None });
            self.guesses.scanned_texts.extend(text);
            self.guesses.texts.extend(meaning.map(|meaning| TextColumn { path, meaning }));
        }
        self.schema = Schema::new(fields).into();
    }
}
