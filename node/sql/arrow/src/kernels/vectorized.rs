//! Compiles a loop twice: for any x86-64, and for those with AVX2. The processor decides at run time.
//!
//! Fused multiplication is not among the added instructions, and Rust never reorders floats: both give the same bits.

use std::mem::MaybeUninit;

/// Runs `work` with the widest vectors. Only code that is inlined into it gains, so it should be one plain loop.
#[inline(always)]
pub fn vectorized<R>(work: impl FnOnce() -> R) -> R {
    #[cfg(target_arch = "x86_64")]
    if has_avx2() {
        #[target_feature(enable = "avx2,bmi2,popcnt")]
        fn with_avx2<R>(work: impl FnOnce() -> R) -> R {
            work()
        }
        // SAFETY: the processor has these instructions.
        return unsafe { with_avx2(work) };
    }
    work()
}

/// Collects values in a loop with the widest vectors.
#[inline]
pub fn collect_vectorized<T: Copy>(values: impl ExactSizeIterator<Item = T>) -> Vec<T> {
    let mut collected = Vec::with_capacity(values.len());
    let count = fill_vectorized(collected.spare_capacity_mut(), values);
    // SAFETY: the first `count` places have been written.
    unsafe { collected.set_len(count) };
    collected
}

#[inline(always)]
fn fill_vectorized<T>(places: &mut [MaybeUninit<T>], values: impl Iterator<Item = T>) -> usize {
    #[cfg(target_arch = "x86_64")]
    if has_avx2() {
        // Unlike what a closure captures, a parameter is known to overlap nothing.
        #[target_feature(enable = "avx2,bmi2,popcnt")]
        fn with_avx2<T>(places: &mut [MaybeUninit<T>], values: impl Iterator<Item = T>) -> usize {
            fill(places, values)
        }
        // SAFETY: the processor has these instructions.
        return unsafe { with_avx2(places, values) };
    }
    fill(places, values)
}

/// Writes values to the first places, and returns their number.
#[inline(always)]
fn fill<T>(places: &mut [MaybeUninit<T>], values: impl Iterator<Item = T>) -> usize {
    let mut count = 0;
    for (place, value) in places.iter_mut().zip(values) {
        place.write(value);
        count += 1;
    }
    count
}

#[cfg(target_arch = "x86_64")]
#[inline]
pub(super) fn has_avx2() -> bool {
    is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi2") && is_x86_feature_detected!("popcnt")
}
