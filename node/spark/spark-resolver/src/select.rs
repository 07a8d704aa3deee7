//! Resolves a select list together with its `GROUP BY`, `HAVING` and `ORDER BY`.
//!
//! They belong together, since `HAVING` and `ORDER BY` may use the list's aliases, its input, and further aggregates.
//!
//! ```text
//! input ─▶ window(…) ─▶ aggregate ─▶ HAVING ─▶ generators ─▶ windows and aliases ─▶ order ─▶ projection
//! ```

mod generator;
mod items;
mod keys;
mod pivot;
mod sessions;

use std::collections::BTreeSet;

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, SortExpr};
use shoal_spark_functions::error;
use shoal_spark_plan::{Aggregate, Expression, Grouping, RelationId, RelationKind, SortOrder};

use self::items::{SelectItem, used_ids};
use self::keys::GroupingKeys;
use crate::aggregate::PendingAggregate;
use crate::column::{OutputColumn, SparkColumn};
use crate::expression::{check_is_plain, has_aggregate, has_window, only_name, predicate};
use crate::resolved::{ResolvedRelation, tag};
use crate::resolver::Resolver;
use crate::scope::NameScope;

/// The clauses of a query that have a select list in common.
#[derive(Clone, Default)]
pub(crate) struct SelectClauses<'e> {
    list: &'e [Expression],
    aggregate: Option<&'e Aggregate>,
    pub having: Option<&'e Expression>,
    pub order: &'e [SortOrder],
    /// The DataFrames that have the list's columns, below the last clause.
    plan_ids: Vec<i64>,
}

/// The same, resolved over the rows of the input.
#[derive(Default)]
struct Clauses {
    time_window: Option<OutputColumn>,
    items: Vec<SelectItem>,
    keys: Option<GroupingKeys>,
    having: Option<Expr>,
    order: Vec<SortExpr>,
}

impl<'a> Resolver<'a> {
    /// Returns the clauses and the input of a relation that is a select list, perhaps under `HAVING`.
    pub(crate) fn as_select(&self, id: RelationId) -> Option<(SelectClauses<'a>, RelationId)> {
        let plan = self.plan;
        let (having, list) = match &plan[id].kind {
            RelationKind::Having { input, condition } => (Some(condition), *input),
            _ => (None, id),
        };
        let (select, input) = match &plan[list].kind {
            RelationKind::Project { input, expressions } => {
                (SelectClauses { list: expressions, ..SelectClauses::default() }, *input)
            }
            RelationKind::Aggregate(aggregate) if !matches!(aggregate.grouping, Grouping::Pivot(_)) => {
                (SelectClauses::of(aggregate), aggregate.input)
            }
            _ => return None,
        };
        let plan_ids = plan[list].plan_id.into_iter().chain(plan[id].plan_id).collect();
        Some((SelectClauses { having, plan_ids, ..select }, input))
    }

    pub(crate) fn aggregate_relation(&mut self, aggregate: &Aggregate) -> Result<ResolvedRelation> {
        let input = self.relation(aggregate.input)?;
        match &aggregate.grouping {
            Grouping::Pivot(pivot) => self.pivot(input, aggregate, pivot),
            _ => self.select_with(input, &SelectClauses::of(aggregate)),
        }
    }

    /// Resolves a select list, with its stars, aggregates, windows and generators.
    pub(crate) fn select(&mut self, input: ResolvedRelation, expressions: &[Expression]) -> Result<ResolvedRelation> {
        self.select_with(input, &SelectClauses { list: expressions, ..SelectClauses::default() })
    }

    /// Like [`Resolver::value`] for each, and expands stars. A plain column keeps its id and its names.
    pub(crate) fn outputs(
        &mut self,
        expressions: &[Expression],
        input: &ResolvedRelation,
    ) -> Result<Vec<OutputColumn>> {
        let (mut scope, mut outputs) = (NameScope::new(&[input])?, Vec::new());
        for expression in expressions {
            for (column, value) in self.columns_for(expression, &mut scope)? {
                check_is_plain(&value.expr, &value.name, &scope)?;
                outputs.push(OutputColumn { column, expr: value.expr });
            }
        }
        Ok(outputs)
    }

