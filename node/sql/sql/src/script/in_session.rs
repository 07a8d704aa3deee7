//! Tells a client which statements concern its session.

use super::ScriptStatement;
use crate::session::{Session, TransactionControl, parse_transaction_control};
use crate::statement_tables::tables_in_session;
use crate::words::leading_words;

impl ScriptStatement {
    /// Whether the statement changes nothing but its session, or ends a transaction. Its answer is only a status.
    pub fn is_about_session(&self) -> bool {
        let words = leading_words(&self.sql, 5);
        match words.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>()[..] {
            ["SET" | "RESET" | "USE" | "DISCARD", ..]
            | ["CREATE", "TEMP" | "TEMPORARY", "MACRO" | "FUNCTION", ..]
            | ["CREATE", "OR", "REPLACE", "TEMP" | "TEMPORARY", "MACRO" | "FUNCTION"] => true,
            _ => parse_transaction_control(&self.sql) != Ok(None),
        }
    }

    /// Like [`Self::tables`], with those that it reads through the session's variables and temporary macros.
    pub fn tables_in(&self, session: &Session) -> Vec<String> {
        tables_in_session(&self.sql, &session.settings)
    }

    /// Whether the statement may change its session.
    pub fn needs_session(&self) -> bool {
        let words = leading_words(&self.sql, 4);
        let words: Vec<_> = words.iter().map(|(word, _)| word.as_str()).collect();
        self.is_about_session()
            || self.sql.to_ascii_lowercase().contains("set_config")
            || matches!(
                words[..],
                ["CREATE" | "DROP", "MACRO" | "FUNCTION", ..] | ["CREATE", "OR", "REPLACE", "MACRO" | "FUNCTION"]
            )
    }

    /// Whether the statement drops all temporary tables.
    pub fn discards_temporary(&self) -> bool {
        let words = leading_words(&self.sql, 2);
        matches!(&words[..], [(verb, _), (what, _)] if verb == "DISCARD" && ["ALL", "TEMP", "TEMPORARY"].contains(&&**what))
    }

    /// What the statement does to the transaction, if it is valid.
    pub fn transaction_control(&self) -> Option<TransactionControl> {
        parse_transaction_control(&self.sql).ok().flatten()
    }
}
