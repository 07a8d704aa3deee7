//! MD5 (RFC 1321), of one stream or of four at once.
//!
//! Each step needs the result of the one before, so that chain of instructions sets the speed. Here a step first adds
//! all that is known earlier. The crate `md-5` has a longer chain, and takes a third longer. Four streams
//! fill the lanes of a vector register, and take less time than two in turn.

use std::array::from_fn;
use std::hint::black_box;

use bytes::{Buf, Bytes};

const BLOCK_BYTES: usize = 64;

/// Streams that are hashed at once. Every processor of 64 bits has vectors of four words.
pub(super) const LANES: usize = 4;

/// The length of the content ends the last block.
const LENGTH_BYTES: usize = 8;

/// The constant of each step.
#[rustfmt::skip]
const SINES: [u32; 64] = [
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391,
];

/// A word of each stream.
type Lanes = [u32; LANES];

#[derive(Clone)]
pub(in crate::objects) struct Md5 {
    state: [u32; 4],
    /// Begins with the bytes that follow the last whole block.
    rest: [u8; BLOCK_BYTES],
    bytes: u64,
}

impl Md5 {
    pub(super) fn new() -> Self {
        Self { state: [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476], rest: [0; BLOCK_BYTES], bytes: 0 }
    }

    pub(super) fn update(&mut self, mut bytes: &[u8]) {
        let held = self.held_bytes();
        self.bytes += bytes.len() as u64;
        if held > 0 {
            let taken = bytes.len().min(BLOCK_BYTES - held);
            self.rest[held..held + taken].copy_from_slice(&bytes[..taken]);
            if held + taken < BLOCK_BYTES {
                return;
            }
            compress(&mut self.state, &[self.rest]);
            bytes = &bytes[taken..];
        }
        let (blocks, rest) = bytes.as_chunks();
        compress(&mut self.state, blocks);
        self.rest[..rest.len()].copy_from_slice(rest);
    }

    /// Takes bytes from the front until a whole block is next, or none are left.
    pub(super) fn update_to_block(&mut self, bytes: &mut Bytes) {
        self.update(&bytes.split_to(bytes.len().min((BLOCK_BYTES - self.held_bytes()) % BLOCK_BYTES)));
        if bytes.len() < BLOCK_BYTES {
            self.update(&std::mem::take(bytes));
        }
    }

    pub(super) fn finalize(mut self) -> [u8; 16] {
        let bits = self.bytes.wrapping_mul(8);
        self.update(&[0x80]);
        self.update(&[0; BLOCK_BYTES][..(2 * BLOCK_BYTES - LENGTH_BYTES - self.held_bytes()) % BLOCK_BYTES]);
        self.update(&bits.to_le_bytes());
        from_fn(|at| self.state[at / 4].to_le_bytes()[at % 4])
    }

    fn held_bytes(&self) -> usize {
        (self.bytes % BLOCK_BYTES as u64) as usize
    }
}

/// Takes equally many whole blocks, of at most `bytes_max`, from the front of up to [`LANES`] streams. Each must be
/// [at a block](Md5::update_to_block).
pub(super) fn update_together(streams: &mut [(&mut Md5, &mut Bytes)], bytes_max: usize) {
    let count = streams.iter().map(|(_, bytes)| bytes.len()).fold(bytes_max, usize::min) / BLOCK_BYTES;
    match &mut *streams {
        [] => {}
        [(md5, bytes)] => compress(&mut md5.state, &bytes.as_chunks().0[..count]),
        several => {
            // Spare lanes repeat other streams.
            let stream = |lane: usize| &several[lane % several.len()];
            let states = from_fn(|word| from_fn(|lane| stream(lane).0.state[word]));
            let states = compress_lanes(states, from_fn(|lane| &stream(lane).1.as_chunks().0[..count]));
            for (lane, (md5, _)) in several.iter_mut().enumerate() {
                md5.state = states.map(|words| words[lane]);
            }
        }
    }
    for (md5, bytes) in streams {
        md5.bytes += (count * BLOCK_BYTES) as u64;
        bytes.advance(count * BLOCK_BYTES);
    }
}

