//! Measures BLAKE3, which every put and get computes.

use std::hint::black_box;
use std::time::{Duration, Instant};

use crate::statistics::mb_per_second;

/// The size of the buffer, which exceeds a core's caches.
const BUFFER_BYTES: usize = 16 << 20;

/// The size of one update of the hash.
const PIECE_BYTES: usize = 256 << 10;

/// Hashes the pieces of a buffer for at least `time`.
pub(super) fn blake3_mb_per_second(time: Duration) -> f64 {
    // Fill with ones, so that the buffer is real memory and not the shared zero page.
    let buffer = vec![1; BUFFER_BYTES];
    let (mut hash, started, mut bytes) = (blake3::Hasher::new(), Instant::now(), 0);
    for piece in buffer.chunks(PIECE_BYTES).cycle() {
        hash.update(piece);
        bytes += piece.len() as u64;
        if started.elapsed() >= time {
            break;
        }
    }
    black_box(hash.finalize());
    mb_per_second(bytes, started.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashing_has_a_speed() {
        assert!(blake3_mb_per_second(Duration::from_millis(1)) > 0.0);
    }
}
