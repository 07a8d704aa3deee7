//! Why a column is text that people may take for numbers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::Error;

use super::TableSnapshot;
use crate::scan::lines_before;
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// Columns of one file and sample of which it is told.
pub(crate) const DOUBTS_MAX: usize = 100;

/// The first value for which a column became text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextFallback {
    /// The pin's key.
    pub file: String,
    pub column: String,
    pub value: String,
    /// What the column was until then, in the words of SQL.
    pub was: String,
    /// The byte from which lines are counted, and the line.
    pub from: u64,
    pub line: usize,
}

/// Says for a query that cannot be planned, as it computes with text, where
/// that text is. Any other error stays as it is.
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
    // The function that the error names is that of the column.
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

/// Whether the query has that name in it, by itself.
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