fn compress(state: &mut [u32; 4], blocks: &[[u8; BLOCK_BYTES]]) {
    // The compiler adds a constant that it knows last, which lengthens the chain.
    let sines = black_box(&SINES);
    let mut sum = *state;
    for block in blocks {
        sum = mix(sum, |at| u32::from_le_bytes(block.as_chunks().0[at]), sines);
    }
    *state = sum;
}

fn compress_lanes(mut states: [Lanes; 4], blocks: [&[[u8; BLOCK_BYTES]]; LANES]) -> [Lanes; 4] {
    let (sines, mut words) = (black_box(&SINES), [[0; LANES]; 16]);
    for number in 0..blocks[0].len() {
        for (lane, blocks) in blocks.iter().enumerate() {
            for (at, bytes) in blocks[number].as_chunks().0.iter().enumerate() {
                words[at][lane] = u32::from_le_bytes(*bytes);
            }
        }
        states = mix_lanes(&states, &words, sines);
    }
    states
}

/// The compiler turns this loop into vector instructions, as long as it stands alone and has no loop inside.
#[inline(never)]
fn mix_lanes([a, b, c, d]: &[Lanes; 4], words: &[Lanes; 16], sines: &[u32; 64]) -> [Lanes; 4] {
    let mut mixed = [[0; LANES]; 4];
    for lane in 0..LANES {
        [mixed[0][lane], mixed[1][lane], mixed[2][lane], mixed[3][lane]] =
            mix([a[lane], b[lane], c[lane], d[lane]], |at| words[at][lane], sines);
    }
    mixed
}

/// Returns the state after a block of 16 words.
#[inline(always)]
fn mix(state: [u32; 4], word: impl Fn(usize) -> u32, sines: &[u32; 64]) -> [u32; 4] {
    let [mut a, mut b, mut c, mut d] = state;
    // A round's function is the sum of two terms. Only the second needs `b`, the latest result.
    macro_rules! round {
        ($first:literal, $terms:expr, $first_word:literal, $stride:literal, $shifts:expr) => {
            round!($first, $terms, $first_word, $stride, $shifts; 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
        };
        ($first:literal, $terms:expr, $first_word:literal, $stride:literal, $shifts:expr; $($step:literal)*) => {$({
            let (step, (early, late)): (usize, (u32, u32)) = ($step, $terms);
            let known = word(($first_word + $stride * step) % 16).wrapping_add(sines[$first + step]);
            let sum = known.wrapping_add(a).wrapping_add(early).wrapping_add(late);
            (a, b, c, d) = (d, sum.rotate_left($shifts[step % 4]).wrapping_add(b), b, c);
        })*};
    }
    round!(0, (0, d ^ (b & (c ^ d))), 0, 1, [7, 12, 17, 22]);
    round!(16, (c & !d, b & d), 1, 5, [5, 9, 14, 20]);
    round!(32, (0, b ^ (c ^ d)), 5, 3, [4, 11, 16, 23]);
    round!(48, (0, c ^ (b | !d)), 0, 7, [6, 10, 15, 21]);
    [state[0].wrapping_add(a), state[1].wrapping_add(b), state[2].wrapping_add(c), state[3].wrapping_add(d)]
}

#[cfg(test)]
mod tests {
    use md5::Digest;

    use super::*;

    #[test]
    fn the_digest_is_md5_for_any_length_and_any_pieces() {
        let mut content = [0; 300];
        blake3::Hasher::new().finalize_xof().fill(&mut content);
        for length in 0..=content.len() {
            let expected: [u8; 16] = md5::Md5::digest(&content[..length]).into();
            for piece_bytes in [1, 7, 63, 64, 65, 200, 300] {
                let mut ours = Md5::new();
                content[..length].chunks(piece_bytes).for_each(|piece| ours.update(piece));
                assert_eq!(ours.finalize(), expected, "{length} bytes in pieces of {piece_bytes}");
            }
        }
    }
}
