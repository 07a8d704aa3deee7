//! Extends sqlparser's generic dialect with the operators of PostgreSQL and DuckDB.
//!
//! | operators, highest precedence first | meaning |
//! |---|---|
//! | `::` | cast |
//! | `->` `->>` | JSON extraction |
//! | unary `-` | |
//! | `^` `**` | power |
//! | `*` `/` `//` `%` | |
//! | `+` `-` | |
//! | `\|\|` | concatenation |
//!
//! `x -> x + 1` and `lambda x: x + 1` are lambdas, for use as function arguments.

use std::any::TypeId;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, LambdaFunction, LambdaFunctionParameter, LambdaSyntax, OneOrManyWithParens,
};
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::limits::EXPRESSION_DEPTH_MAX;
use crate::tree;
use crate::walk::count_expressions;
use crate::words::is_word;

// The generic dialect gives unary minus precedence 40, and `+` 30.
const WITHIN_JSON: u8 = 60;
const POWER: u8 = 40;
const PRODUCT: u8 = 38;
const CONCATENATION: u8 = 29;

#[derive(Debug)]
pub struct ShoalDialect;

/// Delegates these methods to the generic dialect.
macro_rules! general {
    ($($name:ident)*) => { $(fn $name(&self) -> bool { GenericDialect.$name() })* };
}

impl Dialect for ShoalDialect {
    fn dialect(&self) -> TypeId {
        GenericDialect.dialect()
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_delimited_identifier_start(ch)
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        GenericDialect.is_identifier_part(ch)
    }

    general! {
        supports_unicode_string_literal supports_partition_by_after_order_by supports_array_join_syntax
        supports_group_by_expr supports_group_by_with_modifier supports_left_associative_joins_without_parens
        supports_connect_by supports_match_recognize supports_pipe_operator supports_start_transaction_modifier
        supports_window_function_null_treatment_arg supports_dictionary_syntax
        supports_window_clause_named_window_reference supports_parenthesized_set_variables
        supports_select_wildcard_except support_map_literal_syntax allow_extract_custom allow_extract_single_quotes
        supports_extract_comma_syntax supports_create_view_comment_syntax supports_parens_around_table_factor
        supports_values_as_table_factor supports_create_index_with_clause supports_explain_with_utility_options
        supports_limit_comma supports_update_order_by supports_from_first_select
        supports_projection_trailing_commas supports_asc_desc_in_column_definition supports_try_convert
        supports_bitwise_shift_operators supports_comment_on supports_load_extension
        supports_named_fn_args_with_assignment_operator supports_struct_literal supports_empty_projections
        supports_nested_comments supports_multiline_comment_hints supports_user_host_grantee
        supports_string_escape_constant supports_array_typedef_with_brackets supports_match_against
        supports_set_names supports_comma_separated_set_assignments supports_filter_during_aggregation
        supports_select_wildcard_exclude supports_data_type_signed_suffix supports_interval_options
        supports_quote_delimited_string supports_select_wildcard_replace supports_select_wildcard_ilike
        supports_select_wildcard_rename supports_optimize_table supports_install supports_detach supports_prewhere
        supports_with_fill supports_limit_by supports_interpolate supports_settings supports_select_format
        supports_comment_optimizer_hint supports_constraint_keyword_without_name supports_key_column_option
        supports_comma_separated_trim supports_cte_without_as supports_select_item_multi_column_alias
        supports_xml_expressions
    }

    /// `1_000`.
    fn supports_numeric_literal_underscores(&self) -> bool {
        true
    }

    /// `items[1].*`.
    fn supports_select_expr_star(&self) -> bool {
        true
    }

    /// `x NOTNULL`.
    fn supports_notnull_operator(&self) -> bool {
        true
    }

    /// `max(price) top`.
    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser) -> bool {
        *keyword == Keyword::TOP || GenericDialect.is_column_alias(keyword, parser)
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        let precedence = match &parser.peek_token_ref().token {
            Token::Arrow | Token::LongArrow | Token::HashArrow | Token::HashLongArrow => WITHIN_JSON,
            Token::Caret => POWER,
            Token::Mul if parser.peek_nth_token_ref(1).token == Token::Mul => POWER,
            Token::Mul | Token::Div | Token::DuckIntDiv | Token::Mod => PRODUCT,
            Token::StringConcat => CONCATENATION,
            _ => return None,
        };
        Some(Ok(precedence))
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
        // The parser knows a subquery by SELECT or WITH alone.
        if parser.get_current_token().token == Token::LParen && is_word(&parser.peek_token_ref().token, "FROM") {
            return Some(parser.parse_query().map(Expr::Subquery));
        }
        // Shoal has no logins, and many files have a column named `user`.
        let is_user = matches!(&parser.peek_token_ref().token, Token::Word(word) if word.keyword == Keyword::USER);
        if is_user && parser.peek_nth_token_ref(1).token != Token::LParen {
            let name = parser.parse_identifier();
            return Some(name.and_then(|name| parser.parse_compound_expr(Expr::Identifier(name), Vec::new())));
        }
        if is_word(&parser.peek_token_ref().token, "POSITION") && parser.peek_nth_token_ref(1).token == Token::LParen {
            return Some(position(parser));
        }
        let is_lambda = matches!(&parser.peek_token_ref().token, Token::Word(word) if word.keyword == Keyword::LAMBDA);
        let has_name = matches!(&parser.peek_nth_token_ref(1).token, Token::Word(_));
        (is_lambda && has_name && matches!(parser.peek_nth_token_ref(2).token, Token::Colon | Token::Comma))
            .then(|| lambda(parser))
    }

    fn parse_infix(&self, parser: &mut Parser, left: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
        match parser.peek_token_ref().token {
            Token::Caret => parser.advance_token(),
            Token::Mul if precedence == POWER => {
                parser.advance_token();
                parser.advance_token();
            }
            Token::Arrow => {
                let is_key = matches!(
                    parser.peek_nth_token_ref(1).token,
                    Token::SingleQuotedString(_) | Token::Number(..) | Token::Minus
                );
                let parameters = parameters(left).filter(|_| !is_key)?;
                parser.advance_token();
                return Some(parser.parse_expr().map(|body| function(parameters, body, LambdaSyntax::Arrow)));
            }
            _ => return None,
        }
        // The base has to be cloned, which recurses.
        if count_expressions(left) > 4 * EXPRESSION_DEPTH_MAX {
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        let power =
            |right| Expr::BinaryOp { left: Box::new(left.clone()), op: BinaryOperator::PGExp, right: Box::new(right) };
        Some(parser.parse_subexpr(precedence).map(power))
    }
}

