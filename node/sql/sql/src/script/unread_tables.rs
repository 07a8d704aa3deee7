//! Finds tables that a script seems to store, although they end with it.

use shoal_types::{Error, Result};

use super::ScriptStatement;
use super::temporary_name::{NameDefinition, NameStatement};
use crate::words::leading_words;

impl ScriptStatement {
    /// Checks that a later statement uses each table that a script creates without a schema and without TEMP.
    /// The script must begin without a search path.
    ///
    /// # Errors
    /// Nothing uses such a table, so it was meant to be stored.
    pub fn check_tables_are_read(script: &[Self]) -> Result<()> {
        for (at, statement) in script.iter().enumerate().take_while(|(_, statement)| !statement.sets_schema()) {
            let parsed = statement.names_query().then(|| NameStatement::parse(statement));
            let Some(Ok(NameStatement::Create(definition))) = parsed else { continue };
            let NameDefinition { name, is_table: true, says_temp: false, .. } = definition else { continue };
            // A macro may name a table before that exists.
            let is_in_macro = || script[..at].iter().any(|it| it.is_about_session() && it.mentions(&name));
            if !script[at + 1..].iter().any(|later| later.may_read(&name)) && !is_in_macro() {
                return Err(Error::invalid(
                    format!(
                        "{name} in line {} has no schema, so it would not be stored, and nothing reads it",
                        statement.line
                    ),
                    format!(
                        "to store it, write CREATE TABLE SCHEMA.{name}; if it is temporary, write CREATE TEMP TABLE"
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Whether bare names may mean stored tables after this statement.
    fn sets_schema(&self) -> bool {
        let words = leading_words(&self.sql, 3);
        match words.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>()[..] {
            ["USE", ..] | ["SET", "SCHEMA", ..] | ["SET", _, "SCHEMA"] => true,
            _ => self.needs_session() && self.mentions("search_path"),
        }
    }

    fn may_read(&self, table: &str) -> bool {
        let tables = self.tables();
        // The tables of other statements than queries are not all listed.
        let is_complete = self.only_reads() && !self.needs_session() && !tables.is_empty();
        tables.iter().any(|name| name.to_lowercase() == table) || (!is_complete && self.mentions(table))
    }

    /// Whether the text has a lowercase name as a whole word that follows no schema.
    fn mentions(&self, name: &str) -> bool {
        let sql = self.sql.to_lowercase();
        let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
        sql.match_indices(name).any(|(at, _)| {
            !sql[..at].ends_with(|letter| is_letter(letter) || letter == '.')
                && !sql[at + name.len()..].starts_with(is_letter)
        })
    }
}
