//! Expands DuckDB shorthand that the parser rejects.
//!
//! The parser's error gives the position of the omitted syntax. This module inserts it and parses again. An ASOF
//! join and a subquery are completed among the tokens, since the parser forgets some errors within parentheses.
//!
//! ```text
//! before:  FROM t WHERE x > 1
//! after:   FROM t SELECT * WHERE x > 1
//!
//! before:  a ASOF JOIN b ON …
//! after:   a ASOF JOIN b MATCH_CONDITION (TRUE) ON …
//!
//! before:  a ASOF LEFT JOIN b ON …
//! after:   a ASOF JOIN b MATCH_CONDITION (NULL) ON …
//! ```

use std::collections::VecDeque;

use datafusion::common::DataFusionError;
use datafusion::sql::parser::{DFParserBuilder, Statement};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::parser_stop;

use crate::dialect::ShoalDialect;
use crate::limits;
use crate::parameters::Parameters;
use crate::statement::tokenize;
use crate::syntax_error::explain;
use crate::words::{is_word, without};

/// The most expansions in one query.
const PLACES_MAX: usize = 32;

/// Clauses that may directly follow FROM in a query without SELECT.
const CLAUSES_AFTER_FROM: [&str; 5] = ["WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY"];

/// Parses statements, and refuses those past the limits. Call it within [`limits::with_stack_for`].
pub(crate) fn parse_statements(sql: &str, parameters: &Parameters) -> shoal_types::Result<VecDeque<Statement>> {
    let parse = |sql: &str| {
        check_cancelled()?;
        let parser = DFParserBuilder::new(tokenize(sql, parameters)?).with_recursion_limit(limits::PARSER_DEPTH_MAX);
        check_cancelled()?;
        parser.with_dialect(&ShoalDialect).build()?.parse_statements()
    };
    let mut statements =
        parse_with_shorthand(sql, parse).map_err(|(error, text)| explain(&error, &text, |sql| parse(sql).is_ok()))?;
    for mut statement in &mut statements {
        while let Statement::Explain(explain) = statement {
            statement = &mut explain.statement;
        }
        if let Statement::Statement(statement) = statement {
            limits::check(statement)?;
        }
    }
    Ok(statements)
}

/// Parses `sql`, and expands shorthand wherever parsing fails.
///
/// # Errors
/// Returns a syntax error and the text that it refers to: the first error, if no expansion helps.
pub(super) fn parse_with_shorthand<T>(
    sql: &str,
    parse: impl Fn(&str) -> Result<T, DataFusionError>,
) -> Result<T, (DataFusionError, String)> {
    let first = match parse(sql) {
        Ok(parsed) => return Ok(parsed),
        Err(error) => error,
    };
    let mut text = sql.to_owned();
    let mut latest = None;
    for _ in 0..PLACES_MAX {
        let Some(longer) = expand_shorthand(&text, latest.as_ref().unwrap_or(&first)) else { break };
        match parse(&longer) {
            Ok(parsed) => return Ok(parsed),
            Err(error) => (text, latest) = (longer, Some(error)),
        }
    }
    match latest {
        // An error at an inserted SELECT means that the text was not shorthand.
        Some(error) if !parser_stop(&error).is_some_and(|(what, ..)| what.ends_with("found: SELECT")) => {
            Err((error, text))
        }
        _ => Err((first, sql.to_owned())),
    }
}

fn expand_shorthand(text: &str, error: &DataFusionError) -> Option<String> {
    let (what, line, column) = parser_stop(error)?;
    let (_, found) = what.strip_prefix("Expected: ")?.split_once(", found: ")?;
    let (before, behind) = text.split_at(offset(text, line, column)?);
    let follows_from = CLAUSES_AFTER_FROM.iter().any(|clause| found.eq_ignore_ascii_case(clause));
    follows_from.then(|| format!("{before}SELECT * {behind}"))
}

