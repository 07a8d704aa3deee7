//! Decides how a new materialized view is kept, and refuses one that would be wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Volatility};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_optimizer::WindowShape;
use shoal_tables::snapshot::ByteSource;
use shoal_tables::table::TableSnapshot;
use shoal_types::{Error, LiveDefinition, LiveKind, LiveRef, ObjectName, Result, ViewMode, WatermarkRule};

use super::changes::{choose_key, source_columns, traced_columns};
use crate::catalog::{Catalog, CatalogEntry};
use crate::planner::PreparedQuery;
use crate::planner::live::HIDDEN_COLUMNS;
use crate::planner::live::facts::{LiveFacts, SESSION_ENDS, names_and_types, set_columns};
use crate::planner::live::keep::{FollowedInputs, KeptQuery, StatefulQuery, TimeRole, roles, timed_windows};
use crate::planner::live::lookups::plan_lookups;
use crate::planner::live::snapshot::{LiveSnapshot, WantedRows};
use crate::relations::columns::stored_fields;
use crate::session::pool::settle_types;

/// Completes the definition of a view from its query.
pub(crate) async fn define_view(
    catalog: &Catalog<'_>,
    query: &PreparedQuery,
    emits_on_close: bool,
    primary_key: Option<&str>,
    view: &mut LiveDefinition,
) -> Result<()> {
    if !query.database_tables()?.is_empty() {
        let hint = "CREATE VIEW reads it at each query, and CREATE TABLE … AS copies it";
        return Err(Error::invalid("a materialized view cannot follow a table in a database", hint));
    }
    if query.parsed.calls_programs() {
        let hint = "call it in the query that reads the view, or store its results with CREATE TABLE … AS";
        return Err(Error::invalid("a materialized view cannot call a Python function", hint));
    }
    if !query.derivation.pivot_values.is_empty() {
        let what = "a materialized view has fixed columns, so its PIVOT needs a list of values";
        return Err(Error::invalid(what, "name them: ON kind IN ('a', 'b')"));
    }
    let views = query.derivation.views.clone().into_iter().collect();
    let mut facts = LiveFacts { views, ..LiveFacts::default() };
    facts.keep_settings(&query.source, view)?;
    facts.note_widths(&query.live)?;
    note_inputs(catalog, query, view, &mut facts).await?;
    let source = ByteSource::Planning(Arc::clone(catalog.planning));
    let (session, _, plan) = Box::pin(catalog.planner.marked_plan(query, source, None)).await?;
    let plan = settle_types(&session, plan)?;
    if let Some(function) = varying_function(&plan).map_err(planning_error)? {
        return Err(Error::invalid(
            format!("a materialized view cannot call {function}(), whose value changes by itself"),
            "call it in the query that reads the view; _at is the time at which a row was appended",
        ));
    }
    let followed = FollowedInputs::new(view, &facts, query.parsed.tables(), &query.live)?;
    let mode = match query.live.iter().find(|live| !is_log(live)) {
        Some(other) => Err(format!("it reads '{}', whose rows are not only appended", other.name)),
        None if view.inputs.is_empty() && facts.tables.is_empty() => {
            Err("it reads no source and no Delta table".into())
        }
        None if !emits_on_close
            && !view.inputs.is_empty()
            && followed.is_row_wise(&plan)
            && !followed.changes(&plan) =>
        {
            pass_on_time(&plan, &followed, &mut facts);
            Ok(ViewMode::Appended)
        }
        None => {
            let kept = keep(&plan, &followed, emits_on_close, &session, &mut facts).map_err(planning_error)?;
            match StatefulQuery::of(&plan, &followed, view.retention_ms).filter(|_| kept != Ok(ViewMode::Closing)) {
                Some(stateful)
                    if emits_on_close
                        || stateful.is_by_arrival() && primary_key.is_none() && is_same_as_log(&plan, query, view) =>
                {
                    stateful.describe(&mut facts).map_err(planning_error)?;
                    if stateful.is_by_arrival() {
                        pass_on_time(&plan, &followed, &mut facts);
                    }
                    Ok(if stateful.is_by_arrival() { ViewMode::Appended } else { ViewMode::Closing })
                }
                Some(_) => kept.map_err(|why| format!("{why}; with EMIT ON WINDOW CLOSE it is kept as a log")),
                None => kept,
            }
        }
    };
    if let (Err(why), true) = (&mode, emits_on_close) {
        let hint = "a window must not change once it has closed; without EMIT ON WINDOW CLOSE the view shows open windows \
             too. To group an interval join or first rows, make those a materialized view of their own";
        return Err(Error::invalid(format!("the view cannot EMIT ON WINDOW CLOSE: {why}"), hint));
    }
    if mode.is_err() {
        facts.tables.clear();
    }
    (view.mode, view.why_recomputed) = (Some(*mode.as_ref().unwrap_or(&ViewMode::Recomputed)), mode.err());
    view.follows_tables = !facts.tables.is_empty();
    view.watermark = facts.time_columns.first().map(|column| WatermarkRule { column: column.clone(), delay_us: 0 });
    if view.retention_ms.is_some() && !view.is_append_only() && facts.clocks.is_empty() {
        return Err(Error::invalid(
            "retention has no effect on this view: it keeps no log, and no windows that end",
            "leave it out, or group by the window_end of a window over the column of a WATERMARK",
        ));
    }
    choose_key(view, primary_key, &plan, &query.live)?;
    if view.mode == Some(ViewMode::Recomputed) {
        facts.touched_by = source_columns(view, &plan, &followed, &query.live);
        if facts.touched_by.is_empty() {
            facts.lookups = plan_lookups(view, &plan, &followed, &query.live).unwrap_or_default();
        }
        if let Some(why) = view.why_recomputed.as_mut().filter(|_| !facts.lookups.is_empty()) {
            why.push_str("; for its sinks, only the keys that a change touches are computed");
        }
    } else if view.has_primary_key()
        // Windows expire without a new row.
        && view.retention_ms.is_none()
        && let Ok(kept) = KeptQuery::new(plan.clone(), followed.clone(), false, &session).map_err(planning_error)?
    {
        facts.touched_by = traced_columns(view, &plan, &followed, |node, at| kept.run_column(node, at));
    }
    set_columns(view, &output_schema(&plan)?)?;
    facts.write_into(view)
}

