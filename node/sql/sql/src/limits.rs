//! Bounds the depth and size of a statement, so that no statement overflows a stack.
//!
//! The parser runs on a stack that grows with the text, because even dropping a tree recurses. A tree that
//! passes [`check`] can be planned and run on a stack of [`STACK_BYTES`].

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Query, Select, SetExpr, TableFactor, VisitMut, VisitorMut, With,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_arrow::type_limits;
pub(crate) use shoal_types::limits::EXPRESSION_DEPTH_MAX;
use shoal_types::limits::{MERGED_DEPTH_MAX, QUERY_DEPTH_MAX, TYPE_DEPTH_MAX};
use shoal_types::{Error, Result};

use crate::binder::normalize_name;
use crate::chains;
use crate::walk::{flow, walk};

/// The stack of a thread that plans or runs queries. Only the part that a query uses takes memory.
pub const STACK_BYTES: usize = 64 << 20;

/// The recursion limit of the parser. It counts some levels twice.
pub(crate) const PARSER_DEPTH_MAX: usize = 2 * EXPRESSION_DEPTH_MAX;

/// The most SELECTs in a statement. Those of a CTE count each time that it is read.
const SELECTS_MAX: usize = 10_000;

/// The most ANDs and ORs, counted likewise. The optimizer merges filters, and gives them a level for each term.
const CONNECTIVES_MAX: usize = 20_000;

/// The most values, names and operators in a statement, counted likewise.
const EXPRESSIONS_MAX: usize = 600_000;

/// The most columns of a table or a result. Planning takes time in the square of their number.
const COLUMNS_MAX: usize = 10_000;

/// The stack that dropping one level of a tree takes at most. A byte of text adds at most one level.
const DROP_FRAME_BYTES: usize = 256;

const STORE_A_PART: &str = "store a part of it first: CREATE TABLE work.part AS SELECT …";

/// Runs `work`, which parses `sql`, on a stack that holds the deepest tree of a text of that length.
pub(crate) fn with_stack_for<T>(sql: &str, work: impl FnOnce() -> T) -> T {
    let bytes = STACK_BYTES / 2 + sql.len() * DROP_FRAME_BYTES;
    stacker::maybe_grow(bytes, bytes, work)
}

/// Refuses the nesting that the parser does not count, or that a walk does not see.
pub(crate) fn check_tokens(tokens: &[TokenWithSpan]) -> Result<(), ParserError> {
    let (mut open, mut dimensions, mut explains) = (0_usize, 0, 0);
    for TokenWithSpan { token, .. } in tokens {
        match token {
            Token::Whitespace(_) | Token::Number(..) | Token::LBracket => continue,
            Token::RBracket => dimensions += 1,
            _ => dimensions = 0,
        }
        match token {
            Token::LParen => open += 1,
            Token::RParen => open = open.saturating_sub(1),
            Token::Word(word) if word.keyword == Keyword::EXPLAIN => explains += 1,
            _ => {}
        }
        if open.max(dimensions).max(explains) > EXPRESSION_DEPTH_MAX {
            return Err(ParserError::RecursionLimitExceeded);
        }
    }
    Ok(())
}

/// Balances the long chains of a tree, and refuses it if it is still too deep or too large.
pub(crate) fn check(node: &mut impl VisitMut) -> Result<()> {
    walk(node, &mut SizeMeter::default())
}

/// Like [`check`], for a part of a statement that the parser has just returned.
pub(crate) fn checked<T: VisitMut>(mut node: T) -> Result<T> {
    check(&mut node).map(|()| node)
}

/// Refuses a statement that has grown to `count` expressions.
pub(crate) fn check_expressions(count: usize) -> Result<()> {
    if count <= EXPRESSIONS_MAX {
        return Ok(());
    }
    Err(Error::invalid(
        format!("the query has more than {EXPRESSIONS_MAX} expressions once its CTEs and aliases are written out"),
        "compute a part in a subquery or store it, and put long lists into a table",
    ))
}

/// Refuses a table or result, called `what`, that has too many columns.
pub(crate) fn check_columns(what: &str, count: usize) -> Result<()> {
    if count <= COLUMNS_MAX {
        return Ok(());
    }
    Err(Error::invalid(
        format!("{what} has {count} columns; the limit is {COLUMNS_MAX}"),
        "keep many values of one kind in rows or in a list; lines('…') reads a text file as one column",
    ))
}

pub(crate) fn too_deep() -> Error {
    Error::invalid(
        format!("the query nests more than {EXPRESSION_DEPTH_MAX} levels deep"),
        "each parenthesis, call, + or || is a level: group a long chain, as in (a + b + …) + (c + d + …)",
    )
}

/// What a query amounts to when its CTEs are written out.
#[derive(Clone, Copy, Default)]
struct QuerySize {
    depth: usize,
    merged_depth: usize,
    selects: usize,
    connectives: usize,
    expressions: usize,
}

#[derive(Default)]
struct OpenSelect {
    /// The depth of the expression of which it is a subquery.
    outer_depth: usize,
    /// The depth of its own expressions.
    own_depth: usize,
    /// The merged depth of what it reads.
    read_depth: usize,
}

