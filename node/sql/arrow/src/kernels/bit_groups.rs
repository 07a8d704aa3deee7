//! Unpacks groups of eight integers of any bit width, with one shuffle and one shift for each group.

/// Fills `groups` with values of `width` bits, the lowest bit first, as far as vector instructions can. Returns the
/// number of groups that it has filled, which may be none.
#[cfg_attr(not(target_arch = "x86_64"), allow(unused_variables))]
#[inline]
pub fn unpack_bit_groups<K>(bytes: &[u8], width: usize, groups: &mut [[K; 8]], narrow: impl Fn(u32) -> K) -> usize {
    #[cfg(target_arch = "x86_64")]
    if width <= avx2::WIDTH_MAX && super::vectorized::has_avx2() {
        // SAFETY: the processor has AVX2.
        return unsafe { avx2::unpack(bytes, width, groups, narrow) };
    }
    0
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::arch::x86_64::*;
    use std::mem::transmute;

    /// A value begins at any bit of a byte, and must end within four bytes.
    pub(super) const WIDTH_MAX: usize = 25;

    #[target_feature(enable = "avx2")]
    pub(super) fn unpack<K>(bytes: &[u8], width: usize, groups: &mut [[K; 8]], narrow: impl Fn(u32) -> K) -> usize {
        // Each half of a vector gets the 16 bytes in which four values lie. The upper one may begin within a byte.
        let (step, upper_byte, upper_bit) = (width as i32, width / 2 % 16, width as i32 % 2 * 4);
        let lower_bits = _mm_setr_epi32(0, step, 2 * step, 3 * step);
        let first_bits = _mm256_setr_m128i(lower_bits, _mm_add_epi32(lower_bits, _mm_set1_epi32(upper_bit)));
        let first_bytes = _mm256_mullo_epi32(_mm256_srli_epi32::<3>(first_bits), _mm256_set1_epi32(0x0101_0101));
        let shuffle = _mm256_add_epi32(first_bytes, _mm256_set1_epi32(0x0302_0100));
        let (shifts, mask) = (_mm256_and_si256(first_bits, _mm256_set1_epi32(7)), _mm256_set1_epi32((1 << width) - 1));
        for (at, group) in groups.iter_mut().enumerate() {
            let Some(window) = bytes.get(at * width..).and_then(<[u8]>::first_chunk::<32>) else { return at };
            // SAFETY: each load reads 16 bytes, from one of the first 16 of a window of 32.
            let packed = unsafe { _mm256_loadu2_m128i(window[upper_byte..].as_ptr().cast(), window.as_ptr().cast()) };
            let values = _mm256_and_si256(_mm256_srlv_epi32(_mm256_shuffle_epi8(packed, shuffle), shifts), mask);
            // SAFETY: any 32 bytes are eight integers.
            let values = unsafe { transmute::<__m256i, [u32; 8]>(values) };
            for lane in 0..8 {
                group[lane] = narrow(values[lane]);
            }
        }
        groups.len()
    }
}
