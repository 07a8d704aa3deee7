//! Turns `TABLESAMPLE` and `USING SAMPLE` into a condition, which the optimizer's `samples` plans.
//!
//! ```text
//! before:  FROM a, b TABLESAMPLE RESERVOIR (5 ROWS) REPEATABLE (7)
//! after:   FROM a, (SELECT * FROM b WHERE __sample('rows', 5, 7)) AS b
//!
//! before:  FROM a, b WHERE x OR y USING SAMPLE 10%
//! after:   FROM a, b WHERE __sample('chance', 10, random()) AND (x OR y)
//! ```
//!
//! The parser knows few of the spellings, so they are read among the tokens.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Expr, Select, TableFactor, TableSampleKind, VisitorMut};
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_types::{Error, Result};

use crate::table_name::normalized_path;
use crate::tree;
use crate::walk::{any_expression, walk};
use crate::words::is_word;

const MARK: &str = "__sample";

/// Whether a query takes a sample.
pub fn has_samples(statement: &Statement) -> bool {
    matches!(statement, Statement::Statement(statement) if any_expression(statement, is_mark))
}

/// The places of the clauses of one SELECT among the rewritten tokens.
#[derive(Default)]
struct Clauses {
    is_change: bool,
    condition: Option<usize>,
    after_condition: Option<usize>,
}

/// Replaces what follows `TABLESAMPLE` by a mark, and moves `USING SAMPLE` into WHERE.
pub(crate) fn mark_samples(mut tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, ParserError> {
    let mut is_after_using = false;
    let mut words = tokens.iter().map(|it| &it.token).filter(|token| !matches!(token, Token::Whitespace(_)));
    if !words.any(|word| {
        std::mem::replace(&mut is_after_using, is_word(word, "USING")) && is_word(word, "SAMPLE")
            || is_word(word, "TABLESAMPLE")
    }) {
        return Ok(tokens);
    }
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    let (mut marked, mut rest) = (Vec::<TokenWithSpan>::new(), Rest(&tokens));
    let (mut clauses, mut outer) = (Clauses::default(), Vec::new());
    while let Some(next) = rest.0.first() {
        let mut ahead = rest;
        let is_of_table = ahead.take("TABLESAMPLE");
        if (is_of_table || !clauses.is_change && ahead.take("USING") && ahead.take("SAMPLE"))
            && let Some(mark) = ahead.sample()
        {
            let (mark, word) = (mark?, Token::make_keyword);
            let end = clauses.after_condition.filter(|_| !is_of_table).unwrap_or(marked.len());
            let span = marked.get(end).unwrap_or(next).span;
            let mut insert = |at: usize, parts: &[&[Token]]| {
                marked.splice(at..at, parts.concat().into_iter().map(|token| TokenWithSpan::new(token, span)));
            };
            match clauses.condition {
                _ if is_of_table => insert(end, &[&[word("TABLESAMPLE"), Token::LParen], &mark, &[Token::RParen]]),
                _ if ahead.is("WHERE") => return Err(refused("write USING SAMPLE behind WHERE, or TABLESAMPLE here")),
                Some(start) => {
                    insert(end, &[&[Token::RParen]]);
                    insert(start + 1, &[&mark, &[word("AND"), Token::LParen]]);
                }
                None => insert(end, &[&[word("WHERE")], &mark]),
            }
            (rest, clauses) = (ahead, Clauses { is_change: clauses.is_change, ..Clauses::default() });
            continue;
        }
        let is_at = |at: usize, word| rest.0.get(at).is_some_and(|it| is_word(&it.token, word));
        let is_any = |words: &[&str]| words.iter().any(|word| rest.is(word));
        match next.token {
            Token::LParen => outer.push(std::mem::take(&mut clauses)),
            Token::RParen => clauses = outer.pop().unwrap_or_default(),
            _ if is_any(&["SELECT", "UNION", "INTERSECT", "EXCEPT"]) => clauses = Clauses::default(),
            _ if is_any(&["DELETE", "UPDATE", "MERGE"]) => clauses.is_change = true,
            _ if rest.is("WHERE") => (clauses.condition, clauses.after_condition) = (Some(marked.len()), None),
            _ if is_any(&["HAVING", "QUALIFY"])
                || is_at(0, "GROUP") && is_at(1, "BY")
                || is_at(0, "WINDOW") && is_at(2, "AS") =>
            {
                clauses.after_condition.get_or_insert(marked.len());
            }
            _ => {}
        }
        marked.push(next.clone());
        rest.0 = &rest.0[1..];
    }
    Ok(marked)
}

/// The tokens that are still to be read.
#[derive(Clone, Copy)]
struct Rest<'a>(&'a [TokenWithSpan]);

