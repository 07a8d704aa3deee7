//! Numbers the few distinct values of a 128-bit key, so that short texts can be grouped and sent as small integers.

use arrow::array::MAX_INLINE_VIEW_LEN;

/// More values than this are not numbered.
const WORDS_MAX: usize = 1024;

/// The table is at most an eighth full, so nearly every word is in its home slot.
const SLOT_BITS: u32 = 13;

/// The factors of the hash. Their bytes occur in no text, so no view cancels them.
const FACTORS: [u64; 2] = [0xf9c1_fec0_fbf6_c1f5, 0xc0fd_f5c1_f8ff_faf7];

/// Marks a free slot. It is the number of no word.
const FREE: u16 = u16::MAX;

/// The distinct words so far, numbered from 0.
pub struct Dictionary {
    words: Vec<i128>,
    slots: Box<[u16; 1 << SLOT_BITS]>,
}

impl Default for Dictionary {
    fn default() -> Self {
        Self { words: Vec::new(), slots: Box::new([FREE; 1 << SLOT_BITS]) }
    }
}

impl Dictionary {
    /// Returns the distinct texts and the number of each row's, if they are few and all lie in their views.
    pub fn of_short_texts<N: From<u16> + Copy>(views: &[u128]) -> Option<(Self, Vec<N>)> {
        let (mut dictionary, mut numbers) = (Self::default(), vec![N::from(0); views.len()]);
        for (number, view) in numbers.iter_mut().zip(views) {
            *number = (*view as u32 <= MAX_INLINE_VIEW_LEN).then(|| dictionary.number(view.cast_signed()))??.into();
        }
        Some((dictionary, numbers))
    }

    pub fn word_count(&self) -> usize {
        self.words.len()
    }

    /// Returns the words as views of texts.
    pub fn views(&self) -> Vec<u128> {
        self.words.iter().map(|word| word.cast_unsigned()).collect()
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.slots) + self.words.capacity() * size_of::<i128>()
    }

    /// Returns the number of a word, or `None` if it is new and there is no room.
    #[inline]
    pub fn number(&mut self, word: i128) -> Option<u16> {
        let product = u128::from(word as u64 ^ FACTORS[0]) * u128::from((word >> 64) as u64 ^ FACTORS[1]);
        let hash = (product as u64 ^ (product >> 64) as u64).wrapping_mul(FACTORS[0]);
        let home = (hash >> (u64::BITS - SLOT_BITS)) as usize;
        let number = self.slots[home];
        if self.words.get(usize::from(number)) == Some(&word) { Some(number) } else { self.probe(word, home) }
    }

    #[cold]
    fn probe(&mut self, word: i128, mut at: usize) -> Option<u16> {
        while let Some(other) = self.words.get(usize::from(self.slots[at])) {
            if *other == word {
                return Some(self.slots[at]);
            }
            at = (at + 1) % self.slots.len();
        }
        if self.words.len() == WORDS_MAX {
            return None;
        }
        self.slots[at] = self.words.len() as u16;
        self.words.push(word);
        Some(self.slots[at])
    }
}
