//! Seeds made into what their decoders may not expect.

/// SplitMix64 (Steele, Lea, Flood 2014): enough to choose by.
pub(super) struct Random(pub(crate) u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Less than `end`; 0 where there is nothing less.
    fn below(&mut self, end: usize) -> usize {
        (self.next() % (end as u64).max(1)) as usize
    }

    fn choose<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}

/// Lengths, counts and numbers at the end of what they can be: little-endian
/// and as postcard's varints.
const EXTREMES: [&[u8]; 10] = [
    &[0],
    &[0xff],
    &[0xff; 2],
    &[0xff; 4],
    &[0, 0, 1, 0],
    &[0xff; 8],
    &[0xff, 0xff, 0x03],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    &[0x80; 10],
];

/// No longer input is tried: a frame's length and a little more.
const BYTES_MAX: usize = (1 << 20) + 64;

/// One of the seeds, changed in a few places.
pub(super) fn mutated(seeds: &[Vec<u8>], random: &mut Random) -> Vec<u8> {
    let mut bytes = random.choose(seeds).clone();
    for _ in 0..1 + random.below(4) {
        let at = random.below(bytes.len());
        let end = at + random.below(bytes.len() + 1 - at);
        match random.below(9) {
            0 | 1 if !bytes.is_empty() => bytes[at] ^= 1 << random.below(8),
            2 if !bytes.is_empty() => bytes[at] = random.next() as u8,
            3 => bytes.truncate(at),
            4 => drop(bytes.drain(at..end)),
            5 => {
                let again: Vec<u8> = bytes[at..end].to_vec();
                let times = 1 << random.below(6);
                bytes.splice(at..at, again.repeat(times));
            }
            6 => {
                let other = random.choose(seeds);
                let from = random.below(other.len());
                bytes.splice(at.., other[from..].iter().copied());
            }
            7 => {
                let extreme = *random.choose(&EXTREMES);
                let replaced = at..(at + extreme.len()).min(bytes.len());
                bytes.splice(replaced, extreme.iter().copied());
            }
            _ => {
                let extreme = *random.choose(&EXTREMES);
                bytes.splice(at..(at + 1).min(bytes.len()), extreme.iter().copied());
            }
        }
        bytes.truncate(BYTES_MAX);
    }
    bytes
}

/// Numbers and signs that a parser of text may not expect.
const ODD_WORDS: [&str; 14] = [
    "0",
    "-1",
    "2147483648",
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551616",
    "1e999",
    "''",
    "\"",
    "\\",
    "é",
    "İ",
    "\0",
    "\n",
];

/// One of the seeds with a few words replaced, removed or repeated. A repeated opening nests what follows it.
pub(super) fn mutated_text(seeds: &[Vec<u8>], random: &mut Random) -> Vec<u8> {
    if random.below(8) == 0 {
        return mutated(seeds, random);
    }
    let mut words = words_of(random.choose::<Vec<u8>>(seeds));
    for _ in 0..1 + random.below(3) {
        let replaced = span(words.len(), random);
        let replacement = match random.below(8) {
            0 => Vec::new(),
            1 | 2 => vec![random.choose(&ODD_WORDS).as_bytes()],
            3 => words[replaced.clone()].repeat(2 << random.below(11)),
            _ => {
                let other = words_of(random.choose::<Vec<u8>>(seeds));
                other[span(other.len(), random)].to_vec()
            }
        };
        words.splice(replaced, replacement);
    }
    let mut bytes = words.concat();
    bytes.truncate(BYTES_MAX);
    bytes
}

/// Splits a text into runs of letters and digits, and single other bytes.
fn words_of(text: &[u8]) -> Vec<&[u8]> {
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    text.chunk_by(|one, next| is_letter(one) && is_letter(next)).collect()
}

/// Chooses a few neighbouring words, most often one.
fn span(words: usize, random: &mut Random) -> std::ops::Range<usize> {
    let (start, longest) = (random.below(words), 1 << random.below(4));
    start..words.min(start + 1 + random.below(longest))
}
