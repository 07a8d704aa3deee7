//! Carries the spellings of an answer's columns into the temporary table that is made of it.
//!
//! The answer gets one more column, of NULLs, whose name holds the spellings. A name passes unchanged through every
//! plan, exchange and file. The table takes the spellings from it, and hides the column. A temporary table
//! that is changed becomes a Delta table, which has each spelling in the metadata of its column.

use arrow::datatypes::{Field, FieldRef, Schema};

use super::{SpelledColumn, merge_evidence};
use crate::table::{OpenTable, TableSnapshot};

const PREFIX: &str = "__shoal_spellings ";

/// The key in a column's metadata. `shoal-delta` keeps it.
const METADATA_KEY: &str = "shoal.spelling";

/// Returns the name of the column that carries these spellings, unless there are none.
pub fn carrier_name(columns: Vec<SpelledColumn>) -> Option<String> {
    let mut merged = Vec::new();
    merge_evidence(&mut merged, columns);
    serde_json::to_string(&merged).ok().filter(|_| !merged.is_empty()).map(|json| format!("{PREFIX}{json}"))
}

/// Moves the spellings from the last column, if that carries them, into the metadata of their columns.
pub fn store_spellings(fields: &mut Vec<Field>) {
    let carried = fields.last().and_then(|last| serde_json::from_str(last.name().strip_prefix(PREFIX)?).ok());
    let Some(spelled): Option<Vec<SpelledColumn>> = carried else { return };
    fields.pop();
    for column in spelled {
        if let Some(field) = fields.iter_mut().find(|field| *field.name() == column.name)
            && let Ok(json) = serde_json::to_string(&column)
        {
            field.metadata_mut().insert(METADATA_KEY.to_owned(), json);
        }
    }
}

/// Returns the spellings in the metadata of a table's columns.
pub(crate) fn stored_spellings(schema: &Schema) -> Vec<SpelledColumn> {
    let spelled = |field: &FieldRef| {
        let column: SpelledColumn = serde_json::from_str(field.metadata().get(METADATA_KEY)?).ok()?;
        field.data_type().is_string().then(|| SpelledColumn { name: field.name().clone(), ..column })
    };
    schema.fields().iter().filter_map(spelled).collect()
}

impl TableSnapshot {
    /// Whether a text column may spell dates or numbers.
    pub fn may_have_spellings(&self) -> bool {
        self.delta.as_ref().is_none_or(|delta| memchr::memmem::find(&delta.schema, METADATA_KEY.as_bytes()).is_some())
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
