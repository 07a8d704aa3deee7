//! Splits a script into its statements, which run one after the other.

mod copy;
mod in_session;
mod job;
mod named_queries;
pub(crate) mod read_only;
pub(crate) mod renamed_view;
mod table_write;
mod temporary_name;
mod unread_tables;

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, Tokenizer};
use shoal_types::Result;

use crate::statement_tables::tables_of;
use crate::table_statement::is_for_script;
use crate::words::{blank, leading_words};

pub use copy::{Copied, Export};
pub(crate) use copy::{copy_options, is_copy_from};
pub use job::ScriptJob;
pub use named_queries::{NamedQueries, NamingOutcome, TEMPORARY_TABLE, TableCopy};
pub use table_write::TableWrite;

/// One statement of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptStatement {
    /// The text, padded with blank lines and spaces so that errors report positions in the script.
    pub sql: String,
    /// The line on which it begins, from 1.
    pub line: usize,
}

impl ScriptStatement {
    /// Returns the query of `EXPLAIN ANALYZE query`, which the caller runs and measures.
    pub fn analyzed(&self) -> Option<Self> {
        let words = leading_words(&self.sql, 3);
        let is = |at: usize, names: &[&str]| words.get(at).is_some_and(|(word, _)| names.contains(&word.as_str()));
        if !is(0, &["EXPLAIN"]) {
            return None;
        }
        let end = if is(1, &["ANALYZE", "ANALYSE"]) {
            words[if is(2, &["VERBOSE"]) { 2 } else { 1 }].1
        } else {
            // PostgreSQL's form: EXPLAIN (ANALYZE, VERBOSE) query.
            let behind = words[0].1;
            let (options, _) = self.sql[behind..].trim_start().strip_prefix('(')?.split_once(')')?;
            let is_asked = |option: &str| {
                let mut words = option.split_whitespace();
                let is_analyze = words.next().is_some_and(|word| word.eq_ignore_ascii_case("analyze"));
                is_analyze && !words.next().is_some_and(|value| ["false", "off", "0"].contains(&value))
            };
            options.split(',').any(is_asked).then_some(())?;
            behind + self.sql[behind..].find(')')? + 1
        };
        Some(Self { sql: blank(&self.sql[..end]) + &self.sql[end..], line: self.line })
    }

    /// Parses `COPY query TO 'file' (options)`; returns `None` for other statements, and for a COPY to
    /// `shoal://…`, which the peer runs.
    ///
    /// # Errors
    /// The COPY is malformed.
    pub fn export(&self) -> Result<Option<Export>> {
        Ok(self.any_export()?.filter(|export| !export.file.starts_with("shoal://")))
    }

    /// Like [`Self::export`], also for `shoal://…`.
    ///
    /// # Errors
    /// The COPY is malformed.
    pub fn any_export(&self) -> Result<Option<Export>> {
        copy::export(self)
    }

    /// Like [`Self::export`], for a caller that knows no option but the format. Returns `None` for other statements.
    ///
    /// # Errors
    /// The COPY is malformed or has an unknown option.
    pub fn copied(&self) -> Result<Option<Copied>> {
        self.export()?.map(Copied::try_from).transpose()
    }

    /// Whether the statement is known to only read, so that it may be sent a second time.
    pub fn only_reads(&self) -> bool {
        read_only::only_reads(&self.sql)
    }

    /// Whether the statement changes a table, a view or a schema that is not at a URL.
    pub fn changes_catalog(&self) -> bool {
        let parse = || crate::parse_table_statement(&self.sql, &crate::Parameters::unknown());
        let statement = (!self.only_reads()).then(|| crate::limits::with_stack_for(&self.sql, parse));
        matches!(statement, Some(Ok(Some(statement))) if !statement.name.folder.contains("://"))
    }

    /// Whether the statement creates or drops a named query; see [`NamedQueries`].
    pub fn names_query(&self) -> bool {
        is_for_script(&self.sql)
    }

    /// Whether the statement creates, changes or drops a temporary name, and so has no answer.
    pub fn is_temporary(&self) -> bool {
        self.names_query() || !self.only_reads() && TableWrite::of(self).is_some_and(|write| !write.is_path)
    }

    /// Returns the names and patterns of the tables that it reads; none if it is invalid.
    pub fn tables(&self) -> Vec<String> {
        tables_of(&self.sql)
    }
}

/// Splits a script at its semicolons. Invalid SQL becomes a statement too, so that running it reports the error.
pub fn statements(script: &str) -> Vec<ScriptStatement> {
    split(script).into_iter().map(|(text, place)| statement(text, place)).collect()
}

fn split(script: &str) -> Vec<(&str, Location)> {
    let mut tokens = Vec::new();
    // After an unterminated string or comment, the rest is one statement.
    let is_whole = Tokenizer::new(&GenericDialect {}, script).tokenize_with_location_into_buf(&mut tokens).is_ok();
    let mut cursor = Cursor { text: script, at: 0, line: 1, column: 1 };
    let mut statements = Vec::new();
    let mut begun: Option<(usize, Location)> = None;
    for token in &tokens {
        match &token.token {
            Token::Whitespace(_) | Token::EOF => {}
            Token::SemiColon => {
                let end = cursor.find(token.span.start);
                if let Some((start, place)) = begun.take() {
                    statements.push((&script[start..end], place));
                }
            }
            _ if begun.is_none() => begun = Some((cursor.find(token.span.start), token.span.start)),
            _ => {}
        }
    }
    if begun.is_none() && !is_whole {
        let place = tokens.last().map_or(Location { line: 1, column: 1 }, |token| token.span.end);
        begun = Some((cursor.find(place), place));
    }
    if let Some((start, place)) = begun {
        statements.push((script[start..].trim_end(), place));
    }
    statements.retain(|(text, _)| !text.trim().is_empty());
    statements
}

