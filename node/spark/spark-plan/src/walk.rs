//! Visits the expressions of a plan, without recursion.

use shoal_types::Result;

use crate::{Expression, Grouping, Plan, Query, RelationKind, Statistic, SubqueryKind};

impl Query {
    /// Whether it calls a Python function.
    pub fn calls_python(&self) -> Result<bool> {
        let maps = |kind: &RelationKind| match kind {
            RelationKind::MapPartitions { .. } | RelationKind::MapGroups { .. } | RelationKind::PythonTable { .. } => {
                true
            }
            RelationKind::TableFunction { name, .. } => self.settings.functions.contains_key(name),
            _ => false,
        };
        let calls = |expression: &Expression| match expression {
            Expression::Function { name, .. } => self.settings.functions.contains_key(name),
            other => matches!(other, Expression::Python { .. }),
        };
        Ok(self.plan.all_relations()?.iter().any(|relation| maps(&relation.kind))
            || self.plan.all_expressions()?.any(calls))
    }
}

impl Plan {
    /// Returns all expressions at any depth, with those inside views.
    pub fn all_expressions(&self) -> Result<impl Iterator<Item = &Expression>> {
        let mut pending = Vec::new();
        self.all_relations()?.iter().for_each(|relation| relation.kind.push_expressions(&mut pending));
        Ok(std::iter::from_fn(move || pending.pop().inspect(|expression| expression.push_children(&mut pending))))
    }
}

impl RelationKind {
    fn push_expressions<'e>(&'e self, pending: &mut Vec<&'e Expression>) {
        use RelationKind::*;
        match self {
            Values(rows) => pending.extend(rows.iter().flatten()),
            TableFunction { arguments: list, .. }
            | PythonTable { arguments: list, .. }
            | Observed { metrics: list, .. }
            | Project { expressions: list, .. }
            | WithColumns { aliases: list, .. }
            | Repartition { by: list, .. }
            | Hint { parameters: list, .. }
            | Drop { columns: list, .. } => pending.extend(list),
            Filter { condition: one, .. }
            | Having { condition: one, .. }
            | LateralView { generator: one, .. }
            | Statistic { statistic: self::Statistic::SampleBy { column: one, .. }, .. } => pending.push(one),
            Aggregate(aggregate) => {
                pending.extend(aggregate.keys.iter().chain(&aggregate.outputs));
                if let Grouping::Pivot(pivot) = &aggregate.grouping {
                    pending.extend(pivot.values.iter().flatten().chain([&pivot.column]));
                }
            }
            Sort { order, .. } => pending.extend(order.iter().map(|key| &key.child)),
            Join(join) => pending.extend(&join.condition),
            Unpivot(unpivot) => pending.extend(unpivot.ids.iter().chain(&unpivot.values).flatten()),
            Transpose { index, .. } => pending.extend(index),
            MapGroups { inputs, .. } => pending.extend(inputs.iter().flat_map(|(_, keys)| keys)),
            Stream(_) => {}
            Table { .. } | Read(_) | View { .. } | Local { .. } | Uploaded { .. } | Checkpointed { .. } | OneRow => {}
            Range { .. } | SetOperation(_) | Limit { .. } | Offset { .. } | Tail { .. } | Deduplicate { .. } => {}
            Sample { .. } | Same { .. } | Alias { .. } | ToDf { .. } | Rename { .. } | ToSchema { .. } => {}
            FillNa { .. } | DropNa { .. } | Replace { .. } | Statistic { .. } | Parse { .. } => {}
            Kept(_) | Keep { .. } => {}
            MapPartitions { .. } | AsText { .. } | Show { .. } => {}
        }
    }
}

impl Expression {
    /// Adds the expressions directly inside this one to a list.
    pub fn push_children<'e>(&'e self, pending: &mut Vec<&'e Self>) {
        use Expression::*;
        match self {
            Literal(_) | TypedLiteral { .. } | Attribute { .. } | Star { .. } | Regex { .. } => {}
            Subquery { kind: SubqueryKind::Scalar | SubqueryKind::Exists, .. } => {}
            Subquery { kind: SubqueryKind::Table { partition, order }, .. } => {
                pending.extend(partition.iter().flatten().chain(order.iter().map(|key| &key.child)));
            }
            Subquery { kind: SubqueryKind::In(arguments), .. }
            | Function { arguments, .. }
            | Python { arguments, .. } => {
                pending.extend(arguments);
            }
            Filtered { call: one, condition: other } | Extract { child: one, key: other } => {
                pending.extend([&**one, other])
            }
            WithinGroup { call, order } => pending.extend(order.iter().map(|key| &key.child).chain([&**call])),
            IgnoreNulls(child)
            | RespectNulls(child)
            | NamedArgument { value: child, .. }
            | Lambda { body: child, .. } => pending.push(child),
            Alias { child, .. } | Cast { child, .. } => pending.push(child),
            SortOrder(key) => pending.push(&key.child),
            Window(window) => {
                pending.push(&window.function);
                pending.extend(window.partition.iter().chain(window.order.iter().map(|key| &key.child)));
            }
            UpdateField { child, value, .. } => pending.extend(value.as_deref().into_iter().chain([&**child])),
        }
    }
}
