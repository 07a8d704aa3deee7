//! How much memory a function or a reader may take at once.
//!
//! A task's memory pool counts what operators keep. It cannot stop one call from making more than the peer has. So
//! functions and readers of files compare what they are about to make with an allowance, which follows from the memory
//! of all tasks. An engine sets it on its threads: DataFusion passes functions nothing that belongs to a peer.

use std::cell::Cell;

/// No allowance is lower: a record may have as much.
const BYTES_MIN: usize = crate::batches::RECORD_BYTES_MAX;

/// No function makes more for a batch. Arrow's offsets end at twice as much.
const CALL_BYTES_MAX: usize = 1 << 30;

/// A reader may take this much on any peer. A task's slot has room for it beside the memory of tasks.
pub const READER_BYTES_MIN: u64 = 128 << 20;

/// A function that takes more than linear time may take this many steps for one row, which is about a second. A step
/// compares two characters or items.
pub const ROW_STEPS_MAX: usize = 1 << 29;

/// Such a function checks for cancellation after about this many steps.
pub const PART_STEPS_MAX: usize = 1 << 24;

/// The name under which a reader charges the rest to the memory of all tasks. It does not count for a task's own
/// limit, so that no operator spills because of it.
pub const READER: &str = "a reader of a file";

/// The advice that goes with each refusal for an allowance.
pub const MORE_MEMORY: &str = "a peer with more --memory allows more";

thread_local! {
    static CURRENT: Cell<Allowance> = const { Cell::new(Allowance { call_bytes: CALL_BYTES_MAX, working_bytes: u64::MAX }) };
}

/// The allowances of one engine.
#[derive(Debug, Clone, Copy)]
pub struct Allowance {
    call_bytes: usize,
    working_bytes: u64,
}

impl Allowance {
    /// Takes half of the memory of all tasks, since values are copied. The calls on all threads share that.
    pub fn of(working_bytes: u64, threads: usize) -> Self {
        let half = usize::try_from(working_bytes / 2).unwrap_or(usize::MAX);
        Self { call_bytes: (half / threads.max(1)).clamp(BYTES_MIN, CALL_BYTES_MAX), working_bytes }
    }

    pub fn apply_to_this_thread(self) {
        CURRENT.set(self);
    }
}

/// Returns how many bytes one call of a function may add to a batch.
pub fn call_bytes() -> usize {
    CURRENT.get().call_bytes
}

/// Returns how many bytes a reader may make of a file at once, if its format allows `bytes_max`.
pub fn file_bytes(bytes_max: u64) -> u64 {
    bytes_max.min((CURRENT.get().working_bytes / 2).max(READER_BYTES_MIN))
}

/// Returns how many bytes a reader may hold that charges them as [`READER`].
pub fn charged_bytes() -> u64 {
    CURRENT.get().working_bytes.saturating_add(READER_BYTES_MIN)
}

/// Adds [`MORE_MEMORY`] to a hint, if this peer allows less than the format's `bytes_max`.
pub fn hint(remedy: &str, bytes_max: u64) -> String {
    if file_bytes(bytes_max) < bytes_max { format!("{remedy}; {MORE_MEMORY}") } else { remedy.to_owned() }
}
