//! Puts the body of each of the user's macros in the place of its call.
//!
//! ```text
//! macro:   CREATE MACRO shop.gross(net, tax := 19) AS net * (100 + tax) / 100
//! before:  SELECT shop.gross(a + b) AS price
//! after:   SELECT ((a + b) * (100 + 19) / 100) AS price
//! ```
//!
//! Stored macros are among a statement's [`Views`], under keys that no table has. A first expansion notes which it
//! lacks, and the engine looks those up.

mod python;
mod statement;
mod substitution;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Expr, FunctionArg, FunctionArguments, GroupByExpr, ObjectName, ObjectNamePart, OrderByKind,
    Query, Select, SelectItem, SetExpr, TableFactor, VisitorMut,
};
use shoal_types::{Error, ErrorCode, Result};

pub use self::python::PythonFunction;
pub use self::statement::{CreateMacro, MacroDefinition, MacroName, MacroStatement, parse_macro_statement};
use crate::desugar::{name_outputs, number_literal};
use crate::reader_arguments::fold_arguments;
use crate::session::{SessionSettings, SqlDialect};
use crate::table_name::{CATALOG, INFORMATION_SCHEMA, normalized_path};
use crate::table_statement::cast;
use crate::time_travel::version_argument;
use crate::views::{ViewBody, Views};
use crate::walk::{any_expression, flow, walk};
use crate::{limits, tree};

/// The most macros below each other.
const DEPTH_MAX: usize = 24;

/// The most text that the macros of a statement add to it.
const EXPANDED_BYTES_MAX: usize = 2 << 20;

/// The source of a Python function is only parsed at each call, so one of this many bytes counts.
const SOURCE_DISCOUNT: usize = 64;

/// The most names that a statement may look up.
const NAMES_MAX: usize = 1_000;

const DRAWING: [&str; 4] = ["random", "rand", "uuid", "gen_random_uuid"];

/// The expansion of all macros in one statement, and in its views.
pub struct MacroExpansion<'a> {
    known: &'a Views,
    is_built_in: fn(&str) -> bool,
    /// The stored macros that may be meant, and are not known.
    pub missing: BTreeSet<MacroName>,
    /// A temporary macro that was called.
    pub temporary: Option<String>,
    /// A macro that was called, and draws random values.
    pub drawing: Option<MacroName>,
    /// The Python functions that were called, in the order of their markers.
    pub python: Vec<PythonFunction>,
    /// The temporary macros of the statement itself, which is expanded before its views.
    own: Option<BTreeMap<String, String>>,
    /// The first name with a schema that is no macro.
    unknown: Option<String>,
    open: Vec<MacroName>,
    /// For each query that the walk is in, the names of its WITH clause.
    named_queries: Vec<Vec<String>>,
    calls: usize,
    bytes: usize,
}

impl<'a> MacroExpansion<'a> {
    pub fn new(known: &'a Views, is_built_in: fn(&str) -> bool) -> Self {
        let (missing, temporary, drawing, python, own, unknown, open, named_queries) = Default::default();
        Self {
            known,
            is_built_in,
            missing,
            temporary,
            drawing,
            python,
            own,
            unknown,
            open,
            named_queries,
            calls: 0,
            bytes: 0,
        }
    }

    /// Expands the calls in a query that was written under these settings.
    pub fn expand(&mut self, statement: &mut Statement, settings: Option<&SessionSettings>) -> Result<()> {
        let Statement::Statement(statement) = statement else { return Ok(()) };
        let (before, none) = (self.calls, SessionSettings::default());
        let settings = settings.unwrap_or(&none);
        self.own.get_or_insert_with(|| settings.macros.clone());
        walk(statement, &mut Expander { all: self, search_path: &settings.search_path, session: Some(settings) })?;
        if let Some(name) = &self.unknown {
            return Err(Error::invalid(format!("there is no function or macro {name}"), "see SHOW FUNCTIONS")
                .with_code(ErrorCode::UndefinedFunction));
        }
        if self.calls > before { limits::check(statement) } else { Ok(()) }
    }
}

struct Expander<'a, 'b> {
    all: &'a mut MacroExpansion<'b>,
    search_path: &'a [String],
    /// Has the temporary macros, which a stored one cannot call.
    session: Option<&'a SessionSettings>,
}

