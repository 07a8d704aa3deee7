//! Fixes what a query reads of a live name: segments, runs, and for a view what its own query reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::{BoxFuture, FutureExt};
use serde::{Deserialize, Serialize};
use shoal_ports::StepInput;
use shoal_sql::{APPEND_COLUMN, AT_COLUMN, HiddenColumns, TableName};
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{IpcStreamFile, PathReference, SchemaCorrection, TableSnapshot};
use shoal_types::{Block, Error, Live, LiveDefinition, LiveKind, Mark, Result, Segment, ViewMode};

use super::column_history::altered_columns;
use super::facts::{LiveFacts, WindowEnds, stores_watermarks};
use super::growth::TableGrowth;
use crate::catalog::Catalog;
use crate::front_end::{ParsedQuery, TableRequest};
use crate::planner::FileSelection;

/// One statement plans the queries of at most this many materialized views.
const VIEWS_MAX: usize = 64;

/// A live name as one query reads it. It holds all that the plan depends on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LiveSnapshot {
    pub reference: PathReference,
    pub name: String,
    pub definition: LiveDefinition,
    pub work: WantedRows,
    /// The hidden columns that the query names.
    pub hidden: Vec<String>,
    pub segments: Vec<IpcStreamFile>,
    /// The first segment also has rows of appends up to this one, which do not count.
    pub after: Option<u64>,
    pub runs: Vec<IpcStreamFile>,
    /// In a merge, the runs that are not merged. In a step of a stateful query, its new run.
    pub other_runs: Vec<IpcStreamFile>,
    pub ends: WindowEnds,
    pub query: Option<ViewQuery>,
    /// In a read of a log, the watermark after its rows. No plan depends on it.
    #[serde(skip)]
    pub watermark_us: Option<i64>,
    /// The [watermark floors](Live::watermark_floors) of the view that reads it.
    pub floors: Vec<(u64, i64)>,
}

/// Which rows of a live name are wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WantedRows {
    Read,
    /// What a view keeps of its new rows, or appends for them.
    Keep,
    /// The rows of the windows that close, from runs alone.
    Close,
    Merge,
    Late,
    CountLate,
    /// Of a log of changes: the last one of each key, up to an append.
    LastChanges {
        until: Option<u64>,
    },
    /// The keys of its present rows that no later append has changed.
    Unchanged {
        since: u64,
    },
    /// Its rows that have gone and come since an append.
    Signed {
        since: u64,
    },
    /// Its present rows and its deletes after an append, as a joined segment has them.
    Cleaned {
        deletes_after: u64,
    },
    /// The changes that a view's log lacks.
    Differences,
}

/// What the query of a view reads. Of the inputs that it follows, those are the new rows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ViewQuery {
    pub tables: Vec<TableSnapshot>,
    pub live: Vec<LiveSnapshot>,
    pub has_new_rows: bool,
}

/// What all lookups of one query share.
pub(crate) struct LiveLookup {
    pub corrections: Vec<SchemaCorrection>,
    views: AtomicUsize,
}

impl LiveLookup {
    pub(crate) fn new(corrections: Vec<SchemaCorrection>) -> Self {
        Self { corrections, views: AtomicUsize::new(0) }
    }
}

/// The new rows of a view.
pub(crate) struct NewRows<'a> {
    pub inputs: &'a [StepInput],
    pub growth: &'a TableGrowth,
    /// Whether the rows count that an input, being a view, has not committed yet.
    pub with_tails: bool,
}

impl LiveSnapshot {
    /// Reads no rows so far.
    pub(crate) fn new(reference: PathReference, name: &str, live: &Live, work: WantedRows) -> Self {
        let (name, definition) = (name.to_owned(), live.definition.clone());
        let (hidden, segments, after, runs, other_runs, ends, query) = Default::default();
        Self {
            reference,
            name,
            definition,
            work,
            hidden,
            segments,
            after,
            runs,
            other_runs,
            ends,
            query,
            watermark_us: live.log.end.watermark_us,
            floors: Vec::new(),
        }
    }