/// Removes `[NOT] MATERIALIZED` from CTEs. Whether one is kept or computed again changes no result.
pub(crate) fn without_cte_hints(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    without(tokens, |tokens| {
        let begin = |words: &[&str]| words.iter().zip(tokens).all(|(word, token)| is_word(token, word));
        match tokens {
            // An alias of that name, with its columns.
            [_, _, Token::LParen, _, Token::Comma | Token::RParen, ..] => &[],
            [_, _, Token::LParen, ..] if begin(&["AS", "MATERIALIZED"]) => &[1],
            [_, _, _, Token::LParen, ..] if begin(&["AS", "NOT", "MATERIALIZED"]) => &[1, 2],
            _ => &[],
        }
    })
}

/// Completes each query in parentheses that has FROM, another clause, and no SELECT.
pub(crate) fn complete_subqueries(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut completed = Vec::with_capacity(tokens.len());
    // For each open parenthesis, whether its query waits for SELECT.
    let (mut waiting, mut is_first) = (Vec::new(), false);
    for token in tokens {
        match (&token.token, waiting.last_mut()) {
            (Token::Whitespace(_), _) => {
                completed.push(token);
                continue;
            }
            (Token::LParen, _) => waiting.push(false),
            (Token::RParen, _) => _ = waiting.pop(),
            (word, Some(waits)) if is_first => *waits = is_word(word, "FROM"),
            (word, Some(waits)) if is_word(word, "SELECT") || *word == Token::VerticalBarRightAngleBracket => {
                *waits = false
            }
            (word, Some(waits)) if *waits && CLAUSES_AFTER_FROM[..2].iter().any(|clause| is_word(word, clause)) => {
                *waits = false;
                completed
                    .extend([Token::make_keyword("SELECT"), Token::Mul].map(|new| TokenWithSpan::new(new, token.span)));
            }
            _ => {}
        }
        is_first = token.token == Token::LParen;
        completed.push(token);
    }
    completed
}

/// Puts WHERE into `sum(x) FILTER (condition)`.
pub(crate) fn complete_filters(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut completed = Vec::with_capacity(tokens.len());
    // How many of `)`, FILTER and `(` have just passed.
    let mut seen = 0;
    for token in tokens {
        if seen == 3 && !matches!(token.token, Token::Whitespace(_)) && !is_word(&token.token, "WHERE") {
            completed.push(TokenWithSpan::new(Token::make_keyword("WHERE"), token.span));
        }
        seen = match (seen, &token.token) {
            (_, Token::Whitespace(_)) => seen,
            (_, Token::RParen) => 1,
            (1, word) if is_word(word, "FILTER") => 2,
            (2, Token::LParen) => 3,
            _ => 0,
        };
        completed.push(token);
    }
    completed
}

/// Gives each ASOF join the MATCH_CONDITION that the parser wants, which also tells whether it is a left join.
pub(crate) fn complete_asof_joins(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let keyword =
        |token: &TokenWithSpan| if let Token::Word(word) = &token.token { word.keyword } else { Keyword::NoKeyword };
    let mut completed = Vec::with_capacity(tokens.len());
    // The joins that wait for their condition: the depth of parentheses, and whether it is a left join.
    let (mut open, mut depth): (Vec<(usize, bool)>, usize) = (Vec::new(), 0);
    // The words between ASOF and JOIN that are still to be left out.
    let mut skipped = 0;
    for (at, token) in tokens.iter().enumerate() {
        match (keyword(token), &token.token) {
            (Keyword::ASOF, _) => {
                let words = tokens[at + 1..].iter().filter(|next| !matches!(next.token, Token::Whitespace(_)));
                let words: Vec<Keyword> = words.take(3).map(keyword).collect();
                let forms: [&[Keyword]; 3] = [
                    &[Keyword::JOIN],
                    &[Keyword::LEFT, Keyword::JOIN],
                    &[Keyword::LEFT, Keyword::OUTER, Keyword::JOIN],
                ];
                if let Some(between) = forms.iter().position(|form| words.starts_with(form)) {
                    skipped = between;
                    open.push((depth, between > 0));
                }
            }
            (Keyword::LEFT | Keyword::OUTER, _) if skipped > 0 => {
                skipped -= 1;
                continue;
            }
            (word @ (Keyword::ON | Keyword::USING | Keyword::MATCH_CONDITION), _) => {
                if let Some((_, is_left)) = open.pop_if(|(its, _)| *its == depth)
                    && word != Keyword::MATCH_CONDITION
                {
                    let mark = Token::make_keyword(if is_left { "NULL" } else { "TRUE" });
                    let clause = [Token::make_keyword("MATCH_CONDITION"), Token::LParen, mark, Token::RParen];
                    completed.extend(clause.map(|new| TokenWithSpan::new(new, token.span)));
                }
            }
            (_, Token::LParen) => depth += 1,
            (_, Token::RParen) => depth = depth.saturating_sub(1),
            _ => {}
        }
        completed.push(token.clone());
    }
    completed
}

