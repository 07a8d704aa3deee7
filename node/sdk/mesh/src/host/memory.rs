//! How a peer shares out its memory.

use shoal_runtime::PeerConfig;

const MIB: u64 = 1 << 20;

/// What the process needs whatever it does, with chunks and frames on their way.
const BASE_BYTES: u64 = 256 * MIB;

/// What one task may need: chunks on their way to it and from here, and what its operators take.
const SLOT_BYTES: u64 = 384 * MIB;

/// The usual length of a chunk.
const CHUNK_BYTES: usize = 16 << 20;

/// How many tasks a peer runs at once if nothing else is said.
pub fn slots(cores: usize, memory_bytes: u64) -> u32 {
    let fit = (memory_bytes / SLOT_BYTES).max(1);
    u32::try_from(fit.min(cores as u64)).unwrap_or(1)
}

/// The shares of a peer's memory, in bytes. A quarter is left for chunks, and
/// for what operators take before they count it.
#[derive(Debug, Clone, Copy)]
pub struct MemoryShares {
    /// Verified chunks of its own disk.
    pub own_chunks: u64,
    /// Verified chunks of other peers.
    pub remote_chunks: u64,
    /// Its share of the files in other stores.
    pub remote_files: u64,
    /// Outputs of tasks.
    pub exchange: u64,
    /// Operators of all tasks, and decoded columns.
    pub working: u64,
    /// Decoded columns at most, while tasks leave room.
    pub columns: u64,
    /// Bytes of uploads on their way to their owners. They are part of the quarter, or of [`BASE_BYTES`].
    pub uploads: u64,
    /// Kept answers of queries. They are counted like uploads.
    pub answers: u64,
    /// All that clients hold: connections, requests, downloads, unread answers and sessions. It is counted like uploads.
    pub clients: u64,
    /// Cached plans of queries.
    pub plans: u64,
    /// Cached pages of the registers' database.
    pub register_pages: u64,
    /// The length at which a log of the registers is moved to their database. Its rows are in memory until then.
    pub register_log: u64,
}

impl MemoryShares {
    pub fn of(bytes: u64) -> Self {
        let exchange = (bytes / 8).max(32 * MIB);
        Self {
            own_chunks: (bytes / 16).clamp(32 * MIB, 2048 * MIB),
            remote_chunks: (bytes / 32).clamp(32 * MIB, 256 * MIB),
            remote_files: bytes.saturating_sub(512 * MIB) / 16,
            exchange,
            working: (bytes / 4 * 3).saturating_sub(BASE_BYTES + exchange).max(128 * MIB),
            columns: (bytes / 8).clamp(32 * MIB, 8192 * MIB),
            uploads: (bytes / 8).clamp(128 * MIB, 4096 * MIB),
            answers: (bytes / 128).min(1024 * MIB),
            clients: (bytes / 4).max(256 * MIB),
            plans: (bytes / 256).clamp(2 * MIB, 32 * MIB),
            register_pages: (bytes / 128).clamp(4 * MIB, 32 * MIB),
            register_log: (bytes / 256).clamp(2 * MIB, 8 * MIB),
        }
    }

    /// Lowers the bounds on copies that come from other peers, and on those that follow a put, for a small peer.
    pub(crate) fn limit_copies(&self, config: &mut PeerConfig) {
        let (bounds, bytes) = (&mut config.bounds, usize::try_from(self.uploads / 2).unwrap_or(usize::MAX));
        bounds.inbound_chunks = bounds.inbound_chunks.min(bytes / CHUNK_BYTES);
        bounds.lagging_bytes = bounds.lagging_bytes.min(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_tasks_run_than_memory_bears() {
        assert_eq!(slots(2, 512 << 20), 1);
        assert_eq!(slots(2, 1 << 30), 2);
        assert_eq!(slots(16, 64 << 30), 16);
        assert_eq!(slots(16, 0), 1);
    }

    #[test]
    fn the_shares_fit_into_any_memory_from_512_mib_on() {
        for bytes in (4..8192).map(|steps| steps * 128 * MIB) {
            let MemoryShares { own_chunks, remote_chunks, remote_files, exchange, working, columns, uploads, .. } =
                MemoryShares::of(bytes);
            assert!(own_chunks + remote_chunks + remote_files + exchange + working + BASE_BYTES <= bytes, "{bytes}");
            assert!(uploads <= bytes / 4, "{bytes}");
            assert!(columns <= working, "{bytes}");
        }
    }
}
