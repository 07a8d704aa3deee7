//! Explains why a column that looks numeric fell back to text.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::Error;

use super::TableSnapshot;
use crate::scan::lines_before;
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// At most this many text fallbacks are recorded for a file.
pub(crate) const TEXT_FALLBACKS_MAX: usize = 100;

/// The first value that made a column fall back to text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextFallback {
    /// The snapshot's key.
    pub file: String,
    pub column: String,
    pub value: String,
    /// The SQL name of the column's type before that value.
    pub was: String,
    /// The byte from which `line` is counted.
    pub from: u64,
    pub line: usize,
}

/// Rewrites a planning error about computing with text so that it names the value that made the column text. Other
/// errors are unchanged.
pub async fn explain_text_fallback(
    error: Error,
    sql: &str,
    tables: &[TableSnapshot],
    text_fallbacks: &[TextFallback],
    store: &Arc<SnapshotStore>,
) -> Error {
    let Error::Invalid { what, .. } = &error else { return error };
    if !["VARCHAR", "Utf8", "String"].iter().any(|text| what.contains(text)) {
        return error;
    }
    let sql = sql.to_lowercase();
    let named =
        |text: &str| text_fallbacks.iter().find(|text_fallback| names(text, &text_fallback.column.to_lowercase()));
    // Prefer a column among the arguments of the function that the error names.
    let function = what.split('\'').nth(1).or_else(|| what.split(' ').next()).unwrap_or_default().to_lowercase() + "(";
    let arguments = sql.split(&function).skip(1).map(|rest| rest.split(')').next().unwrap_or_default());
    let Some(text_fallback) = arguments.filter_map(named).next().or_else(|| named(&sql)) else { return error };
    let Some(snapshot) =
        tables.iter().flat_map(|table| &table.snapshots).find(|snapshot| snapshot.key == text_fallback.file)
    else {
        return error;
    };
    let TextFallback { column, value, was, .. } = text_fallback;
    Error::BadData {
        object: snapshot.name.clone(),
        what: format!(
            "{}: '{value}' in column '{column}' is no {was}, so the column is text",
            place(snapshot, text_fallback, store).await
        ),
        hint: remedy(column, value, was),
    }
}

fn remedy(column: &str, value: &str, was: &str) -> String {
    let is_grouped =
        value.contains(['.', ',']) && value.trim().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b',' | b'-'));
    if is_grouped {
        let (thousands, decimal) =
            if value.rfind(',') > value.rfind('.') && value.contains('.') { ('.', ',') } else { (',', '.') };
        return format!(
            "say what stands between thousands: read_csv('…', thousands => '{thousands}', decimal_separator => '{decimal}')"
        );
    }
    format!(
        "where that means nothing is known: read_csv('…', nullstr => '{value}'); to compute with the others: \
         try_cast({column} AS {was})"
    )
}

/// Whether `sql` contains the column's name as a whole word.
fn names(sql: &str, column: &str) -> bool {
    let is_part = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    sql.match_indices(column)
        .any(|(at, _)| !is_part(sql[..at].chars().next_back()) && !is_part(sql[at + column.len()..].chars().next()))
}

async fn place(snapshot: &FileSnapshot, text_fallback: &TextFallback, store: &Arc<SnapshotStore>) -> String {
    match lines_before(store, &Arc::new(snapshot.clone()), text_fallback.from).await {
        Some(before) => format!("line {}", before + text_fallback.line),
        None => format!("line {} from byte {}", text_fallback.line, text_fallback.from),
    }
}

#[cfg(test)]
mod tests {
    use super::names;

    #[test]
    fn a_column_is_named_by_a_whole_word() {
        assert!(names("select sum(v) from t", "v") && names("v", "v") && names("select \"a b\"", "a b"));
        assert!(!names("select average from view", "v") && !names("select v_2", "v"));
    }
}
