//! Reads `PIVOT … ON`, and gives a PIVOT without a list the values that its rows have.
//!
//! ```text
//! tokens:  PIVOT t ON kind USING sum(n) GROUP BY city
//! parsed:  SELECT * FROM t PIVOT (sum(n), __pivot_on(city) FOR (kind) IN (ANY))
//! first:   SELECT DISTINCT kind::VARCHAR FROM t WHERE kind IS NOT NULL
//! bound:   SELECT * FROM t PIVOT (sum(n), __pivot_on(city) FOR kind::VARCHAR IN ('a', 'b'))
//! ```

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, DataType, Distinct, Expr, ExprWithAlias, LimitClause, PivotValueSource, Query, Select, TableFactor,
    VisitorMut, With,
};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use shoal_types::{Error, Result};

use crate::dialect::ShoalDialect;
use crate::table_statement::cast;
use crate::walk::{flow, walk, walk_uncancelled};
use crate::words::is_word;
use crate::{limits, tree};

/// Stands last among the aggregates of a `PIVOT … ON`. Its arguments are the columns of GROUP BY.
pub(crate) const PIVOT_ON: &str = "__pivot_on";

/// The most columns that the rows may give a PIVOT.
const VALUES_MAX: usize = 1_000;

/// The most such statements within one query. Each costs a pass over the tokens.
const PIVOTS_MAX: usize = 16;

/// The most times that the word PIVOT occurs within one of them. It bounds the searches that pass each token.
const INNER_WORDS_MAX: usize = 64;

/// Rewrites each `PIVOT … ON` as a query of the standard form.
pub(crate) fn complete_pivots(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    if !tokens.iter().any(|it| is_word(&it.token, "PIVOT")) {
        return tokens;
    }
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    let mut unsearched = tokens.len();
    for _ in 0..PIVOTS_MAX {
        let Some((start, (end, standard))) =
            (0..unsearched).rev().find_map(|at| Some((at, standard_form(&tokens, at)?)))
        else {
            break;
        };
        tokens.splice(start..end, standard);
        unsearched = start;
    }
    tokens
}

/// Returns where the `PIVOT … ON` ends that begins at `start`, and its other form.
fn standard_form(tokens: &[TokenWithSpan], start: usize) -> Option<(usize, Vec<TokenWithSpan>)> {
    let begins_query =
        |before: &Token| matches!(before, Token::LParen | Token::RParen | Token::SemiColon) || is_word(before, "AS");
    if !is_word(&tokens[start].token, "PIVOT") || start > 0 && !begins_query(&tokens[start - 1].token) {
        return None;
    }
    // The table, then what follows ON, IN, USING and GROUP BY.
    let (mut parts, mut part, mut depth, mut end) = (<[Vec<TokenWithSpan>; 5]>::default(), 0, 0, start + 1);
    let mut inner_words = 0;
    while let Some(next) = tokens.get(end) {
        inner_words += usize::from(is_word(&next.token, "PIVOT"));
        // `JOIN t PIVOT (… FOR …) p ON …` is the standard form.
        if inner_words > INNER_WORDS_MAX || part == 0 && is_word(&next.token, "FOR") {
            return None;
        }
        let is_one_of = |words: &[&str]| words.iter().position(|word| depth == 0 && is_word(&next.token, word));
        let is_end = depth == 0 && matches!(next.token, Token::RParen | Token::SemiColon | Token::EOF);
        match is_one_of(&["ON", "IN", "USING", "GROUP"]) {
            _ if is_end || is_one_of(&["ORDER", "LIMIT"]).is_some() => break,
            // PIVOT is an alias, or the standard form.
            _ if part == 0 && is_one_of(&["JOIN"]).is_some() => return None,
            Some(clause) if clause >= part => part = clause + 1,
            _ if part == 4 && parts[4].is_empty() && is_word(&next.token, "BY") => {}
            _ => parts[part].push(next.clone()),
        }
        depth += i32::from(next.token == Token::LParen) - i32::from(next.token == Token::RParen);
        end += 1;
    }
    let [table, by, values, aggregates, groups] = parts;
    if table.is_empty() || by.is_empty() {
        return None;
    }
    let words = |text: &str| {
        let words = Tokenizer::new(&ShoalDialect, text).tokenize().unwrap_or_default().into_iter();
        let words = words.filter(|word| !matches!(word, Token::Whitespace(_)));
        words.map(|word| TokenWithSpan::new(word, tokens[start].span)).collect::<Vec<_>>()
    };
    let or = |given: Vec<TokenWithSpan>, usual| if given.is_empty() { words(usual) } else { given };
    let standard = [
        words("SELECT * FROM"),
        table,
        words("PIVOT ("),
        or(aggregates, "count(*)"),
        words(&format!(", {PIVOT_ON}(")),
        groups,
        words(") FOR ("),
        by,
        words(") IN"),
        or(values, "(ANY)"),
        words(")"),
    ];
    Some((end, standard.concat()))
}

