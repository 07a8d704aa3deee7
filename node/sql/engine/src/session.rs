//! Configures DataFusion's sessions for planning and for tasks, and a plain one for comparison.

pub(crate) mod cancellable_rules;
pub(crate) mod pipe;
pub(crate) mod pool;
pub(crate) mod values;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use arrow::array::RecordBatch;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::TaskContext;
use datafusion::execution::cache::cache_manager::{CacheManagerConfig, FileMetadataCache};
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{MemoryPool, UnboundedMemoryPool};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::optimizer::Optimizer;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::prelude::{SessionConfig, SessionContext};
use futures::future::BoxFuture;
use object_store::ObjectStore;
use shoal_arrow::batches::BATCH_ROWS;
use shoal_exec::operators::DemoteBroadcast;
use shoal_optimizer::{JoinOrder, volatile};
use shoal_sql::is_rewritten_function;
use shoal_tables::snapshot::STORE_URL;
use shoal_types::Result;

use self::cancellable_rules::{CancellablePlanner, CancellableRule};
use self::pipe::PipePlanner;
use self::values::assign::assign_function;
use self::values::single_match::single_match_function;
use self::values::stored_value::stored_function;
use self::values::text_casts::text_cast_functions;
use self::values::z_order::z_order_function;
use crate::config::EngineConfig;
use crate::memory::TaskMemory;

/// A join's build side up to this size is broadcast instead of shuffling both sides. Each peer builds its hash table
/// once.
const BROADCAST_BYTES_MAX: usize = 8 << 20;
const BROADCAST_ROWS_MAX: usize = 500_000;

/// Returns the settings of every plan and task. They are part of the engine's version, since another value may
/// change the order of float additions.
pub(crate) fn settings() -> SessionConfig {
    let mut config =
        SessionConfig::new().with_target_partitions(1).with_batch_size(BATCH_ROWS).with_information_schema(false);
    let options = config.options_mut();
    options.sql_parser.collect_spans = true;
    // The analyzer decides which sorts of subqueries matter.
    options.sql_parser.enable_subquery_sort_elimination = false;

    // A task runs one partition alone. Turn off every feature that makes partitions wait for each other or share
    // work.
    options.execution.enable_file_stream_work_stealing = false;
    options.execution.enable_nlj_coordinated_fallback = false;
    options.optimizer.enable_dynamic_filter_pushdown = false;
    options.optimizer.enable_join_dynamic_filter_pushdown = false;
    options.optimizer.enable_topk_dynamic_filter_pushdown = false;
    options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;

    // Shoal makes the partitions: scans come in groups, and round robin would partition rows by arrival.
    options.optimizer.enable_round_robin_repartition = false;
    options.optimizer.repartition_file_scans = false;
    options.optimizer.preserve_file_partitions = 0;

    // These pick among equal rows, or merge streams, by seed or by arrival.
    options.optimizer.enable_topk_aggregation = false;
    options.optimizer.prefer_existing_union = true;
    options.optimizer.enable_sort_pushdown = false;

    // The check refuses `DISTINCT ON` over a column that cannot be NULL, because its `first_value` could be.
    options.execution.skip_physical_aggregate_schema_check = true;

    options.optimizer.prefer_hash_join = true;
    // A shuffle spreads dense keys over its partitions. An array of them is still faster than a hash table.
    options.execution.perfect_hash_join_min_key_density = 0.06;
    // Half of a task's memory is already free for merges.
    options.execution.sort_spill_reservation_bytes = 0;
    // Decoding only the selected rows costs more than decoding all of them.
    options.execution.parquet.pushdown_filters = false;
    set_broadcast_by_estimate(&mut config, true);
    config
}

/// Sets whether a join's side is broadcast because it is estimated to be small.
pub(crate) fn set_broadcast_by_estimate(config: &mut SessionConfig, is_on: bool) {
    let optimizer = &mut config.options_mut().optimizer;
    (optimizer.hash_join_single_partition_threshold, optimizer.hash_join_single_partition_threshold_rows) =
        if is_on { (BROADCAST_BYTES_MAX, BROADCAST_ROWS_MAX) } else { (0, 0) };
}

