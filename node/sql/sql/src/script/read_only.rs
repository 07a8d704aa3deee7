//! Tells the statements that only read, and so may be sent twice, from all others.

use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use crate::dialect::ShoalDialect;
use crate::words::is_word;

const READING: [&str; 11] =
    ["SELECT", "FROM", "VALUES", "TABLE", "PIVOT", "UNPIVOT", "DESCRIBE", "DESC", "SHOW", "SUMMARIZE", "EXPLAIN"];

/// The statements that PostgreSQL allows inside `WITH`.
const WRITING: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];

/// Whether `sql` is known to only read, by its first keyword after comments and a `WITH` clause.
pub(crate) fn only_reads(sql: &str) -> bool {
    let Ok(mut tokens) = Tokenizer::new(&ShoalDialect, sql).tokenize() else { return false };
    tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
    let mut rest = &tokens[..];
    loop {
        rest = match rest {
            [Token::LParen, inner @ ..] => inner,
            [first, named @ ..] if is_one_of(first, &["WITH"]) => after_named_queries(named),
            [first, ..] => return is_one_of(first, &READING),
            [] => return false,
        };
    }
}

/// Skips `name [(columns)] AS (query), …`. Returns nothing if one of the queries writes.
fn after_named_queries(tokens: &[Token]) -> &[Token] {
    let mut depth = 0usize;
    for (at, pair) in tokens.windows(2).enumerate() {
        match pair {
            [Token::LParen, next] if is_one_of(next, &WRITING) => break,
            [Token::LParen, _] => depth += 1,
            [Token::RParen, next] => {
                depth = depth.saturating_sub(1);
                if depth == 0 && *next != Token::Comma && !is_one_of(next, &["AS"]) {
                    return &tokens[at + 1..];
                }
            }
            _ => {}
        }
    }
    &[]
}

fn is_one_of(token: &Token, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| is_word(token, keyword))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_known_to_read_reads() {
        for reading in [
            "/* insert */ -- delete\n select 'drop'",
            "(FROM t) UNION (FROM u)",
            "WITH RECURSIVE a(x) AS (SELECT (1)), \"insert\" AS MATERIALIZED (FROM a) SELECT * FROM a",
            "DESCRIBE HISTORY t",
        ] {
            assert!(only_reads(reading), "{reading}");
        }
        for other in [
            "/* select */ INSERT INTO t SELECT 1",
            "WITH a(x) AS (SELECT 1), b AS (SELECT ')') MERGE INTO t USING a ON true",
            "WITH gone AS (DELETE FROM t RETURNING *) SELECT * FROM gone",
            "VACUUM t",
            "CALL anything()",
            "",
        ] {
            assert!(!only_reads(other), "{other}");
        }
    }
}
