//! Gives the vectors of `pg_index` their meaning. They count from 0, and are planned as lists, which count from 1.
//!
//! ```text
//! before:  indkey[0],        generate_subscripts(indkey, 1),        indkey::text
//! after:   indkey[(0) + 1],  (generate_subscripts(indkey, 1) - 1),  array_to_string(indkey, ' ')::text
//! ```
//!
//! A vector is known by the name of its column, or by an alias of that.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Query, Select, SelectItem, Subscript, VisitorMut,
};
use shoal_types::{Error, Result};

use super::empty_relations::factors;
use super::output_names::column_of;
use super::{ColumnType, SystemRelation};
use crate::binder::normalize_name;
use crate::tree;
use crate::walk::{rewrite_expressions, walk};

pub(super) fn rewrite(query: &mut Query) -> Result<()> {
    let mut vectors = VectorNames::default();
    walk(query, &mut vectors)?;
    if !vectors.0.is_empty() {
        rewrite_expressions(query, |expr| vectors.rewrite(expr));
    }
    Ok(())
}

#[derive(Default)]
struct VectorNames(Vec<String>);

impl VisitorMut for VectorNames {
    type Break = Error;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let columns = factors(select).filter_map(SystemRelation::of).flat_map(|relation| &relation.columns);
        let vectors = columns.filter(|it| it.column_type != it.column_type.without_vector());
        self.0.extend(vectors.map(|it| it.name.to_owned()));
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr, alias } = item
                && self.has(expr)
            {
                self.0.push(normalize_name(alias));
            }
        }
        ControlFlow::Continue(())
    }
}

impl VectorNames {
    fn has(&self, expr: &Expr) -> bool {
        column_of(expr).is_some_and(|(_, name)| self.0.contains(&name))
    }

    fn rewrite(&self, expr: &mut Expr) {
        match expr {
            Expr::CompoundFieldAccess { root, access_chain } => {
                let mut is_vector = self.has(root);
                for access in access_chain {
                    match access {
                        AccessExpr::Dot(name) => is_vector = self.has(name),
                        AccessExpr::Subscript(subscript) if std::mem::take(&mut is_vector) => count_from_one(subscript),
                        AccessExpr::Subscript(_) => {}
                    }
                }
            }
            Expr::Function(call) if tree::arguments(call).first().is_some_and(|first| self.has(first)) => {
                let positions = ["generate_subscripts", "array_lower", "array_upper", "array_position"];
                if positions.contains(&tree::function_name(call).as_str()) {
                    *expr = tree::nested(tree::binary(tree::take(expr), BinaryOperator::Minus, tree::number(1)));
                }
            }
            Expr::Cast { expr: value, data_type, .. }
                if self.has(value)
                    && ColumnType::named(&data_type.to_string())
                        .is_some_and(|to| to.base.category == 'S' && !to.is_array) =>
            {
                **value = tree::call("array_to_string", [tree::take(value), tree::text(" ")]);
            }
            _ => {}
        }
    }
}

fn count_from_one(subscript: &mut Subscript) {
    let positions = match subscript {
        Subscript::Index { index } => [Some(index), None],
        Subscript::Slice { lower_bound, upper_bound, .. } => [lower_bound.as_mut(), upper_bound.as_mut()],
    };
    for position in positions.into_iter().flatten() {
        *position = tree::binary(tree::nested(tree::take(position)), BinaryOperator::Plus, tree::number(1));
    }
}
