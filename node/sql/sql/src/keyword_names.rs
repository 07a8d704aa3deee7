//! Lets a column have the name of a keyword that only other dialects reserve, such as `top` or `view`.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::words::is_word;

/// Makes a plain word of each such keyword that does not begin its clause.
pub(crate) fn keywords_as_names(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places: Vec<usize> =
        (0..tokens.len()).filter(|at| !matches!(tokens[*at].token, Token::Whitespace(_))).collect();
    for (nth, at) in places.iter().enumerate().skip(1) {
        let Token::Word(word) = &tokens[*at].token else { continue };
        let next = places.get(nth + 1).map_or(&Token::EOF, |next| &tokens[*next].token);
        if is_name(word.keyword, &tokens[places[nth - 1]].token, next)
            && let Token::Word(word) = &mut tokens[*at].token
        {
            word.keyword = Keyword::NoKeyword;
        }
    }
    tokens
}

fn is_name(keyword: Keyword, before: &Token, next: &Token) -> bool {
    use Keyword::{
        CLUSTER, CUBE, DISTRIBUTE, EXCLUDE, EXISTS, EXPLAIN, INTERVAL, MINUS, ROLLUP, SORT, STRUCT, TOP, TRIM,
    };
    let is_one_of = |token: &Token, words: &[&str]| words.iter().any(|word| is_word(token, word));
    let is_listed = *before == Token::Comma;
    let begins_value = || {
        is_listed || is_one_of(before, &["SELECT", "DISTINCT", "WHERE", "BY", "AND", "OR", "ON", "WHEN", "THEN", "SET"])
    };
    match keyword {
        Keyword::MEMBER => !is_word(next, "OF"),
        TOP => !matches!(next, Token::Number(..) | Token::LParen),
        SORT | CLUSTER | DISTRIBUTE => !is_word(next, "BY"),
        CUBE | ROLLUP | TRIM => *next != Token::LParen && !is_word(before, "WITH"),
        EXISTS | STRUCT => (begins_value() || *before == Token::LParen) && !matches!(next, Token::LParen | Token::Lt),
        EXCLUDE | EXPLAIN | MINUS | Keyword::VIEW | Keyword::VALUES => is_listed && *next != Token::LParen,
        // As a type it follows a name, AS or `::`. As a literal it has a value behind it.
        INTERVAL if begins_value() || *before == Token::LParen => {
            use Token::{Comma, Div, EOF, Eq, Gt, GtEq, Lt, LtEq, Mul, Neq, RParen};
            matches!(next, Comma | RParen | EOF | Eq | Neq | Lt | LtEq | Gt | GtEq | Mul | Div)
                || is_one_of(next, &["FROM", "AS", "IS", "IN", "ASC", "DESC", "ORDER", "LIMIT", "BETWEEN"])
        }
        _ => false,
    }
}