    /// Replaces the columns that have the names of `aliases`, and appends the others.
    pub(crate) fn with_columns(&mut self, input: ResolvedRelation, aliases: &[Expression]) -> Result<ResolvedRelation> {
        let mut names: Vec<&str> = Vec::new();
        for alias in aliases {
            let Expression::Alias { names: given, .. } = alias else { continue };
            let name = only_name(given)?;
            if names.iter().any(|known| self.settings.same_name(known, name)) {
                return Err(error("COLUMN_ALREADY_EXISTS", format!("The column `{name}` already exists.")));
            }
            names.push(name);
        }
        let mut scope = NameScope::new(&[&input])?;
        let mut items = self.items(aliases, &mut scope)?;
        let time_window = scope.time_window;
        let added: Vec<SparkColumn> =
            items.iter().filter(|item| item.is_shown).map(|item| item.column.clone()).collect();
        let mut sequence: Vec<&str> = Vec::new();
        let kept: Vec<SparkColumn> = input.visible().cloned().collect();
        for column in &kept {
            let replacement = added.iter().find(|new| self.settings.same_name(&new.name, &column.name));
            match replacement {
                Some(new) if sequence.contains(&new.id.as_str()) => items.push(SelectItem::kept(new)),
                Some(_) => {}
                None => items.push(SelectItem::kept(column)),
            }
            sequence.push(&replacement.unwrap_or(column).id);
        }
        let mut resolved = self.build(input, Clauses { time_window, items, ..Clauses::default() })?;
        // A new column takes the place of each old one of its name.
        let mut positions = std::collections::BTreeMap::<&str, Vec<usize>>::new();
        for (at, id) in sequence.into_iter().enumerate().rev() {
            positions.entry(id).or_default().push(at);
        }
        let mut position = |column: &SparkColumn| {
            [column.id.as_str(), column.original()].into_iter().find_map(|id| positions.get_mut(id)?.pop())
        };
        resolved.columns.sort_by_cached_key(|column| position(column).unwrap_or(usize::MAX));
        Ok(resolved)
    }

    pub(crate) fn select_with(
        &mut self,
        input: ResolvedRelation,
        select: &SelectClauses<'_>,
    ) -> Result<ResolvedRelation> {
        let mut scope = NameScope::new(&[&input])?;
        let (items, keys) = match select.aggregate {
            Some(aggregate) => self.grouped_items(aggregate, &mut scope).map(|(items, keys)| (items, Some(keys)))?,
            None => (self.items(select.list, &mut scope)?, None),
        };
        let mut clauses = Clauses { items, keys, ..Clauses::default() };
        if select.having.is_some() || !select.order.is_empty() {
            let shown = || clauses.items.iter().filter(|item| item.is_shown);
            let mut columns: Vec<SparkColumn> = shown().map(|item| item.column.clone()).collect();
            select.plan_ids.iter().for_each(|plan_id| tag(&mut columns, *plan_id, 0));
            self.declare(&clauses.items, &mut scope)?;
            scope.reveal_dropped(&input);
            scope.prefers_aliases = true;
            if let Some(condition) = select.having {
                clauses.having = Some(self.having(condition, &columns, clauses.keys.as_ref(), &mut scope)?);
            }
            scope.aliases.clone_from(&columns);
            self.reveal_time_window(&mut scope);
            clauses.order = self.sort_keys(select.order, &Vec::from_iter(&columns), &mut scope)?;
        }
        clauses.time_window = scope.time_window;
        let mut resolved = self.build(input, clauses)?;
        select.plan_ids.iter().for_each(|plan_id| tag(&mut resolved.columns, *plan_id, self.relations as u32));
        Ok(resolved)
    }

    /// `HAVING` and `ORDER BY` may name the column of `window(…)`, also if the select list leaves it out.
    fn reveal_time_window(&self, scope: &mut NameScope<'_>) {
        if let Some(OutputColumn { column, .. }) = &scope.time_window
            && !scope.aliases.iter().any(|alias| self.settings.same_name(&alias.name, &column.name))
        {
            scope.aliases.push(column.clone());
        }
    }

