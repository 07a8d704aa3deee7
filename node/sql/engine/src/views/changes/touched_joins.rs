//! Narrows the step of a recomputed view to the keys that changes touch, along its [lookups](super::lookups).

use std::collections::BTreeMap;
use std::sync::Arc;

use shoal_ports::StepInput;
use shoal_types::{Error, Mark, Result};

use crate::catalog::Catalog;
use crate::planner::live::growth::TableGrowth;
use crate::planner::live::lookups::Lookup;
use crate::planner::live::snapshot::LiveSnapshot;
use crate::views::key_index::{FoundRows, IndexedLog, KeySet};
use crate::views::step::Stepper;

/// The rows of all lookups travel in one plan.
const NARROWED_BYTES_MAX: u64 = 16 << 20;

/// Narrows the view's log and all its sources. `None` if the rows are too many, or the changes no longer known.
pub(super) async fn touched_joins(
    stepper: &Stepper<'_>,
    catalog: &Catalog<'_>,
    whole: &LiveSnapshot,
    inputs: &[StepInput],
) -> Result<Option<LiveSnapshot>> {
    let lookups = &stepper.facts.lookups;
    let from_start = |it: &StepInput| StepInput { live: Arc::clone(&it.live), from: Mark::default(), to: it.to };
    let all: Vec<StepInput> = inputs.iter().map(from_start).collect();
    let mut snapshot = stepper.snapshot(catalog, &all, &TableGrowth::default()).await?;
    let name_of = |lookup: &Lookup| whole.definition.inputs[lookup.input].name.as_str();
    let log_of = |lookup: &Lookup| {
        let source = snapshot.query.iter().flat_map(|query| &query.live).find(|it| it.name == name_of(lookup));
        IndexedLog::new(catalog, source.ok_or_else(|| Error::bug("a view looks up a source that it does not read"))?)
    };
    let logs = lookups.iter().map(log_of).collect::<Result<Vec<_>>>()?;
    let Some(touched) = touched_rows(lookups, &logs, inputs).await? else { return Ok(None) };

    let (own, Lookup { columns, parent_columns: key, .. }) = (IndexedLog::new(catalog, whole)?, &lookups[0]);
    let Some(logged) = own.present(key, &own.keys(key, &touched, columns)?).await? else { return Ok(None) };
    let Some(needed) = needed_rows(lookups, &logs, &touched).await? else { return Ok(None) };
    let mut narrowed = BTreeMap::new();
    for ((lookup, log), rows) in lookups.iter().zip(&logs).zip(&needed) {
        narrowed.insert(name_of(lookup), log.segments_of(rows)?);
    }
    snapshot.segments = own.segments_of(&logged)?;
    for source in snapshot.query.iter_mut().flat_map(|query| &mut query.live) {
        source.segments = narrowed.get(source.name.as_str()).cloned().unwrap_or_default();
    }
    let bytes: u64 = narrowed.values().flatten().chain(&snapshot.segments).map(|file| file.snapshot.bytes).sum();
    Ok((bytes <= NARROWED_BYTES_MAX).then_some(snapshot))
}

/// Follows the lookups backwards from all changes, to the rows of the first.
async fn touched_rows(lookups: &[Lookup], logs: &[IndexedLog<'_>], inputs: &[StepInput]) -> Result<Option<FoundRows>> {
    let mut touched = vec![FoundRows::new(); lookups.len()];
    for (at, Lookup { input, columns, parent, parent_columns }) in lookups.iter().enumerate().rev() {
        let StepInput { live, from, to } = &inputs[*input];
        if from.append < to.append {
            // Cleaning does not wait for a recomputed view, and may have dropped deletes.
            if from.append == 0 || live.log.is_cleaned_past(*from) {
                return Ok(None);
            }
            let first = live.log.segments.len() - live.log.after(from.append).len();
            let Some(changed) = logs[at].changed(columns, first, from.append).await? else { return Ok(None) };
            touched[at].extend(changed);
        }
        if let Some(parent) = *parent {
            let keys = logs[parent].join_keys(parent_columns, &std::mem::take(&mut touched[at]), columns)?;
            let Some(partners) = logs[parent].all(parent_columns, &keys).await? else { return Ok(None) };
            touched[parent].extend(partners);
        }
    }
    Ok(touched.into_iter().next())
}

/// Follows them forwards, and returns the rows of each. The last lookup of a source has those of its others too.
async fn needed_rows(
    lookups: &[Lookup],
    logs: &[IndexedLog<'_>],
    touched: &FoundRows,
) -> Result<Option<Vec<FoundRows>>> {
    let (mut needed, mut keys_by_input) = (Vec::new(), BTreeMap::<usize, KeySet>::new());
    for (Lookup { input, columns, parent, parent_columns }, log) in lookups.iter().zip(logs) {
        let keys = keys_by_input.entry(*input).or_default();
        keys.extend(match parent {
            Some(parent) => log.join_keys(columns, &needed[*parent], parent_columns)?,
            None => log.keys(columns, touched, columns)?,
        });
        let Some(rows) = log.present(columns, keys).await? else { return Ok(None) };
        needed.push(rows);
    }
    Ok(Some(needed))
}
