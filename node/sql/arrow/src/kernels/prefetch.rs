//! Asks for memory before a loop needs it, so that many cache misses overlap.

/// A loop asks for the memory of the row that is so far ahead.
pub const PREFETCH_ROWS: usize = 48;

/// About so many bytes stay in a core's own cache beside a batch.
const CACHED_BYTES_MAX: usize = 256 << 10;

/// Whether random reads in so many bytes gain from prefetches.
#[inline]
pub fn exceeds_cache(bytes: usize) -> bool {
    bytes > CACHED_BYTES_MAX
}

/// Returns the rows whose entries of `table` a loop over `rows` should prefetch, one in each turn. There are none for a
/// small table.
#[inline]
pub fn rows_ahead<'a, R, T>(rows: &'a [R], table: &[T]) -> std::slice::Iter<'a, R> {
    rows.get(PREFETCH_ROWS..).filter(|_| exceeds_cache(size_of_val(table))).unwrap_or_default().iter()
}

/// Starts to load `values[at]` into the cache. It is only a hint, so `at` may be any number.
#[inline(always)]
pub fn prefetch<T>(values: &[T], at: usize) {
    let address = values.as_ptr().wrapping_add(at);
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch reads nothing for the program and never faults, and every x86-64 has it.
    unsafe {
        std::arch::x86_64::_mm_prefetch(address.cast(), std::arch::x86_64::_MM_HINT_T0);
    }
    #[cfg(target_arch = "aarch64")]
    // SAFETY: the same holds on every 64-bit ARM.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
    }
    let _ = address;
}
