//! Logs how the rows of a view have changed, by comparing its answer with what its log stands for.
//!
//! Where new rows tell which keys of the view they touch, only those are compared.

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use futures::{StreamExt, TryStreamExt};
use shoal_ports::{StepInput, StepOutput};
use shoal_tables::table::IpcStreamFile;
use shoal_types::{Block, Error, LiveDefinition, Result, ViewMode, wire};

use super::touched_joins::touched_joins;
use crate::catalog::Catalog;
use crate::front_end::ParsedQuery;
use crate::planner::live::change_log::key_columns;
use crate::planner::live::growth::{TableGrowth, logged_with, with_logged};
use crate::planner::live::snapshot::{LiveSnapshot, WantedRows, expired, run_files};
use crate::views::key_index::{ChangedKeys, KeyRows};
use crate::views::step::Stepper;

/// The step of a view that feeds a sink with its changes.
pub(crate) async fn step_with_changes(
    stepper: &Stepper<'_>,
    catalog: &Catalog<'_>,
    inputs: &[StepInput],
    growth: TableGrowth,
) -> Result<Option<StepOutput>> {
    let Stepper { name, view, facts, .. } = stepper;
    let is_kept = view.definition.mode != Some(ViewMode::Recomputed);
    let mut whole = stepper.snapshot(catalog, if is_kept { inputs } else { &[] }, &growth).await?;
    let others = other_inputs(stepper, &whole)?;
    let memo = with_logged(&growth.memo, &others)?;
    if memo == view.memo && inputs.iter().all(|input| input.from == input.to) {
        return Ok(None);
    }
    let is_logged = logged_with(&view.memo) == Some(others) && !growth.starts_anew;
    let mut stepped = StepOutput { replaces_runs: growth.starts_anew, memo, ..StepOutput::default() };
    if is_kept && whole.query.as_ref().is_some_and(|query| query.has_new_rows) {
        stepped.run.blocks = stepper.store(&whole, WantedRows::Keep).await?;
    }
    let new_run = run_files(name, &stepped.run.blocks);
    let is_unchanged = match is_kept {
        true => new_run.is_empty() && view.definition.retention_ms.is_none(),
        false => !facts.tells_touched_keys(),
    };
    if is_logged && is_unchanged {
        return Ok(Some(stepped));
    }
    whole.segments = stepper.own_log().segments;
    whole.runs = run_files(name, view.runs.iter().filter(|_| !growth.starts_anew).flat_map(|run| &run.blocks));
    whole.runs.extend(new_run.iter().cloned());
    whole.ends.after = expired(&view.definition, facts.time_at(&inputs.iter().map(|it| it.to).collect::<Vec<_>>()));
    let touched = match inputs {
        _ if !is_logged || !facts.tells_touched_keys() => None,
        _ if !facts.lookups.is_empty() => Box::pin(touched_joins(stepper, catalog, &whole, inputs)).await?,
        _ if is_kept => touched_groups(stepper, catalog, &whole, &new_run).await?,
        // Cleaning does not wait for a recomputed view, and may have dropped deletes.
        [input] if input.from.append > 0 && !input.live.log.is_cleaned_past(input.from) => {
            touched_rows(stepper, catalog, &whole, stepper.snapshot(catalog, inputs, &growth).await?).await?
        }
        _ => None,
    };
    stepped.output = store_changes(stepper, &touched.unwrap_or(whole)).await?;
    Ok(Some(stepped))
}

