//! Rewrites computed intervals as calls of `scaled_interval`.
//!
//! ```text
//! before:  INTERVAL (n) DAY
//! after:   scaled_interval(INTERVAL '1' DAY, n)
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Interval, Value};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};
use shoal_arrow::function_names::SCALED_INTERVAL;

use crate::tree;

/// Replaces a computed interval by a function call.
pub(super) fn desugar(expr: &mut Expr) {
    let Expr::Interval(Interval { value, leading_field, .. }) = expr else { return };
    if let Expr::Value(number) = value.as_mut()
        && let Value::Number(digits, _) = &number.value
    {
        // Window frames accept only string intervals.
        number.value = Value::SingleQuotedString(digits.clone());
    } else if !matches!(value.as_ref(), Expr::Value(_)) && leading_field.is_some() {
        let one = Box::new(Expr::value(Value::SingleQuotedString("1".to_owned())));
        let count = std::mem::replace(value, one);
        *expr = tree::call(SCALED_INTERVAL, [expr.clone(), *count]);
    }
}

/// Takes the parentheses out of `INTERVAL (3) DAY`, as a parameter gives it. The parser would take 3 for a precision.
pub(crate) fn unwrap_counts(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places: Vec<usize> =
        (0..tokens.len()).filter(|at| !matches!(tokens[*at].token, Token::Whitespace(_))).collect();
    for places in places.windows(5) {
        let token = |at: usize| &tokens[places[at]].token;
        if let (Token::Word(first), Token::LParen, Token::Number(..), Token::RParen, Token::Word(unit)) =
            (token(0), token(1), token(2), token(3), token(4))
            && first.keyword == Keyword::INTERVAL
            && UNITS.contains(&unit.value.to_ascii_lowercase().trim_end_matches('s'))
        {
            for at in [places[1], places[3]] {
                tokens[at].token = Token::Whitespace(Whitespace::Space);
            }
        }
    }
    tokens
}

const UNITS: [&str; 9] = ["year", "month", "week", "day", "hour", "minute", "second", "millisecond", "microsecond"];
