//! Tells from its text alone, without parsing it, whether a statement may write.

use shoal_types::QuerySource;

use super::parser::VERBS;
use crate::parameters::Parameters;
use crate::script::is_copy_from;
use crate::script::read_only::only_reads;
use crate::session::{Session, TransactionControl, parse_transaction_control};
use crate::words::leading_words;

/// A longer text is not cut into tokens.
const TOKENIZED_BYTES_MAX: usize = 16 << 10;

/// Whether a statement of any SQL front end may change tables, views or objects. In doubt it may.
///
/// The first word decides for most. A text that begins with `WITH` is searched once for a verb that writes, and only
/// cut into tokens if it has one.
pub fn may_write(source: &QuerySource) -> bool {
    let Some(sql) = Parameters::text_of(source) else { return false };
    let Ok(Some(Session { transaction, .. })) = Session::of_source(source) else { return text_may_write(&sql) };
    match (parse_transaction_control(&sql), transaction) {
        (Ok(Some(TransactionControl::Commit)), Some(transaction)) => transaction.has_written(),
        (Ok(None), None) => text_may_write(&sql),
        // Plain files do not wait for the commit.
        (Ok(None), Some(_)) => text_may_write(&sql) && has_word(&sql, &["COPY"]) && !is_copy_from(&sql),
        _ => false,
    }
}

fn text_may_write(sql: &str) -> bool {
    let words = leading_words(sql, 3);
    match words.first().map(|(word, _)| word.as_str()) {
        Some("WITH" | "DESCRIBE" | "DESC" | "SHOW") => {
            has_word(sql, &VERBS) && (sql.len() > TOKENIZED_BYTES_MAX || !only_reads(sql))
        }
        Some("EXPLAIN") => words.get(1).is_some_and(|(word, _)| word == "ANALYZE") && has_word(sql, &VERBS),
        Some(word) => VERBS.contains(&word),
        None => false,
    }
}

/// Whether a verb stands anywhere in the text, be it in a comment or a literal.
fn has_word(sql: &str, verbs: &[&str]) -> bool {
    let mut words = sql.as_bytes().split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    words.any(|word| verbs.iter().any(|verb| word.eq_ignore_ascii_case(verb.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_parameters(sql: &str) -> QuerySource {
        let bytes = serde_json::json!({ "sql": sql, "params": ["DROP"] }).to_string().into();
        QuerySource { front_end: Parameters::FRONT_END.into(), bytes }
    }

    #[test]
    fn writes_are_found_behind_comments_and_named_queries() {
        let long = "x, ".repeat(TOKENIZED_BYTES_MAX);
        for (sql, writes) in [
            ("/* select */ -- select\n insert into s.t values ($1)", true),
            ("WITH a AS (SELECT ')') /* , */ DELETE FROM s.t", true),
            ("COPY(SELECT 1) TO 'b/x.csv'", true),
            ("EXPLAIN ANALYZE UPDATE s.t SET n = 1", true),
            ("COMMENT ON TABLE s.t IS NULL", true),
            ("VACUUM s.t", true),
            (&format!("WITH a AS (SELECT {long} 1) INSERT INTO s.t FROM a"), true),
            (&format!("WITH a AS (SELECT {long} 1) FROM a"), false),
            ("/* drop */ SELECT 'insert', $1", false),
            ("WITH a AS (SELECT comment, 'DELETE' FROM t) SELECT * FROM a", false),
            ("EXPLAIN SELECT comment FROM t", false),
            ("SHOW CREATE TABLE s.t", false),
            ("DESCRIBE HISTORY s.t", false),
            ("", false),
        ] {
            assert_eq!(may_write(&QuerySource::sql(sql)), writes, "{sql:.60}");
            assert_eq!(may_write(&with_parameters(sql)), writes, "{sql:.60}");
        }
    }
}
