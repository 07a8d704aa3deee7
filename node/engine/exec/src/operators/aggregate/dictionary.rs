//! Numbers the few distinct values of a 128-bit key, so that short texts can be grouped as small integers.

/// More values than this are not numbered.
const WORDS_MAX: usize = 1024;

/// The table is at most an eighth full, so nearly every word is in its home slot.
const SLOT_BITS: u32 = 13;

/// Marks a free slot. It is the number of no word.
const FREE: u16 = u16::MAX;

/// The distinct words so far, numbered from 0.
pub(super) struct Dictionary {
    words: Vec<i128>,
    slots: Box<[u16; 1 << SLOT_BITS]>,
}

impl Dictionary {
    pub(super) fn new() -> Self {
        Self { words: Vec::new(), slots: Box::new([FREE; 1 << SLOT_BITS]) }
    }

    pub(super) fn len(&self) -> usize {
        self.words.len()
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.slots) + self.words.capacity() * size_of::<i128>()
    }

    /// Returns the number of a word, or `None` if it is new and there is no room.
    #[inline]
    pub(super) fn number(&mut self, word: i128, hash: u64) -> Option<u16> {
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
