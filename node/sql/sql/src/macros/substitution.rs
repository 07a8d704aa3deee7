//! Puts the arguments of a call into the body of a macro, so that no name of the one means a column of the other.
//!
//! ```text
//! macro:   name_of(x) AS (SELECT name FROM users WHERE id = x)
//! before:  name_of(id)
//! after:   (SELECT __body.* FROM (SELECT id AS __1_x), LATERAL (SELECT name FROM users WHERE id = __1_x) __body)
//! ```

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, Expr, FunctionArg, FunctionArgExpr, Ident, Join, JoinConstraint, JoinOperator, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, TableFactor, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Span;
use shoal_types::{Error, Result};

use super::{CreateMacro, add_bytes, join_call_name};
use crate::binder::normalize_access;
use crate::desugar::{name_outputs, unit_as_text};
use crate::reader_arguments::fold_arguments;
use crate::session::{SessionSettings, statement_of};
use crate::statement::check_query;
use crate::table_name::normalized_path;
use crate::table_refs::{TableRef, table_refs};
use crate::unsupported::alias_of;
use crate::walk::{any_expression, flow, walk};
use crate::{limits, tree};

impl CreateMacro {
    /// Returns the body as a query, with a text for each argument. It fails if no call could be expanded.
    pub fn trial_query(&self, settings: &SessionSettings) -> Result<Statement> {
        if self.parameters.iter().any(|(_, default)| any_expression(default, has_names)) {
            return Err(Error::invalid("the default of a parameter names a column or a table", "give a constant"));
        }
        let arguments = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(tree::text("?"))); self.parameters.len()];
        self.called_with(&arguments, settings, 0, &mut 0).map(statement_of)
    }

    /// Returns the tables that the body names.
    pub fn tables(&self, settings: &SessionSettings) -> Vec<TableRef> {
        self.trial_query(settings).and_then(|mut query| table_refs(&mut query)).unwrap_or_default()
    }

    /// Returns the body for the call with this number, and adds the size of the copied arguments to `bytes`.
    pub(super) fn called_with(
        &self,
        given: &[FunctionArg],
        settings: &SessionSettings,
        call: usize,
        bytes: &mut usize,
    ) -> Result<Query> {
        let mut statement = check_query(statement_of(self.body.clone()))?;
        settings.apply(&mut statement)?;
        let no_query = || Error::bug("the body of a macro is no query");
        let Statement::Statement(statement) = statement else { return Err(no_query()) };
        let ast::Statement::Query(mut body) = *statement else { return Err(no_query()) };
        let (arguments, depth) = (self.arguments(given)?, usize::from(self.is_table));
        let (lambdas, tables, passed) = Default::default();
        walk(&mut body, &mut Substitution { arguments, call, bytes, depth, lambdas, tables, passed })?;
        limits::checked(*body)
    }

    fn arguments<'a>(&'a self, given: &'a [FunctionArg]) -> Result<BTreeMap<String, &'a Expr>> {
        let refused = |why: String| {
            Error::invalid(format!("the {} {} {why}", self.noun(), self.name), format!("call {}", self.usage()))
        };
        let mut arguments = BTreeMap::new();
        for (at, argument) in given.iter().enumerate() {
            let (name, value) = match (argument, self.parameters.get(at)) {
                (FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }, _) => {
                    (name.value.to_lowercase(), value)
                }
                (FunctionArg::Unnamed(FunctionArgExpr::Expr(value)), Some((name, _))) => (name.clone(), value),
                _ => return Err(refused(format!("has no parameter for {argument}"))),
            };
            if !self.parameters.iter().any(|(known, _)| *known == name) {
                return Err(refused(format!("has no parameter {name}")));
            }
            if arguments.insert(name.clone(), value).is_some() {
                return Err(refused(format!("gets {name} twice")));
            }
        }
        for (name, default) in &self.parameters {
            let value = arguments.get(name).copied().or(default.as_ref());
            arguments.insert(name.clone(), value.ok_or_else(|| refused(format!("gets no value for {name}")))?);
        }
        Ok(arguments)
    }
}

/// Whether an expression is a name or a query, whose meaning depends on where it stands.
pub(super) fn has_names(expr: &Expr) -> bool {
    use Expr::{CompoundIdentifier, Exists, Identifier, InSubquery, Subquery};
    matches!(expr, Identifier(_) | CompoundIdentifier(_) | Subquery(_) | Exists { .. } | InSubquery { .. })
}

/// Whether an argument has a window or a count of the caller's rows. Planning refuses aggregates of its columns.
fn reads_other_rows(argument: &Expr) -> bool {
    let is_query = |it: &Expr| matches!(it, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. });
    let reads_rows = |it: &Expr| match it {
        Expr::Function(call) => call.over.is_some() || ["count", "sum"].contains(&tree::function_name(call).as_str()),
        _ => false,
    };
    any_expression(argument, reads_rows) && !any_expression(argument, is_query)
}

/// The depth of the outermost query that can have tables. The query around a value has none.
const FIRST_WITH_TABLES: usize = 2;

struct Substitution<'a> {
    arguments: BTreeMap<String, &'a Expr>,
    call: usize,
    bytes: &'a mut usize,
    depth: usize,
    /// The parameters of the lambdas that the walk is in.
    lambdas: Vec<String>,
    /// The names of the tables of each SELECT so far.
    tables: Vec<String>,
    /// The arguments that the open query gets as columns.
    passed: BTreeMap<String, Expr>,
}

