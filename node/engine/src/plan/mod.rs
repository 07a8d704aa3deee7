//! From a query to a job.
//!
//! ```text
//! SQL ─▶ statement ─▶ logical plan ─▶ (scalar subqueries evaluated) ─▶ physical plan ─▶ stages ─▶ fragments
//!            └ tables pinned                                             └ not cut? ─▶ one stage, run whole
//! ```
//!
//! A plan is cut where rows must meet: below a hash repartition, a coalesce,
//! a sorted merge, and the build side of a broadcast join. Each task then
//! runs exactly one partition of its stage's plan. A plan that has a node of
//! which we do not know that this is right runs whole, in one task: slower,
//! and the same answer.

mod cache;
mod codec;
mod demote;
mod dialect;
mod difference;
mod distinct;
mod explain;
mod fragment;
mod grammar;
mod join_order;
mod look;
mod missing;
mod nodes;
mod place;
mod prepare;
mod program;
mod ranges;
mod reduction;
mod scalar;
mod sessions;
mod shorthand;
mod spelling;
mod split;
mod statement;
mod types;

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use chrono::{DateTime, TimeZone, Utc};
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::execution::cache::cache_manager::FileMetadataCache;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement;
use shoal_ports::Planning;
use shoal_types::{Error, JobPlan, Query, Result, StagePlan, wire};

pub(crate) use cache::PlanCache;
pub(crate) use codec::{ShoalCodec, decode_plan};
pub(crate) use demote::{DemoteBroadcast, may_broadcast};
pub(crate) use fragment::{Fragment, JoinKeys, Part, StageFragment, WholeFragment};
pub(crate) use grammar::{Grammar, written};
pub(crate) use join_order::JoinOrder;
pub(crate) use sessions::Sessions;
pub(crate) use statement::tables_of;
pub(crate) use types::name_of;

use crate::config::EngineConfig;
use crate::error::{only_here, planning as planning_error};
use crate::pins::{ByteSource, Pin, PinStore};
use crate::run::{TaskMemory, rolled_up};
use crate::semantics;
use crate::session::Surroundings;
use crate::tables::{Doubt, Lessons, MeshTable, OpenTable, PinnedTable, explained, open_table, pin_tables, references};

use self::distinct::Distinct;
use self::program::Works;
use self::sessions::Session;
use self::statement::{Parsed, Wanted};

/// A shuffle has at most this many partitions.
const SHUFFLE_PARTITIONS_MAX: u64 = 64;

/// A query over more bytes than [`SMALL_BYTES`] has at least this many.
const SHUFFLE_PARTITIONS_MIN: u64 = 4;

/// A query over fewer bytes is not shuffled at all.
const SMALL_BYTES: u64 = 4 << 20;

/// Characters of a query that its job's title keeps.
const TITLE_CHARS_MAX: usize = 200;

/// Why a plan is not distributed.
pub(crate) enum Obstacle {
    /// It has to run whole; why, for people.
    Whole(String),
    Failed(Error),
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// Plans queries.
pub(crate) struct Planner {
    pub config: EngineConfig,
    pub footers: Arc<FileMetadataCache>,
    pub version: String,
    /// What scans of queries have told of their tables.
    pub lessons: Lessons,
    pub plans: PlanCache,
    pub sessions: Sessions,
}

/// A job, and its stages as people read them.
struct Planned {
    job: JobPlan,
    displays: Vec<String>,
    /// Whether the same query has the same plan while its tables do not change.
    is_timeless: bool,
}

/// What planning one query needs all along.
struct Scope<'a> {
    planner: &'a Planner,
    state: Session,
    store: Arc<PinStore>,
    pins: Vec<Pin>,
    planning: Arc<dyn Planning>,
    title: String,
}

