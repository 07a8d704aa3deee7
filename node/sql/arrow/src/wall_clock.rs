//! The wall clock of the engine: the mesh time if this process runs a peer of a mesh, and otherwise the machine's.
//!
//! Like the machine's clock that it corrects, it is shared by the whole process. See `docs/design/time.md`.

use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::RwLock;

/// The machine's clock has a finer resolution, so it is used while it is this close to the mesh time.
const SAME_TIME_US: u64 = 500_000;

static SOURCES: RwLock<Vec<Source>> = RwLock::new(Vec::new());

type Source = Box<dyn Fn() -> Option<MeshReading> + Send + Sync>;

/// One reading of a peer's clock, in ms since the epoch.
#[derive(Debug, Clone, Copy)]
pub struct MeshReading {
    pub now_ms: u64,
    pub expiry_ms: u64,
}

/// Follows the clock of a peer until `source` returns `None`. The latest of several sources is used.
pub fn follow(source: impl Fn() -> Option<MeshReading> + Send + Sync + 'static) {
    let mut sources = SOURCES.write();
    sources.retain(|earlier| earlier().is_some());
    sources.push(Box::new(source));
}

/// Returns the time for timestamps, in µs since the epoch.
pub fn now_us() -> i64 {
    let machine_us = machine_us();
    let mesh_us = read_mesh().map(|reading| reading.now_ms.saturating_mul(1_000));
    let now_us = mesh_us.filter(|mesh_us| mesh_us.abs_diff(machine_us) > SAME_TIME_US).unwrap_or(machine_us);
    i64::try_from(now_us).unwrap_or(i64::MAX)
}

/// Returns the time for timestamps, in ms since the epoch.
pub fn now_ms() -> i64 {
    now_us() / 1_000
}

/// Returns the time up to which expired data may be deleted. It lags behind [`now_ms`] while the time is in doubt.
pub fn expiry_ms() -> u64 {
    read_mesh().map_or_else(|| machine_us() / 1_000, |reading| reading.expiry_ms)
}

fn read_mesh() -> Option<MeshReading> {
    SOURCES.read().iter().rev().find_map(|source| source())
}

fn machine_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}
