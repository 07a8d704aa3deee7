//! Visits the inputs and the expressions of one relation, so that they can be changed.

use crate::{Expression, Grouping, RelationId, RelationKind, StreamStep, SubqueryKind};

impl RelationKind {
    /// Returns its inputs, without the relations of its subqueries.
    pub fn inputs_mut(&mut self) -> Vec<&mut RelationId> {
        use RelationKind::*;
        match self {
            Project { input, .. } | WithColumns { input, .. } | Filter { input, .. } | Having { input, .. } => {
                vec![input]
            }
            Sort { input, .. } | LateralView { input, .. } | Limit { input, .. } | Offset { input, .. } => vec![input],
            Tail { input, .. } | Deduplicate { input, .. } | Sample { input, .. } | Same { input } => vec![input],
            Repartition { input, .. } | Hint { input, .. } | Alias { input, .. } | ToDf { input, .. } => vec![input],
            Rename { input, .. } | Drop { input, .. } | ToSchema { input, .. } | Transpose { input, .. } => vec![input],
            FillNa { input, .. } | DropNa { input, .. } | Replace { input, .. } | Parse { input, .. } => vec![input],
            Statistic { input, .. } | MapPartitions { input, .. } | AsText { input } => vec![input],
            Show { input, .. } | Keep { input, .. } | Observed { input, .. } => vec![input],
            Stream(
                StreamStep::Watermark { input, .. }
                | StreamStep::EventTime { input, .. }
                | StreamStep::DeduplicateWithinWatermark { input, .. },
            ) => vec![input],
            Aggregate(aggregate) => vec![&mut aggregate.input],
            Unpivot(unpivot) => vec![&mut unpivot.input],
            Join(join) => vec![&mut join.left, &mut join.right],
            SetOperation(operation) => vec![&mut operation.left, &mut operation.right],
            MapGroups { inputs, .. } => inputs.iter_mut().map(|(input, _)| input).collect(),
            Table { .. } | Read(_) | View { .. } | Local { .. } | Uploaded { .. } | Checkpointed { .. } => Vec::new(),
            PythonTable { .. } => Vec::new(),
            OneRow | Values(_) | Range { .. } | TableFunction { .. } | Kept(_) | Stream(StreamStep::Source(_)) => {
                Vec::new()
            }
        }
    }

    /// Visits its expressions at any depth, each before its parts.
    pub fn visit_expressions(&mut self, mut visit: impl FnMut(&mut Expression)) {
        let mut pending = self.expressions_mut();
        while let Some(expression) = pending.pop() {
            visit(expression);
            push_children(expression, &mut pending);
        }
    }

    fn expressions_mut(&mut self) -> Vec<&mut Expression> {
        use RelationKind::*;
        match self {
            Project { expressions: list, .. }
            | WithColumns { aliases: list, .. }
            | TableFunction { arguments: list, .. }
            | PythonTable { arguments: list, .. }
            | Observed { metrics: list, .. }
            | Repartition { by: list, .. }
            | Hint { parameters: list, .. }
            | Drop { columns: list, .. } => list.iter_mut().collect(),
            Filter { condition: one, .. }
            | Having { condition: one, .. }
            | LateralView { generator: one, .. }
            | Statistic { statistic: crate::Statistic::SampleBy { column: one, .. }, .. } => vec![one],
            Values(rows) => rows.iter_mut().flatten().collect(),
            Sort { order, .. } => order.iter_mut().map(|key| &mut key.child).collect(),
            Join(join) => join.condition.iter_mut().collect(),
            Aggregate(aggregate) => {
                let more = match &mut aggregate.grouping {
                    Grouping::Sets(sets) => sets.iter_mut().flatten().collect(),
                    Grouping::Pivot(pivot) => pivot.values.iter_mut().flatten().chain([&mut pivot.column]).collect(),
                    _ => Vec::new(),
                };
                aggregate.keys.iter_mut().chain(&mut aggregate.outputs).chain(more).collect()
            }
            Unpivot(unpivot) => unpivot.ids.iter_mut().chain(&mut unpivot.values).flatten().collect(),
            Transpose { index, .. } => index.iter_mut().collect(),
            MapGroups { inputs, .. } => inputs.iter_mut().flat_map(|(_, keys)| keys).collect(),
            _ => Vec::new(),
        }
    }
}

fn push_children<'e>(expression: &'e mut Expression, pending: &mut Vec<&'e mut Expression>) {
    use Expression::*;
    match expression {
        Function { arguments, .. } | Python { arguments, .. } | Subquery { kind: SubqueryKind::In(arguments), .. } => {
            pending.extend(arguments);
        }
        Filtered { call: one, condition: other } | Extract { child: one, key: other } => {
            pending.extend([&mut **one, &mut **other]);
        }
        Alias { child, .. } | Cast { child, .. } | Lambda { body: child, .. } => pending.push(child),
        IgnoreNulls(child) | RespectNulls(child) | NamedArgument { value: child, .. } => pending.push(child),
        WithinGroup { call, order } => pending.extend(order.iter_mut().map(|key| &mut key.child).chain([&mut **call])),
        Subquery { kind: SubqueryKind::Table { partition, order }, .. } => {
            pending.extend(partition.iter_mut().flatten().chain(order.iter_mut().map(|key| &mut key.child)));
        }
        SortOrder(key) => pending.push(&mut key.child),
        UpdateField { child, value, .. } => pending.extend(value.as_deref_mut().into_iter().chain([&mut **child])),
        Window(window) => {
            let crate::Window { function, partition, order, .. } = &mut **window;
            pending.extend(partition.iter_mut().chain(order.iter_mut().map(|key| &mut key.child)).chain([function]));
        }
        Literal(_) | TypedLiteral { .. } | Attribute { .. } | Star { .. } | Regex { .. } | Subquery { .. } => {}
    }
}