/// Parses `position(a IN b)` and `position(a, b)`. The parser would read `a` again for the second form, which takes
/// exponential time if calls nest.
fn position(parser: &mut Parser) -> Result<Expr, ParserError> {
    let name = parser.parse_identifier()?;
    parser.expect_token(&Token::LParen)?;
    let first = parser.parse_subexpr(ShoalDialect.prec_value(Precedence::Between))?;
    let call = if parser.consume_token(&Token::Comma) {
        tree::call(&name.value, [first, parser.parse_expr()?])
    } else {
        parser.expect_keyword_is(Keyword::IN)?;
        Expr::Position { expr: Box::new(first), r#in: Box::new(parser.parse_expr()?) }
    };
    parser.expect_token(&Token::RParen).map(|_| call)
}

/// Parses `lambda x, y: x + y`.
fn lambda(parser: &mut Parser) -> Result<Expr, ParserError> {
    parser.advance_token();
    let parameters = parser.parse_comma_separated(Parser::parse_identifier)?;
    parser.expect_token(&Token::Colon)?;
    Ok(function(parameters, parser.parse_expr()?, LambdaSyntax::LambdaKeyword))
}

/// Returns the lambda parameters before an arrow: `x` or `(x, y)`.
fn parameters(expr: &Expr) -> Option<Vec<Ident>> {
    let name = |expr: &Expr| match expr {
        Expr::Identifier(name) => Some(name.clone()),
        _ => None,
    };
    match expr {
        Expr::Tuple(names) => names.iter().map(name).collect(),
        Expr::Nested(only) => Some(vec![name(only)?]),
        only => Some(vec![name(only)?]),
    }
}

fn function(parameters: Vec<Ident>, body: Expr, syntax: LambdaSyntax) -> Expr {
    let parameters = parameters.into_iter().map(|name| LambdaFunctionParameter { name, data_type: None });
    Expr::Lambda(LambdaFunction {
        params: OneOrManyWithParens::Many(parameters.collect()),
        body: Box::new(body),
        syntax,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Formats an expression with every operation in parentheses.
    fn structure(sql: &str) -> String {
        fn of(expr: &Expr) -> String {
            match expr {
                Expr::Nested(inner) => of(inner),
                Expr::BinaryOp { left, op, right } => format!("({} {op} {})", of(left), of(right)),
                Expr::UnaryOp { op, expr } => format!("({op} {})", of(expr)),
                Expr::Lambda(lambda) => format!("[{} -> {}]", lambda.params, of(&lambda.body)),
                other => other.to_string(),
            }
        }
        of(&Parser::new(&ShoalDialect).try_with_sql(sql).unwrap().parse_expr().unwrap())
    }

    #[test]
    fn operators_bind_as_in_postgres() {
        for (sql, same) in [
            ("2 * 3 ^ 2", "2 * (3 ^ 2)"),
            ("2 ^ 3 ^ 2", "(2 ^ 3) ^ 2"),
            ("-2 ^ 2", "(-2) ^ 2"),
            ("2 ** -1 + 1", "(2 ^ (-1)) + 1"),
            ("a ^ 2 + b ^ 2 > c * 1_000", "((a ^ 2) + (b ^ 2)) > (c * 1_000)"),
            ("'n' || a + 1", "'n' || (a + 1)"),
            ("j ->> 'a' || 'x' = 'b'", "((j ->> 'a') || 'x') = 'b'"),
            ("j -> 'a' -> 0", "(j -> 'a') -> 0"),
            ("user.name || user = 'x'", "(user.name || user) = 'x'"),
        ] {
            assert_eq!(structure(sql), structure(same), "{sql}");
        }
    }

    #[test]
    fn nested_positions_are_read_once() {
        for form in ["position(@, 'a')", "POSITION(@ IN b || c)"] {
            let sql = (0..30).fold("x".to_owned(), |inner, _| form.replace('@', &inner));
            assert_eq!(structure(&sql), sql);
        }
    }

    #[test]
    fn functions_are_arguments() {
        assert_eq!(structure("x -> x > 1 AND x < 5"), "[(x) -> ((x > 1) AND (x < 5))]");
        assert_eq!(structure("lambda x, i: x + i"), "[(x, i) -> (x + i)]");
        assert_eq!(structure("(x, y) -> x * y"), "[(x, y) -> (x * y)]");
    }
}
