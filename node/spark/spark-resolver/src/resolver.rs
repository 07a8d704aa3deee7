//! The state that all steps of resolving a query share, and the columns that they make.

mod dispatch;
mod stream;

use std::cell::Cell;
use std::collections::BTreeMap;

use datafusion::common::{DFSchema, Result};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_spark_functions::{ExprContext, TypedExpr};
use shoal_spark_plan::{Plan, Settings};

use crate::column::{OutputColumn, SparkColumn, Visibility};
use crate::growth::PlanGrowth;
use crate::read::OpenedTables;
use crate::resolved::ResolvedRelation;
use crate::scope::OuterScope;
use crate::stored_definition::SettingsOfViews;
use crate::syntax::NamePart;

/// An opaque name begins with at most this much of Spark's name, for the readers of plans.
const ID_PREFIX_CHARS_MAX: usize = 24;

/// The state of resolving one query.
pub(crate) struct Resolver<'a> {
    pub session: &'a SessionState,
    /// The query's, or those of the view that is being resolved.
    pub settings: &'a Settings,
    pub query_settings: &'a Settings,
    pub settings_of_views: Option<&'a SettingsOfViews<'a>>,
    /// The plan that relation ids refer to: the query's, or that of the view that is being resolved.
    pub plan: &'a Plan,
    /// The queries around the subquery that is being resolved, the innermost last.
    pub outer: Vec<OuterScope>,
    /// The names in the filters and sorts further up. A projection keeps such columns, also where it drops them.
    pub wanted: Vec<NamePart>,
    pub growth: PlanGrowth,
    pub tables: OpenedTables,
    /// For each hidden column that holds its row's partition, the number of partitions.
    pub partition_columns: BTreeMap<String, usize>,
    ids: Cell<usize>,
    depth: usize,
    /// A relation with several readers is resolved for each, so this may grow faster than the plan.
    pub relations: usize,
}

impl<'a> Resolver<'a> {
    pub(crate) fn new(session: &'a SessionState, settings: &'a Settings, plan: &'a Plan) -> Self {
        Self {
            session,
            settings,
            query_settings: settings,
            settings_of_views: None,
            plan,
            outer: Vec::new(),
            wanted: Vec::new(),
            growth: PlanGrowth::default(),
            tables: OpenedTables::default(),
            partition_columns: BTreeMap::new(),
            ids: Cell::new(0),
            depth: 0,
            relations: 0,
        }
    }

    pub(crate) fn context<'s>(&self, schema: &'s DFSchema) -> ExprContext<'s>
    where
        'a: 's,
    {
        ExprContext { schema, settings: self.settings }
    }

    /// Returns a name that no field of the query has yet, such as `age#12`.
    pub(crate) fn new_id(&self, name: &str) -> String {
        let number = self.ids.replace(self.ids.get() + 1);
        let word = name.chars().take_while(|letter| letter.is_ascii_alphanumeric() || *letter == '_');
        format!("{}#{number}", word.take(ID_PREFIX_CHARS_MAX).collect::<String>())
    }

    /// Returns a visible column that has no qualifier and belongs to no DataFrame yet.
    pub(crate) fn new_column(&self, name: impl Into<String>) -> SparkColumn {
        let (name, visibility) = (name.into(), Visibility::Visible);
        let (qualifier, plan_ids, metadata, copy_of) = Default::default();
        SparkColumn { id: self.new_id(&name), name, qualifier, plan_ids, metadata, visibility, copy_of }
    }

    /// Makes a new column of a value, under the value's name.
    pub(crate) fn output(&self, value: TypedExpr) -> OutputColumn {
        OutputColumn { column: self.new_column(value.name), expr: value.expr }
    }

    /// Makes a relation of any plan. Its fields become new columns, under `names`.
    pub(crate) fn adopt(
        &mut self,
        plan: LogicalPlan,
        names: impl IntoIterator<Item = String>,
    ) -> Result<ResolvedRelation> {
        let fields = plan.schema().columns().into_iter().map(Expr::Column);
        let outputs =
            names.into_iter().zip(fields).map(|(name, expr)| OutputColumn { column: self.new_column(name), expr });
        let outputs = outputs.collect();
        self.project(ResolvedRelation::new(plan, Vec::new()), outputs)
    }
}