#[derive(Default)]
struct SizeMeter {
    size: QuerySize,
    expression_depth: usize,
    /// For each open expression, how many literals of lists, structs and maps nest directly within each other there.
    literal_depths: Vec<usize>,
    /// The depth within each open query, SELECT and table.
    depths: Vec<usize>,
    selects: Vec<OpenSelect>,
    /// The CTEs in scope, innermost last.
    ctes: Vec<(String, QuerySize)>,
    /// The WITH of each open query. It is measured first, and then set aside so that the walk skips it.
    withs: Vec<Option<With>>,
}

impl SizeMeter {
    /// Descends by `part.depth` levels, and counts the part.
    fn enter(&mut self, part: QuerySize) -> Result<()> {
        let depth = self.depths.last().unwrap_or(&0) + part.depth;
        self.depths.push(depth);
        self.size.depth = self.size.depth.max(depth);
        self.size.selects += part.selects;
        self.size.connectives += part.connectives;
        self.size.expressions += part.expressions;
        self.read(part.merged_depth)?;
        if depth > QUERY_DEPTH_MAX {
            let what = format!("the query has more than {QUERY_DEPTH_MAX} levels of subqueries, joins and CTEs");
            return Err(Error::invalid(what, STORE_A_PART));
        }
        if self.size.selects > SELECTS_MAX {
            let what = format!("the query has more than {SELECTS_MAX} SELECTs, counting a CTE each time it is read");
            return Err(Error::invalid(what, STORE_A_PART));
        }
        self.check_counts()
    }

    fn check_counts(&self) -> Result<()> {
        if self.size.connectives > CONNECTIVES_MAX {
            let what = format!("the query has more than {CONNECTIVES_MAX} ANDs and ORs");
            return Err(Error::invalid(what, "write x IN (1, 2, …), or put the values into a table and join it"));
        }
        check_expressions(self.size.expressions)
    }

    /// Notes that the innermost SELECT reads a query of this merged depth.
    fn read(&mut self, merged_depth: usize) -> Result<()> {
        let deepest = self.selects.last_mut().map_or(&mut self.size.merged_depth, |select| &mut select.read_depth);
        *deepest = merged_depth.max(*deepest);
        if merged_depth > MERGED_DEPTH_MAX {
            let what =
                format!("the expressions of the subqueries are more than {MERGED_DEPTH_MAX} levels deep together");
            return Err(Error::invalid(what, STORE_A_PART));
        }
        Ok(())
    }

    fn leave(&mut self) -> ControlFlow<Error> {
        self.depths.pop();
        ControlFlow::Continue(())
    }

    fn enter_query(&mut self, query: &mut Query) -> Result<()> {
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            let around =
                (std::mem::take(&mut self.size), std::mem::take(&mut self.depths), std::mem::take(&mut self.selects));
            walk(&mut cte.query, self)?;
            self.ctes.push((normalize_name(&cte.alias.name), self.size));
            (self.size, self.depths, self.selects) = around;
        }
        chains::balance_unions(query);
        self.enter(QuerySize { depth: height(&query.body) + query.pipe_operators.len(), ..QuerySize::default() })?;
        self.withs.push(query.with.take());
        Ok(())
    }

    fn enter_expression(&mut self, expr: &mut Expr) -> Result<()> {
        chains::balance_condition(expr);
        self.expression_depth += levels(expr);
        self.size.expressions += 1;
        self.size.connectives +=
            usize::from(matches!(expr, Expr::BinaryOp { op: BinaryOperator::And | BinaryOperator::Or, .. }));
        if let Some(select) = self.selects.last_mut() {
            select.own_depth = select.own_depth.max(self.expression_depth - select.outer_depth);
        }
        if self.expression_depth > EXPRESSION_DEPTH_MAX {
            return Err(too_deep());
        }
        // The plan is checked for deep types too, but building it takes time in the cube of their depth.
        let is_nested_literal =
            matches!(expr, Expr::Array(_) | Expr::Dictionary(_) | Expr::Struct { .. } | Expr::Map(_));
        let literal_depth = if is_nested_literal { self.literal_depths.last().unwrap_or(&0) + 1 } else { 0 };
        self.literal_depths.push(literal_depth);
        if literal_depth > TYPE_DEPTH_MAX {
            return Err(type_limits::too_deep("a list, struct or map"));
        }
        self.check_counts()
    }
}

