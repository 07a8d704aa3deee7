//! Rewrites `TUMBLE`, `HOP` and `SESSION` in FROM as subqueries that add a window's bounds to each row.
//!
//! ```text
//! before:  FROM HOP(bids, at, INTERVAL '2 seconds', INTERVAL '10 seconds')
//! after:   FROM (SELECT *, __window_start(at, 2000000, 10000000) AS window_start,
//!                          __window_end(at, 2000000, 10000000) AS window_end
//!                FROM bids WHERE at IS NOT NULL) AS bids
//! ```
//!
//! The calls only mark the window. `shoal-optimizer` expands them in the logical plan.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArguments, Ident, ObjectName, Select, Statement, TableAlias, TableFactor, TableFunctionArgs, Value,
    VisitorMut,
};
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_arrow::function_names::{SESSION_END, SESSION_START, WINDOW_END, WINDOW_START};
use shoal_types::{Error, Result};

use crate::duration::{interval_text, interval_us, signed_interval_us};
use crate::table_name::normalized_path;
use crate::table_statement::{call, table};
use crate::tree;
use crate::walk::{any_expression, flow, walk};
use crate::words::is_word;

/// The columns that a window adds. They replace the table's own columns of these names.
pub(crate) const BOUNDS: [&str; 2] = ["window_start", "window_end"];

/// A row is in at most this many windows of a `HOP`.
const OVERLAP_MAX: i64 = 1_000;

/// Each function, with an example of its use.
const FUNCTIONS: [(&str, &str); 3] = [
    ("TUMBLE", "FROM TUMBLE(live.bids, at, INTERVAL '1 minute')"),
    ("HOP", "FROM HOP(live.bids, at, INTERVAL '10 seconds', INTERVAL '1 minute'), with the slide before the size"),
    ("SESSION", "FROM SESSION(live.bids, at, INTERVAL '30 seconds', bidder), with the keys behind the gap"),
];

pub(crate) fn rewrite(statement: &mut Statement) -> Result<()> {
    walk(statement, &mut WindowRewriter)
}

/// Whether a SELECT is one that [`rewrite`] has made.
pub(crate) fn adds_window(select: &Select) -> bool {
    matches!(select.projection.last().and_then(tree::expression_of), Some(Expr::Function(last))
        if [WINDOW_END, SESSION_END].contains(&tree::function_name(last).as_str()))
}

/// Refuses Flink's `TABLE(TUMBLE(TABLE t, DESCRIPTOR(c), …))`, in which the parser would only miss a comma.
pub(crate) fn refuse_flink_form(tokens: &[TokenWithSpan]) -> Result<(), ParserError> {
    let tokens = tokens.iter().map(|token| &token.token).filter(|token| !matches!(token, Token::Whitespace(_)));
    let mut before = [&Token::EOF; 2];
    for token in tokens {
        if *before[1] == Token::LParen
            && is_word(token, "TABLE")
            && let Some((name, usage)) = FUNCTIONS.iter().find(|(name, _)| is_word(before[0], name))
        {
            let what = format!("{name} takes a table and a column without TABLE and DESCRIPTOR; write: {usage}");
            return Err(ParserError::ParserError(what));
        }
        before = [before[1], token];
    }
    Ok(())
}

struct WindowRewriter;

impl VisitorMut for WindowRewriter {
    type Break = Error;

    /// Refuses the older form of Flink, `GROUP BY TUMBLE(at, INTERVAL '1' MINUTE)`.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Function(call) = expr
            && let FunctionArguments::List(list) = &call.args
            && let [_, Expr::Interval(_), ..] = tree::unnamed(&list.args)[..]
            && let written = call.name.to_string().to_uppercase()
            && let Some((name, usage)) =
                FUNCTIONS.iter().find(|(name, _)| matches!(written.strip_prefix(name), Some("" | "_START" | "_END")))
        {
            let what = format!("{name} stands in FROM, and gives the columns window_start and window_end to group by");
            return ControlFlow::Break(Error::invalid(what, format!("for example: {usage}")));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, args: Some(arguments), alias, sample, with_ordinality: false, .. } = factor
        else {
            return ControlFlow::Continue(());
        };
        let written = name.to_string();
        let Some(function) = FUNCTIONS.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(&written)) else {
            return ControlFlow::Continue(());
        };
        let (given, sample) = (alias.clone(), sample.clone());
        let windowed = windowed_rows(function, arguments);
        flow(windowed.map(|(select, default)| {
            let subquery = Box::new(tree::query_of(select));
            *factor = TableFactor::Derived { lateral: false, subquery, alias: Some(given.unwrap_or(default)), sample };
        }))
    }
}