impl Planner {
    pub(crate) async fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> Result<JobPlan> {
        let parsed = statement::parse(&query.sql)?;
        let Parsed { mut statement, wanted } = match look::job(self, &query, parsed, &planning).await? {
            Ok(job) => return Ok(job),
            Err(parsed) => parsed,
        };
        semantics::reworded(&mut statement)?;
        let written = spelling::as_written(&statement);
        let references = spelling::found(references(&mut statement)?, &written, &planning).await?;
        only_here(references.iter().flat_map(|reference| &reference.patterns).map(String::as_str))?;
        let tables = pin_tables(references, &planning, &self.lessons.of(&query.sql)).await?;
        let key = PlanCache::key(&query, &tables)?;
        if wanted == Wanted::Rows
            && let Some(job) = self.plans.get(key)
        {
            return Ok(job);
        }
        // Times of a query are those of its planning, to the microsecond that a plan can carry.
        let now_us = Utc::now().timestamp_micros();
        let planned = match self.distribute(&query, statement, &tables, &planning, now_us, Works::default()).await {
            Ok(planned) => planned,
            Err(Obstacle::Failed(error)) => return Err(error),
            Err(Obstacle::Whole(why)) => self.whole(&query, tables, now_us, &why, Works::default())?,
        };
        match wanted {
            Wanted::Plan => self.constant(&query.sql, &explain::text(&planned)?, &planning),
            _ => {
                if planned.is_timeless {
                    self.plans.insert(key, planned.job.clone());
                }
                Ok(planned.job)
            }
        }
    }

    /// A job whose answer is these rows.
    fn constant(&self, title: &str, rows: &RecordBatch, planning: &Arc<dyn Planning>) -> Result<JobPlan> {
        let nothing = Arc::new(PinStore::new([], ByteSource::Planning(Arc::clone(planning))));
        explain::constant(title, rows, &self.version, &ShoalCodec::for_planning(nothing))
    }

    async fn distribute(
        &self,
        query: &Query,
        statement: Statement,
        tables: &[PinnedTable],
        planning: &Arc<dyn Planning>,
        now_us: i64,
        works: Works,
    ) -> Result<Planned, Obstacle> {
        let source = ByteSource::Planning(Arc::clone(planning));
        let (state, store, logical) = self.logical(&query.sql, statement, tables, source, now_us, None).await?;
        let pins = tables.iter().flat_map(|table| table.pins.iter().cloned()).collect();
        let (planning, title) = (Arc::clone(planning), title_of(&query.sql));
        let scope = Scope { planner: self, state, store, pins, planning, title };
        let is_timeless = cache::is_timeless(&logical).map_err(planning_error)?;
        let plan = scope.physical(logical).await?;
        let by_ranges = match works.0.is_empty() {
            true => Box::pin(ranges::sorted_by_ranges(&scope, &plan, query.task_memory_bytes)).await?,
            false => None,
        };
        let planned = match by_ranges {
            Some(plan) => scope.staged(plan, true)?,
            None => scope.staged(works.over(plan), false)?,
        };
        Ok(Planned { is_timeless, ..planned })
    }

    /// A session with the tables of a statement, and its logical plan; for a
    /// task that runs it whole with that memory and seed.
    async fn logical(
        &self,
        sql: &str,
        statement: Statement,
        tables: &[PinnedTable],
        source: ByteSource,
        now_us: i64,
        task: Option<(&Arc<TaskMemory>, u64)>,
    ) -> Result<(Session, Arc<PinStore>, LogicalPlan)> {
        let (mut failure, mut missing) = (None, Vec::new());
        // Columns without a value are text, and numbers where text does not do.
        for unseen in [DataType::Utf8View, DataType::Int64] {
            let memory = task.map(|(memory, _)| Arc::clone(memory));
            let (mut state, store, doubts, has_unseen) =
                self.state(tables, source.clone(), memory, now_us, &unseen).await?;
            if let Some((_, seed)) = task {
                crate::volatile::register(&mut state, seed);
            }
            match logical_plan(&state, statement.clone(), tables).await {
                Ok(logical) => return Ok((state, store, logical)),
                Err(unplanned) if failure.is_none() => {
                    missing = unplanned.missing;
                    failure = Some(explained(unplanned.error, sql, tables, &doubts, &store).await);
                }
                Err(_) => {}
            }
            if !has_unseen {
                break;
            }
        }
        if !missing.is_empty()
            && let ByteSource::Planning(planning) = &source
        {
            Box::pin(missing::look_for(self, missing, tables, planning, now_us)).await?;
        }
        Err(failure.unwrap_or_else(|| Error::bug("a query was not planned")))
    }