/// The size of the files that the query of a planning session reads. It is an extension of the session.
pub(crate) struct TableBytes(pub u64);

/// The resources that a session gets from the engine or from its task.
pub struct SessionResources<'a> {
    pub store: Arc<dyn ObjectStore>,
    pub footers: Arc<FileMetadataCache>,
    pub config: &'a EngineConfig,
    /// The memory that operators may use; `None` for planning.
    pub memory: Option<Arc<TaskMemory>>,
}

/// Builds the runtime environment for one task, or for planning one query.
pub(crate) fn runtime_env(resources: &SessionResources<'_>) -> Result<Arc<RuntimeEnv>, DataFusionError> {
    let pool: Arc<dyn MemoryPool> = match &resources.memory {
        Some(memory) => Arc::clone(memory) as _,
        None => Arc::new(UnboundedMemoryPool::default()),
    };
    let cache = CacheManagerConfig::default()
        .with_file_statistics_cache_limit(0)
        .with_list_files_cache_limit(0)
        .with_metadata_cache_limit(resources.config.footer_cache_bytes)
        .with_file_metadata_cache(Some(Arc::clone(&resources.footers)));
    let env = RuntimeEnvBuilder::new()
        .with_memory_pool(pool)
        .with_cache_manager(cache)
        .with_disk_manager_builder(disk(&resources.config.spill_dir, resources.config.task_spill_bytes_max))
        .build_arc()?;
    read_from(&env, Arc::clone(&resources.store))?;
    Ok(env)
}

/// Registers `store` as the source of all tables.
pub(crate) fn read_from(env: &RuntimeEnv, store: Arc<dyn ObjectStore>) -> Result<(), DataFusionError> {
    env.register_object_store(ObjectStoreUrl::parse(STORE_URL)?.as_ref(), store);
    Ok(())
}

fn disk(spill_dir: &Path, bytes_max: u64) -> DiskManagerBuilder {
    DiskManagerBuilder::default()
        .with_mode(DiskManagerMode::Directories(vec![spill_dir.to_path_buf()]))
        .with_max_temp_directory_size(bytes_max)
}

/// Builds the session state in which queries are planned.
pub fn planning_state(env: Arc<RuntimeEnv>) -> SessionState {
    let mut rules = PhysicalOptimizer::new().rules;
    let after_join_selection = rules.iter().position(|rule| rule.name() == "join_selection").map_or(0, |at| at + 1);
    rules.insert(after_join_selection, Arc::new(DemoteBroadcast));
    rules.insert(0, Arc::new(shoal_exec::operators::ClearEquivalences));
    rules.insert(0, Arc::new(shoal_optimizer::RenumberLambdaVariables));
    shoal_exec::operators::HideBuildOrder::insert(&mut rules);
    shoal_optimizer::PushFilters::replace(&mut rules);
    shoal_optimizer::SortUnions::insert(&mut rules);
    let mut logical_rules = Optimizer::new().rules;
    shoal_optimizer::BoundedInlining::replace(&mut logical_rules);
    shoal_optimizer::BoundedMerging::replace(&mut logical_rules);
    logical_rules.insert(0, Arc::new(shoal_optimizer::BoundNestedExpressions));
    JoinOrder::insert(&mut logical_rules);
    shoal_optimizer::CorrectDependencies::insert(&mut logical_rules);
    logical_rules.push(Arc::new(shoal_optimizer::ReshapeLongConditions));
    logical_rules.push(Arc::new(shoal_optimizer::NormalizeInlinedNans));
    let mut state = SessionStateBuilder::new()
        .with_config(settings())
        .with_runtime_env(env)
        .with_expr_planners(vec![Arc::new(CancellablePlanner), Arc::new(shoal_optimizer::FieldAccessPlanner)])
        .with_relation_planners(vec![Arc::new(shoal_optimizer::CorrectDependencies)])
        .with_default_features()
        .with_analyzer_rule(Arc::new(shoal_optimizer::CheckConstantOverflow))
        .with_query_planner(Arc::new(PipePlanner))
        .with_optimizer_rules(logical_rules.into_iter().map(CancellableRule::logical).collect())
        .with_physical_optimizer_rules(rules.into_iter().map(CancellableRule::physical).collect())
        .build();
    volatile::register(&mut state, volatile::UNSEEDED);
    register_functions(&mut state);
    // Without this, TIMESTAMP WITH TIME ZONE would have no zone. It is set after the functions are created, or
    // to_timestamp() would declare a zone that it does not always return.
    state.config_mut().options_mut().execution.time_zone = shoal_optimizer::UTC.parse().ok();
    state
}

