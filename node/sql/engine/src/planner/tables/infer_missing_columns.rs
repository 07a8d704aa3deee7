//! Searches JSON tables for columns that a query names but sampling did not find.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{DataFusionError, SchemaError};
use datafusion::datasource::provider_as_source;
use datafusion::functions_aggregate::count::count_all;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, ident};
use shoal_arrow::error::planning_error;
use shoal_ports::Planning;
use shoal_tables::snapshot::ByteSource;
use shoal_tables::table::{MeshTable, TableSnapshot, open_table};
use shoal_types::Result;

use crate::planner::context::{PlanningContext, title_of};
use crate::planner::fallback::Fallback;
use crate::state::Planner;

/// Larger tables are not searched, so that a typo is reported quickly.
const BYTES_MAX: u64 = 4 << 30;

/// Returns the unknown names that a planning error reports, if any.
pub(crate) fn unknown_names(error: &DataFusionError) -> Vec<String> {
    let schema = match error.find_root() {
        DataFusionError::SchemaError(schema, _) => schema,
        // A field of a struct.
        DataFusionError::Plan(what) => {
            let field = what.strip_prefix("Field ").and_then(|what| what.strip_suffix(" not found in struct"));
            return field.map(str::to_owned).into_iter().collect();
        }
        _ => return Vec::new(),
    };
    let SchemaError::FieldNotFound { field, .. } = schema.as_ref() else { return Vec::new() };
    // The name before a dot may be a struct column.
    let before = field.relation.as_ref().map(|relation| relation.table().to_owned());
    [field.name.clone()].into_iter().chain(before).collect()
}

/// Scans the JSON tables whose schemas come from samples, for members with these names.
///
/// # Errors
/// [`WrongGuess`](shoal_types::Error::WrongGuess) if a member is found. The query can then be planned again with
/// that column.
pub(crate) async fn search_json_tables(
    planner: &Planner,
    names: Vec<String>,
    tables: &[TableSnapshot],
    planning: &Arc<dyn Planning>,
    now_us: i64,
) -> Result<()> {
    for table in tables {
        let bytes: u64 = table.snapshots.iter().map(|snapshot| snapshot.bytes).sum();
        if bytes > BYTES_MAX || table.database.is_some() {
            continue;
        }
        let source = ByteSource::Planning(Arc::clone(planning));
        let (state, store, ..) = planner
            .open_session(std::slice::from_ref(table), (&[], &[]), (source, false), None, now_us, &DataType::Utf8View)
            .await?;
        let open = open_table(table, &store, &planner.footers, planner.config.scan_bytes_target).await?;
        if !open.guesses.may_have_more {
            continue;
        }
        let is_object = |field: &&FieldRef| matches!(field.data_type(), DataType::Struct(_));
        let objects = open.schema.fields().iter().filter(is_object).map(|field| count(ident(field.name())));
        let counts: Vec<Expr> = std::iter::once(count_all()).chain(objects).collect();
        let target = planner.config.scan_bytes_target;
        let all = MeshTable::new(open, Arc::clone(&store), target, false).search_for_members(names.clone());
        let count = LogicalPlanBuilder::scan("looked_through", provider_as_source(Arc::new(all)), None)
            .and_then(|scan| scan.aggregate(Vec::<Expr>::new(), counts))
            .and_then(LogicalPlanBuilder::build)
            .map_err(planning_error)?;
        let title = title_of(&format!("looks for {}", names.join(", ")));
        let context = PlanningContext {
            planner,
            state,
            store,
            snapshots: table.snapshots.clone(),
            planning: Arc::clone(planning),
            title,
            task_memory_bytes: shoal_types::Query::TASK_MEMORY_BYTES,
            refutable: None,
            has_displays: false,
            selective_joins: Vec::new(),
        };
        let job = match context.job(count).await {
            Ok(planned) => planned.job,
            Err(Fallback::Failed(error)) => return Err(error),
            Err(Fallback::SingleTask(_)) => continue,
        };
        planning.evaluate(job).await?;
    }
    Ok(())
}
