//! Pools planning sessions, because creating one registers hundreds of functions.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use datafusion::catalog::{
    CatalogProvider, MemoryCatalogProvider, MemoryCatalogProviderList, MemorySchemaProvider, SchemaProvider,
    TableProvider,
};
use datafusion::common::{Result as DfResult, TableReference};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::execution_props::ExecutionProps;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use parking_lot::{Mutex, MutexGuard};
use shoal_arrow::error::planning_error;
use shoal_types::Result;

use crate::session::{SessionResources, planning_state, read_from, runtime_env, set_broadcast_by_estimate};

/// The pool keeps at most this many idle sessions.
const IDLE_MAX: usize = 8;

/// The pool of idle sessions.
#[derive(Clone, Default)]
pub struct SessionPool(Arc<Mutex<Vec<Arc<SessionState>>>>);

/// The session of one query.
pub struct PooledSession {
    /// Shared only while it returns to the pool, which spares a copy of all functions.
    state: Arc<SessionState>,
    /// The pool that the session returns to. A task's session is not pooled, since it holds the task's memory.
    home: Option<SessionPool>,
}

impl SessionPool {
    /// Returns a session without tables, set to `partitions` partitions and the time `now`.
    pub fn open(
        &self,
        resources: &SessionResources<'_>,
        partitions: usize,
        now: DateTime<Utc>,
    ) -> DfResult<PooledSession> {
        let home = resources.memory.is_none().then(|| self.clone());
        let idle = home.as_ref().and_then(|home| home.idle().pop());
        let mut shared = match idle {
            Some(state) => state,
            None => Arc::new(planning_state(runtime_env(resources)?)),
        };
        let state = Arc::make_mut(&mut shared);
        read_from(state.runtime_env(), Arc::clone(&resources.store))?;
        state.config_mut().options_mut().execution.target_partitions = partitions;
        state.config_mut().options_mut().optimizer.join_reordering = true;
        set_broadcast_by_estimate(state.config_mut(), true);
        *state.execution_props_mut() = ExecutionProps::new().with_query_execution_start_time(now);
        Ok(PooledSession { state: shared, home })
    }

    pub(crate) fn idle(&self) -> MutexGuard<'_, Vec<Arc<SessionState>>> {
        self.0.lock()
    }
}

impl Drop for PooledSession {
    fn drop(&mut self) {
        let Some(home) = &self.home else { return };
        Arc::make_mut(&mut self.state).register_catalog_list(Arc::new(MemoryCatalogProviderList::new()));
        let (env, nothing): (_, Arc<dyn ObjectStore>) = (self.state.runtime_env(), Arc::new(InMemory::new()));
        // Another holder of the environment would read the files of the next query.
        if Arc::strong_count(env) == 1 && read_from(env, nothing).is_ok() {
            let mut idle = home.idle();
            if idle.len() < IDLE_MAX {
                idle.push(Arc::clone(&self.state));
            }
        }
    }
}

impl Deref for PooledSession {
    type Target = SessionState;

    fn deref(&self) -> &SessionState {
        &self.state
    }
}

impl DerefMut for PooledSession {
    fn deref_mut(&mut self) -> &mut SessionState {
        Arc::make_mut(&mut self.state)
    }
}

/// Runs DataFusion's analyzer. Only it settles the type of a UNION's or a CASE's columns.
pub(crate) fn settle_types(state: &SessionState, plan: LogicalPlan) -> Result<LogicalPlan> {
    state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {}).map_err(planning_error)
}

/// Registers a table, and creates its catalog and schema if they are missing.
pub fn register(state: &SessionState, reference: TableReference, table: Arc<dyn TableProvider>) -> DfResult<()> {
    let defaults = &state.config_options().catalog;
    let resolved = reference.resolve(&defaults.default_catalog, &defaults.default_schema);
    let catalogs = state.catalog_list();
    let catalog: Arc<dyn CatalogProvider> = match catalogs.catalog(&resolved.catalog) {
        Some(catalog) => catalog,
        None => {
            let catalog = Arc::new(MemoryCatalogProvider::new());
            catalogs.register_catalog(resolved.catalog.to_string(), Arc::clone(&catalog) as _);
            catalog
        }
    };
    let schema: Arc<dyn SchemaProvider> = match catalog.schema(&resolved.schema) {
        Some(schema) => schema,
        None => {
            let schema = Arc::new(MemorySchemaProvider::new());
            catalog.register_schema(&resolved.schema, Arc::clone(&schema) as _)?;
            schema
        }
    };
    schema.register_table(resolved.table.to_string(), table)?;
    Ok(())
}