    /// A session in which the tables can be planned with: in as many
    /// partitions as their bytes ask for, or for a task, in one.
    async fn state(
        &self,
        tables: &[PinnedTable],
        source: ByteSource,
        memory: Option<Arc<TaskMemory>>,
        now_us: i64,
        unseen: &DataType,
    ) -> Result<(Session, Arc<PinStore>, Vec<Doubt>, bool)> {
        let whole = memory.is_some();
        let pins = tables.iter().flat_map(|table| table.pins.iter().cloned());
        let store = Arc::new(PinStore::new(pins, source));
        let mut opened = Vec::with_capacity(tables.len());
        for table in tables {
            let open = open_table(table, &store, &self.footers, self.config.scan_bytes_target).await?;
            opened.push((table.reference.table_reference(), open));
        }
        let partitions = if whole { 1 } else { shuffle_partitions(&opened, self.config.shuffle_bytes_target) };
        let around = Surroundings {
            store: Arc::clone(&store) as _,
            footers: Arc::clone(&self.footers),
            config: &self.config,
            memory,
        };
        let now: DateTime<Utc> = Utc.timestamp_micros(now_us).single().unwrap_or_default();
        let state = self.sessions.open(&around, partitions, now).map_err(planning_error)?;
        let (mut doubts, mut has_unseen) = (Vec::new(), false);
        for (reference, mut open) in opened {
            doubts.append(&mut open.guesses.doubts);
            has_unseen |= !open.guesses.unseen.is_empty();
            open.take_unseen_as(unseen);
            let table = MeshTable::new(open, Arc::clone(&store), self.config.scan_bytes_target, whole);
            statement::register(&state, reference, Arc::new(table)).map_err(planning_error)?;
        }
        Ok((state, store, doubts, has_unseen))
    }

    /// A job of one task that plans and runs the query where it runs.
    fn whole(&self, query: &Query, tables: Vec<PinnedTable>, now_us: i64, why: &str, works: Works) -> Result<Planned> {
        tracing::debug!(why, "query runs whole");
        let mut chunks: Vec<_> =
            tables.iter().flat_map(|table| &table.pins).flat_map(|pin| pin.chunks(0, pin.bytes)).collect();
        chunks.sort_unstable();
        chunks.dedup();
        let whole = WholeFragment { sql: query.sql.clone(), tables, now_us };
        let part = if works.0.is_empty() { Part::Whole(whole) } else { Part::WholeProgram(whole, works.0) };
        let fragment = Fragment { engine: self.version.clone(), part };
        let stage = StagePlan {
            title: "the whole query".into(),
            fragment: wire::encode(&fragment)?,
            partitions: 1,
            buckets: 1,
            inputs: Vec::new(),
            chunks: vec![chunks],
        };
        let job = JobPlan { title: title_of(&query.sql), stages: vec![stage], engine: self.version.clone() };
        Ok(Planned { job, displays: vec![format!("the whole query in one task: {why}")], is_timeless: false })
    }

    /// The physical plan of a whole query, in the task that runs it.
    pub(crate) async fn plan_whole(
        &self,
        whole: &WholeFragment,
        source: ByteSource,
        memory: &Arc<TaskMemory>,
        seed: u64,
    ) -> Result<(Session, Arc<PinStore>, Arc<dyn ExecutionPlan>)> {
        let Parsed { mut statement, .. } = statement::parse(&whole.sql)?;
        semantics::reworded(&mut statement)?;
        references(&mut statement)?;
        let task = Some((memory, seed));
        let (state, store, logical) =
            self.logical(&whole.sql, statement, &whole.tables, source, whole.now_us, task).await?;
        let logical = state.optimize(&logical).and_then(semantics::check_arithmetic).map_err(planning_error)?;
        let plan = state.query_planner().create_physical_plan(&logical, &*state).await.map_err(planning_error)?;
        Ok((state, store, prepare::for_one_task(plan).map_err(planning_error)?))
    }
}