/// Builds the subquery for one call, and its default alias.
fn windowed_rows((name, usage): (&str, &str), given: &TableFunctionArgs) -> Result<(Select, TableAlias)> {
    let refuse = |what: String| Error::invalid(what, format!("for example: {usage}"));
    let misused = || refuse(format!("{name} takes a table, a column of times, and lengths of time"));
    let length = |expr: &Expr, what: &str| match interval_us(expr, &format!("the {what} of {name}"))? {
        0 => Err(refuse(format!("the {what} of {name} is zero"))),
        us => Ok(us),
    };
    let arguments = tree::unnamed(&given.args);
    let [rows, time, rest @ ..] = &arguments[..] else { return Err(misused()) };
    // The arguments are copied, so windows within them would multiply.
    let is_subquery = |part: &Expr| matches!(part, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. });
    let has_subquery = arguments[1..].iter().any(|argument| any_expression(*argument, is_subquery));
    if arguments.len() != given.args.len() || matches!(time, Expr::Value(_)) || has_subquery {
        return Err(misused());
    }
    let hop = |slide: i64, size: i64, offset: &[&Expr]| {
        let offset = match offset {
            [] => None,
            [zone] if interval_text(zone).is_some_and(|text| text.starts_with(char::is_alphabetic)) => {
                let hint = "days with the offset INTERVAL '-9 hours' begin at midnight in Tokyo. To follow daylight saving \
                            time, group by date_trunc('day', at AT TIME ZONE 'Europe/Berlin')";
                return Err(Error::invalid(
                    format!("the offset of {name} is a length of time, not a zone: {zone}"),
                    hint,
                ));
            }
            [offset] => Some(signed_interval_us(offset, &format!("the offset of {name}"))?.rem_euclid(slide)),
            _ => return Err(misused()),
        };
        Ok(([WINDOW_START, WINDOW_END], [slide, size].into_iter().chain(offset).map(tree::number).collect()))
    };
    let (functions, rest): (_, Vec<Expr>) = match (name, rest) {
        ("TUMBLE", [size, offset @ ..]) => length(size, "size").and_then(|size| hop(size, size, offset))?,
        ("HOP", [slide, size, offset @ ..]) => {
            let (slide, size) = (length(slide, "slide")?, length(size, "size")?);
            if slide > size {
                return Err(refuse("the slide of HOP is longer than its size, so rows would be in no window".into()));
            }
            if (size - 1) / slide >= OVERLAP_MAX {
                return Err(refuse(format!("the size of HOP is more than {OVERLAP_MAX} times its slide")));
            }
            hop(slide, size, offset)?
        }
        ("SESSION", [gap, keys @ ..]) => {
            let keys = keys.iter().copied().cloned();
            ([SESSION_START, SESSION_END], [tree::number(length(gap, "gap")?)].into_iter().chain(keys).collect())
        }
        _ => return Err(misused()),
    };
    let (from, last) = table_argument(rows).ok_or_else(misused)?;
    let arguments: Vec<Expr> = [Expr::clone(time)].into_iter().chain(rest).collect();
    let bound = |(function, column): (&str, &str)| tree::named(call(function, arguments.clone()), column);
    let items = [tree::wildcard([])].into_iter().chain(functions.into_iter().zip(BOUNDS).map(bound));
    let selection = Some(Expr::IsNotNull(Box::new(tree::nested(Expr::clone(time)))));
    let select = Select { selection, ..tree::select(items.collect(), Some(from)) };
    Ok((select, tree::alias(last.unwrap_or_else(|| name.to_lowercase()))))
}

/// Reads a table that the parser took for an expression. Returns it with the last part of its name.
fn table_argument(expr: &Expr) -> Option<(TableFactor, Option<String>)> {
    let parts = match expr {
        Expr::Identifier(name) => vec![name.clone()],
        Expr::CompoundIdentifier(parts) => parts.clone(),
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(path) => vec![Ident::with_quote('\'', path)],
            _ => return None,
        },
        Expr::Subquery(query) => return Some((tree::derived(query.as_ref().clone(), None), None)),
        Expr::Function(reader) => {
            let FunctionArguments::List(list) = &reader.args else { return None };
            return Some((table(reader.name.clone(), Some(list.args.clone()), None), None));
        }
        _ => return None,
    };
    let name = ObjectName::from(parts);
    // A URL may hold a secret, and plans show aliases.
    let last = normalized_path(&name).pop().filter(|last| !last.contains("://"));
    Some((table(name, None, None), last))
}