/// Whether a view of first rows can be a log without being asked to. It must have no column that a log hides.
/// A DISTINCT ON that runs at each read sees the retention of its source, and the changes of its tables.
fn is_same_as_log(plan: &LogicalPlan, query: &PreparedQuery, view: &LiveDefinition) -> bool {
    let mut names = plan.schema().fields().iter().map(|field| field.name().to_lowercase());
    let is_distinct_on = plan.exists(|node| Ok(matches!(node, LogicalPlan::Distinct(Distinct::On(_))))).unwrap_or(true);
    let only_grows = query.tables.is_empty() && query.live.iter().all(|live| live.definition.retention_ms.is_none());
    // Only a log takes a retention here.
    view.retention_ms.is_some()
        || !names.any(|name| HIDDEN_COLUMNS.contains(&name.as_str())) && (only_grows || !is_distinct_on)
}

fn is_log(live: &LiveSnapshot) -> bool {
    live.work == WantedRows::Read && (live.definition.is_append_only() || live.definition.kind == LiveKind::Source)
}

/// Lists what the view reads. Only a view without live inputs follows its Delta tables.
async fn note_inputs(
    catalog: &Catalog<'_>,
    query: &PreparedQuery,
    view: &mut LiveDefinition,
    facts: &mut LiveFacts,
) -> Result<()> {
    let names: BTreeSet<&str> = query.live.iter().filter(|live| is_log(live)).map(|live| live.name.as_str()).collect();
    for name in names {
        let live = catalog.live(name).await?.ok_or_else(|| Error::bug("an input of a view was not looked up"))?;
        view.inputs.push(LiveRef { name: ObjectName::new(name)?, id: live.id });
    }
    let mut bytes_by_folder = BTreeMap::new();
    for table in &query.tables {
        let request = query.parsed.tables().iter().find(|request| request.reference.path == table.reference.path);
        let folder = request.and_then(|request| request.folder.as_ref()).filter(|_| table.delta.is_some());
        view.tables.extend(folder.map_or_else(|| table.reference.patterns.clone(), |folder| vec![folder.clone()]));
        if let Some(request) = request {
            facts.note_outside_files(request, table);
        }
        if let (Some(request), Some(folder)) = (request, folder)
            && request.is_latest_of(folder)
            && query.live.is_empty()
            && matches!(catalog.entry(folder).await?, Some(CatalogEntry::Table(_)))
        {
            bytes_by_folder.insert(folder.clone(), bytes_of(table));
        }
    }
    // Rights are checked for these names too.
    view.tables.extend(facts.outside_files.iter().map(|(_, file)| file.clone()));
    view.tables.extend(query.live.iter().filter(|live| !is_log(live)).map(|live| live.name.clone()));
    facts.tables = bytes_by_folder.keys().cloned().collect();
    facts.tables.sort_by_key(|folder| std::cmp::Reverse(bytes_by_folder[folder]));
    Ok(())
}

