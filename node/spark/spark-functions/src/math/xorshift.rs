//! Spark's generator of random numbers: XORShift under the methods of `java.util.Random`.

pub(super) struct XorShift {
    state: u64,
    /// Gaussians come in pairs.
    spare: Option<f64>,
}

impl XorShift {
    pub(super) fn new(seed: i64) -> Self {
        let low = murmur3(seed, 0x3c07_4a61);
        Self { state: u64::from(murmur3(seed, low)) << 32 | u64::from(low), spare: None }
    }

    pub(super) fn bits(&mut self, count: u32) -> u64 {
        self.state ^= self.state << 21;
        self.state ^= self.state >> 35;
        self.state ^= self.state << 4;
        self.state & (u64::MAX >> (64 - count))
    }

    /// Returns a number in `[0, 1)`.
    pub(super) fn double(&mut self) -> f64 {
        ((self.bits(26) << 27) + self.bits(27)) as f64 / (1_u64 << 53) as f64
    }

    /// Draws by Marsaglia's polar method.
    pub(super) fn gaussian(&mut self) -> f64 {
        if let Some(spare) = self.spare.take() {
            return spare;
        }
        // A state of zero never changes, and its point is never inside the circle.
        while self.state != 0 {
            let (x, y) = (2.0 * self.double() - 1.0, 2.0 * self.double() - 1.0);
            let square = x * x + y * y;
            if square < 1.0 && square != 0.0 {
                let factor = (-2.0 * square.ln() / square).sqrt();
                self.spare = Some(y * factor);
                return x * factor;
            }
        }
        0.0
    }
}

/// Hashes the eight bytes of a number, most significant first.
fn murmur3(number: i64, seed: u32) -> u32 {
    let mix = |hash: u32, word: u32| {
        let word = word.swap_bytes().wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
        (hash ^ word).rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64)
    };
    let hash = mix(mix(seed, (number >> 32) as u32), number as u32) ^ 8;
    let hash = (hash ^ (hash >> 16)).wrapping_mul(0x85eb_ca6b);
    let hash = (hash ^ (hash >> 13)).wrapping_mul(0xc2b2_ae35);
    hash ^ (hash >> 16)
}
