//! Carries the spellings of an answer's columns into the tables and files that are made of it.
//!
//! An answer, and a Parquet file of it, has them in the metadata of its schema. A Delta table has each in the metadata
//! of its column. The rows of a script's temporary table get one more column, of NULLs, whose name holds them: the
//! table takes the spellings from it, and hides it.

use arrow::datatypes::{Field, Schema};
pub use shoal_formats::spelling::SPELLINGS_KEY;

use super::{SpelledColumn, merge_evidence};
use crate::table::{OpenTable, TableSnapshot};

const PREFIX: &str = "__shoal_spellings ";

/// The key in a column's metadata. `shoal-delta` keeps it.
pub const COLUMN_KEY: &str = "shoal.spelling";

/// Returns the value of [`SPELLINGS_KEY`], unless there are no spellings.
pub fn encode_spellings(columns: Vec<SpelledColumn>) -> Option<String> {
    let mut merged = Vec::new();
    merge_evidence(&mut merged, columns);
    serde_json::to_string(&merged).ok().filter(|_| !merged.is_empty())
}

/// Returns the name of the column that carries these encoded spellings.
pub fn carrier_name(encoded: &str) -> String {
    format!("{PREFIX}{encoded}")
}

/// Gives the columns of a new table the spellings of its rows, and drops the last column if it carries them.
pub fn store_spellings(fields: &mut Vec<Field>, rows: Option<&Schema>) {
    let carried = fields.last().and_then(|last| serde_json::from_str(last.name().strip_prefix(PREFIX)?).ok());
    let spelled: Vec<SpelledColumn> = match carried {
        Some(spelled) => {
            fields.pop();
            spelled
        }
        None => rows.map(spellings_of_file).unwrap_or_default(),
    };
    for column in spelled {
        fields.iter_mut().filter(|field| *field.name() == column.name).for_each(|field| store(field, &column));
    }
}

/// Records that a column holds JSON documents.
pub fn mark_documents(field: &mut Field) {
    store(field, &SpelledColumn::documents());
}

fn store(field: &mut Field, column: &SpelledColumn) {
    if let Ok(json) = serde_json::to_string(column) {
        field.metadata_mut().insert(COLUMN_KEY.to_owned(), json);
    }
}

/// Returns the spelling in the metadata of a table's column.
pub fn stored_spelling(field: &Field) -> Option<SpelledColumn> {
    let column: SpelledColumn = serde_json::from_str(field.metadata().get(COLUMN_KEY)?).ok()?;
    column.applies_to(field.data_type()).then(|| SpelledColumn {
        name: field.name().clone(),
        is_stored: true,
        ..column
    })
}

pub(crate) fn stored_spellings(schema: &Schema) -> Vec<SpelledColumn> {
    schema.fields().iter().filter_map(|field| stored_spelling(field)).collect()
}

/// Returns the spellings in the metadata of the schema of an answer or a file.
pub fn spellings_of_file(schema: &Schema) -> Vec<SpelledColumn> {
    let encoded = schema.metadata().get(SPELLINGS_KEY);
    let columns: Vec<SpelledColumn> = encoded.and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default();
    let applies = |it: &SpelledColumn| schema.field_with_name(&it.name).is_ok_and(|of| it.applies_to(of.data_type()));
    columns.into_iter().filter(applies).map(|column| SpelledColumn { is_stored: true, ..column }).collect()
}

impl TableSnapshot {
    /// Whether a text column may spell dates or numbers.
    pub fn may_have_spellings(&self) -> bool {
        self.delta.as_ref().is_none_or(|delta| memchr::memmem::find(&delta.schema, COLUMN_KEY.as_bytes()).is_some())
    }
}

impl OpenTable {
    /// Takes the spellings from the column that carries them, if the table has one.
    pub fn read_carried_spellings(&mut self) {
        if let Some(last) = self.schema.fields().iter().rfind(|field| field.name().starts_with(PREFIX))
            && let Ok(spelled) = serde_json::from_str(&last.name()[PREFIX.len()..])
        {
            self.guesses.spelled = spelled;
            self.guesses.computed.hide(last.name().clone());
        }
    }
}
