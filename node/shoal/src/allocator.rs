//! The allocator, and how long it keeps freed memory from the system.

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

#[cfg(test)]
mod tests {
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
}