    fn having(
        &mut self,
        condition: &Expression,
        listed: &[SparkColumn],
        keys: Option<&GroupingKeys>,
        scope: &mut NameScope<'_>,
    ) -> Result<Expr> {
        // A key hides an alias of its name. Any other column of the input is hidden by one.
        let is_key = |column: &&SparkColumn| keys.is_some_and(|keys| keys.exprs.contains(&column.expr()));
        let keys: Vec<&SparkColumn> = scope.visible().filter(is_key).collect();
        let hides = |key: &SparkColumn, alias: &SparkColumn| {
            key.id != alias.id && self.settings.same_name(&key.name, &alias.name)
        };
        scope.aliases = listed.iter().filter(|alias| !keys.iter().any(|key| hides(key, alias))).cloned().collect();
        self.reveal_time_window(scope);
        let condition = predicate(self.expression(condition, scope)?)?;
        if has_window(&condition) {
            let what = "It is not allowed to use window functions inside HAVING clause.";
            return Err(error("WINDOW_FUNCTION_NOT_ALLOWED_IN_CLAUSE", what));
        }
        Ok(condition)
    }

    fn build(&mut self, mut input: ResolvedRelation, mut clauses: Clauses) -> Result<ResolvedRelation> {
        if let Some(time_window) = clauses.time_window.take() {
            input = match time_window.column.name.as_str() {
                "session_window" => self.add_session_window(input, time_window, clauses.keys.as_ref())?,
                _ => self.add_time_window(input, time_window)?,
            };
        }
        let mut input = self.group(input, &mut clauses)?;
        let Clauses { mut items, having, order, .. } = clauses;
        if let Some(condition) = having {
            input = self.compute_items(input, &mut items, used_ids([&condition]))?;
            input = self.filter(input, condition)?;
        }
        let ids = |test: fn(&SelectItem) -> bool, items: &[SelectItem]| -> BTreeSet<String> {
            items.iter().filter(|item| test(item)).map(|item| item.column.id.clone()).collect()
        };
        let generators = ids(|item| item.generator.is_some(), &items);
        input = self.compute_items(input, &mut items, generators)?;
        let early = match order.is_empty() {
            true => used_ids(items.iter().map(|item| &item.expr)),
            false => ids(|_| true, &items),
        };
        input = self.compute_items(input, &mut items, early)?;
        if !order.is_empty() {
            input = self.sort_by(input, order)?;
        }
        let shown = items.into_iter().filter(|item| item.is_shown);
        self.project(input, shown.map(|item| OutputColumn { column: item.column, expr: item.expr }).collect())
    }

    /// Aggregates, if the clauses do. Their expressions become those of the groups.
    fn group(&mut self, input: ResolvedRelation, clauses: &mut Clauses) -> Result<ResolvedRelation> {
        let mut exprs = clauses.items.iter().map(|item| &item.expr).chain(&clauses.having);
        let keys = match clauses.keys.take() {
            Some(keys) => keys,
            None if exprs.any(has_aggregate) => GroupingKeys::default(),
            None if clauses.order.iter().any(|key| has_aggregate(&key.expr)) => {
                return Err(crate::sort::aggregate_in_sort());
            }
            None => return Ok(input),
        };
        let mut groups = PendingAggregate::new(self, input, keys.exprs, keys.sets)?;
        for expr in clauses.items.iter_mut().map(|item| &mut item.expr) {
            groups.rewrite(self, expr)?;
        }
        groups.is_past_list = true;
        for expr in clauses.having.iter_mut().chain(clauses.order.iter_mut().map(|key| &mut key.expr)) {
            groups.rewrite(self, expr)?;
        }
        groups.finish(self)
    }
}

impl<'e> SelectClauses<'e> {
    fn of(aggregate: &'e Aggregate) -> Self {
        Self { aggregate: Some(aggregate), ..Self::default() }
    }

    pub(crate) fn is_grouped(&self) -> bool {
        self.aggregate.is_some()
    }
}