    /// Reads the committed rows of the appends that `wanted` asks for.
    pub(crate) fn of_log(request: &TableRequest, name: &str, live: &Live, wanted: HiddenColumns) -> Self {
        let is_wanted = |segment: &&Segment| wanted.up_to.is_none_or(|last| segment.before.append < last);
        let segments: Vec<&Segment> = live.log.after(wanted.after).iter().take_while(is_wanted).collect();
        // Facts that cannot be read fail the plan of the rows.
        let altered = altered_columns(&live.definition).ok().flatten();
        let file = |segment: &&Segment| {
            let watermark = (!stores_watermarks(&live.definition)).then_some(segment.before.watermark_us);
            let hidden = watermark.into_iter().chain([Some(segment.end.at_us), Some(segment.end.append.cast_signed())]);
            let constants = if segment.is_joined { Vec::new() } else { hidden.collect() };
            IpcStreamFile { altered: altered.clone(), ..IpcStreamFile::new(name, &segment.block, constants) }
        };
        let has_at = wanted.names_at && live.definition.kind == LiveKind::Source;
        let hidden = [(has_at, AT_COLUMN), (wanted.names_append, APPEND_COLUMN)];
        Self {
            hidden: hidden.into_iter().filter(|(is_named, _)| *is_named).map(|(_, name)| name.to_owned()).collect(),
            after: segments.first().filter(|first| first.before.append < wanted.after).map(|_| wanted.after),
            segments: segments.iter().map(file).collect(),
            ..Self::new(request.reference.clone(), name, live, WantedRows::Read)
        }
    }

    /// All files that it may scan.
    pub(crate) fn files(&self) -> Vec<&FileSnapshot> {
        let own = self.segments.iter().chain(&self.runs).chain(&self.other_runs).map(|file| &file.snapshot);
        let tables = self.query.iter().flat_map(|query| &query.tables).flat_map(|table| &table.snapshots);
        own.chain(tables).chain(self.query.iter().flat_map(|query| &query.live).flat_map(Self::files)).collect()
    }

    /// Whether it is this name, or a view that reads it, directly or not.
    pub(crate) fn reads(&self, name: &str) -> bool {
        self.name == name || self.query.iter().flat_map(|query| &query.live).any(|input| input.reads(name))
    }

    /// Says how a view is read, for `EXPLAIN`.
    pub(crate) fn explanation(&self) -> Option<String> {
        let how = match self.definition.mode? {
            ViewMode::Recomputed => {
                format!("runs whole at each read, because {}", self.definition.why_recomputed.as_deref()?)
            }
            _ if LiveFacts::of(&self.definition).ok()?.stateful.is_some() => {
                "is kept incrementally: each new row is compared with the kept rows of its key".into()
            }
            ViewMode::Merged => "is kept incrementally: its runs are merged with the new rows".into(),
            ViewMode::Appended => "is kept incrementally: each new row is appended once".into(),
            ViewMode::Closing => "is kept incrementally: each window is appended when it closes".into(),
        };
        Some(format!("the materialized view {} {how}", TableName::of_folder(&self.name)))
    }
}

pub(crate) fn run_files<'b>(name: &str, blocks: impl IntoIterator<Item = &'b Block>) -> Vec<IpcStreamFile> {
    blocks.into_iter().map(|block| IpcStreamFile::new(name, block, Vec::new())).collect()
}

