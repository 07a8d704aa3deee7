//! A mesh of one peer inside the process, for `shoal sql` where no peer runs.
//!
//! It is the same runtime and engine as everywhere, on ports that touch
//! nothing: nobody to talk to, a [`MemoryStore`] that is gone with the
//! process. Tables are local files. It is there within some tens of ms.

mod lazy_programs;
mod memory_store;

use std::sync::Arc;

use shoal_engine::EngineConfig;
use shoal_mesh::host::{Network, OsRng, cores, memory_bytes, this_machine};
use shoal_ports::LocalFiles;
use shoal_remote::{Allowed, RemoteConfig};
use shoal_types::{PeerId, PeerInfo, Result, RoleChange};
use tempfile::TempDir;

use crate::start::{Parts, RunningPeer, engine_config};
use crate::system::SystemFiles;

use lazy_programs::LazyPrograms;
use memory_store::MemoryStore;

/// A one-peer mesh that runs in this process.
pub struct Embedded {
    pub running: RunningPeer,
    _programs: EndPrograms,
    /// Where operators spill and programs run; removed when dropped.
    _spill: TempDir,
}

/// Dropped, it ends the programs that still run: this process may end at once.
struct EndPrograms(Arc<LazyPrograms>);

impl Drop for EndPrograms {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl Embedded {
    /// One whose tables are the files of this machine.
    pub async fn start() -> Result<Self> {
        Self::with(Some(Arc::new(SystemFiles)), EngineConfig::COLUMN_CACHE_BYTES).await
    }

    /// One whose tables are these, instead of the files of this machine.
    pub async fn with_files(files: Arc<dyn LocalFiles>) -> Result<Self> {
        Self::with(Some(files), EngineConfig::COLUMN_CACHE_BYTES).await
    }

    /// One for a single query on these tables. It keeps no decoded columns,
    /// as there is no next query to read them.
    pub async fn for_one_query(files: Arc<dyn LocalFiles>) -> Result<Self> {
        Self::with(Some(files), 0).await
    }

    /// One whose tables are `files`, or else its own objects.
    async fn with(files: Option<Arc<dyn LocalFiles>>, column_cache_bytes: u64) -> Result<Self> {
        let spill = tempfile::Builder::new().prefix("shoal-").tempdir().map_err(|error| {
            shoal_types::Error::invalid(
                format!("cannot make a temporary directory to spill to: {error}"),
                "name a directory with room: TMPDIR=DIR shoal sql …",
            )
        })?;
        let peer = PeerId::from_bytes(OsRng::key::<32>()?);
        let info =
            PeerInfo { name: "local".into(), zone: "local".into(), weight: 1, replicas: Some(1), ..this_machine(peer) };
        let memory_bytes = memory_bytes();
        let programs = Arc::new(LazyPrograms::new(spill.path().join("programs"), memory_bytes));
        let parts = Parts {
            network: Network::Alone(peer),
            store: Arc::new(MemoryStore::new(peer)),
            engine: EngineConfig {
                column_cache_bytes,
                programs: Some(programs.clone()),
                ..engine_config(cores(), spill.path().join("spill"), memory_bytes)
            },
            memory_bytes,
            files,
            info,
            role: RoleChange::default(),
            join: Vec::new(),
            form: true,
        };
        let running = RunningPeer::start(parts, RemoteConfig::new(Allowed::Everything), None).await?;
        Ok(Self { running, _programs: EndPrograms(programs), _spill: spill })
    }
}

#[cfg(test)]
mod gateway_tests;
#[cfg(test)]
mod tables_tests;
