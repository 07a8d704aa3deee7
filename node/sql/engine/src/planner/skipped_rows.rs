//! Counts the rows that `ignore_errors` skips, so that a query's answer can report them.
//!
//! Each such table is counted by a job of its own before the query runs. The count is thus the result of a query: it
//! is the same on any number of peers and after retries. It costs one more scan of the files that the query reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ident};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::WalkPlan;
use shoal_tables::csv::ColumnRef;
use shoal_tables::scan::RejectOutput;
use shoal_tables::table::{MeshTable, PathReference, TableSnapshot};
use shoal_types::{Error, shown_url};

use super::PreparedQuery;
use super::context::PlanningContext;
use super::fallback::Fallback;
use super::view_snapshot::ViewSnapshot;

/// Returns a notice for each table of which the query skips rows. Fails if it skips all rows of one.
pub(super) async fn count_skipped_rows(
    context: &PlanningContext<'_>,
    query: &PreparedQuery,
    plan: &LogicalPlan,
) -> Result<BTreeSet<String>, Fallback> {
    let (mut notices, mut tables) = (BTreeSet::new(), Vec::new());
    find_tables(&query.tables, &query.views, &mut tables);
    if tables.is_empty() {
        return Ok(notices);
    }
    // Its scans have the filters that rule out files.
    let plan = context.state.optimize(plan).map_err(planning_error)?;
    for table in tables {
        let Some(counting) = counting_plan(context, &plan, table).map_err(planning_error)? else { continue };
        let job = context.job(counting).await?.job;
        let (_, batches) = read_frames(context.planning.evaluate(job).await?)?;
        let Some((kept, skipped, cause)) = batches.iter().find_map(read_counts) else { continue };
        let name = table.reference.patterns.iter().map(|it| shown_url(it)).collect::<Vec<_>>().join(", ");
        let list = format!("to list them: {}", query_of_rejects(table));
        if kept == 0 {
            let what = format!("ignore_errors would skip every row ({skipped}), for example because {cause}");
            let hint = format!("check the options, such as delim, names and types; {list}");
            return Err(Error::BadData { object: name, what, hint }.into());
        }
        let rows = kept + skipped;
        notices.insert(format!("skipped {skipped} of {rows} rows of '{name}', for example because {cause}; {list}"));
    }
    Ok(notices)
}

fn find_tables<'a>(tables: &'a [TableSnapshot], views: &'a [ViewSnapshot], found: &mut Vec<&'a TableSnapshot>) {
    found.extend(tables.iter().filter(|table| table.reference.options.ignores_errors()));
    views.iter().for_each(|view| find_tables(&view.tables, &view.views, found));
}

/// Plans the count over all files of a table that some scan reads. Returns `None` if no scan skips rows of it.
fn counting_plan(
    context: &PlanningContext<'_>,
    plan: &LogicalPlan,
    table: &TableSnapshot,
) -> DfResult<Option<LogicalPlan>> {
    let (mut counts, mut wanted) = (None, Vec::new());
    plan.dyn_apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && let Ok(provider) = source_as_provider(&scan.source)
            && let Some(scanned) = provider.downcast_ref::<MeshTable>()
            && scanned.is_opened_from(table)
            && scanned.ignores_errors()
        {
            let matching = scanned.match_files(&*context.state, &unnormalize_cols(scan.filters.iter().cloned()))?;
            wanted.resize(matching.len(), false);
            wanted.iter_mut().zip(matching).for_each(|(is_wanted, matches)| *is_wanted |= matches);
            counts = Some(scanned.reject_counts(&wanted)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let Some(counts) = counts else { return Ok(None) };
    let total = |function: &str, column: &str| context.state.udaf(function).map(|it| it.call(vec![ident(column)]));
    let totals =
        [total("sum", RejectOutput::KEPT)?, total("sum", RejectOutput::SKIPPED)?, total("min", RejectOutput::CAUSE)?];
    let scan = LogicalPlanBuilder::scan("skipped_rows", provider_as_source(Arc::new(counts)), None)?;
    scan.aggregate(Vec::<Expr>::new(), totals)?.build().map(Some)
}

/// Returns the numbers of kept and skipped rows and a cause, unless no row was skipped.
fn read_counts(batch: &RecordBatch) -> Option<(i64, i64, String)> {
    let number = |column: usize| batch.column(column).as_primitive_opt::<Int64Type>()?.iter().next()?;
    let (kept, skipped) = (number(0)?, number(1).filter(|skipped| *skipped > 0)?);
    let cause = arrow::util::display::array_value_to_string(batch.column(2), 0).unwrap_or_default();
    // Each notice is one line.
    Some((kept, skipped, cause.replace(['\n', '\r'], " ")))
}

/// Writes the query that lists the skipped rows. It has the types that a statement has given to the reader.
fn query_of_rejects(table: &TableSnapshot) -> String {
    let PathReference { path, patterns, options, .. } = &table.reference;
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let written = path.concat();
    let mut call = match written.strip_suffix(')').filter(|_| written.starts_with("read_")) {
        Some(call) => patterns.iter().fold(call.to_owned(), |call, url| call.replace(url, &shown_url(url))),
        None => {
            let reader = if table.is_json() { "read_json" } else { "read_csv" };
            format!("{reader}({}", quoted(&shown_url(&patterns.concat())))
        }
    };
    let named = |(column, of): &(ColumnRef, String)| match column {
        ColumnRef::Named(name) => Some(format!("{}: {}", quoted(name), quoted(of))),
        ColumnRef::At(_) => None,
    };
    // COPY gives the reader the types of its table. A call without options has those that are stored with the object.
    if call.contains("ignore_errors")
        && !call.contains("types =")
        && let Some(types) = options.clone().into_csv().types.iter().map(named).collect::<Option<Vec<_>>>()
        && !types.is_empty()
    {
        call += &format!(", types => {{{}}}", types.join(", "));
    }
    format!("FROM {}, rejects => true)", call.replace('\n', " "))
}
