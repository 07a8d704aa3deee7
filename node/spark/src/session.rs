//! A session: what a client has said earlier, and later plans depend on.

mod config;
mod memory;
mod operations;
mod pins;
mod registry;
mod uploads;
mod views;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use shoal_spark_plan::{Expression, Plan, PythonFunction, RelationKind, Settings};
use shoal_types::Result;
use tokio::time::Instant;
use uuid::Uuid;

pub(crate) use self::config::SessionConfig;
use self::memory::{ChargedValue, SessionMemory};
use self::operations::Operations;
pub(crate) use self::registry::{SessionAddress, SessionRegistry};
pub(crate) use self::uploads::LOCAL_BYTES_MAX;
use self::uploads::Uploads;
use self::views::TemporaryViews;
pub(crate) use self::views::{GLOBAL_DATABASE, TemporaryView, ViewName};
use crate::lock;

pub(crate) struct Session {
    /// Chosen by the client.
    pub id: String,
    /// Chosen here. By it a client notices that its session was lost.
    pub server_id: String,
    user: String,
    pub memory: SessionMemory,
    pub operations: Operations,
    /// Shared by the sessions of one key.
    global_views: Arc<Mutex<TemporaryViews>>,
    state: Mutex<SessionState>,
}

pub(crate) struct SessionState {
    pub config: SessionConfig,
    pub database: String,
    /// Python functions that SQL can call, by their names in lower case.
    pub functions: BTreeMap<String, ChargedValue<PythonFunction>>,
    /// Each is a [`RelationKind::Local`].
    pub checkpoints: BTreeMap<String, ChargedValue<RelationKind>>,
    /// The storage levels that the client has asked for, by the hash of a plan or a table's name.
    pub persisted: BTreeMap<[u8; 32], ChargedValue<Bytes>>,
    /// By the client's ids of DataFrames.
    pins: BTreeMap<i64, ChargedValue<pins::CachedPin>>,
    views: TemporaryViews,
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
            persisted: BTreeMap::new(),
            pins: BTreeMap::new(),
            views: TemporaryViews::new(),
            uploads: Uploads::default(),
            last_used: Instant::now(),
        });
        let (server_id, operations) = (Uuid::new_v4().to_string(), Operations::default());
        Self { id, server_id, user, memory, operations, global_views, state }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, SessionState> {
        lock(&self.state)
    }

    pub(crate) fn settings(&self) -> Settings {
        let state = self.state();
        Settings { database: state.database.clone(), user: self.user.clone(), ..state.config.settings() }
    }

    /// Returns the registered functions that a plan calls.
    pub(crate) fn functions_of(&self, plan: &Plan) -> Result<BTreeMap<String, PythonFunction>> {
        let (state, mut called) = (self.state(), BTreeMap::new());
        for expression in plan.all_expressions()? {
            if let Expression::Function { name, .. } = expression
                && let Some(function) = state.functions.get(name)
            {
                called.entry(name.clone()).or_insert_with(|| PythonFunction::clone(function));
            }
        }
        Ok(called)
    }
}