/// Converts a line and column to a byte offset.
pub(crate) fn offset(text: &str, line: u64, column: u64) -> Option<usize> {
    let before = usize::try_from(line).ok()?.checked_sub(1)?;
    let start: usize = text.split_inclusive('\n').take(before).map(str::len).sum();
    let column = usize::try_from(column).ok()?.checked_sub(1)?;
    text[start..].char_indices().nth(column).map(|(at, _)| start + at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str) -> Result<String, String> {
        let parse = |sql: &str| {
            DFParserBuilder::new(tokenize(sql, &Parameters::default())?)
                .with_dialect(&ShoalDialect)
                .build()?
                .parse_statements()
        };
        parse_with_shorthand(sql, parse)
            .map(|all| all[0].to_string())
            .map_err(|(error, _)| parser_stop(&error).unwrap().0)
    }

    #[test]
    fn what_is_left_out_is_put_in() {
        for (sql, same) in [
            ("FROM 'ä.csv' WHERE x > 1", "FROM 'ä.csv' SELECT * WHERE x > 1"),
            ("SELECT 1 FROM (FROM t\nWHERE x) q", "SELECT 1 FROM (FROM t SELECT * WHERE x) q"),
            (
                "WITH a AS MATERIALIZED (FROM t), b AS NOT MATERIALIZED (FROM a) FROM b",
                "WITH a AS (FROM t), b AS (FROM a) FROM b",
            ),
            ("FROM (WITH a AS MATERIALIZED (FROM t) FROM a) q", "FROM (WITH a AS (FROM t) FROM a) q"),
            ("FROM t AS materialized (a, b)", "FROM t AS materialized (a, b)"),
            (
                "FROM (FROM a ASOF JOIN (FROM b JOIN c ON y) d ON x) e",
                "FROM (FROM a ASOF JOIN (FROM b JOIN c ON y) d MATCH_CONDITION (TRUE) ON x) e",
            ),
            ("SELECT 1 FROM a ASOF JOIN b ON x", "SELECT 1 FROM a ASOF JOIN b MATCH_CONDITION (TRUE) ON x"),
            (
                "SELECT 1 FROM a ASOF left outer JOIN b ON x ASOF JOIN c ON y",
                "SELECT 1 FROM a ASOF JOIN b MATCH_CONDITION (NULL) ON x ASOF JOIN c MATCH_CONDITION (TRUE) ON y",
            ),
        ] {
            assert_eq!(check(sql), check(same), "{sql}");
            assert!(check(sql).is_ok(), "{sql}");
        }
    }

    #[test]
    fn a_text_that_is_wrong_anyway_has_its_first_error() {
        assert!(check("SELECT a FROM t ORDER BY a WHERE b").unwrap_err().ends_with("found: WHERE"));
        assert!(check("FROM t WHERE x + + * 3").unwrap_err().ends_with("found: *"));
    }
}
