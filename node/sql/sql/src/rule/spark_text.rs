//! Reads and prints an expression with the quotes and names of Spark's SQL.

use std::str::Chars;

use arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{DataType, Expr, Ident, TimezoneInfo};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use shoal_types::{Error, Result};

use super::functions::SPARK_NAMES;
use super::printed;
use crate::dialect::ShoalDialect;
use crate::table_statement::call;
use crate::walk::rewrite_expressions;
use crate::words::is_word;
use crate::{limits, quoted_name, tree};

pub(super) fn parse(text: &str, columns: &Schema) -> Result<Expr> {
    let hint = "docs/guides/tables/constraints.md lists what a rule can use";
    let unreadable = || Error::invalid("its syntax is not understood", hint);
    crate::statement::check_length(text)?;
    let tokens: Vec<_> = tokenize(text, columns).ok_or_else(unreadable)?.into_iter().map(TokenWithSpan::wrap).collect();
    let parse = || -> Result<Expr, ParserError> {
        limits::check_tokens(&tokens)?;
        let parser = Parser::new(&ShoalDialect).with_recursion_limit(limits::PARSER_DEPTH_MAX);
        let mut parser = parser.with_tokens_with_locations(tokens);
        let expr = parser.parse_expr()?;
        parser.expect_token(&Token::EOF).map(|_| expr)
    };
    limits::checked(parse().map_err(|_| unreadable())?)
}

pub(super) fn print(mut expr: Expr) -> String {
    rewrite_expressions(&mut expr, |part| match part {
        Expr::Cast { data_type, .. } => match data_type {
            DataType::Varchar(_) => *data_type = DataType::String(None),
            DataType::Timestamp(_, TimezoneInfo::None) => *data_type = DataType::TimestampNtz(None),
            DataType::Timestamp(_, zone) => *zone = TimezoneInfo::None,
            _ => {}
        },
        Expr::Array(list) => *part = call("array", std::mem::take(&mut list.elem)),
        Expr::Function(function) => {
            if let Some((_, name)) = SPARK_NAMES.iter().find(|(ours, _)| *ours == tree::function_name(function)) {
                function.name = vec![Ident::new(*name)].into();
            }
        }
        _ => {}
    });
    printed(expr, '`', |text| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'")))
}

/// The words that may be names of columns, in lowercase.
pub(super) fn names(text: &str, columns: &Schema) -> Option<Vec<String>> {
    let tokens = [vec![Token::EOF], tokenize(text, columns)?, vec![Token::EOF]].concat();
    let name = |around: &[Token]| match around {
        [Token::Period, ..] | [.., Token::LParen] => None,
        [before, Token::Word(word), _] if !is_word(before, "AS") => Some(word.value.to_lowercase()),
        _ => None,
    };
    Some(tokens.windows(3).filter_map(name).collect())
}

/// Returns the tokens that mean the same in Shoal's SQL, without white space.
fn tokenize(mut text: &str, columns: &Schema) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    loop {
        let (plain, rest) = text.split_at(text.find(['\'', '"', '`']).unwrap_or(text.len()));
        if plain.contains("--") && !rest.is_empty() {
            return None;
        }
        let more = Tokenizer::new(&ShoalDialect, plain).tokenize().ok()?.into_iter();
        let more = more.filter(|token| !matches!(token, Token::Whitespace(_)));
        tokens.extend(more.map(|it| if is_word(&it, "ARRAY") { Token::make_word("make_array", None) } else { it }));
        let mut rest = rest.chars();
        let Some(quote) = rest.next() else { return Some(tokens) };
        let content = quoted_content(&mut rest, quote)?;
        // Spark has texts in double quotes too, and delta-rs the names that need quotes.
        let is_name =
            quote == '`' || quote == '"' && quoted_name(&content) != content && columns.index_of(&content).is_ok();
        tokens.push(if is_name { Token::make_word(&content, Some('"')) } else { Token::SingleQuotedString(content) });
        text = rest.as_str();
    }
}

/// Reads up to the closing quote. Writers differ in what other escapes and two quotes in a text mean.
fn quoted_content(rest: &mut Chars<'_>, quote: char) -> Option<String> {
    let mut content = String::new();
    loop {
        match rest.next()? {
            '`' if quote == '`' && rest.as_str().starts_with('`') => content.extend(rest.next()),
            end if end == quote => return (!rest.as_str().starts_with(quote)).then_some(content),
            '\\' if quote != '`' => match rest.next()? {
                'n' => content.push('\n'),
                't' => content.push('\t'),
                'r' => content.push('\r'),
                wildcard @ ('%' | '_') => content.extend(['\\', wildcard]),
                plain @ ('\\' | '\'' | '"') => content.push(plain),
                _ => return None,
            },
            plain => content.push(plain),
        }
    }
}
