//! Parses the statements that begin, mark and end a transaction.

use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::{Error, Result};

use crate::dialect::ShoalDialect;
use crate::statement::check_length;
use crate::table_name::normalized_path;
use crate::words::{leading_words, take_words};

const USAGE: &str = "there are BEGIN [READ ONLY] [ISOLATION LEVEL READ COMMITTED], COMMIT, ROLLBACK, SAVEPOINT name, \
                     ROLLBACK TO name and RELEASE name";

/// A statement about the session's transaction or its temporary tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionControl {
    Begin(TransactionModes),
    /// SET TRANSACTION.
    SetModes(TransactionModes),
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// DISCARD TEMP, with which a client ends its session.
    DiscardTemporary,
}

/// The modes that a statement names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransactionModes {
    pub is_read_only: Option<bool>,
    pub reads_committed: Option<bool>,
}

impl TransactionControl {
    /// The word with which the statement is answered.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Begin(_) => "BEGIN",
            Self::SetModes(_) => "SET",
            Self::Commit => "COMMIT",
            Self::Rollback | Self::RollbackTo(_) => "ROLLBACK",
            Self::Savepoint(_) => "SAVEPOINT",
            Self::Release(_) => "RELEASE",
            Self::DiscardTemporary => "DISCARD TEMP",
        }
    }
}

/// Parses a statement about the transaction; returns `None` for any other.
pub fn parse_transaction_control(sql: &str) -> Result<Option<TransactionControl>> {
    let words = leading_words(sql, 2);
    let verb = match words.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>()[..] {
        [verb @ ("BEGIN" | "START" | "COMMIT" | "END" | "ROLLBACK" | "ABORT" | "SAVEPOINT" | "RELEASE"), ..]
        | [verb @ "SET", "TRANSACTION"]
        | [verb @ "DISCARD", "TEMP" | "TEMPORARY"] => verb,
        _ => return Ok(None),
    };
    check_length(sql)?;
    let parser = &mut Parser::new(&ShoalDialect).try_with_sql(sql).map_err(malformed)?;
    parser.advance_token();
    if !matches!(verb, "SAVEPOINT" | "RELEASE") {
        let _ = take_words(parser, "TRANSACTION") || take_words(parser, "WORK");
    }
    let control = match verb {
        "BEGIN" | "START" => TransactionControl::Begin(modes(parser)?),
        "SET" => TransactionControl::SetModes(modes(parser)?),
        "COMMIT" | "END" => TransactionControl::Commit,
        "SAVEPOINT" => TransactionControl::Savepoint(savepoint(parser)?),
        "RELEASE" => TransactionControl::Release(savepoint(parser)?),
        "DISCARD" => {
            parser.advance_token();
            TransactionControl::DiscardTemporary
        }
        _ if take_words(parser, "TO") => TransactionControl::RollbackTo(savepoint(parser)?),
        _ => TransactionControl::Rollback,
    };
    take_words(parser, "AND NO CHAIN");
    while parser.consume_token(&Token::SemiColon) {}
    parser.expect_token(&Token::EOF).map_err(malformed)?;
    Ok(Some(control))
}

pub(super) fn modes(parser: &mut Parser) -> Result<TransactionModes> {
    let (mut modes, mut is_serializable) = (TransactionModes::default(), false);
    loop {
        let _ = parser.consume_token(&Token::Comma);
        let mut take = |words| take_words(parser, words);
        if take("ISOLATION LEVEL READ COMMITTED") || take("ISOLATION LEVEL READ UNCOMMITTED") {
            modes.reads_committed = Some(true);
        } else if take("ISOLATION LEVEL REPEATABLE READ") || take("ISOLATION LEVEL SNAPSHOT") {
            modes.reads_committed = Some(false);
        } else if take("ISOLATION LEVEL SERIALIZABLE") {
            (modes.reads_committed, is_serializable) = (Some(false), true);
        } else if take("READ ONLY") {
            modes.is_read_only = Some(true);
        } else if take("READ WRITE") {
            modes.is_read_only = Some(false);
        } else if !take("DEFERRABLE") && !take("NOT DEFERRABLE") {
            break;
        }
    }
    if is_serializable && modes.is_read_only != Some(true) {
        let hint =
            "say REPEATABLE READ: it reads one snapshot, and its COMMIT fails if its rows were changed meanwhile";
        return Err(Error::not_supported("SERIALIZABLE is not supported for a transaction that may write", hint));
    }
    Ok(modes)
}

fn savepoint(parser: &mut Parser) -> Result<String> {
    if matches!(parser.peek_nth_token_ref(1).token, Token::Word(_)) {
        take_words(parser, "SAVEPOINT");
    }
    Ok(normalized_path(&vec![parser.parse_identifier().map_err(malformed)?].into()).concat())
}

fn malformed(error: ParserError) -> Error {
    shoal_arrow::error::planning_error(error.into()).with_hint(USAGE)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn capitals_and_comments_change_nothing_and_no_word_is_ignored(
            words in prop::collection::vec(prop::sample::select(&[
                "BEGIN", "COMMIT", "ROLLBACK", "RELEASE", "SAVEPOINT", "TO", "WORK", "READ ONLY", "A", ";",
            ][..]), 1..5),
        ) {
            let parse = |sql: String| parse_transaction_control(&sql).ok();
            prop_assert_eq!(parse(words.join(" ")), parse(words.join(" /* x */\n").to_lowercase()));
            prop_assert_eq!(parse(words.join(" ") + " AND CHAIN").flatten(), None);
        }
    }
}