/// Builds the session state in which tasks run: settings and functions, without Shoal's planner rules.
pub fn running_state(env: Arc<RuntimeEnv>) -> SessionState {
    let mut state =
        SessionStateBuilder::new().with_config(settings()).with_runtime_env(env).with_default_features().build();
    register_functions(&mut state);
    shoal_optimizer::limit_all_sizes(&mut state);
    state
}

/// Returns the engine's own functions, for code that has no session.
pub(crate) fn functions() -> &'static SessionState {
    static STATE: LazyLock<SessionState> = LazyLock::new(|| running_state(Arc::default()));
    &STATE
}

/// Builds the context in which a stage is decoded and run.
///
/// It has only the aggregates: copying hundreds of other functions takes longer than a small task. The codec of plans
/// finds those in [`functions`].
pub(crate) fn task_context(settings: SessionConfig, env: Arc<RuntimeEnv>) -> TaskContext {
    let (id, aggregates) = (functions().session_id().to_owned(), functions().aggregate_functions().clone());
    TaskContext::new(None, id, settings, HashMap::new(), HashMap::new(), aggregates, HashMap::new(), env)
}

fn register_functions(state: &mut SessionState) {
    shoal_optimizer::register(state);
    crate::postgres::register(state);
    let of_writers = [
        assign_function(),
        self::values::load::load_function(),
        single_match_function(),
        stored_function(),
        z_order_function(),
    ];
    for function in shoal_tables::functions().chain(of_writers).chain(text_cast_functions()) {
        // Registering fails only where functions cannot be registered at all.
        let _ = state.register_udf(function);
    }
}

/// A DataFusion session, for crates that may not depend on DataFusion.
pub type PlainSession = SessionContext;

/// Returns a default DataFusion session with `threads` partitions, as a baseline for answers and times.
///
/// It reads local files through DataFusion's own table providers and knows no mesh. Averages and quotients of
/// decimals follow Shoal's rules, because DataFusion truncates their digits.
pub fn plain_session(threads: NonZeroUsize) -> SessionContext {
    let config = SessionConfig::new().with_target_partitions(threads.get()).with_information_schema(true);
    let mut state = SessionStateBuilder::new().with_config(config).with_default_features().build();
    shoal_optimizer::register_exact_division(&mut state);
    SessionContext::new_with_state(state).enable_url_table()
}

/// Runs a statement in a [`plain_session`], and returns its rows.
///
/// The future is boxed so that DataFusion's SQL planner is compiled here, and not again in the crate that polls it.
#[inline(never)]
pub fn plain_query<'a>(session: &'a PlainSession, sql: &'a str) -> BoxFuture<'a, DfResult<Vec<RecordBatch>>> {
    Box::pin(async move { session.sql(sql).await?.collect().await })
}

/// Whether a bare name is that of a function, and so of no macro.
pub(crate) fn is_built_in(name: &str) -> bool {
    let state = functions();
    state.scalar_functions().contains_key(name)
        || state.aggregate_functions().contains_key(name)
        || state.window_functions().contains_key(name)
        || state.higher_order_functions().contains_key(name)
        || is_rewritten_function(name)
}
