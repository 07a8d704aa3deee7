//! Puts the query of each view in the place of its name.
//!
//! ```text
//! before:  SELECT * FROM shop.revenue
//! after:   SELECT * FROM (SELECT day, sum(amount) FROM shop.orders GROUP BY day) AS revenue
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, DataType, Expr, Ident, Query, SelectItem, TableFactor, Value, VisitorMut};
use datafusion::sql::sqlparser::tokenizer::Span;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, QuerySource, Result};

use crate::limits;
use crate::macros::MacroExpansion;
use crate::parameters::Parameters;
use crate::table_name::{is_bare, normalized_path};
use crate::table_refs::table_refs;
use crate::table_statement::{QueryPart, alias, call, cast, derived_table, parse_table_statement, select, text};
use crate::walk::{count_expressions, walk};

/// The most views below each other.
const DEPTH_MAX: usize = 24;

/// The most uses of views in one statement. Views that use views twice multiply.
const USES_MAX: usize = 1_000;

/// What the names of a statement stand for, by their normalized parts. Its stored macros are here too.
pub type Views = BTreeMap<Vec<String>, ViewBody>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewBody {
    /// The text of the CREATE statement, as its author wrote it.
    Definition(String),
    /// Constant rows. Each column has a name, and a flag that says whether its texts are integers.
    Rows { columns: Vec<(String, bool)>, rows: Vec<Vec<Option<String>>> },
    /// The CREATE statement with the settings of its session.
    InSession(QuerySource),
}

/// Replaces the names of views by their queries, at any depth.
pub fn inline_views(statement: &mut Statement, views: &Views, macros: &mut MacroExpansion<'_>) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    if views.is_empty() {
        return Ok(());
    }
    walk(
        statement,
        &mut Inliner { views, macros, open: Vec::new(), uses: 0, expressions: 0, named_queries: Vec::new() },
    )
}

struct Inliner<'a, 'b> {
    macros: &'a mut MacroExpansion<'b>,
    views: &'a Views,
    /// For each table that the walk is in, the name of its view if it was one.
    open: Vec<Option<Vec<String>>>,
    uses: usize,
    /// The expressions of all uses so far.
    expressions: usize,
    /// For each query that the walk is in, the names of its WITH clause.
    named_queries: Vec<BTreeSet<String>>,
}

impl Inliner<'_, '_> {
    fn inline(&mut self, factor: &mut TableFactor) -> Result<Option<Vec<String>>> {
        let TableFactor::Table { name, alias: given, args: None, .. } = factor else { return Ok(None) };
        let path = normalized_path(name);
        let Some(body) = self.views.get(&path).filter(|_| !is_bare(name)) else { return Ok(None) };
        self.uses += 1;
        if self.open.iter().flatten().any(|open| *open == path) {
            return Err(Error::invalid(
                format!("the view {name} reads itself"),
                "define it over tables or other views",
            ));
        }
        if self.open.iter().flatten().count() >= DEPTH_MAX || self.uses > USES_MAX {
            return Err(Error::invalid(
                format!("views may be {DEPTH_MAX} deep, and be used {USES_MAX} times in a statement"),
                "store one of them as a table",
            ));
        }
        let mut query = match body {
            ViewBody::Definition(sql) => self.defined_query(&QuerySource::sql(sql), &path.join("."))?,
            ViewBody::InSession(source) => self.defined_query(source, &path.join("."))?,
            ViewBody::Rows { columns, rows } => constant_query(columns, rows),
        };
        self.expressions += count_expressions(&query);
        limits::check_expressions(self.expressions)?;
        // Positions in the view's text mean nothing in the statement's.
        walk(&mut query, &mut ForgetPositions)?;
        let last = Ident::with_quote('"', path.last().cloned().unwrap_or_default());
        *factor = derived_table(query, given.take().unwrap_or_else(|| alias(last)));
        Ok(Some(path))
    }

    fn defined_query(&mut self, source: &QuerySource, view: &str) -> Result<Box<Query>> {
        let damaged = || Error::invalid(format!("the definition of {view} is no view"), "create it again");
        let (sql, parameters) = Parameters::decode(source)?;
        let mut statement = parse_table_statement(&sql, &parameters)?.ok_or_else(damaged)?.query(&QueryPart::Rows)?;
        parameters.apply_settings(&mut statement)?;
        self.macros.expand(&mut statement, parameters.settings())?;
        // The name of a file may still be a variable.
        let tables = table_refs(&mut statement.clone()).unwrap_or_default();
        let is_hidden = |name: &String| self.named_queries.iter().any(|names| names.contains(name));
        if let Some(name) = tables.iter().map(|table| table.path.join(".")).find(is_hidden) {
            let what = format!("WITH {name} would hide the table {name} that the view {view} reads");
            return Err(Error::invalid(what, "give the query behind WITH another name"));
        }
        match statement {
            Statement::Statement(inner) => match *inner {
                ast::Statement::Query(query) => Ok(query),
                _ => Err(damaged()),
            },
            _ => Err(damaged()),
        }
    }
}

impl VisitorMut for Inliner<'_, '_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let names = query.with.iter().flat_map(|with| &with.cte_tables);
        self.named_queries.push(names.map(|named| named.alias.name.value.to_lowercase()).collect());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.named_queries.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        match self.inline(factor) {
            Ok(view) => self.open.push(view),
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, _: &mut TableFactor) -> ControlFlow<Error> {
        self.open.pop();
        ControlFlow::Continue(())
    }
}

struct ForgetPositions;

impl VisitorMut for ForgetPositions {
    type Break = Error;

    fn pre_visit_ident(&mut self, name: &mut Ident) -> ControlFlow<Error> {
        name.span = Span::empty();
        ControlFlow::Continue(())
    }
}

/// `SELECT CAST(unnest([…]) AS VARCHAR) AS a, … LIMIT rows`.
fn constant_query(columns: &[(String, bool)], rows: &[Vec<Option<String>>]) -> Box<Query> {
    let column = |(at, (name, is_integer)): (usize, &(String, bool))| {
        let data_type = if *is_integer { DataType::BigInt(None) } else { DataType::Varchar(None) };
        let values = rows.iter().map(|row| text(row.get(at).and_then(Option::as_deref)));
        // A last value gives the list its type. The limit leaves that row out.
        let elem = values.chain([text(Some("0"))]).collect();
        (Expr::Array(ast::Array { elem, named: false }), data_type, Ident::with_quote('"', name))
    };
    let item = |(list, data_type, alias)| SelectItem::ExprWithAlias {
        expr: cast(call("unnest", vec![list]), data_type),
        alias,
    };
    let mut query = select(columns.iter().enumerate().map(column).map(item).collect(), Vec::new(), None, Vec::new());
    let limit = Some(Expr::value(Value::Number(rows.len().to_string(), false)));
    query.limit_clause = Some(ast::LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
    query
}