fn bytes_of(table: &TableSnapshot) -> u64 {
    table.snapshots.iter().map(|file| file.bytes).sum()
}

/// Lets an appended view hand on the watermark of a column that it passes on. Event time comes before `_at`.
fn pass_on_time(plan: &LogicalPlan, followed: &FollowedInputs, facts: &mut LiveFacts) {
    let times = roles(plan, followed).into_iter().zip(plan.schema().fields()).filter_map(|(role, field)| match role {
        Some(TimeRole::Time(clocks)) => Some((clocks, field.name().clone())),
        _ => None,
    });
    if let Some((clocks, column)) = times.min_by_key(|(clocks, _)| clocks.iter().any(|clock| clock.is_arrival)) {
        (facts.clocks, facts.time_columns) = (clocks, vec![column]);
    }
}

/// The inner error says why the query cannot be kept in runs.
fn keep(
    plan: &LogicalPlan,
    followed: &FollowedInputs,
    is_closing: bool,
    session: &SessionState,
    facts: &mut LiveFacts,
) -> DfResult<Result<ViewMode, String>> {
    let kept = match KeptQuery::new(plan.clone(), followed.clone(), is_closing, session)? {
        Ok(kept) => kept,
        Err(why) => return Ok(Err(why)),
    };
    facts.state = names_and_types(&kept.state()?);
    let windows = if kept.is_in_windows() { timed_windows(plan, followed)? } else { Vec::new() };
    let mut are_tumbling = true;
    for (shape, clocks) in windows {
        facts.clocks.extend(clocks);
        let (step, offset) = match shape {
            WindowShape::Hop { slide_us, size_us, offset_us } => (slide_us, size_us.saturating_add(offset_us)),
            WindowShape::Session { .. } => SESSION_ENDS,
        };
        facts.window_ends.push((step, offset));
        are_tumbling &= matches!(shape, WindowShape::Hop { size_us, .. } if size_us == step);
    }
    if !is_closing {
        return Ok(Ok(ViewMode::Merged));
    }
    // No tumbling window that is still to come starts before the end of one that was emitted.
    let roles = roles(plan, followed);
    let named = |is_wanted: fn(&TimeRole) -> bool| {
        let columns = roles.iter().zip(plan.schema().fields());
        columns.filter(move |(role, _)| role.as_ref().is_some_and(is_wanted)).map(|(_, field)| field.name().clone())
    };
    let starts: Vec<String> = named(|role| matches!(role, TimeRole::Start(_))).filter(|_| are_tumbling).collect();
    facts.hands_on_starts = !starts.is_empty();
    facts.time_columns = named(|role| *role == TimeRole::End).chain(starts).collect();
    Ok(Ok(ViewMode::Closing))
}

fn output_schema(plan: &LogicalPlan) -> Result<Schema> {
    let (fields, mut seen) = (stored_fields(plan.schema().fields()), BTreeSet::new());
    if let Some(twice) = fields.iter().find(|field| !seen.insert(field.name().to_lowercase())) {
        let what = format!("the view would have two columns named {}", twice.name());
        return Err(Error::invalid(what, "give one of them another name with AS"));
    }
    Ok(Schema::new(fields))
}

/// Returns the name of a function such as `now` or `random` that the plan calls.
fn varying_function(plan: &LogicalPlan) -> DfResult<Option<String>> {
    let mut found = None;
    plan.dyn_apply_with_subqueries(|node| {
        node.dyn_apply_expressions(|expr| {
            expr.apply(|part| {
                // The innermost call is the one that the query has written.
                if let Expr::ScalarFunction(call) = part
                    && call.func.signature().volatility != Volatility::Immutable
                    && (found.is_none() || call.args.is_empty())
                {
                    found = Some(call.name().to_owned());
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(found)
}
