//! Resolves the relations of a plan, each from its inputs.

use std::cell::Cell;
use std::mem::{replace, take};

use datafusion::common::{DFSchema, Result};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::error::external;
use shoal_spark_functions::{Context, Value};
use shoal_spark_plan::{
    Expression, PLAN_DEPTH_MAX, Plan, RELATIONS_MAX, RelationId, RelationKind, Settings, with_stack,
};
use shoal_types::Error;

use crate::column::{Column, Output, Visibility};
use crate::growth::Growth;
use crate::read::Tables;
use crate::relations::{Share, one_row};
use crate::resolved::{Resolved, tag};
use crate::scope::OuterScope;
use crate::syntax::{Mention, mentions};

/// An opaque name begins with at most this much of Spark's name, for the readers of plans.
const ID_PREFIX_CHARS_MAX: usize = 24;

/// The state of resolving one query.
pub(crate) struct Resolver<'a> {
    pub session: &'a SessionState,
    pub settings: &'a Settings,
    /// The plan that relation ids refer to: the query's, or that of the view that is being resolved.
    pub plan: &'a Plan,
    /// The queries around the subquery that is being resolved, the innermost last.
    pub outer: Vec<OuterScope>,
    /// The names in the filters and sorts further up. A projection keeps such columns, also where it drops them.
    pub wanted: Vec<Mention>,
    pub growth: Growth,
    pub tables: Tables,
    ids: Cell<usize>,
    depth: usize,
    /// A relation with several readers is resolved for each, so this may grow faster than the plan.
    relations: usize,
}

impl<'a> Resolver<'a> {
    pub(crate) fn new(session: &'a SessionState, settings: &'a Settings, plan: &'a Plan) -> Self {
        Self {
            session,
            settings,
            plan,
            outer: Vec::new(),
            wanted: Vec::new(),
            growth: Growth::default(),
            tables: Tables::default(),
            ids: Cell::new(0),
            depth: 0,
            relations: 0,
        }
    }

    /// Resolves a relation. Each call gives its columns new ids.
    pub(crate) fn relation(&mut self, id: RelationId) -> Result<Resolved> {
        self.relations += 1;
        if self.depth >= PLAN_DEPTH_MAX {
            return Err(too_large(format!("nests more than {PLAN_DEPTH_MAX} steps")));
        }
        if self.relations > RELATIONS_MAX {
            return Err(too_large(format!("has more than {RELATIONS_MAX} steps, if each use of a step counts")));
        }
        let relation = &self.plan[id];
        self.depth += 1;
        let resolved = with_stack(|| self.relation_of_kind(&relation.kind));
        self.depth -= 1;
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
    ) -> Result<Resolved> {
        let further_up = self.wanted.len();
        self.wanted.extend(mentions(users));
        let resolved = self.relation(id);
        self.wanted.truncate(further_up);
        resolved
    }

    fn relation_of_kind(&mut self, kind: &'a RelationKind) -> Result<Resolved> {
        use RelationKind::*;
        match kind {
            Table { .. } | Read(_) | Parse { .. } => self.read(kind),

            View { name, plan, root } => self.view(name, plan, *root),
            Project { input, expressions } => self.relation(*input).and_then(|input| self.select(input, expressions)),
            WithColumns { input, aliases } => self.relation(*input).and_then(|input| self.with_columns(input, aliases)),
            Filter { input, condition } => self.filter_relation(*input, condition, false),
            Having { input, condition } => self.filter_relation(*input, condition, true),
            Aggregate(aggregate) => self.aggregate_relation(aggregate),
            // An order of all rows is also one of each partition.
            Sort { input, order, is_global: _ } => self.sort_relation(*input, order),
            LateralView { input, generator, is_outer, alias, columns } => {
                let input = self.relation(*input)?;
                self.lateral_view(input, generator, *is_outer, alias, columns)
            }

            Local { streams, schema } => self.local(streams, schema.as_deref()),
            OneRow => Ok(one_row()),
            Values(rows) => self.values(rows),
            Range { start, end, step, partitions } => self.range(*start, *end, *step, *partitions),
            TableFunction { name, arguments } => self.table_function(name, arguments),
            Join(join) => self.join(join),
            SetOperation(operation) => self.set_operation(operation),
            Limit { input, rows } => self.relation(*input)?.slice(0, Some(*rows)),
            Offset { input, rows } => self.relation(*input)?.slice(*rows, None),
            Tail { input, rows } => self.tail(*input, *rows),
            Deduplicate { input, columns } => self.deduplicate(*input, columns.as_deref()),
            &Sample { input, lower, upper, with_replacement, seed, is_split } => {
                self.sample(input, Share { lower, upper, with_replacement, is_split }, seed)
            }
            Repartition { input, partitions, by } => self.repartition(*input, *partitions, by),
            Hint { input, name, parameters } => self.hint(*input, name, parameters),
            Same { input } => self.relation(*input),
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
            MapGroups { inputs, function } => self.map_groups(inputs, function),
        }
    }

    fn view(&mut self, name: &[String], plan: &'a Plan, root: RelationId) -> Result<Resolved> {
        // Nothing around it can name what is inside, and its plan numbers DataFrames by itself.
        let around = (replace(&mut self.plan, plan), take(&mut self.outer), take(&mut self.wanted));
        let view = self.relation(root);
        (self.plan, self.outer, self.wanted) = around;
        let mut view = view?;
        view.columns.retain(Column::is_visible);
        for column in &mut view.columns {
            column.qualifier = name.to_vec();
            column.plan_ids.clear();
        }
        Ok(view)
    }

    pub(crate) fn context<'s>(&self, schema: &'s DFSchema) -> Context<'s>
    where
        'a: 's,
    {
        Context { schema, settings: self.settings }
    }

    /// Returns a name that no field of the query has yet, such as `age#12`.
    pub(crate) fn new_id(&self, name: &str) -> String {
        let number = self.ids.replace(self.ids.get() + 1);
        let word = name.chars().take_while(|letter| letter.is_ascii_alphanumeric() || *letter == '_');
        format!("{}#{number}", word.take(ID_PREFIX_CHARS_MAX).collect::<String>())
    }

    /// Returns a visible column that has no qualifier and belongs to no DataFrame yet.
    pub(crate) fn new_column(&self, name: impl Into<String>) -> Column {
        let (name, visibility) = (name.into(), Visibility::Visible);
        let (qualifier, plan_ids, metadata, copy_of) = Default::default();
        Column { id: self.new_id(&name), name, qualifier, plan_ids, metadata, visibility, copy_of }
    }

    /// Makes a new column of a value, under the value's name.
    pub(crate) fn output(&self, value: Value) -> Output {
        Output { column: self.new_column(value.name), expr: value.expr }
    }

    /// Makes a relation of any plan. Its fields become new columns, under `names`.
    pub(crate) fn adopt(&mut self, plan: LogicalPlan, names: impl IntoIterator<Item = String>) -> Result<Resolved> {
        let fields = plan.schema().columns().into_iter().map(Expr::Column);
        let outputs = names.into_iter().zip(fields).map(|(name, expr)| Output { column: self.new_column(name), expr });
        let outputs = outputs.collect();
        self.project(Resolved::new(plan, Vec::new()), outputs)
    }
}

pub(crate) fn too_large(what: String) -> datafusion::common::DataFusionError {
    let remedy = "write an intermediate result to a table, and go on from there";
    external(Error::invalid(format!("[PLAN_TOO_LARGE] The plan {what}."), remedy))
}
