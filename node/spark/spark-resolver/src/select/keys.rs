//! Resolves the keys of a grouping: expressions, aliases, positions, `ALL`, rollups, cubes and sets.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::Expr;
use shoal_arrow::walk::Walk;
use shoal_spark_functions::{error, refusal};
use shoal_spark_plan::{Aggregate, Expression, Grouping};

use super::items::SelectItem;
use crate::expression::{has, has_aggregate, has_window};
use crate::resolver::Resolver;
use crate::scope::NameScope;
use crate::syntax::{at_ordinal, ordinal, without_alias};

/// A cube has one grouping set for each subset of its keys.
const CUBE_KEYS_MAX: usize = 12;

#[derive(Default)]
pub(super) struct GroupingKeys {
    pub exprs: Vec<Expr>,
    pub sets: Option<Vec<Vec<Expr>>>,
}

impl Resolver<'_> {
    /// Resolves the columns and the keys of an aggregate.
    pub(super) fn grouped_items(
        &mut self,
        aggregate: &Aggregate,
        scope: &mut NameScope<'_>,
    ) -> Result<(Vec<SelectItem>, GroupingKeys)> {
        // The list may name the column that `window(…)` adds.
        for key in aggregate.keys.iter().map(without_alias) {
            if matches!(key, Expression::Function { name, .. } if name == "window" || name == "session_window") {
                self.expression(key, scope)?;
            }
        }
        let listed_keys = if aggregate.is_select_list { &[][..] } else { &aggregate.keys };
        let mut items = self.items(listed_keys, scope)?;
        let listed = items.len();
        items.extend(self.items(&aggregate.outputs, scope)?);

        let exprs: Vec<Expr> = if aggregate.grouping == Grouping::All {
            let is_key = |expr: &&Expr| !has_aggregate(expr) && !has_window(expr) && !uses_item(expr, &items);
            items.iter().map(|item| &item.expr).filter(is_key).filter(|key| key.any_column_refs()).cloned().collect()
        } else if aggregate.is_select_list || aggregate.keys.iter().any(|key| ordinal(key).is_some()) {
            aggregate.keys.iter().map(|key| self.key(key, &items, scope)).collect::<Result<_>>()?
        } else {
            items[..listed].iter().map(|item| key_of(item, &items)).collect::<Result<_>>()?
        };
        let sets = match &aggregate.grouping {
            Grouping::Keys | Grouping::All | Grouping::Pivot(_) => None,
            Grouping::Rollup => Some((0..=exprs.len()).rev().map(|length| exprs[..length].to_vec()).collect()),
            Grouping::Cube => Some(cube(&exprs)?),
            Grouping::Sets(sets) => {
                let set = |set: &Vec<Expression>| set.iter().map(|key| self.key(key, &items, scope)).collect();
                Some(sets.iter().map(set).collect::<Result<_>>()?)
            }
        };
        Ok((items, GroupingKeys { exprs, sets }))
    }

    fn key(&mut self, key: &Expression, items: &[SelectItem], scope: &mut NameScope<'_>) -> Result<Expr> {
        let shown = || items.iter().filter(|item| item.is_shown);
        if let Some(position) = ordinal(key) {
            let Some(item) = at_ordinal(shown(), position) else {
                let most = shown().count();
                let what = format!("GROUP BY position {position} is not in select list (valid range is [1, {most}]).");
                return Err(error("GROUP_BY_POS_OUT_OF_RANGE", what));
            };
            if has_aggregate(&item.expr) {
                let what = format!("GROUP BY {position} refers to \"{}\", which is an aggregate.", item.column.name);
                return Err(error("GROUP_BY_POS_AGGREGATE", what));
            }
            return key_of(item, items);
        }
        let aliases = shown().filter(|item| item.is_pending() && !is_time_window(item, scope));
        let aliases =
            aliases.map(|item| item.column.clone()).chain(scope.time_window.iter().map(|it| it.column.clone()));
        scope.aliases = aliases.collect();
        self.declare(items, scope)?;
        let define = |part: Expr| match item_of(&part, items) {
            Some(item) => key_of(item, items).map(Transformed::yes),
            None => Ok(Transformed::no(part)),
        };
        self.expression(without_alias(key), scope)?.expr.transform_up(define).data()
    }
}

fn is_time_window(item: &SelectItem, scope: &NameScope<'_>) -> bool {
    scope.time_window.as_ref().is_some_and(|window| item.column.name == window.column.name)
}

fn key_of(item: &SelectItem, items: &[SelectItem]) -> Result<Expr> {
    if item.generator.is_some() || uses_item(&item.expr, items) {
        let what = format!(
            "The key \"{}\" uses a generator or an alias of the same list. Make it a column first.",
            item.column.name
        );
        return Err(error("UNSUPPORTED_FEATURE.LATERAL_COLUMN_ALIAS_IN_GROUP_BY", what));
    }
    Ok(item.expr.clone())
}

fn uses_item(expr: &Expr, items: &[SelectItem]) -> bool {
    has(expr, |part| item_of(part, items).is_some())
}

/// Returns the computed item that an expression is a reference to.
fn item_of<'i>(expr: &Expr, items: &'i [SelectItem]) -> Option<&'i SelectItem> {
    let field = expr.try_as_col()?;
    items.iter().find(|item| item.column.id == field.name && item.is_pending())
}

fn cube(keys: &[Expr]) -> Result<Vec<Vec<Expr>>> {
    if keys.len() > CUBE_KEYS_MAX {
        return Err(refusal(
            format!("a cube of more than {CUBE_KEYS_MAX} keys"),
            "list the grouping sets that you need",
        ));
    }
    let set = |absent: usize| {
        let present = keys.iter().rev().enumerate().filter(|(bit, _)| absent >> bit & 1 == 0);
        present.map(|(_, key)| key.clone()).collect()
    };
    Ok((0..1 << keys.len()).map(set).collect())
}