impl Substitution<'_> {
    fn own_name(&self, name: &str) -> String {
        format!("__{}_{name}", self.call)
    }

    fn is_parameter(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Identifier(name) if self.arguments.contains_key(&name.value.to_lowercase()))
    }

    fn substitute(&mut self, expr: &mut Expr) -> Result<()> {
        let (first, fields) = match expr {
            Expr::Identifier(name) => (&*name, &[][..]),
            Expr::CompoundIdentifier(parts) if !parts.is_empty() => (&parts[0], &parts[1..]),
            _ => return Ok(()),
        };
        let name = first.value.to_lowercase();
        let own = Expr::Identifier(tree::quoted(self.own_name(&name)));
        let value = match self.arguments.get(&name).copied() {
            _ if self.lambdas.contains(&name) => own,
            _ if !fields.is_empty() && self.tables.contains(&name) => return Ok(()),
            Some(value) => {
                add_bytes(self.bytes, value.to_string().len())?;
                match value {
                    _ if self.depth >= FIRST_WITH_TABLES && reads_other_rows(value) => {
                        let what = format!("the macro uses {name} in a subquery, where {value} would read other rows");
                        return Err(Error::invalid(what, "compute it in a WITH query, and pass its column"));
                    }
                    _ if self.depth >= FIRST_WITH_TABLES && any_expression(value, has_names) => {
                        self.passed.insert(self.own_name(&name), value.clone());
                        own
                    }
                    Expr::Identifier(_) | Expr::Value(_) | Expr::Array(_) | Expr::Lambda(_) => value.clone(),
                    _ => tree::nested(value.clone()),
                }
            }
            None if self.depth >= FIRST_WITH_TABLES => return Ok(()),
            None => {
                let what = format!("the macro names {first}, which is none of its parameters");
                return Err(Error::invalid(what, "pass each column as an argument"));
            }
        };
        *expr = fields.iter().fold(value, |whole, field| tree::call("get_field", [whole, tree::text(&field.value)]));
        Ok(())
    }
}

impl VisitorMut for Substitution<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if self.depth == FIRST_WITH_TABLES {
            self.tables.clear();
            if !self.passed.is_empty() {
                *query = with_columns(query.clone(), std::mem::take(&mut self.passed), self.call);
            }
        }
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        name_outputs(select);
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Expr::Identifier(name)) = item
                && self.arguments.contains_key(&name.value.to_lowercase())
            {
                *item = tree::named(Expr::Identifier(name.clone()), &name.value);
            }
        }
        for from in &select.from {
            for table in from.joins.iter().map(|join| &join.relation).chain([&from.relation]) {
                self.tables.extend(match (alias_of(table), table) {
                    (None, TableFactor::Table { name, .. }) => normalized_path(name).pop(),
                    (alias, _) => alias.map(|alias| alias.name.value.to_lowercase()),
                });
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        fold_arguments(table);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        join_call_name(expr);
        match expr {
            Expr::Lambda(lambda) => {
                let parameters = match &mut lambda.params {
                    ast::OneOrManyWithParens::One(only) => std::slice::from_mut(only),
                    ast::OneOrManyWithParens::Many(all) => all,
                };
                for parameter in parameters {
                    let name = parameter.name.value.to_lowercase();
                    parameter.name = tree::quoted(self.own_name(&name));
                    self.lambdas.push(name);
                }
            }
            // The parser has the field in `list[1].field` as a name.
            Expr::CompoundFieldAccess { root, access_chain } => normalize_access(root, access_chain),
            // In `date_trunc(day, t)`, a parameter counts before the unit.
            Expr::Function(call) if tree::arguments(call).first().is_some_and(|first| self.is_parameter(first)) => {}
            _ => unit_as_text(expr),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Lambda(lambda) = expr {
            self.lambdas.truncate(self.lambdas.len().saturating_sub(lambda.params.len()));
        }
        flow(self.substitute(expr))
    }

    // Positions in the macro's text mean nothing in the statement's.
    fn pre_visit_ident(&mut self, name: &mut Ident) -> ControlFlow<Error> {
        name.span = Span::empty();
        ControlFlow::Continue(())
    }
}

/// Lets a query read columns that are computed outside it.
fn with_columns(query: Query, columns: BTreeMap<String, Expr>, call: usize) -> Query {
    let columns = tree::select(columns.into_iter().map(|(name, value)| tree::named(value, name)).collect(), None);
    let body = tree::alias(format!("__body_{call}"));
    let all = SelectItemQualifiedWildcardKind::ObjectName(vec![body.name.clone()].into());
    let arguments = tree::derived(tree::query_of(columns), Some(tree::alias(format!("__arguments_{call}"))));
    let mut select = tree::select(vec![SelectItem::QualifiedWildcard(all, Default::default())], Some(arguments));
    let relation = TableFactor::Derived { lateral: true, subquery: Box::new(query), alias: Some(body), sample: None };
    select.from[0].joins.push(Join {
        relation,
        global: false,
        join_operator: JoinOperator::CrossJoin(JoinConstraint::None),
    });
    tree::query_of(select)
}
