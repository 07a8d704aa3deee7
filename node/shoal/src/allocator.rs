//! The allocator, and how much freed memory it keeps from the system.

#![allow(unsafe_code)] // The allocator's crate has no function that sets an option.

use std::ffi::{c_int, c_long};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The number of `mi_option_purge_delay`, and the variable by which a user sets it.
const PURGE_DELAY: c_int = 15;
const PURGE_VAR: &str = "MIMALLOC_PURGE_DELAY";

/// A peer with little memory keeps freed pages for the next batch, and one with ample memory for the next stage or
/// query: fresh pages can cost as much as the work that fills them. Others keep them for the default of a second.
const SHORT_BYTES: u64 = 2 << 30;
const SHORT_DELAY_MS: c_long = 100;
const AMPLE_BYTES: u64 = 4 << 30;
const AMPLE_DELAY_MS: c_long = 10_000;

/// The number of `mi_option_page_max_reclaim`, and the variable by which a user sets it.
const PAGE_MAX_RECLAIM: c_int = 41;
const RECLAIM_VAR: &str = "MIMALLOC_PAGE_MAX_RECLAIM";

/// How many partly freed pages of one size class a thread takes back for its own use.
const RECLAIMED_PAGES_MAX: c_long = 8;

unsafe extern "C" {
    // SAFETY: it has this signature, ignores an unknown option, and stores one word.
    safe fn mi_option_set(option: c_int, value: c_long);
}

/// Sets the delay for a peer with so much memory, unless the user has set one.
pub(crate) fn set_purge_delay(memory_bytes: u64) {
    match memory_bytes {
        _ if std::env::var_os(PURGE_VAR).is_some() => {}
        ..SHORT_BYTES => mi_option_set(PURGE_DELAY, SHORT_DELAY_MS),
        AMPLE_BYTES.. => mi_option_set(PURGE_DELAY, AMPLE_DELAY_MS),
        _ => {}
    }
}

/// Turns transparent huge pages off for a peer without ample memory, unless the user has chosen.
///
/// The allocator asks for them, and the kernel then keeps 2 MiB resident for any block that is in use. As blocks
/// scatter, a peer that holds 30 MiB grows to five times as much.
#[cfg(target_os = "linux")]
pub(crate) fn limit_huge_pages(memory_bytes: u64) {
    use std::ffi::c_ulong;

    const PR_SET_THP_DISABLE: c_int = 41;
    unsafe extern "C" {
        fn prctl(option: c_int, ...) -> c_int;
    }
    if memory_bytes < AMPLE_BYTES && std::env::var_os("MIMALLOC_ALLOW_THP").is_none() {
        let (on, unused): (c_ulong, c_ulong) = (1, 0);
        // SAFETY: this option takes four integers, and sets one flag of the process. A failure changes nothing.
        unsafe { prctl(PR_SET_THP_DISABLE, on, unused, unused, unused) };
    }
}

/// Limits the memory that an idle thread holds, unless the user has set a limit.
///
/// By default a thread takes back every page in which it frees a block, and no other thread can reuse that page.
/// The blocking threads take turns at large jobs such as checkpoints, so each would keep the memory of its last one.
pub(crate) fn limit_pages_per_thread() {
    if std::env::var_os(RECLAIM_VAR).is_none() {
        mi_option_set(PAGE_MAX_RECLAIM, RECLAIMED_PAGES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::{Barrier, mpsc};

    use super::*;

    unsafe extern "C" {
        safe fn mi_option_get(option: c_int) -> c_long;
    }

    #[test]
    fn the_option_is_the_one_whose_default_is_a_second() {
        let given: Option<c_long> = std::env::var(PURGE_VAR).ok().map(|ms| ms.parse().unwrap());
        for (memory_bytes, delay_ms) in [(3 << 30, 1_000), (1 << 30, 100), (8 << 30, 10_000)] {
            set_purge_delay(memory_bytes);
            assert_eq!(mi_option_get(PURGE_DELAY), given.unwrap_or(delay_ms));
        }
    }

    /// Threads take turns to fill a cache. Each evicts half of its own blocks, and another thread frees the rest.
    #[test]
    fn threads_reuse_the_memory_that_idle_threads_have_allocated() {
        const THREADS: usize = 24;
        const BLOCKS: usize = 4_096;
        limit_pages_per_thread();
        let (all_done, mut addresses) = (Barrier::new(THREADS + 1), BTreeSet::new());
        let (sender, receiver) = mpsc::channel();
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    let blocks = Vec::from_iter((0..BLOCKS).map(|_| Box::new([1_u8; 4_000])));
                    let used = Vec::from_iter(blocks.iter().map(|block| block.as_ptr().addr()));
                    sender.send((used, Vec::from_iter(blocks.into_iter().step_by(2)))).unwrap();
                    all_done.wait();
                });
                let (used, _kept) = receiver.recv().unwrap();
                addresses.extend(used);
            }
            all_done.wait();
        });
        assert!(addresses.len() < THREADS * BLOCKS / 4, "{} different addresses", addresses.len());
    }
}