impl VisitorMut for SizeMeter {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        flow(self.enter_query(query))
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        query.with = self.withs.pop().flatten();
        self.ctes.truncate(self.ctes.len() - query.with.as_ref().map_or(0, |with| with.cte_tables.len()));
        self.leave()
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        flow(check_columns("a SELECT", select.projection.len()))?;
        let tables: usize = select.from.iter().map(|from| 1 + from.joins.len()).sum();
        self.selects.push(OpenSelect { outer_depth: self.expression_depth, ..OpenSelect::default() });
        flow(self.enter(QuerySize { depth: tables.saturating_sub(1), selects: 1, ..QuerySize::default() }))
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<Error> {
        let select = self.selects.pop().unwrap_or_default();
        flow(self.read(select.own_depth + select.read_depth))?;
        self.leave()
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        let part = match table {
            TableFactor::Table { name, .. } => {
                let name = name.0.last().and_then(|part| part.as_ident()).map(normalize_name);
                let cte = self.ctes.iter().rev().find(|(known, _)| Some(known) == name.as_ref());
                cte.map(|(_, size)| *size).unwrap_or_default()
            }
            TableFactor::Derived { .. } => QuerySize::default(),
            TableFactor::NestedJoin { table_with_joins, .. } => {
                QuerySize { depth: table_with_joins.joins.len(), ..QuerySize::default() }
            }
            _ => QuerySize { depth: 1, ..QuerySize::default() },
        };
        flow(self.enter(part))
    }

    fn post_visit_table_factor(&mut self, _: &mut TableFactor) -> ControlFlow<Error> {
        self.leave()
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow(self.enter_expression(expr))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.expression_depth -= levels(expr);
        self.literal_depths.pop();
        ControlFlow::Continue(())
    }
}

/// Counts the levels that a node has in a plan.
fn levels(expr: &Expr) -> usize {
    match expr {
        Expr::CompoundFieldAccess { access_chain, .. } => access_chain.len(),
        Expr::CompoundIdentifier(parts) => parts.len(),
        _ => 1,
    }
}

/// Returns the height of a tree of set operations; 1 for a SELECT.
fn height(body: &SetExpr) -> usize {
    let (mut level, mut height) = (vec![body], 0);
    while !level.is_empty() {
        let operands = level.into_iter().filter_map(|node| match node {
            SetExpr::SetOperation { left, right, .. } => Some([left.as_ref(), right.as_ref()]),
            _ => None,
        });
        (level, height) = (operands.flatten().collect(), height + 1);
    }
    height
}

#[cfg(test)]
mod tests {
    use crate::{Parameters, parse, parse_table_statement};

    fn refusal(sql: &str) -> String {
        parse(sql).err().unwrap_or_else(|| panic!("taken: {}", &sql[..40])).to_string()
    }

    // A test's thread has a small stack, as the threads of a gateway have.
    #[test]
    fn chains_of_any_length_are_refused_and_dropped() {
        for link in ["+1", "||a", "::INT", " IS NULL", "^2", "[1]", "[a]", ".a", " = 1"] {
            assert!(refusal(&format!("SELECT x{}", link.repeat(30_000))).contains("levels deep"), "{link}");
        }
        assert!(refusal(&format!("SELECT 1{} +", "+1".repeat(100_000))).contains("found the end"));
        assert!(refusal(&format!("SELECT 1::INT{}", "[]".repeat(30_000))).contains("levels deep"));
        assert!(refusal(&format!("SELECT {}x", "NOT ".repeat(30_000))).contains("found NOT"));
        assert!(refusal(&format!("{}SELECT 1", "EXPLAIN ".repeat(30_000))).contains("levels deep"));
        for link in [" EXCEPT SELECT 1", ", t", " JOIN t ON true", " |> WHERE true", " UNPIVOT (a FOR b IN (c))"] {
            assert!(refusal(&format!("SELECT 1 FROM t{}", link.repeat(3_000))).contains("levels of"), "{link}");
        }
    }

    #[test]
    fn a_cte_counts_each_time_that_it_is_read() {
        let chain = |count: usize, body: &str| {
            let each = (1..=count).map(|at| format!(", c{at} AS ({})", body.replace('_', &format!("c{}", at - 1))));
            format!("WITH c0 AS (SELECT 1){} FROM c{count}", each.collect::<String>())
        };
        assert!(parse(&chain(200, "FROM _")).is_ok());
        assert!(refusal(&chain(300, "FROM _")).contains("levels of"));
        assert!(refusal(&chain(40, "FROM _ a, _ b")).contains("SELECTs"));
        assert!(refusal(&chain(20, &format!("SELECT x{} FROM _", "+1".repeat(400)))).contains("together"));
        assert!(refusal(&chain(30, &format!("FROM _ WHERE x{}", " OR x".repeat(1_000)))).contains("ORs"));
    }

    #[test]
    fn statements_that_write_have_the_same_limits() {
        for start in ["INSERT INTO s.t SELECT x", "DELETE FROM s.t WHERE x", "UPDATE s.t SET a = x"] {
            let parsed = |rest: String| parse_table_statement(&format!("{start}{rest}"), &Parameters::default());
            assert!(
                parsed("+1".repeat(30_000)).is_err_and(|error| error.to_string().contains("levels deep")),
                "{start}"
            );
            assert!(parsed(" OR x".repeat(5_000)).is_ok(), "{start}");
        }
    }

    #[test]
    fn too_many_columns_are_refused() {
        assert!(refusal(&format!("SELECT 1{}", ",1".repeat(20_000))).contains("20001 columns"));
    }
}
