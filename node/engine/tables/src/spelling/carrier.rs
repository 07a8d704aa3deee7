//! Carries the spellings of an answer's columns into the temporary table that is made of it.
//!
//! The answer gets one more column, of NULLs, whose name holds the spellings. A name passes unchanged through every
//! plan, exchange and file. The table takes the spellings from it, and hides the column.

use super::{SpelledColumn, merge_evidence};
use crate::table::OpenTable;

const PREFIX: &str = "__shoal_spellings ";

/// Returns the name of the column that carries these spellings, unless there are none.
pub fn carrier_name(columns: Vec<SpelledColumn>) -> Option<String> {
    let mut merged = Vec::new();
    merge_evidence(&mut merged, columns);
    serde_json::to_string(&merged).ok().filter(|_| !merged.is_empty()).map(|json| format!("{PREFIX}{json}"))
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