/// A fingerprint of all that the view reads and does not follow. When that changes, any row may.
fn other_inputs(stepper: &Stepper<'_>, snapshot: &LiveSnapshot) -> Result<String> {
    let (facts, query) = (&stepper.facts, snapshot.query.iter());
    let follows_logs = snapshot.definition.mode != Some(ViewMode::Recomputed) || facts.tells_touched_keys();
    let parsed = facts.query(&snapshot.definition)?;
    let followed = parsed.tables().iter().filter(|it| facts.tables.iter().any(|folder| it.is_latest_of(folder)));
    let followed: Vec<_> = followed.map(|request| &request.reference.path).collect();
    let tables = query.clone().flat_map(|query| &query.tables).filter(|it| !followed.contains(&&it.reference.path));
    let live = query.flat_map(|query| &query.live).filter(|_| !follows_logs);
    let bytes = wire::encode(&(tables.collect::<Vec<_>>(), live.collect::<Vec<_>>()))?;
    Ok(blake3::hash(&bytes).to_hex()[..32].to_owned())
}

/// Narrows runs and log to the keys of the new run.
async fn touched_groups(
    stepper: &Stepper<'_>,
    catalog: &Catalog<'_>,
    whole: &LiveSnapshot,
    new_run: &[IpcStreamFile],
) -> Result<Option<LiveSnapshot>> {
    let kept: Vec<String> = stepper.facts.touched_by.iter().map(|(_, kept)| kept.clone()).collect();
    let Some(keys) = catalog.keys_in(new_run, &kept).await? else { return Ok(None) };
    let old_runs = &whole.runs[..whole.runs.len() - new_run.len()];
    let Some(runs) = catalog.narrow(old_runs, &kept, &keys, KeyRows::All).await? else { return Ok(None) };
    let segments = logged_rows(stepper, catalog, whole, &keys).await?;
    Ok(segments.map(|segments| LiveSnapshot { segments, runs: [&runs[..], new_run].concat(), ..whole.clone() }))
}

/// Narrows the log of a view that passes rows on to the keys in the new segments of its source.
async fn touched_rows(
    stepper: &Stepper<'_>,
    catalog: &Catalog<'_>,
    whole: &LiveSnapshot,
    mut new: LiveSnapshot,
) -> Result<Option<LiveSnapshot>> {
    let Some([source]) = new.query.as_mut().map(|query| &mut query.live[..]) else { return Ok(None) };
    // All keys of a segment count as touched, so all its rows must count too.
    source.after = None;
    let columns: Vec<String> = stepper.facts.touched_by.iter().map(|(_, column)| column.clone()).collect();
    let Some(keys) = catalog.keys_in(&source.segments, &columns).await? else { return Ok(None) };
    Ok(logged_rows(stepper, catalog, whole, &keys).await?.map(|segments| LiveSnapshot { segments, ..new }))
}

async fn logged_rows(
    stepper: &Stepper<'_>,
    catalog: &Catalog<'_>,
    whole: &LiveSnapshot,
    keys: &ChangedKeys,
) -> Result<Option<Vec<IpcStreamFile>>> {
    let columns: Vec<String> = stepper.facts.touched_by.iter().map(|(own, _)| own.clone()).collect();
    let wanted = if columns == key_columns(&whole.definition) { KeyRows::Last } else { KeyRows::All };
    catalog.narrow(&whole.segments, &columns, keys, wanted).await
}

async fn store_changes(stepper: &Stepper<'_>, snapshot: &LiveSnapshot) -> Result<Vec<Block>> {
    let changes = Box::pin(stepper.run(snapshot, WantedRows::Differences)).await?;
    let checked = changes.and_then(|batch| std::future::ready(require_unique(&snapshot.definition, batch)));
    stepper.store_batches(checked.boxed()).await
}

fn require_unique(view: &LiveDefinition, changes: RecordBatch) -> Result<RecordBatch> {
    let Some(row) = (0..changes.num_rows()).find(|row| changes.column(0).is_null(*row)) else { return Ok(changes) };
    let value =
        |name: &String| Some(format!("{name} = {}", array_value_to_string(changes.column_by_name(name)?, row).ok()?));
    let key: Vec<String> = key_columns(view).iter().filter_map(value).collect();
    Err(Error::invalid(
        format!("the view has several rows with the key {}, so its sinks wait", key.join(", ")),
        "change the rows that it reads, or create it WITH (primary_key = '…') of columns that tell its rows apart",
    ))
}
