//! Compiles the expression of a rule as that of a query, so that both compute alike.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use chrono::DateTime;
use datafusion::catalog::MemoryCatalogProviderList;
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::datasource::empty::EmptyTable;
use datafusion::execution::context::ExecutionProps;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{LogicalPlan, cast};
use datafusion::optimizer::Optimizer;
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::physical_expr::PhysicalExpr;
use shoal_arrow::error::external;
use shoal_optimizer::{CompareFloats, analyze, check_arithmetic, compute_in_zone, depends_on_zone, volatile};
use shoal_sql::{
    ColumnsByTable, RowAction, RuleExpression, RuleUse, SessionSettings, TARGET_TABLE, bind_names, desugar,
    mark_common_types, mark_decimal_literals, resolve_nested_aliases,
};
use shoal_types::PlannerVersion;

use super::text_casts::read_cast_texts;
use crate::session::planning_state;
use crate::session::pool::{register, settle_types};

/// Compiles expressions over the columns of one table.
pub(super) struct RuleCompiler {
    state: SessionState,
    columns: ColumnsByTable,
    seed: u64,
}

pub(super) struct RuleEvaluator(Arc<dyn PhysicalExpr>);

impl RuleCompiler {
    pub(super) fn new(schema: &SchemaRef, now_us: i64, seed: u64) -> DfResult<Self> {
        static STATE: LazyLock<SessionState> = LazyLock::new(|| planning_state(Arc::default()));
        let (mut state, now) = (STATE.clone(), DateTime::from_timestamp_micros(now_us).unwrap_or_default());
        *state.execution_props_mut() = ExecutionProps::new().with_query_execution_start_time(now);
        state.register_catalog_list(Arc::new(MemoryCatalogProviderList::new()));
        register(&state, TARGET_TABLE.into(), Arc::new(EmptyTable::new(Arc::clone(schema))))?;
        Ok(Self { state, columns: ColumnsByTable::from([(vec![TARGET_TABLE.into()], Arc::clone(schema))]), seed })
    }

    /// Each rule draws random values of its own.
    pub(super) async fn compile(
        &mut self,
        rule: &RuleExpression,
        used: RuleUse<'_>,
        zone: Option<&str>,
    ) -> DfResult<RuleEvaluator> {
        self.seed = self.seed.wrapping_add(1);
        volatile::register(&mut self.state, self.seed);
        let mut query = rule.query(used).map_err(external)?;
        // A generated value may be a partition, and must be the same for all writers.
        let zone = zone.filter(|_| !matches!(used, RuleUse::Generation(_)));
        let mut settings = SessionSettings::default();
        settings.time_zone = zone.map(str::to_owned);
        settings.apply_zone(&mut query).map_err(external)?;
        desugar(&mut query).map_err(external)?;
        bind_names(&mut query, &self.columns, &|_| false).map_err(external)?;
        resolve_nested_aliases(&mut query, &self.state).map_err(external)?;
        // Rules need no planner version: they are stored in Spark's SQL, which has these common types too.
        mark_common_types(&mut query, false).map_err(external)?;
        mark_decimal_literals(&mut query, &|_| false).map_err(external)?;
        let plan = read_cast_texts(analyze(self.state.statement_to_plan(query).await?)?, PlannerVersion::CURRENT)?;
        let mut plan = settle_types(&self.state, plan).map_err(external)?;
        if let (Some(zone), LogicalPlan::Projection(only)) = (zone, &mut plan) {
            if let RuleUse::Default(column) = used
                && depends_on_zone(only.schema.field(0).data_type(), column)
            {
                only.expr[0] = cast(only.expr[0].clone().unalias(), column.clone());
            }
            plan = compute_in_zone(plan, zone, RowAction::ASSIGN)?;
        }
        let simplifier = Optimizer::with_rules(vec![
            Arc::new(shoal_optimizer::BoundNestedExpressions),
            Arc::new(SimplifyExpressions::new()),
        ]);
        match check_arithmetic(simplifier.optimize(plan, &self.state, |_, _| {})?)? {
            LogicalPlan::Projection(only) if matches!(*only.input, LogicalPlan::TableScan(_)) => {
                let expr = CompareFloats::rewrite_expression(only.expr[0].clone(), only.input.schema())?;
                Ok(RuleEvaluator(self.state.create_physical_expr(expr, only.input.schema())?))
            }
            other => internal_err!("a rule is planned as more than an expression: {other}"),
        }
    }
}

impl RuleEvaluator {
    pub(super) fn evaluate(&self, rows: &RecordBatch) -> DfResult<ArrayRef> {
        self.0.evaluate(rows)?.into_array(rows.num_rows())
    }
}
