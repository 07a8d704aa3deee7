//! Tab completion, and the check whether the input is complete.

use std::time::Duration;

use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Context, Helper};
use shoal_gateway::Client;
use tokio::runtime::Handle;

use super::command::Command;

/// The time limit for listing the mesh during a completion.
const LIST_TIME_MAX: Duration = Duration::from_secs(1);

const KEYWORDS: &[&str] = &[
    "ALL",
    "AND",
    "ANALYZE",
    "AS",
    "ASC",
    "AVG",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "COUNT",
    "CROSS",
    "CURRENT_DATE",
    "DATE",
    "DATE_TRUNC",
    "DESC",
    "DESCRIBE",
    "DISTINCT",
    "ELSE",
    "END",
    "EXCEPT",
    "EXISTS",
    "EXPLAIN",
    "EXTRACT",
    "FALSE",
    "FILTER",
    "FROM",
    "FULL",
    "GROUP",
    "HAVING",
    "ILIKE",
    "IN",
    "INNER",
    "INTERSECT",
    "INTERVAL",
    "IS",
    "JOIN",
    "LEFT",
    "LIKE",
    "LIMIT",
    "MAX",
    "MEDIAN",
    "MIN",
    "NOT",
    "NULL",
    "OFFSET",
    "ON",
    "OR",
    "ORDER",
    "OUTER",
    "OVER",
    "PARTITION",
    "RIGHT",
    "ROUND",
    "SELECT",
    "SHOW",
    "SUM",
    "SUMMARIZE",
    "TABLES",
    "THEN",
    "TIMESTAMP",
    "TRUE",
    "UNION",
    "USING",
    "VALUES",
    "WHEN",
    "WHERE",
    "WITH",
    "lines",
    "read_csv",
    "read_json",
    "read_parquet",
    "read_text",
    "words",
];

/// Completes keywords and table names for the line editor.
pub(super) struct SqlHelper {
    mesh: Option<Client>,
    runtime: Handle,
}

impl SqlHelper {
    pub(super) fn new(mesh: Option<Client>, runtime: Handle) -> Self {
        Self { mesh, runtime }
    }

    /// Lists the files or objects that start with `prefix`, up to the next slash.
    fn tables(&self, prefix: &str) -> Vec<String> {
        let Some(mesh) = &self.mesh else { return files(prefix) };
        let listing = async { tokio::time::timeout(LIST_TIME_MAX, mesh.list(prefix, None)).await };
        let Ok(Ok(page)) = self.runtime.block_on(listing) else { return Vec::new() };
        let mut names: Vec<String> = page
            .objects
            .iter()
            .map(|object| match object.name[prefix.len()..].split_once('/') {
                Some((first, _)) => format!("{prefix}{first}/"),
                None => object.name.clone(),
            })
            .collect();
        names.dedup();
        names
    }
}

fn files(prefix: &str) -> Vec<String> {
    let (dir, beginning) = prefix.rsplit_once('/').map_or(("", prefix), |(dir, name)| (dir, name));
    let shown = if dir.is_empty() && !prefix.starts_with('/') { String::new() } else { format!("{dir}/") };
    let entries = std::fs::read_dir(if shown.is_empty() { "." } else { &shown });
    let mut names: Vec<String> = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let is_meant = name.starts_with(beginning) && (!name.starts_with('.') || beginning.starts_with('.'));
            let end = if entry.path().is_dir() { "/" } else { "" };
            is_meant.then(|| format!("{shown}{name}{end}"))
        })
        .collect();
    names.sort();
    names
}

/// Returns the start of the word before the cursor, and whether it is inside quotes.
fn word(before: &str) -> (usize, bool) {
    if before.matches('\'').count() % 2 == 1 {
        return (before.rfind('\'').map_or(0, |quote| quote + 1), true);
    }
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.' | '/' | '\\');
    (
        before.rfind(|c: char| !is_part(c)).map_or(0, |at| at + before[at..].chars().next().map_or(1, char::len_utf8)),
        false,
    )
}

impl Completer for SqlHelper {
    type Candidate = Pair;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let before = &line[..pos];
        let (start, is_quoted) = word(before);
        let typed = &before[start..];
        let pair = |text: String, replacement: String| Pair { display: text, replacement };
        if is_quoted || Command::is_command(line) && start > 0 {
            let close = |name: &str| if is_quoted && !name.ends_with('/') { "'" } else { "" };
            let tables = self.tables(typed).into_iter();
            return Ok((start, tables.map(|name| pair(name.clone(), format!("{name}{}", close(&name)))).collect()));
        }
        let is_lower = typed.chars().any(char::is_lowercase);
        let keywords = KEYWORDS.iter().filter(|word| {
            !typed.is_empty() && word.get(..typed.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(typed))
        });
        let mut found: Vec<Pair> = keywords
            .map(|word| if is_lower { word.to_lowercase() } else { (*word).to_owned() })
            .map(|word| pair(word.clone(), format!("{word} ")))
            .collect();
        let last = before[..start].split_whitespace().next_back().unwrap_or_default().to_ascii_uppercase();
        if ["FROM", "JOIN", "DESCRIBE", "SUMMARIZE", "TABLE"].contains(&last.as_str()) {
            found = self.tables(typed).into_iter().map(|name| pair(name.clone(), quote_table(&name))).collect();
        }
        Ok((start, found))
    }
}

/// Quotes a table name for a query. A folder's quote stays open for further completion.
fn quote_table(name: &str) -> String {
    let name = name.replace('\'', "''");
    if name.ends_with('/') { format!("'{name}") } else { format!("'{name}'") }
}

impl Validator for SqlHelper {
    fn validate(&self, ctx: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let input = ctx.input();
        let is_whole = input.trim().is_empty() || Command::is_command(input) || shoal_engine::is_ended(input);
        Ok(if is_whole { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

impl Highlighter for SqlHelper {}

impl Hinter for SqlHelper {
    type Hint = String;
}

impl Helper for SqlHelper {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_word_before_the_cursor_is_found() {
        assert_eq!(word("SELECT co"), (7, false));
        assert_eq!(word("SELECT sum(x"), (11, false));
        assert_eq!(word("FROM 'trips/a b"), (6, true));
        assert_eq!(word("FROM 'a.csv' WH"), (13, false));
        assert_eq!(word(""), (0, false));
    }

    #[test]
    fn files_are_completed_a_directory_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("trips")).unwrap();
        std::fs::write(dir.path().join("trips/a.csv"), "").unwrap();
        std::fs::write(dir.path().join(".hidden"), "").unwrap();
        let at = |rest: &str| format!("{}/{rest}", dir.path().display());
        assert_eq!(files(&at("")), [at("trips/")]);
        assert_eq!(files(&at("trips/")), [at("trips/a.csv")]);
        assert!(files(&at("x")).is_empty());
    }
}
