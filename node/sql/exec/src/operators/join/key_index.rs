//! Numbers the distinct codes of a build side from 0, and finds the numbers of other rows' codes.

use shoal_arrow::kernels::{collect_vectorized, prefetch, rows_ahead};

use super::key_codes::NO_CODE;

/// A bitmap has at most this many codes for each row, which is 32 bytes, or this many in all.
const BITMAP_CODES_PER_ROW_MAX: u64 = 128;
const BITMAP_CODES_MIN: u64 = 1 << 20;

/// An entry of a bitmap has the bits of this many codes.
const ENTRY_CODES: u64 = 32;

/// An odd factor that carries all bits of a code into its tag.
const SPREAD: u64 = 0xd6e8_feb8_6659_fd93;

#[derive(Debug)]
pub(super) enum KeyIndex {
    /// Each code below this one occurs, and is its own number.
    Complete(u64),
    /// A code's number is the count of the bits before its own. An entry has bits in its lower half, and the count of
    /// all earlier bits in its upper half.
    Bitmap(Vec<u64>),
    /// A table with linear probing that is at most half full. A slot has a tag in its upper half and a number plus one
    /// in its lower half, or is zero. `codes` has the code of each number.
    Hashed { slots: Vec<u64>, codes: Vec<u64> },
}

/// The rows whose keys were found, in order, and the numbers of those keys.
#[derive(Debug, Clone, Default)]
pub(super) struct FoundKeys {
    pub rows: Vec<u32>,
    pub numbers: Vec<u32>,
}

impl KeyIndex {
    /// Indexes codes, which are below `end` if that is known. Also returns their numbers, and how many are distinct.
    pub(super) fn new(codes: &[u64], end: Option<u64>) -> (Self, FoundKeys, usize) {
        let bitmap_codes_max = BITMAP_CODES_MIN.max(codes.len() as u64 * BITMAP_CODES_PER_ROW_MAX);
        let Some(end) = end.filter(|end| *end <= bitmap_codes_max) else { return Self::hashed(codes) };
        let mut entries = vec![0_u64; end.div_ceil(ENTRY_CODES) as usize];
        let mut ahead = rows_ahead(codes, &entries);
        for code in codes {
            ahead.next().inspect(|code| prefetch(&entries, (*code / ENTRY_CODES) as usize));
            if let Some(entry) = entries.get_mut((code / ENTRY_CODES) as usize) {
                *entry |= 1 << (code % ENTRY_CODES);
            }
        }
        let mut count = 0;
        for entry in &mut entries {
            (*entry, count) = (*entry | count << 32, count + u64::from(entry.count_ones()));
        }
        let index = if count == end { Self::Complete(end) } else { Self::Bitmap(entries) };
        let found = index.find(codes);
        (index, found, count as usize)
    }

    fn hashed(all: &[u64]) -> (Self, FoundKeys, usize) {
        let rows = rows_where(all, |code| code != NO_CODE);
        let mut slots = vec![0; (2 * rows.len()).next_power_of_two().max(2)];
        let (mut codes, mut numbers) = (Vec::new(), Vec::with_capacity(rows.len()));
        let mut ahead = rows_ahead(&rows, &slots);
        for code in rows.iter().map(|row| all[*row as usize]) {
            ahead.next().inspect(|row| prefetch(&slots, home_of(&slots, all[**row as usize])));
            numbers.push(search(&slots, &codes, code).unwrap_or_else(|free| {
                codes.push(code);
                slots[free] = tag_of(code) << 32 | codes.len() as u64;
                codes.len() as u32 - 1
            }));
        }
        let count = codes.len();
        (Self::Hashed { slots, codes }, FoundKeys { rows, numbers }, count)
    }

    pub(super) fn find(&self, wanted: &[u64]) -> FoundKeys {
        let code_of = move |row: &u32| wanted[*row as usize];
        match *self {
            Self::Complete(end) => {
                let rows = rows_where(wanted, move |code| code < end);
                FoundKeys { numbers: rows.iter().map(|row| code_of(row) as u32).collect(), rows }
            }
            Self::Bitmap(ref entries) => {
                let (entries, mut ahead) = (&entries[..], rows_ahead(wanted, entries));
                let entry_of = move |code: u64| entries.get((code / ENTRY_CODES) as usize).copied().unwrap_or(0);
                let rows = rows_where(wanted, move |code| {
                    ahead.next().inspect(|code| prefetch(entries, (*code / ENTRY_CODES) as usize));
                    entry_of(code) >> (code % ENTRY_CODES) & 1 == 1
                });
                let mut ahead = rows_ahead(&rows, entries);
                let numbers = collect_vectorized(rows.iter().map(
                    #[inline(always)]
                    move |row| {
                        ahead.next().inspect(|row| prefetch(entries, (code_of(row) / ENTRY_CODES) as usize));
                        let (entry, bit) = (entry_of(code_of(row)), code_of(row) % ENTRY_CODES);
                        (entry >> 32) as u32 + (entry as u32 & !(u32::MAX << bit)).count_ones()
                    },
                ));
                FoundKeys { rows, numbers }
            }
            Self::Hashed { ref slots, ref codes } => {
                let mut ahead = rows_ahead(wanted, slots);
                // This also brings the slots, and the codes that they name, into the processor's cache.
                let mut rows = rows_where(wanted, move |code| {
                    ahead.next().inspect(|code| prefetch(slots, home_of(slots, **code)));
                    let slot = slots[home_of(slots, code)];
                    prefetch(codes, (slot as u32).saturating_sub(1) as usize);
                    (code != NO_CODE) & (slot != 0)
                });
                let mut numbers = Vec::with_capacity(rows.len());
                rows.retain(|row| search(slots, codes, code_of(row)).map(|number| numbers.push(number)).is_ok());
                FoundKeys { rows, numbers }
            }
        }
    }
}

/// Lists the rows whose codes pass a test. No branch depends on it, since it cannot be predicted.
#[inline]
fn rows_where(codes: &[u64], mut passes: impl FnMut(u64) -> bool) -> Vec<u32> {
    let (mut rows, mut count) = (vec![0; codes.len()], 0);
    for (code, row) in codes.iter().zip(0..) {
        rows[count] = row;
        count += usize::from(passes(*code));
    }
    rows.truncate(count);
    rows
}

/// Returns the number of a code, or else the free slot in which it belongs.
#[inline]
fn search(slots: &[u64], codes: &[u64], code: u64) -> Result<u32, usize> {
    let mut at = home_of(slots, code);
    loop {
        let slot = slots[at];
        let Some(number) = (slot as u32).checked_sub(1) else { return Err(at) };
        if slot >> 32 == tag_of(code) && codes[number as usize] == code {
            return Ok(number);
        }
        at = (at + 1) & (slots.len() - 1);
    }
}

#[inline]
fn tag_of(code: u64) -> u64 {
    let product = code.wrapping_mul(SPREAD);
    (product ^ product >> 32).wrapping_mul(SPREAD) >> 32
}

#[inline]
fn home_of(slots: &[u64], code: u64) -> usize {
    tag_of(code) as usize & (slots.len() - 1)
}
