//! The columns of a select list, which may use each other by their aliases.

use std::collections::BTreeSet;

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, ExprSchemable};
use shoal_spark_functions::{FunctionKind, TypedExpr};
use shoal_spark_plan::Expression;

use crate::column::{ComputedField, SparkColumn, Visibility};
use crate::expression::{column_name, never_unknown, only_name};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::{NameScope, find};
use crate::syntax::{kind_of, mentions, without_alias};

/// One value that a select list computes. Its expression may use the ids of the items before it.
pub(super) struct SelectItem {
    pub column: SparkColumn,
    pub expr: Expr,
    /// Present if `expr` is an array, and the item is each of its elements.
    pub generator: Option<Generator>,
    pub is_shown: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Generator {
    pub is_outer: bool,
}

impl SelectItem {
    pub(super) fn new(column: SparkColumn, expr: Expr) -> Self {
        Self { column, expr, generator: None, is_shown: true }
    }

    pub(super) fn kept(column: &SparkColumn) -> Self {
        Self::new(column.clone(), column.expr())
    }

    /// Whether the plan has no field for it yet.
    pub(super) fn is_pending(&self) -> bool {
        self.expr.try_as_col().is_none_or(|field| field.name != self.column.id)
    }
}

impl Resolver<'_> {
    pub(super) fn items(&mut self, list: &[Expression], scope: &mut NameScope<'_>) -> Result<Vec<SelectItem>> {
        let mentioned: BTreeSet<String> = mentions(list).iter().map(|mention| mention.name.to_lowercase()).collect();
        let mut items = Vec::new();
        for expression in list {
            let start = items.len();
            match kind_of(without_alias(expression)) {
                Some(FunctionKind::Generator { is_outer }) => {
                    items.extend(self.generator_items(expression, is_outer, scope)?)
                }
                _ => {
                    let columns = self.columns_for(expression, scope)?;
                    items.extend(columns.into_iter().map(|(column, value)| SelectItem::new(column, value.expr)));
                }
            }
            // Declaring costs a copy of the schema, so it is only for aliases that something may use.
            let is_used = |item: &SelectItem| item.is_shown && mentioned.contains(&item.column.name.to_lowercase());
            let is_new = |item: &SelectItem| {
                let name = std::slice::from_ref(&item.column.name);
                matches!(find(scope.visible(), name, None, self.settings), Ok(None))
            };
            if matches!(expression, Expression::Alias { .. })
                && items[start..].iter().any(|it| is_used(it) && is_new(it))
            {
                self.declare(&items[start..], scope)?;
                scope
                    .aliases
                    .extend(items[start..].iter().filter(|item| item.is_shown).map(|item| item.column.clone()));
            }
        }
        Ok(items)
    }

    /// Resolves one entry of a select list that is no generator.
    pub(super) fn columns_for(
        &mut self,
        expression: &Expression,
        scope: &mut NameScope<'_>,
    ) -> Result<Vec<(SparkColumn, TypedExpr)>> {
        let child = without_alias(expression);
        if matches!(expression, Expression::Star { .. } | Expression::Regex { .. }) {
            return self.expand(expression, scope);
        }
        let mut value = self.expression(child, scope)?;
        value.expr = never_unknown(value.expr)?;
        let source = match (child, &value.expr) {
            (Expression::Attribute { .. }, Expr::Column(field)) => scope.columns.iter().find(|it| it.id == field.name),
            _ => None,
        };
        let column = match (expression, source) {
            (Expression::Alias { names, metadata, .. }, _) => {
                let metadata = metadata.clone().or_else(|| source.and_then(|source| source.metadata.clone()));
                SparkColumn { metadata, ..self.new_column(only_name(names)?) }
            }
            (_, Some(&source)) => {
                SparkColumn { name: value.name.clone(), visibility: Visibility::Visible, ..source.clone() }
            }
            _ => self.new_column(column_name(expression, &value)),
        };
        Ok(vec![(column, value)])
    }

    /// Adds the fields of items to the schema of a scope.
    pub(super) fn declare(&self, items: &[SelectItem], scope: &mut NameScope<'_>) -> Result<()> {
        let field =
            |item: &SelectItem| Ok(item.expr.to_field(&scope.schema)?.1.as_ref().clone().with_name(&item.column.id));
        let fields = items.iter().filter(|item| item.is_shown && item.is_pending()).map(field);
        let fields = fields.collect::<Result<Vec<_>>>()?;
        scope.declare(fields)
    }

    /// Adds fields for the items with these ids, and for those that they use. Each is computed once.
    pub(super) fn compute_items(
        &mut self,
        mut input: ResolvedRelation,
        items: &mut [SelectItem],
        mut ids: BTreeSet<String>,
    ) -> Result<ResolvedRelation> {
        for item in items.iter().rev() {
            if item.is_pending() && ids.contains(&item.column.id) {
                ids.extend(used_ids([&item.expr]));
            }
        }
        let (mut layer, mut in_layer): (Vec<ComputedField>, _) = (Vec::new(), BTreeSet::new());
        for item in items.iter_mut().filter(|item| item.is_pending() && ids.contains(&item.column.id)) {
            if !used_ids([&item.expr]).is_disjoint(&in_layer) {
                input = self.extend(input, std::mem::take(&mut layer))?;
                in_layer.clear();
            }
            let (id, expr) = (item.column.id.clone(), std::mem::replace(&mut item.expr, item.column.expr()));
            if let Some(generator) = item.generator.take() {
                input = self.generate(input, &id, expr, generator)?;
            } else {
                in_layer.insert(id.clone());
                layer.push((id, expr));
            }
        }
        self.extend(input, layer)
    }
}

pub(super) fn used_ids<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> BTreeSet<String> {
    exprs.into_iter().flat_map(Expr::column_refs).map(|field| field.name.clone()).collect()
}
