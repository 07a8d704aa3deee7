//! A session: what a client has said earlier, and later plans depend on.

pub(crate) mod config;
mod findings;
mod first_views;
mod fixed_frames;
mod memory;
mod operations;
mod registry;
mod store;
mod uploads;
mod views;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use parking_lot::{Mutex, MutexGuard};
use shoal_spark_plan::{Expression, Plan, PythonFunction, RelationKind, Settings};
use shoal_types::Result;
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) use self::config::SessionConfig;
use self::findings::Findings;
pub(crate) use self::findings::{Finding, FindingKey};
use self::first_views::FirstViews;
pub(crate) use self::memory::ChargedValue;
use self::memory::SessionMemory;
use self::operations::Operations;
pub(crate) use self::registry::{SessionAddress, SessionRegistry};
use self::store::SessionStore;
pub(crate) use self::store::{DeletionFence, Entry, EntryKey, EntryKind, Snapshot, StoredRows};
pub(crate) use self::uploads::LOCAL_BYTES_MAX;
use self::uploads::Uploads;
use self::views::TemporaryViews;
pub(crate) use self::views::{GLOBAL_DATABASE, TemporaryView, ViewName};
use crate::cache::Caches;
use crate::listings::Listing;
use crate::repeats::Commands;
use crate::tables::PinnedVersion;

pub(crate) struct Session {
    /// Chosen by the client.
    pub id: String,
    /// Chosen by its first peer. By it a client notices that its session was lost.
    pub server_id: String,
    user: String,
    pub memory: SessionMemory,
    pub operations: Operations,
    /// Shared by the sessions of one key.
    global_views: Arc<Mutex<TemporaryViews>>,
    state: Mutex<SessionState>,
    /// `None` without a mesh.
    store: Option<SessionStore>,
}

pub(crate) struct SessionState {
    pub config: SessionConfig,
    pub database: String,
    /// Python functions that SQL can call, by their names in lower case.
    pub functions: BTreeMap<String, ChargedValue<PythonFunction>>,
    pub checkpoints: BTreeMap<String, ChargedValue<RelationKind>>,
    pub caches: Caches,
    pub listings: Findings<Listing>,
    /// The values that `pivot` and its kin have made columns of.
    pub column_values: Findings<Vec<RecordBatch>>,
    /// The versions of the tables that RDDs read.
    pub table_versions: Findings<PinnedVersion>,
    pub commands: Commands,
    views: TemporaryViews,
    first_views: FirstViews,
    uploads: Uploads,
    last_used: Instant,
}

impl Session {
    fn new(id: String, user: String, memory: SessionMemory, global_views: Arc<Mutex<TemporaryViews>>) -> Self {
        let state = Mutex::new(SessionState {
            config: SessionConfig::default(),
            database: Settings::default().database,
            functions: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
            caches: Caches::new(),
            listings: Findings::new(),
            column_values: Findings::new(),
            table_versions: Findings::new(),
            commands: Commands::default(),
            views: TemporaryViews::new(),
            first_views: FirstViews::new(),
            uploads: Uploads::default(),
            last_used: Instant::now(),
        });
        let (server_id, operations) = (Uuid::new_v4().to_string(), Operations::default());
        Self { id, server_id, user, memory, operations, global_views, state, store: None }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, SessionState> {
        self.state.lock()
    }

    pub(crate) fn settings(&self) -> Settings {
        let state = self.state();
        Settings { database: state.database.clone(), user: self.user.clone(), ..state.config.settings() }
    }

    /// Returns the registered functions that a plan calls.
    pub(crate) fn functions_of(&self, plan: &Plan) -> Result<BTreeMap<String, PythonFunction>> {
        let (state, mut called) = (self.state(), BTreeMap::new());
        let scalars = plan.all_expressions()?.filter_map(|expression| match expression {
            Expression::Function { name, .. } => Some(name),
            _ => None,
        });
        let tables = plan.all_relations()?.into_iter().filter_map(|relation| match &relation.kind {
            RelationKind::TableFunction { name, .. } => Some(name),
            _ => None,
        });
        for name in scalars.chain(tables) {
            if let Some(function) = state.functions.get(name) {
                called.entry(name.clone()).or_insert_with(|| PythonFunction::clone(function));
            }
        }
        Ok(called)
    }
}