impl Scope<'_> {
    /// A job for a logical plan, which may be a subquery's.
    async fn job(&self, logical: LogicalPlan) -> Result<Planned, Obstacle> {
        self.staged(self.physical(logical).await?, false)
    }

    async fn physical(&self, logical: LogicalPlan) -> Result<Arc<dyn ExecutionPlan>, Obstacle> {
        if semantics::narrows_windows(&logical).map_err(planning_error)? {
            let why = "a window function leaves out some rows, which the encoding of a plan does not say";
            return Err(Obstacle::Whole(why.into()));
        }
        let logical = Box::pin(scalar::evaluated(self, logical)).await?;
        let plan = self.state.create_physical_plan(&logical).await.map_err(planning_error)?;
        Ok(prepare::one_probe(plan).and_then(prepare::many_top_rows).and_then(rolled_up).map_err(planning_error)?)
    }

    /// A job for a physical plan.
    fn staged(&self, plan: Arc<dyn ExecutionPlan>, is_in_order: bool) -> Result<Planned, Obstacle> {
        let drafts = split::stages(plan, is_in_order).map_err(Obstacle::Whole)?;
        let last = drafts.len() - 1;
        let (mut distinct, mut displays) = (Distinct::default(), Vec::with_capacity(drafts.len()));
        for (at, draft) in drafts.into_iter().enumerate() {
            let draft = distinct.redirected(draft)?;
            if distinct.add(fragment::stage_plan(&draft, self, at == last)?) {
                displays.push(explain::stage(&draft));
            }
        }
        let (engine, stages) = (self.planner.version.clone(), distinct.stages);
        Ok(Planned { job: JobPlan { title: self.title.clone(), stages, engine }, displays, is_timeless: false })
    }
}

/// What a job is called: the beginning of its query.
fn title_of(sql: &str) -> String {
    sql.trim().chars().take(TITLE_CHARS_MAX).collect()
}

/// Why there is no plan, and the names that no table has, if that is why.
struct Unplanned {
    error: Error,
    missing: Vec<String>,
}

impl From<Error> for Unplanned {
    fn from(error: Error) -> Self {
        Self { error, missing: Vec::new() }
    }
}

async fn logical_plan(
    state: &SessionState,
    mut statement: Statement,
    tables: &[PinnedTable],
) -> Result<LogicalPlan, Unplanned> {
    let columns = columns_of(state, tables).await.map_err(planning_error)?;
    semantics::resolved(&mut statement, &columns)?;
    let plan = state.statement_to_plan(statement).await;
    let plan = plan.map_err(|error| Unplanned { missing: missing::names(&error), error: planning_error(error) })?;
    statement::only_reads(&plan)?;
    let plan = semantics::corrected(plan).map_err(planning_error)?;
    unique_columns(plan.schema())?;
    Ok(plan)
}

async fn columns_of(state: &SessionState, tables: &[PinnedTable]) -> DfResult<semantics::Tables> {
    let mut columns = semantics::Tables::with_capacity(tables.len());
    for table in tables {
        let reference = table.reference.table_reference();
        if let Some(known) = state.schema_for_ref(reference.clone())?.table(reference.table()).await? {
            columns.insert(table.reference.path.clone(), known.schema());
        }
    }
    Ok(columns)
}

/// Columns of an answer may share a name; it only must have some.
fn unique_columns(schema: &DFSchema) -> Result<()> {
    if schema.fields().is_empty() {
        return Err(Error::invalid("the query gives no columns", "name some after SELECT"));
    }
    Ok(())
}

fn shuffle_partitions<T>(tables: &[(T, OpenTable)], target: u64) -> usize {
    shuffled_into(tables.iter().flat_map(|(_, table)| &table.units).map(|unit| unit.bytes()).sum(), target)
}

/// The partitions into which so many bytes are shuffled.
fn shuffled_into(total: u64, target: u64) -> usize {
    if total < SMALL_BYTES.min(target) {
        return 1;
    }
    (total / target.max(1)).clamp(SHUFFLE_PARTITIONS_MIN, SHUFFLE_PARTITIONS_MAX) as usize
}