/// Whether a script ends with a semicolon, outside any string or comment.
pub fn is_ended(script: &str) -> bool {
    let mut tokens = Vec::new();
    let is_whole = Tokenizer::new(&GenericDialect {}, script).tokenize_with_location_into_buf(&mut tokens).is_ok();
    let last = tokens.iter().rfind(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF));
    is_whole && last.is_some_and(|token| token.token == Token::SemiColon)
}

fn statement(text: &str, place: Location) -> ScriptStatement {
    let line = usize::try_from(place.line.max(1)).unwrap_or(1);
    let column = usize::try_from(place.column.max(1)).unwrap_or(1);
    ScriptStatement { sql: "\n".repeat(line - 1) + &" ".repeat(column - 1) + text, line }
}

/// Converts ascending line and column positions to byte offsets.
struct Cursor<'a> {
    text: &'a str,
    at: usize,
    line: u64,
    column: u64,
}

impl Cursor<'_> {
    /// Advances to a position and returns its byte offset.
    fn find(&mut self, place: Location) -> usize {
        for c in self.text[self.at..].chars() {
            if (self.line, self.column) >= (place.line, place.column) {
                break;
            }
            self.at += c.len_utf8();
            (self.line, self.column) = if c == '\n' { (self.line + 1, 1) } else { (self.line, self.column + 1) };
        }
        self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(script: &str, expected: &[(usize, &str)]) {
        let found = statements(script);
        let found: Vec<_> = found.iter().map(|found| (found.line, found.sql.trim())).collect();
        assert_eq!(found, expected, "{script}");
    }

    #[test]
    fn semicolons_separate_statements_but_not_within_texts_and_comments() {
        check("SELECT 1", &[(1, "SELECT 1")]);
        check(
            "SELECT 1; ; -- no; more\n/* ; */ SELECT ';',\n \"a;b\";\n",
            &[(1, "SELECT 1"), (2, "SELECT ';',\n \"a;b\"")],
        );
        check("-- nothing\n;", &[]);
        check("", &[]);
        check("SELECT 'ü'; SELECT 2", &[(1, "SELECT 'ü'"), (1, "SELECT 2")]);
    }

    proptest::proptest! {
        #[test]
        fn statements_come_apart_where_they_were_put_together(
            parts in proptest::collection::vec(proptest::sample::select(&[
                "SELECT 1",
                "SELECT ';' AS \"a;b\"",
                "SELECT 2 -- no; end\n",
                "VALUES ('it''s;\none')",
                "/* ; */ SELECT 'ü'",
            ][..]), 1..6),
            blank in proptest::sample::select(&["", " ", "\n\n", " -- ;\n"][..]),
        ) {
            let found = statements(&parts.join(&format!(";{blank}")));
            let found: Vec<&str> = found.iter().map(|found| found.sql.trim()).collect();
            let expected: Vec<&str> = parts.iter().map(|part| part.trim_start_matches("/* ; */").trim()).collect();
            proptest::prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_text_without_an_end_is_left_to_whoever_runs_it() {
        check("SELECT 1;\nSELECT 'open; SELECT 2", &[(1, "SELECT 1"), (2, "SELECT 'open; SELECT 2")]);
        check("'open", &[(1, "'open")]);
    }

    #[test]
    fn a_script_is_ended_by_a_semicolon_that_is_one() {
        for (script, expected) in [
            ("SELECT 1;", true),
            ("SELECT 1; -- x\n", true),
            ("SELECT 1", false),
            ("SELECT ';", false),
            ("SELECT ';'", false),
        ] {
            assert_eq!(is_ended(script), expected, "{script}");
        }
    }

    #[test]
    fn a_statement_keeps_its_place() {
        let found = statements("SELECT 1;\n  SELECT x");
        assert_eq!(found[1].sql, "\n  SELECT x");
    }

    #[test]
    fn what_explain_analyze_is_asked_of_is_found() {
        let analyzed = |sql: &str| statements(sql)[0].analyzed().map(|found| found.sql.trim().to_owned());
        for sql in [
            "EXPLAIN ANALYZE SELECT 1",
            "explain /* x */ analyze verbose SELECT 1",
            "EXPLAIN (ANALYZE, VERBOSE) SELECT 1",
        ] {
            assert_eq!(analyzed(sql).as_deref(), Some("SELECT 1"), "{sql}");
        }
        for other in ["EXPLAIN SELECT 1", "SELECT 1", "EXPLAIN (VERBOSE) SELECT 1", "EXPLAIN (ANALYZE false) SELECT 1"]
        {
            assert_eq!(analyzed(other), None, "{other}");
        }
    }

    #[test]
    fn the_tables_of_a_statement_are_named_as_it_names_them() {
        let tables = |sql: &str| statements(sql)[0].tables();
        assert_eq!(tables("SELECT * FROM 'a/*.csv' JOIN days USING (d)"), ["a/*.csv", "days"]);
        assert_eq!(tables("SUMMARIZE 'x.csv'"), ["x.csv"]);
        assert!(tables("SELECT (").is_empty());
    }
}