impl Expander<'_, '_> {
    /// Returns the macros that a name may mean, in the order in which they count.
    fn candidates(&self, name: &ObjectName) -> Vec<MacroName> {
        let named = |schema: Option<&String>, name: &String| MacroName { schema: schema.cloned(), name: name.clone() };
        let mut all = match &normalized_path(name)[..] {
            [name] if self.session.is_some_and(|it| it.macros.contains_key(name)) => vec![named(None, name)],
            [name] if name.starts_with(PythonFunction::MARKER) => Vec::new(),
            [name] if self.search_path.is_empty() || (self.all.is_built_in)(name) => Vec::new(),
            [name] => self.search_path.iter().map(|schema| named(Some(schema), name)).collect(),
            [schema, name] => vec![named(Some(schema), name)],
            [catalog, schema, name] if catalog == CATALOG => vec![named(Some(schema), name)],
            _ => Vec::new(),
        };
        all.retain(|it| !matches!(it.schema.as_deref(), Some("pg_catalog" | INFORMATION_SCHEMA)));
        all
    }

    fn find(&mut self, called: &ObjectName) -> Result<Option<(MacroName, MacroDefinition)>> {
        for name in self.candidates(called) {
            let encoded = match (self.all.known.get(&name.key()), self.session) {
                (Some(ViewBody::Definition(encoded)), _) => Some(encoded),
                (_, Some(session)) if name.schema.is_none() => {
                    // See `SessionSettings::without_code`.
                    let kept = session.macros.get(&name.name).filter(|it| !it.is_empty());
                    kept.or_else(|| self.all.own.as_ref()?.get(&name.name))
                }
                _ => None,
            };
            if let Some(encoded) = encoded {
                return Ok(Some((name, MacroDefinition::decode(encoded)?)));
            }
            if called.0.len() > 1 {
                self.all.unknown.get_or_insert_with(|| name.to_string());
            }
            if self.all.missing.len() == NAMES_MAX {
                self.all.missing.clear();
                return Err(Error::invalid(format!("a statement may call {NAMES_MAX} macros"), "store a part first"));
            }
            self.all.missing.insert(name);
        }
        Ok(None)
    }

    /// Returns the body of a call, if it is that of a macro. A value is the one column of a query.
    fn expand(&mut self, called: &ObjectName, arguments: &[FunctionArg], is_table: bool) -> Result<Option<Query>> {
        let Some((name, definition)) = self.find(called)? else { return Ok(None) };
        if self.all.open.contains(&name) || self.all.open.len() == DEPTH_MAX {
            let what = format!("the macro {name} calls itself, or is more than {DEPTH_MAX} macros deep");
            return Err(Error::invalid(what, "to repeat a step, use WITH RECURSIVE"));
        }
        let create = definition.parse()?;
        if create.is_table != is_table {
            let (gives, clause) = if is_table { ("a value", "SELECT") } else { ("rows", "FROM") };
            return Err(Error::invalid(
                format!("the {} {name} gives {gives}", create.noun()),
                format!("call it after {clause}"),
            ));
        }
        let mut hiding = self.all.named_queries.iter().flatten().peekable();
        if hiding.peek().is_some()
            && let tables = create.tables(&definition.settings)
            && let Some(table) = hiding.find(|named| tables.iter().any(|table| table.path == [named.as_str()]))
        {
            let what = format!("WITH {table} would hide the table {table} that the macro {name} reads");
            return Err(Error::invalid(what, "give the query behind WITH another name"));
        }
        if any_expression(
            &create.body,
            |expr| matches!(expr, Expr::Function(call) if DRAWING.contains(&tree::function_name(call).as_str())),
        ) {
            self.all.drawing = Some(name.clone());
        }
        self.all.calls += 1;
        let discount = if create.python.is_some() { SOURCE_DISCOUNT } else { 1 };
        add_bytes(&mut self.all.bytes, definition.statement.len() / discount)?;
        let mut body = create.called_with(arguments, &definition.settings, self.all.calls, &mut self.all.bytes)?;
        let session = self.session.filter(|_| name.schema.is_none());
        if session.is_some() {
            self.all.temporary = Some(name.name.clone());
        }
        if let Some(function) = &create.python {
            python::mark_call(&mut body, function, &mut self.all.python)?;
            if self.session.is_some_and(|it| it.dialect == SqlDialect::Postgres) {
                crate::postgres::read_literal_arguments(value_of(&mut body)?)?;
            }
        }
        self.all.open.push(name);
        walk(&mut body, &mut Expander { all: self.all, search_path: &definition.settings.search_path, session })?;
        self.all.open.pop();
        limits::checked(body).map(Some)
    }

