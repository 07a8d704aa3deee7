//! Turns a statement that writes a temporary table into one that writes the folder which holds its rows.
//!
//! ```text
//! before:  UPDATE stage SET n = stage.n + 1
//! after:   UPDATE '/tmp/…/stage/' AS "stage" SET n = stage.n + 1
//! ```

use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::{Cursor, ScriptStatement};
use crate::dialect::ShoalDialect;
use crate::table_name::quoted_text;
use crate::table_statement::is_alias_of_target;
use crate::words::{is_word, leading_words, take_words};

/// A statement that writes a table whose name has one part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableWrite {
    /// The name, in lowercase.
    pub name: String,
    /// Whether the statement makes the table.
    pub creates: bool,
    /// Whether the name is written as a path, in single quotes.
    pub(super) is_path: bool,
    /// The text around the name.
    pub(super) before: String,
    pub(super) behind: String,
    pub(super) line: usize,
}

impl TableWrite {
    /// Returns the statement for the table in this folder.
    pub fn at(&self, folder: &str) -> ScriptStatement {
        ScriptStatement { sql: format!("{}{} {}", self.before, quoted_text(folder), self.behind), line: self.line }
    }

    /// Returns the statement that makes the table anew, of the rows that it has.
    #[must_use]
    pub fn copying_table(&self) -> Self {
        let behind = format!("AS FROM \"{}\"", self.name.replace('"', "\"\""));
        Self { creates: true, before: "CREATE TABLE ".into(), behind, ..self.clone() }
    }

    pub(super) fn renames_table(&self) -> bool {
        let words: Vec<_> = leading_words(&self.behind, 2).into_iter().map(|(word, _)| word).collect();
        words == ["RENAME", "TO"] || words == ["SET", "SCHEMA"] && self.before.to_uppercase().contains("ALTER")
    }

    /// Recognizes a statement that changes the rows or columns of such a table, or drops it.
    pub(super) fn of(statement: &ScriptStatement) -> Option<Self> {
        const VERBS: [&str; 8] = ["INSERT", "DELETE", "TRUNCATE", "UPDATE", "MERGE", "ALTER", "DROP", "COPY"];
        const BEFORE_NAME: [&str; 7] =
            ["WITH SCHEMA EVOLUTION", "OVERWRITE", "INTO", "FROM", "TABLE", "VIEW", "IF EXISTS"];
        let sql = &statement.sql;
        let tokens = Tokenizer::new(&ShoalDialect, sql).tokenize_with_location().ok()?;
        let parser = &mut Parser::new(&ShoalDialect).with_tokens_with_locations(tokens);
        if take_words(parser, "WITH") {
            skip_named_queries(parser);
        }
        let verb = *VERBS.iter().find(|verb| take_words(parser, verb))?;
        BEFORE_NAME.iter().for_each(|words| _ = take_words(parser, words));
        let (name, next) = (parser.parse_identifier().ok()?, parser.peek_token().token);
        if next == Token::Period || verb == "COPY" && !super::is_copy_from(sql) {
            return None;
        }
        let mut cursor = Cursor { text: sql, at: 0, line: 1, column: 1 };
        let (before, behind) = (&sql[..cursor.find(name.span.start)], &sql[cursor.find(name.span.end)..]);
        let alias = match ["DELETE", "UPDATE", "MERGE"].contains(&verb) && !is_alias_of_target(&next) {
            true => format!("AS {name} "),
            false => String::new(),
        };
        Some(Self {
            name: name.value.to_lowercase(),
            creates: false,
            is_path: name.quote_style == Some('\'') || name.value.contains('/'),
            before: before.to_owned(),
            behind: alias + behind,
            line: statement.line,
        })
    }
}

/// Advances to the first parenthesis that ends a named query and has no comma behind it.
fn skip_named_queries(parser: &mut Parser) {
    let mut depth = 0usize;
    loop {
        match parser.next_token().token {
            Token::LParen => depth += 1,
            Token::RParen => {
                depth = depth.saturating_sub(1);
                let next = parser.peek_token().token;
                if depth == 0 && next != Token::Comma && !is_word(&next, "AS") {
                    return;
                }
            }
            Token::EOF => return,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_replaced_and_still_qualifies_columns() {
        for (sql, expected) in [
            ("INSERT INTO t(a) FROM t", Some("INSERT INTO 'f/' (a) FROM t")),
            ("DELETE FROM T", Some("DELETE FROM 'f/' AS T")),
            ("UPDATE t u SET a = 1", Some("UPDATE 'f/' u SET a = 1")),
            (
                "WITH w (a) AS (SELECT (1)) MERGE INTO t USING w",
                Some("WITH w (a) AS (SELECT (1)) MERGE INTO 'f/' AS t USING w"),
            ),
            ("TRUNCATE s.t", None),
            ("WITH w AS (SELECT 1) FROM t", None),
        ] {
            let written = TableWrite::of(&ScriptStatement { sql: sql.into(), line: 1 });
            let words = written.map(|write| write.at("f/").sql.split_whitespace().collect::<Vec<_>>().join(" "));
            assert_eq!(words.as_deref(), expected, "{sql}");
        }
    }
}
