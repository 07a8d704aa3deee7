//! Makes an RDD read the versions that its Delta tables had when it was made.
//!
//! ```text
//! before:  Hint "versions of tables" ─▶ Table sales
//! after:   Hint "versions of tables" ─▶ Table sales, versionAsOf 3
//! ```
//!
//! The first request with a hint records the versions. The reader of a table that has not changed since stays as it
//! is, so that it still matches the session's caches.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_spark_plan::{
    Expression, FormatOptions, Plan, Query, RelationId, RelationKind, StreamStep, TABLE_VERSIONS_HINT, TableAddress,
};
use shoal_types::{Error, Result, shown_url};

use super::StoredEntry;
use crate::runner::PlanRunner;

const VERSION_OPTION: &str = "versionasof";

/// A reader with one of these options has chosen its version.
const CHOOSING_OPTIONS: [&str; 4] = [VERSION_OPTION, "timestampasof", "snapshot-id", StreamStep::DELTA_SLICE_OPTION];

/// A version of a Delta table.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PinnedVersion {
    /// A table that is dropped and created again has another id.
    table_id: String,
    number: u64,
}

impl PlanRunner {
    /// Costs one look-up for each table below a hint. Views must be expanded already.
    pub(crate) async fn pin_versions(&self, query: &mut Query) -> Result<()> {
        if !query.plan.all_relations()?.iter().any(|relation| is_hint(&relation.kind)) {
            return Ok(());
        }
        let is_delta_default = query.settings.default_format == "delta";
        let mut readers = Vec::new();
        collect_readers(&mut query.plan, None, &mut readers);
        let mut latest_versions: BTreeMap<String, Option<PinnedVersion>> = BTreeMap::new();
        for (hint, reader) in readers {
            let Some((table, options)) = unversioned_table(reader, is_delta_default) else { continue };
            // The resolver reports an invalid name.
            let Ok(folder) = self.folder_of(&table) else { continue };
            let latest = match latest_versions.get(&folder).cloned() {
                Some(known) => known,
                None => self.latest_version(&folder).await?,
            };
            latest_versions.insert(folder.clone(), latest.clone());
            let Some(latest) = latest else { continue };
            let first = self.first_version(hint, &folder, &latest)?;
            if first.table_id != latest.table_id {
                let what = format!("the table '{}' was dropped after an RDD was made of it", shown_url(&folder));
                return Err(Error::invalid(what, "make the DataFrame and its RDD again"));
            }
            if first.number != latest.number {
                options.insert(VERSION_OPTION.to_owned(), first.number.to_string());
            }
        }
        Ok(())
    }

    /// Returns `None` if the folder holds no Delta table.
    async fn latest_version(&self, folder: &str) -> Result<Option<PinnedVersion>> {
        let StoredEntry::Delta(description) = self.entry(folder).await? else { return Ok(None) };
        let table_id = description["id"].as_str().unwrap_or_default().to_owned();
        Ok(description["version"].as_u64().map(|number| PinnedVersion { table_id, number }))
    }

    /// Returns the version that is recorded for a hint. Records `latest` if there is none.
    fn first_version(&self, hint: i64, folder: &str, latest: &PinnedVersion) -> Result<PinnedVersion> {
        let key: (i64, [u8; 32]) = (hint, blake3::hash(folder.as_bytes()).into());
        let known = self.session.state().table_versions.get(&key);
        if let Some(known) = known {
            return Ok(PinnedVersion::clone(&known));
        }
        let bytes = latest.table_id.len();
        let held = self.session.hold(latest.clone(), bytes)?;
        let first = self.session.state().table_versions.add(key, held, bytes);
        Ok(PinnedVersion::clone(&first))
    }
}

fn is_hint(kind: &RelationKind) -> bool {
    matches!(kind, RelationKind::Hint { name, .. } if name == TABLE_VERSIONS_HINT)
}

/// Collects the readers below hints, each with the client's id of the nearest hint. `outer` is one above the plan.
fn collect_readers<'p>(plan: &'p mut Plan, outer: Option<i64>, readers: &mut Vec<(i64, &'p mut RelationKind)>) {
    let mut hints: BTreeMap<RelationId, i64> = BTreeMap::new();
    for (id, _) in plan.relations().filter(|(_, relation)| is_hint(&relation.kind)) {
        hints.extend(plan.client_id_of(id).map(|hint| (id, hint)));
    }
    let relations: Vec<_> = plan.relations_mut().collect();
    for (id, relation) in relations.into_iter().rev() {
        let hint = hints.get(&id).copied().or(outer);
        let kind = &mut relation.kind;
        if let Some(hint) = hint {
            for input in inputs_of(kind) {
                hints.entry(input).or_insert(hint);
            }
        }
        let is_reader = matches!(kind, RelationKind::Table { .. } | RelationKind::Read(_));
        if let (true, Some(hint)) = (is_reader, hint) {
            readers.push((hint, kind));
        } else if let RelationKind::View { plan, .. } = kind {
            collect_readers(Arc::make_mut(plan), hint, readers);
        }
    }
}

/// Returns the inputs of a relation, with the relations of its subqueries.
fn inputs_of(kind: &mut RelationKind) -> Vec<RelationId> {
    let mut inputs: Vec<RelationId> = kind.inputs_mut().into_iter().map(|input| *input).collect();
    kind.visit_expressions(|expression| {
        if let Expression::Subquery { relation, .. } = expression {
            inputs.push(*relation);
        }
    });
    inputs
}

/// Returns the table and the options of a reader that may read the latest version of a Delta table.
fn unversioned_table(reader: &mut RelationKind, is_delta_default: bool) -> Option<(TableAddress, &mut FormatOptions)> {
    let (table, options) = match reader {
        RelationKind::Table { name, options } => (TableAddress::of(name.clone()), options),
        RelationKind::Read(read) => {
            let is_delta = read.format.as_deref().map_or(is_delta_default, |format| format == "delta");
            let path = read.paths.first().or(read.options.get("path")).filter(|_| is_delta)?.clone();
            (TableAddress::Path(path), &mut read.options)
        }
        _ => return None,
    };
    let has_chosen = CHOOSING_OPTIONS.iter().any(|key| options.contains_key(*key));
    (!has_chosen).then_some((table, options))
}
