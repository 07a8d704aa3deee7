//! Unpacks LZO1X: runs of literal bytes, and copies of earlier output.

/// Returns `None` if the block is malformed, or has more than `bytes_max`.
pub(crate) fn unpack(packed: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let (mut input, mut out) = (Input(packed), Vec::new());
    // The number of literals after an instruction decides what the codes below 16 mean in the next.
    let mut literals = if *packed.first()? > 17 { input.byte()? - 17 } else { 0 };
    loop {
        out.extend_from_slice(input.0.split_off(..literals)?);
        let code = input.byte()?;
        let (length, distance, low_bits) = match (code, literals) {
            (0..16, 0) => {
                literals = 3 + input.length(code, 15)?;
                continue;
            }
            (0..16, 1..4) => (2, (input.byte()? << 2) + (code >> 2) + 1, code),
            (0..16, _) => (3, (input.byte()? << 2) + (code >> 2) + 2049, code),
            (16..32, _) => {
                let (length, word) = (2 + input.length(code, 7)?, input.word()?);
                match ((code & 8) << 11) + (word >> 2) {
                    0 => return (input.0.is_empty() && out.len() <= bytes_max).then_some(out),
                    beyond => (length, 16384 + beyond, word),
                }
            }
            (32..64, _) => {
                let (length, word) = (2 + input.length(code, 31)?, input.word()?);
                (length, (word >> 2) + 1, word)
            }
            _ => ((code >> 5) + 1, (input.byte()? << 3) + ((code >> 2) & 7) + 1, code),
        };
        let end = Some(out.len() + length).filter(|end| *end <= bytes_max)?;
        let start = out.len().checked_sub(distance)?;
        while out.len() < end {
            out.extend_from_within(start..out.len().min(start + end - out.len()));
        }
        literals = low_bits & 3;
    }
}

struct Input<'a>(&'a [u8]);

impl Input<'_> {
    fn byte(&mut self) -> Option<usize> {
        self.0.split_off_first().map(|byte| usize::from(*byte))
    }

    fn word(&mut self) -> Option<usize> {
        Some(self.byte()? | (self.byte()? << 8))
    }

    /// Reads a length from the bits of `mask`. If those are zero, it goes on in further bytes.
    fn length(&mut self, code: usize, mask: usize) -> Option<usize> {
        if code & mask != 0 {
            return Some(code & mask);
        }
        let mut length = mask;
        loop {
            match self.byte()? {
                0 => length += 255,
                last => return Some(length + last),
            }
        }
    }
}