/// Gives each PIVOT without a list its values, innermost first. If `values` are too few, the statement becomes the query
/// for the next ones, and the result is `false`.
pub fn bind_pivot_values(statement: &mut Statement, values: &[Vec<String>]) -> Result<bool> {
    let Statement::Statement(statement) = statement else { return Ok(true) };
    walk(statement, &mut ValueBinder(values.iter()))?;
    if !has_open_pivot(statement.as_mut()) {
        return Ok(true);
    }
    let mut finder = ValueQueryFinder::default();
    walk(statement, &mut finder)?;
    let query = finder.found.ok_or_else(|| Error::bug("a PIVOT has no query for its values"))?;
    **statement = ast::Statement::Query(Box::new(query));
    Ok(false)
}

/// Returns the table and the column of a PIVOT that has no values yet, with their place.
fn open_pivot(factor: &mut TableFactor) -> Option<(&mut TableFactor, &mut Expr, &mut PivotValueSource)> {
    let TableFactor::Pivot { table, value_column, value_source: source @ PivotValueSource::Any(_), .. } = factor else {
        return None;
    };
    let [column] = &mut value_column[..] else { return None };
    Some((table, column, source))
}

fn has_open_pivot(node: &mut impl ast::VisitMut) -> bool {
    struct Finder(bool);
    impl VisitorMut for Finder {
        type Break = Error;

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
            self.0 |= open_pivot(factor).is_some();
            ControlFlow::Continue(())
        }
    }
    let mut finder = Finder(false);
    walk_uncancelled(node, &mut finder).is_ok() && finder.0
}

fn as_text(column: Expr) -> Expr {
    cast(column, DataType::Varchar(None))
}

struct ValueBinder<'a>(std::slice::Iter<'a, Vec<String>>);

impl VisitorMut for ValueBinder<'_> {
    type Break = Error;

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let Some((_, column, source)) = open_pivot(factor) else { return ControlFlow::Continue(()) };
        let Some(values) = self.0.next() else { return ControlFlow::Continue(()) };
        if values.len() > VALUES_MAX {
            let what = format!("{column} has more than {VALUES_MAX} values, and each would be a column of the PIVOT");
            return ControlFlow::Break(Error::invalid(what, "name those that you want: ON kind IN ('a', 'b')"));
        }
        *column = as_text(tree::take(column));
        *source = PivotValueSource::List(
            values.iter().map(|it| ExprWithAlias { expr: tree::text(it), alias: None }).collect(),
        );
        ControlFlow::Continue(())
    }
}

#[derive(Default)]
struct ValueQueryFinder {
    /// The named queries around the walk, up to the first that has a PIVOT without values.
    withs: Vec<Option<With>>,
    found: Option<Query>,
}

impl VisitorMut for ValueQueryFinder {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let mut with = query.with.clone().filter(|_| self.found.is_none());
        if let Some(With { cte_tables, .. }) = &mut with {
            let open = cte_tables.iter_mut().position(has_open_pivot);
            cte_tables.truncate(open.unwrap_or(usize::MAX));
        }
        self.withs.push(with.filter(|with| !with.cte_tables.is_empty()));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.withs.pop();
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let Some((table, column, _)) = open_pivot(factor).filter(|_| self.found.is_none()) else {
            return ControlFlow::Continue(());
        };
        let select = Select {
            distinct: Some(Distinct::Distinct),
            selection: Some(Expr::IsNotNull(Box::new(tree::nested(column.clone())))),
            ..tree::select(vec![tree::named(as_text(column.clone()), "__value")], Some(table.clone()))
        };
        let limit = Some(tree::number(VALUES_MAX + 1));
        let limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
        let within = |query: Query, with: &With| {
            let rows = tree::select(vec![tree::wildcard([])], Some(tree::derived(query, None)));
            Query { with: Some(with.clone()), ..tree::query_of(rows) }
        };
        let query = self.withs.iter().rev().flatten().fold(Query { limit_clause, ..tree::query_of(select) }, within);
        flow(limits::check(self.found.insert(query)))
    }
}
