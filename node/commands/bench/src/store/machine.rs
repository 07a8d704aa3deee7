//! Measures the machine without a mesh: disk, hashing and loopback.

pub(super) mod copy_baseline;
mod disk;
mod hashed_copy;
mod hashes;
mod loopback;

use std::time::Duration;

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_host::cores;

use super::scratch::{Scratch, blocking};
use super::throughput::Throughput;
use crate::statistics::mb_per_second;
use crate::store::setup::LARGE_AT_ONCE;

/// The duration of the hash and loopback measurements.
const MEMORY_TIME: Duration = Duration::from_millis(500);

/// The machine's baselines, against which meshes are compared.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "what", rename = "machine")]
pub(super) struct Machine {
    pub(super) cores: usize,
    /// The total size of the large objects.
    pub(super) bytes: u64,
    /// The number of concurrent copies, reads, puts or gets.
    pub(super) at_once: usize,
    /// Copying files of 16 MiB, with a sync of each file and a final one of their directory.
    pub(super) copy_mb_per_second: f64,
    /// Reading the copies sequentially from the page cache.
    pub(super) read_mb_per_second: f64,
    /// Copying over loopback TCP with BLAKE3: the least work of a put with one copy.
    pub(super) checked_copy_mb_per_second: f64,
    /// Reading with BLAKE3 over loopback TCP: the least work of a get.
    pub(super) checked_read_mb_per_second: f64,
    /// On one core.
    pub(super) blake3_mb_per_second: f64,
    /// One TCP stream.
    pub(super) loopback_mb_per_second: f64,
    /// Overwriting 4 KiB and calling fdatasync, in a loop.
    pub(super) sync: Option<Throughput>,
}

impl Machine {
    /// Measures the baselines. Leaves no files behind in `scratch`.
    pub(super) async fn measure(scratch: &Scratch, time: Duration) -> Result<Self, Failure> {
        let (dir, files, bytes) = (scratch.path().to_path_buf(), scratch.files().to_vec(), scratch.bytes());
        blocking(move || {
            let times = disk::copy_and_read(&dir, &files, LARGE_AT_ONCE)?;
            Ok(Self {
                cores: cores(),
                bytes,
                at_once: LARGE_AT_ONCE,
                copy_mb_per_second: mb_per_second(bytes, times.copy),
                read_mb_per_second: mb_per_second(bytes, times.read),
                checked_copy_mb_per_second: mb_per_second(bytes, times.checked_copy),
                checked_read_mb_per_second: mb_per_second(bytes, times.checked_read),
                blake3_mb_per_second: hashes::blake3_mb_per_second(MEMORY_TIME),
                loopback_mb_per_second: loopback::mb_per_second(MEMORY_TIME)?,
                sync: disk::syncs(&dir, time)?,
            })
        })
        .await
    }
}