impl Catalog<'_> {
    /// Returns what a request reads if it names a source or a materialized view.
    pub(crate) async fn live_table(&self, request: &TableRequest, lookup: &LiveLookup) -> Result<Option<LiveSnapshot>> {
        let folder = self.folder_of(request).filter(|_| !request.is_delta && request.iceberg.is_none());
        let name = folder.unwrap_or_default();
        let live = self.live(&name).await?;
        if request.changes.is_some() {
            return LiveSnapshot::of_changes(request, &name, live.as_deref()).map(Some);
        }
        if request.is_late && live.as_ref().is_none_or(|live| live.definition.mode != Some(ViewMode::Closing)) {
            let what = format!("{} is no view with EMIT ON WINDOW CLOSE", request.reference.patterns.concat());
            return Err(Error::invalid(what, "only such a view has late rows: all others count every row"));
        }
        let Some(live) = live else { return Ok(None) };
        if live.definition.kind == LiveKind::Sink {
            let what = format!("{} is a sink, which has no rows", TableName::of_folder(&name));
            return Err(Error::invalid(what, format!("see how far it has come with: shoal stat {name}")));
        }
        // Any later append may overwrite a row.
        let up_to = request.hidden.up_to.filter(|_| !live.definition.has_primary_key());
        self.read_live(request, &name, live, HiddenColumns { up_to, ..request.hidden }, lookup).await.map(Some)
    }

    fn read_live<'a>(
        &'a self,
        request: &'a TableRequest,
        name: &'a str,
        live: Arc<Live>,
        wanted: HiddenColumns,
        lookup: &'a LiveLookup,
    ) -> BoxFuture<'a, Result<LiveSnapshot>> {
        async move {
            // Rows that a view has not committed have no number yet.
            let is_committed = live.definition.is_append_only() && wanted.names_append && !request.is_late;
            let Some(mode) = live.definition.mode.filter(|_| !is_committed) else {
                return Ok(LiveSnapshot::of_log(request, name, &live, wanted));
            };
            let (view, mut inputs) = match mode {
                ViewMode::Recomputed => (live, Vec::new()),
                _ => self.with_inputs(name, live).await?,
            };
            let facts = LiveFacts::of(&view.definition)?;
            let mut snapshot = match view.definition.is_append_only() && !request.is_late {
                true => LiveSnapshot::of_log(request, name, &view, wanted),
                false => LiveSnapshot::new(request.reference.clone(), name, &view, WantedRows::Read),
            };
            let growth = self.growth(&facts, &view.memo).await?;
            if request.is_late {
                snapshot.work = WantedRows::Late;
                inputs.iter_mut().for_each(|input| input.from = Mark::default());
            }
            let is_log = view.definition.is_append_only() && !request.is_late;
            let ends = |query: Option<&ViewQuery>| WindowEnds {
                after: facts.time_at(&view.read),
                until: facts.time_at(&marks_after(&view, &inputs, query)),
            };
            let reads_views = inputs.iter().any(|input| input.live.definition.kind == LiveKind::View);
            let mut query = None;
            if !is_log || reads_views || facts.may_emit(mode, true, ends(None)) {
                let new = NewRows { inputs: &inputs, growth: &growth, with_tails: true };
                query = Some(self.view_query(&view, &facts, &new, lookup).await?);
            }
            let ends = ends(query.as_ref());
            snapshot.watermark_us = snapshot.watermark_us.max(ends.until.map(|now| facts.watermark_at(now)));
            snapshot.query = query.filter(|query| !is_log || facts.may_emit(mode, query.has_new_rows, ends));
            if snapshot.query.is_none() || request.is_late {
                return Ok(snapshot);
            }
            match mode {
                ViewMode::Closing => snapshot.ends = ends,
                ViewMode::Merged => snapshot.ends.after = expired(&view.definition, ends.until),
                ViewMode::Appended | ViewMode::Recomputed => {}
            }
            if !growth.starts_anew {
                snapshot.runs = run_files(name, view.runs.iter().flat_map(|run| &run.blocks));
            }
            Ok(snapshot)
        }
        .boxed()
    }

    /// Takes snapshots of what the query of a view reads.
    pub(crate) async fn view_query(
        &self,
        live: &Live,
        facts: &LiveFacts,
        new: &NewRows<'_>,
        lookup: &LiveLookup,
    ) -> Result<ViewQuery> {
        if lookup.views.fetch_add(1, Ordering::Relaxed) >= VIEWS_MAX {
            let what = format!("a statement may read {VIEWS_MAX} materialized views, with all that those read");
            return Err(Error::invalid(what, "let fewer views read each other"));
        }
        let view = &live.definition;
        let has_new_files = new.growth.added.as_ref().is_some_and(|(_, files)| !files.is_empty());
        let has_new_rows = new.growth.starts_anew || has_new_files;
        let (parsed, mut query) =
            (facts.query(view)?, ViewQuery { tables: Vec::new(), live: Vec::new(), has_new_rows });
        for request in parsed.tables() {
            let at = view.inputs.iter().position(|input| request.is_latest_of(input.name.as_str()));
            if let Some((name, input)) = at.and_then(|at| Some((view.inputs[at].name.as_str(), new.inputs.get(at)?))) {
                let wanted = HiddenColumns { after: input.from.append, up_to: None, ..request.hidden };
                let log = match new.with_tails {
                    _ if input.live.definition.has_primary_key() && view.mode != Some(ViewMode::Recomputed) => {
                        Box::pin(self.signed_rows(request, name, input)).await?
                    }
                    true => self.read_live(request, name, Arc::clone(&input.live), wanted, lookup).await?,
                    false => LiveSnapshot::of_log(
                        request,
                        name,
                        &input.live,
                        HiddenColumns { up_to: Some(input.to.append), ..wanted },
                    ),
                };
                query.has_new_rows |= !log.segments.is_empty() || log.query.is_some();
                let floors = at.map(|at| live.watermark_floors(at)).unwrap_or_default();
                query.live.push(LiveSnapshot { floors, ..log });
            } else if let Some(log) = self.live_table(request, lookup).await? {
                query.live.push(log);
            } else {
                let is_grown = facts.tables.first().is_some_and(|grown| request.is_latest_of(grown));
                let added = new.growth.added.as_ref().filter(|_| is_grown);
                let target =
                    added.map(|(table, files)| (table, FileSelection { only: Some(files), with_row_ids: false }));
                let table = Box::pin(self.table_snapshot(request, target, &lookup.corrections)).await?;
                // A recomputed view keeps no rows, and reads with the rights of its reader alone.
                if view.mode != Some(ViewMode::Recomputed) {
                    facts.check_files(request, &table)?;
                }
                query.tables.push(table);
            }
        }
        facts.hide_added_columns(&mut query.live)?;
        Ok(query)
    }

    /// Finds the inputs of a view, each with all its appends that the view has not read.
    async fn with_inputs(&self, name: &str, mut view: Arc<Live>) -> Result<(Arc<Live>, Vec<StepInput>)> {
        let (store, shown) = (self.live_store()?, TableName::of_folder(name));
        let broken = |why: String| Error::invalid(format!("the materialized view {shown} is broken: {why}"), RECREATE);
        loop {
            let (mut inputs, mut trimmed) = (Vec::new(), None);
            for (input, from) in view.definition.inputs.iter().zip(&view.read) {
                // The statement may have seen the input before it saw the view.
                let live = match self.live(input.name.as_str()).await? {
                    Some(live) if live.id == input.id && live.log.end.append >= from.append => Some(live),
                    _ => store.find(input.name.as_str()).await?.filter(|live| live.id == input.id),
                };
                let live = live.ok_or_else(|| broken(format!("its input '{}' was dropped", input.name)))?;
                trimmed = trimmed.or((live.trimmed().append > from.append).then(|| input.name.to_string()));
                inputs.push(StepInput { from: *from, to: live.log.end, live });
            }
            // A view that has not moved meanwhile has only ever read the cleaned log.
            let is_cleaned =
                |it: &StepInput| it.live.definition.has_primary_key() && it.live.log.is_cleaned_past(it.from);
            if trimmed.is_none() && !inputs.iter().any(is_cleaned) {
                return Ok((view, inputs));
            }
            let newer = store.find(name).await?.filter(|newer| newer.id == view.id && newer.read != view.read);
            view = match (newer, trimmed) {
                (Some(newer), _) => newer,
                (None, None) => return Ok((view, inputs)),
                (None, Some(input)) => {
                    return Err(broken(format!("retention has dropped rows of '{input}' that it has not read")));
                }
            };
        }
    }
}

/// The ends of a view's inputs. One that is a view has the watermark after all that `query` reads of it.
fn marks_after(view: &Live, inputs: &[StepInput], query: Option<&ViewQuery>) -> Vec<Mark> {
    let marks = view.definition.inputs.iter().zip(inputs).map(|(named, input)| {
        let read = query.iter().flat_map(|query| &query.live).filter(|log| log.name == named.name.as_str());
        let own_us = read.map(|log| log.watermark_us).min().unwrap_or(input.to.watermark_us);
        Mark { watermark_us: own_us.max(input.from.watermark_us), ..input.to }
    });
    marks.collect()
}

pub(super) const RECREATE: &str = "create it again, with CREATE OR REPLACE MATERIALIZED VIEW";

/// The time up to which the windows of a merged view have expired, when its own time is `now`.
pub(crate) fn expired(view: &LiveDefinition, now: Option<i64>) -> Option<i64> {
    Some(now?.saturating_sub(i64::try_from(view.retention_ms?).ok()?.saturating_mul(1_000)))
}
