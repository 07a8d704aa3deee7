//! Resolves the relations of a plan, each from its inputs, by the method for its kind.

use std::mem::{replace, take};

use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::{Expression, PLAN_DEPTH_MAX, Plan, RELATIONS_MAX, RelationId, RelationKind, with_stack};
use shoal_types::Error;

use super::Resolver;
use crate::column::SparkColumn;
use crate::growth::too_large;
use crate::relations::{SampleShare, one_row};
use crate::resolved::{ResolvedRelation, tag};
use crate::syntax::mentions;

impl<'a> Resolver<'a> {
    /// Resolves a relation. Each call gives its columns new ids.
    pub(crate) fn relation(&mut self, id: RelationId) -> Result<ResolvedRelation> {
        self.relations += 1;
        if self.depth >= PLAN_DEPTH_MAX {
            return Err(too_large(format!("nests more than {PLAN_DEPTH_MAX} steps")));
        }
        if self.relations > RELATIONS_MAX {
            return Err(too_large(format!("has more than {RELATIONS_MAX} steps, if each use of a step counts")));
        }
        let relation = &self.plan[id];
        let around = self.settings;
        self.settings = self.settings_within(&relation.kind);
        self.depth += 1;
        let resolved = with_stack(|| self.relation_of_kind(&relation.kind));
        self.depth -= 1;
        self.settings = around;
        let mut resolved = resolved?;
        if let Some(plan_id) = relation.plan_id {
            tag(&mut resolved.columns, plan_id, self.relations as u32);
        }
        Ok(resolved)
    }

    /// Resolves the input of a filter or a sort, and keeps the dropped columns that its expressions may name.
    pub(crate) fn relation_for<'e>(
        &mut self,
        id: RelationId,
        users: impl IntoIterator<Item = &'e Expression>,
    ) -> Result<ResolvedRelation> {
        let further_up = self.wanted.len();
        self.wanted.extend(mentions(users));
        let resolved = self.relation(id);
        self.wanted.truncate(further_up);
        resolved
    }

    fn relation_of_kind(&mut self, kind: &'a RelationKind) -> Result<ResolvedRelation> {
        use RelationKind::*;
        match kind {
            Table { .. } | Read(_) | Parse { .. } => self.read(kind),

            View { name, plan, root } => self.view(name, plan, *root),
            Project { input, expressions } => self.relation(*input).and_then(|input| self.select(input, expressions)),
            WithColumns { input, aliases } => self.relation(*input).and_then(|input| self.with_columns(input, aliases)),
            Filter { input, condition } => self.filter_relation(*input, condition, false),
            Having { input, condition } => self.filter_relation(*input, condition, true),
            Aggregate(aggregate) => self.aggregate_relation(aggregate),
            Sort { input, order, is_global: true } => self.sort_relation(*input, order),
            Sort { input, order, .. } => {
                self.sort_relation(*input, order).and_then(|rows| self.sorted_within_partitions(rows))
            }
            LateralView { input, generator, is_outer, alias, columns } => {
                let input = self.relation(*input)?;
                self.lateral_view(input, generator, *is_outer, alias, columns)
            }

            Local { streams, schema } => self.local(streams, schema.as_deref()),
            Kept(kept) => self.kept(kept, self.relations as u32),
            Keep { input, .. } => self.columns_to_keep(*input),
            OneRow => Ok(one_row()),
            Values(rows) => self.values(rows),
            Range { start, end, step, partitions } => self.range(*start, *end, *step, *partitions),
            TableFunction { name, arguments } if let Some(function) = self.settings.functions.get(name) => {
                self.python_table(function, arguments, None)
            }
            PythonTable { function, arguments } => self.python_table(function, arguments, None),
            TableFunction { name, arguments } => self.table_function(name, arguments),
            Join(join) => self.join(join),
            SetOperation(operation) => self.set_operation(operation),
            Limit { input, rows } => self.relation(*input)?.slice(0, Some(*rows)),
            Offset { input, rows } => self.relation(*input)?.slice(*rows, None),
            Tail { input, rows } => self.tail(*input, *rows),
            Deduplicate { input, columns } => self.deduplicate(*input, columns.as_deref()),
            &Sample { input, lower, upper, with_replacement, seed, is_split } => {
                self.sample(input, SampleShare { lower, upper, with_replacement, is_split }, seed)
            }
            Repartition { input, partitions, by } => self.repartition(*input, *partitions, by),
            Hint { input, name, parameters } => self.hint(*input, name, parameters),
            Same { input } | Observed { input, .. } => self.relation(*input),
            Alias { input, alias } => self.alias(*input, alias),
            ToDf { input, names } => self.rename_all(*input, names),
            Rename { input, renames } => self.rename(*input, renames),
            Drop { input, columns, names } => self.drop(*input, columns, names),
            ToSchema { input, schema } => self.reconcile(*input, schema),
            Unpivot(unpivot) => self.unpivot(unpivot),
            Transpose { input, index, values } => self.transpose(*input, index.as_ref(), values.as_deref()),
            FillNa { input, columns, values } => self.fill_missing(*input, columns, values),
            DropNa { input, columns, non_nulls_min } => self.drop_missing(*input, columns, *non_nulls_min),
            Replace { input, columns, replacements } => self.replace(*input, columns, replacements),
            Statistic { input, statistic } => self.statistic(*input, statistic),
            AsText { input } => self.texts_to_show(*input),
            Uploaded { .. } | Checkpointed { .. } | Show { .. } => {
                Err(external(Error::bug("a plan has a relation that its session must replace")))
            }

            MapPartitions { input, function } => self.map_partitions(*input, function),
            Stream(step) => self.stream_step(step),
            MapGroups { inputs, function } => self.map_groups(inputs, function),
        }
    }

    fn view(&mut self, name: &[String], plan: &'a Plan, root: RelationId) -> Result<ResolvedRelation> {
        // Nothing around it can name what is inside, and its plan numbers DataFrames by itself.
        let around = (replace(&mut self.plan, plan), take(&mut self.outer), take(&mut self.wanted));
        let view = self.relation(root);
        (self.plan, self.outer, self.wanted) = around;
        let mut view = view?;
        view.columns.retain(SparkColumn::is_visible);
        for column in &mut view.columns {
            column.qualifier = name.to_vec();
            column.plan_ids.clear();
        }
        Ok(view)
    }
}