impl Rest<'_> {
    /// Reads `method (size) REPEATABLE (seed)` or `size (method, seed)`, and returns the tokens of its mark.
    fn sample(&mut self) -> Option<Result<Vec<Token>, ParserError>> {
        let mut is_reservoir = self.method();
        let is_nested = self.take("(");
        let (size, mut is_percent) = (self.value()?, self.unit());
        if is_nested {
            self.take(")").then_some(())?;
            is_percent = is_percent.or_else(|| self.unit());
        }
        let mut seed = None;
        if is_reservoir.is_none() && self.take("(") {
            is_reservoir = Some(self.method()?);
            seed = if self.take(",") { Some(self.value()?) } else { None };
            self.take(")").then_some(())?;
        }
        if seed.is_none() && self.take("REPEATABLE") {
            seed = Some(self.value()?);
        }
        let kind = match (is_reservoir, is_percent) {
            (Some(true), Some(true)) => "share",
            (Some(false), None) | (_, Some(true)) => "chance",
            (Some(false), Some(false)) => {
                return Some(Err(refused("BERNOULLI and SYSTEM take a percentage; RESERVOIR takes a number of rows")));
            }
            _ => "rows",
        };
        let seed = seed.unwrap_or_else(|| vec![Token::make_word("random", None), Token::LParen, Token::RParen]);
        let start =
            vec![Token::make_word(MARK, None), Token::LParen, Token::SingleQuotedString(kind.into()), Token::Comma];
        Some(Ok([start, size, vec![Token::Comma], seed, vec![Token::RParen]].concat()))
    }

    /// Reads a method, and returns whether it is RESERVOIR.
    fn method(&mut self) -> Option<bool> {
        ["RESERVOIR", "BERNOULLI", "SYSTEM"].iter().position(|word| self.take(word)).map(|at| at == 0)
    }

    /// Reads a unit, and returns whether it is PERCENT.
    fn unit(&mut self) -> Option<bool> {
        ["ROWS", "PERCENT", "%"].iter().position(|word| self.take(word)).map(|at| at > 0)
    }

    /// Reads a number, a name, a call, or anything in parentheses.
    fn value(&mut self) -> Option<Vec<Token>> {
        let start = self.0;
        self.take("-");
        let first = &self.0.first()?.token;
        match first {
            Token::LParen => {}
            Token::Number(..) | Token::Word(_) | Token::Placeholder(_) => self.0 = &self.0[1..],
            _ => return None,
        }
        if matches!(first, Token::LParen | Token::Word(_)) && self.is("(") {
            let mut depth = 0;
            let last = self.0.iter().position(|it| {
                depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
                depth == 0
            });
            self.0 = &self.0[last? + 1..];
        }
        Some(start[..start.len() - self.0.len()].iter().map(|it| it.token.clone()).collect())
    }

    fn is(&self, text: &str) -> bool {
        self.0.first().is_some_and(|next| next.token.to_string().eq_ignore_ascii_case(text))
    }

    fn take(&mut self, text: &str) -> bool {
        let is_next = self.is(text);
        self.0 = &self.0[usize::from(is_next)..];
        is_next
    }
}

fn refused(what: &str) -> ParserError {
    ParserError::ParserError(what.into())
}

/// Moves the mark of each table into a WHERE.
pub(crate) fn rewrite(statement: &mut ast::Statement) -> Result<()> {
    walk(statement, &mut MarkMover)
}

struct MarkMover;

impl VisitorMut for MarkMover {
    type Break = Error;

    // A table that stands alone keeps its whole name and its hidden columns.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        if let [from] = &mut select.from[..]
            && from.joins.is_empty()
            && let Some(mark) = take_mark(&mut from.relation)
        {
            select.selection = Some(tree::all([mark].into_iter().chain(select.selection.take().map(tree::nested))));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        let Some(mark) = take_mark(table) else { return ControlFlow::Continue(()) };
        let (alias, lateral) = match table {
            TableFactor::Table { name, alias, .. } => {
                (alias.take().or(normalized_path(name).pop().map(tree::alias)), false)
            }
            TableFactor::Derived { alias, lateral, .. } => (alias.take(), std::mem::take(lateral)),
            _ => (None, false),
        };
        let all = tree::select(vec![tree::wildcard([])], Some(tree::take_table(table)));
        let subquery = Box::new(tree::query_of(Select { selection: Some(mark), ..all }));
        *table = TableFactor::Derived { lateral, subquery, alias, sample: None };
        ControlFlow::Continue(())
    }
}

fn take_mark(table: &mut TableFactor) -> Option<Expr> {
    let (TableFactor::Table { sample, .. } | TableFactor::Derived { sample, .. }) = table else { return None };
    let (TableSampleKind::AfterTableAlias(clause) | TableSampleKind::BeforeTableAlias(clause)) = sample.as_mut()?;
    let is_plain = clause.offset.is_none() && clause.seed.is_none();
    let mark = clause.quantity.take_if(|size| is_plain && is_mark(&size.value))?.value;
    *sample = None;
    Some(mark)
}

fn is_mark(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if tree::function_name(call) == MARK)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::parse;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn a_sample_is_refused_or_keeps_its_numbers(
            start in prop::sample::select(&["TABLESAMPLE", "USING SAMPLE", "WHERE a OR b GROUP BY a USING SAMPLE"][..]),
            words in prop::collection::vec(prop::sample::select(&[
                "7", "(7)", "(7 ROWS)", "%", "SYSTEM", "RESERVOIR", "(BERNOULLI, 7)", "REPEATABLE (7)", "(", ")",
            ][..]), 1..4),
        ) {
            let sql = format!("SELECT a FROM t {start} {}", words.join(" "));
            if let Ok(parsed) = parse(&sql).map(|it| it.statement.to_string()) {
                prop_assert!(parsed.contains("WHERE __sample("), "{}", parsed);
                prop_assert_eq!(parsed.matches('7').count(), sql.matches('7').count());
            }
        }
    }
}
