//! Binds the names within one expression: columns, aliases, fields and subqueries.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Query, VisitMut, VisitorMut};
use shoal_types::Result;

use super::{Binder, NamePriority, nested_types, scope};
use crate::tree::call;
use crate::walk::{count_expressions, flow, walk};
use crate::{limits, tree};

impl Binder<'_> {
    pub(super) fn visit(&mut self, part: &mut impl VisitMut, first: NamePriority) -> Result<()> {
        let mut names = NameVisitor { resolver: self, first, subqueries: Vec::new(), parameters: Vec::new() };
        walk(part, &mut names)
    }
}

/// A visitor that binds the names in one expression.
struct NameVisitor<'r, 'a> {
    resolver: &'r mut Binder<'a>,
    first: NamePriority,
    /// Subqueries that are already bound, set aside so that the visitor skips them.
    subqueries: Vec<Query>,
    /// Lambda parameters in scope. They shadow columns.
    parameters: Vec<String>,
}

impl VisitorMut for NameVisitor<'_, '_> {
    type Break = shoal_types::Error;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        let resolved = match expr {
            Expr::Subquery(query) | Expr::Exists { subquery: query, .. } | Expr::InSubquery { subquery: query, .. } => {
                let mut taken = std::mem::replace(query.as_mut(), tree::query(tree::values(Vec::new())));
                let resolved = self.resolver.query(&mut taken);
                self.subqueries.push(taken);
                resolved.map(|_| ())
            }
            Expr::Lambda(lambda) => {
                self.parameters.extend(lambda.params.iter().map(|parameter| scope::normalize_name(&parameter.name)));
                Ok(())
            }
            Expr::Identifier(name) if self.parameters.contains(&scope::normalize_name(name)) => Ok(()),
            Expr::Identifier(name) => scope::resolve(&self.resolver.scopes, self.first == NamePriority::Outputs, name)
                .map(|meant| {
                    if let Some(meant) = meant {
                        *expr = meant;
                    }
                }),
            Expr::CompoundIdentifier(parts) => match scope::resolve_path(&self.resolver.scopes, parts) {
                // DataFusion reaches the fields of an outer query's column only by subscripts.
                Ok(Some(column)) if column < parts.len() => {
                    let access_chain = parts.split_off(column).iter().map(nested_types::field_access).collect();
                    let root = if let [only] = &parts[..] { Expr::Identifier(only.clone()) } else { tree::take(expr) };
                    *expr = Expr::CompoundFieldAccess { root: Box::new(root), access_chain };
                    Ok(())
                }
                other => other.map(|_| ()),
            },
            Expr::CompoundFieldAccess { root, access_chain } => {
                nested_types::normalize_access(root, access_chain);
                Ok(())
            }
            _ => Ok(()),
        };
        flow(resolved)
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        match expr {
            Expr::Subquery(query) | Expr::Exists { subquery: query, .. } | Expr::InSubquery { subquery: query, .. } => {
                if let Some(resolved) = self.subqueries.pop() {
                    **query = resolved;
                }
            }
            // `SELECT price * n AS total, total * 0.19 AS tax`.
            Expr::Identifier(name) if !self.parameters.contains(&scope::normalize_name(name)) => {
                if let Some(meant) = scope::resolve_alias(&self.resolver.scopes, name) {
                    self.resolver.copied += count_expressions(&meant);
                    flow(limits::check_expressions(self.resolver.copied))?;
                    *expr = meant;
                }
            }
            // DataFusion plans the elements of `[…]` as if there were no outer query.
            Expr::Array(list) if self.resolver.scopes.len() > 1 && !list.elem.is_empty() => {
                let elements = std::mem::take(&mut list.elem);
                *expr = call("make_array", []);
                if let Expr::Function(list) = expr {
                    elements.into_iter().for_each(|element| tree::push_argument(list, element));
                }
            }
            Expr::Lambda(lambda) => {
                let before = self.parameters.len().saturating_sub(lambda.params.iter().count());
                self.parameters.truncate(before);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
