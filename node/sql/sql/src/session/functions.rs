//! Replaces the calls that read or change the session by their values. In a view they mean the reader's session.
//!
//! ```text
//! before:  SELECT current_setting('TimeZone') AS zone
//! after:   SELECT CAST('UTC' AS VARCHAR) AS zone
//! ```

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, DataType, Expr, Select, SelectItem, SetExpr, Value, VisitorMut};
use shoal_types::{Error, Result};

use super::known_settings::ON;
use super::setting_statement::SettingChange;
use super::{SessionSettings, SettingStatement, SqlDialect};
use crate::desugar::name_outputs;
use crate::parameters::Parameters;
use crate::reader_arguments::fold_arguments;
use crate::statement::{ParsedStatement, StatementKind, parse_with};
use crate::table_statement::{cast, text};
use crate::tree;
use crate::walk::{any_expression, flow, walk};

const FUNCTIONS: [&str; 4] = ["current_schema", "current_setting", "getvariable", "set_config"];

/// The most bytes of values in a statement. A value counts each time that it is used.
const BOUND_BYTES_MAX: usize = 4 << 20;

/// Replaces the calls in a query. Only a statement that `is_plain_query` may change settings; these are returned.
pub fn bind_session_functions(
    statement: &mut Statement,
    settings: Option<&SessionSettings>,
    is_plain_query: bool,
) -> Result<Vec<SettingChange>> {
    let Statement::Statement(statement) = statement else { return Ok(Vec::new()) };
    if !any_expression(statement, |expr| called(expr).is_some()) {
        return Ok(Vec::new());
    }
    let mut binder = CallBinder { settings: settings.cloned().unwrap_or_default(), changes: Vec::new(), bytes: 0 };
    if let ast::Statement::Query(query) = statement.as_mut()
        && let SetExpr::Select(select) = query.body.as_mut()
        && (is_plain_query && settings.is_some() && select.from.is_empty() && select.selection.is_none())
    {
        name_outputs(select);
        for item in &mut select.projection {
            match item {
                SelectItem::ExprWithAlias { expr, .. } if called(expr) == Some("set_config") => {
                    if let Expr::Function(call) = expr {
                        walk(&mut call.args, &mut binder)?;
                    }
                    binder.bind(expr, true)?;
                }
                _ => walk(item, &mut binder)?,
            }
        }
    }
    walk(statement, &mut binder).map(|()| binder.changes)
}

/// Returns what a `SELECT set_config(…)` does to its session; `None` for any other statement.
pub fn set_config_calls(sql: &str, parameters: &Parameters) -> Result<Option<SettingStatement>> {
    let Ok(ParsedStatement { mut statement, kind: StatementKind::Query }) = parse_with(sql, parameters) else {
        return Ok(None);
    };
    Ok(Some(SettingStatement::Set(bind_session_functions(&mut statement, parameters.settings(), true)?)))
}

/// The error for a statement that would change a session, and has none.
pub fn needs_session(what: &str) -> Error {
    let hint = "use a script of shoal sql, Python or a Postgres connection; by HTTP, send \"session\": \"\"";
    Error::invalid(format!("{what} needs a session, and this statement has none"), hint)
}

struct CallBinder {
    settings: SessionSettings,
    changes: Vec<SettingChange>,
    bytes: usize,
}

impl CallBinder {
    fn bind(&mut self, expr: &mut Expr, may_set: bool) -> Result<()> {
        let Some(function) = called(expr) else { return Ok(()) };
        let arguments = match &*expr {
            Expr::Function(call) => tree::arguments(call),
            _ if self.settings.dialect == SqlDialect::Postgres => Vec::new(),
            // Only PostgreSQL reserves the word.
            _ => return Ok(()),
        };
        let constants: Option<Vec<_>> = arguments.into_iter().map(constant_text).collect();
        let is_true = |flag: &Option<String>| flag.as_deref().is_some_and(|flag| ON.contains(&flag));
        let value = match (function, constants.as_deref()) {
            ("getvariable", Some([Some(name)])) => {
                let (value, bytes) = self.settings.variable(name)?;
                *expr = value;
                return self.count(bytes);
            }
            ("current_schema", Some([])) => self.settings.search_path.first().cloned(),
            (_, Some([None, ..])) => None,
            ("current_setting", Some([Some(name), may_lack])) if is_true(may_lack) => self.settings.get(name).ok(),
            ("current_setting", Some([Some(name)] | [Some(name), _])) => Some(self.settings.get(name)?),
            ("set_config", Some([Some(name), value, is_local])) => {
                let change = SettingChange { name: name.clone(), value: value.clone(), is_local: is_true(is_local) };
                let before = self.settings.get(name);
                change.apply(&mut self.settings)?;
                if may_set {
                    self.changes.push(change);
                } else if before != self.settings.get(name) {
                    let what = "set_config() changes a setting only as a column of a SELECT without FROM, in a session";
                    return Err(Error::invalid(what, "say SET name = 'value'"));
                }
                Some(self.settings.get(name)?)
            }
            _ => {
                let hint = "as in current_setting('TimeZone'), set_config('TimeZone', 'UTC', false), getvariable('x')";
                return Err(Error::invalid(format!("{function}() takes other arguments, and only constants"), hint));
            }
        };
        *expr = cast(text(value.as_deref()), DataType::Varchar(None));
        self.count(value.map_or(0, |value| value.len()))
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > BOUND_BYTES_MAX {
            let what = format!("the variables of the query have more than {BOUND_BYTES_MAX} bytes, counting each use");
            return Err(Error::invalid(what, "put long lists into a table and join it"));
        }
        Ok(())
    }
}

impl VisitorMut for CallBinder {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr @ Expr::Identifier(_)) = item
                && let Some(function) = called(expr)
            {
                *item = tree::named(tree::take(expr), function);
            }
        }
        name_outputs(select);
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut ast::TableFactor) -> ControlFlow<Error> {
        fold_arguments(table);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow(self.bind(expr, false))
    }
}

fn called(expr: &Expr) -> Option<&'static str> {
    let (name, functions) = match expr {
        Expr::Function(call) => (&call.name.0.last()?.as_ident()?.value, &FUNCTIONS[..]),
        Expr::Identifier(name) if name.quote_style.is_none() => (&name.value, &["current_schema"][..]),
        _ => return None,
    };
    functions.iter().copied().find(|function| name.eq_ignore_ascii_case(function))
}

/// Returns the text of a constant, which may be NULL. So is a parameter of a statement that is only described.
fn constant_text(expr: &Expr) -> Option<Option<String>> {
    match expr {
        Expr::Nested(inner) | Expr::Cast { expr: inner, .. } => constant_text(inner),
        Expr::Value(constant) => match &constant.value {
            Value::Null | Value::Placeholder(_) => Some(None),
            plain @ (Value::Boolean(_) | Value::Number(..)) => Some(Some(plain.to_string())),
            other => other.clone().into_string().map(Some),
        },
        _ => None,
    }
}