    fn expand_value(&mut self, expr: &mut Expr) -> Result<()> {
        let Expr::Function(call) = expr else { return Ok(()) };
        let FunctionArguments::List(list) = &call.args else { return Ok(()) };
        let Some(mut body) = self.expand(&call.name, &list.args, false)? else { return Ok(()) };
        if let Some(clause) = crate::unsupported::clause_of_aggregates(call) {
            return Err(Error::invalid(
                format!("{} takes no {clause}", call.name),
                "write it in the macro, or at an aggregate among the arguments",
            ));
        }
        *expr = tree::nested(tree::take(value_of(&mut body)?));
        Ok(())
    }

    /// Expands a call that is a whole key of ORDER BY or GROUP BY. A bare number would be a position there.
    fn expand_key(&mut self, key: &mut Expr) -> ControlFlow<Error> {
        if matches!(tree::without_parentheses(key), Expr::Function(call) if !self.candidates(&call.name).is_empty()) {
            flow(walk(key, self))?;
            if number_literal(tree::without_parentheses(key)).is_some() {
                *key = cast(tree::take(key), DataType::Varchar(None));
            }
        }
        ControlFlow::Continue(())
    }

    fn expand_table(&mut self, table: &mut TableFactor) -> Result<()> {
        if self.all.calls > 0 {
            fold_arguments(table);
        }
        let (name, arguments, alias) = match table {
            TableFactor::Table { name, args: Some(call), alias, .. } if version_argument(call)?.is_none() => {
                (name, &call.args, alias)
            }
            TableFactor::Function { name, args, alias, .. } => (name, &*args, alias),
            _ => return Ok(()),
        };
        let Some(body) = self.expand(name, arguments, true)? else { return Ok(()) };
        let (lateral, alias) = (
            any_expression(arguments, substitution::has_names),
            alias.take().or(normalized_path(name).pop().map(tree::alias)),
        );
        *table = TableFactor::Derived { lateral, subquery: Box::new(body), alias, sample: None };
        Ok(())
    }
}

impl VisitorMut for Expander<'_, '_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        self.all.named_queries.push(named.map(|it| it.alias.name.value.to_lowercase()).collect());
        if let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|order| &mut order.kind) {
            keys.iter_mut().try_for_each(|key| self.expand_key(&mut key.expr))?;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.all.named_queries.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let is_call = |expr: &Expr| matches!(expr, Expr::Function(call) if !self.candidates(&call.name).is_empty());
        if any_expression(&select.projection, is_call) {
            name_outputs(select);
        }
        if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
            keys.iter_mut().try_for_each(|key| self.expand_key(key))?;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        join_call_name(expr);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow(self.expand_value(expr))
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(self.expand_table(table))
    }
}

/// Makes one name of `shop.parts` in `shop.parts(x)[1]`. The parser takes the schema for a column.
fn join_call_name(expr: &mut Expr) {
    if let Expr::CompoundFieldAccess { root, access_chain } = expr
        && let (Expr::Identifier(schema), Some(AccessExpr::Dot(Expr::Function(call)))) = (&**root, access_chain.first())
    {
        let mut call = call.clone();
        call.name.0.insert(0, ObjectNamePart::Identifier(schema.clone()));
        **root = Expr::Function(call);
        access_chain.remove(0);
    }
}

/// Returns the expression in the body of a macro that gives a value.
fn value_of(body: &mut Query) -> Result<&mut Expr> {
    if let SetExpr::Select(select) = body.body.as_mut()
        && let [SelectItem::ExprWithAlias { expr, .. }] = &mut select.projection[..]
    {
        return Ok(expr);
    }
    Err(Error::bug("a macro has lost its value"))
}

fn add_bytes(total: &mut usize, bytes: usize) -> Result<()> {
    *total += bytes;
    if *total > EXPANDED_BYTES_MAX {
        let what = format!("the macros of the statement expand to more than {EXPANDED_BYTES_MAX} bytes");
        return Err(Error::invalid(what, "an argument is copied for each use: compute it in a subquery"));
    }
    Ok(())
}
