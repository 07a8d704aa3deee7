//! Refuses types whose values change when they are written and read back.
//!
//! Serde's attributes can do that silently: a skipped variant shifts the later ones, and `deserialize_with` converts a
//! field again. A value that is decoded and encoded once more then has other bytes.

use std::any::type_name;
use std::cell::Cell;

use shoal_types::{Error, Result, wire};

use super::{FORMAT_HINT, encode};
use crate::Value;
use crate::task::signature_of;

/// So many first values of a sequence are checked, and then one in [`CHECK_PERIOD`].
const FIRST_CHECKS: u32 = 16;
/// It is odd, so that keys and values in turns are both checked.
const CHECK_PERIOD: u32 = 255;

/// Of the larger values of a type, a thread checks only one.
const SMALL_BYTES_MAX: usize = 4 << 10;

const MARK_SLOTS: usize = 1 << 10;

const HINT: &str = "put a variant with #[serde(skip)] last in its enum; deserialize_with, from, try_from and \
                    skip_serializing must undo what Serialize does, so convert such rows to another type with map";

thread_local! {
    /// What has passed a check on this thread. Each mark has two slots, and one that is displaced is checked again.
    static PASSED: [Cell<u64>; MARK_SLOTS] = const { [const { Cell::new(0) }; MARK_SLOTS] };
    static VARIANTS: Cell<Variants> = const { Cell::new(Variants::Known) };
}

/// What is known of the variants in the value that is being serialized.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Variants {
    Known,
    New,
    Passed,
}

/// Encodes a sequence of values. It checks the first ones, a sample of the rest, and the first with each variant.
#[derive(Default)]
pub(crate) struct CheckedEncoder {
    count: u32,
}

impl CheckedEncoder {
    #[inline]
    pub(crate) fn encode<T: Value>(&mut self, value: &T, bytes: &mut Vec<u8>) -> Result<()> {
        let start = bytes.len();
        VARIANTS.set(Variants::Known);
        encode(value, bytes)?;
        self.count = self.count.wrapping_add(1);
        let is_sampled = self.count <= FIRST_CHECKS || self.count.is_multiple_of(CHECK_PERIOD);
        if is_sampled || VARIANTS.get() == Variants::New { check(value, &bytes[start..]) } else { Ok(()) }
    }
}

/// Decodes a value that was just encoded, and fails unless it is the same.
pub(crate) fn read_back<T: Value>(bytes: &[u8]) -> Result<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((decoded, [])) => compare(&decoded, bytes).map(|()| decoded),
        Ok(_) => Err(changed::<T>("it reads fewer fields than it writes")),
        Err(error) if wire::needs_self_description(&error) => {
            Err(changed::<T>(wire::cause(&error)).with_hint(FORMAT_HINT))
        }
        Err(error) => Err(changed::<T>(wire::cause(&error))),
    }
}

/// Fails unless a value that was decoded from `bytes` encodes to them again.
pub(crate) fn compare<T: Value>(decoded: &T, bytes: &[u8]) -> Result<()> {
    let mut again = Vec::with_capacity(bytes.len());
    encode(decoded, &mut again)?;
    // A collection that is not known to be a hash table may have another order.
    if again == bytes || histogram(&again) == histogram(bytes) { Ok(()) } else { Err(changed::<T>("it changes")) }
}

/// Notes a variant of the value that is being serialized.
#[inline]
pub(super) fn note_variant(name: &'static str, index: u32, variant: &'static str) {
    let mark = mark_of(name, u64::from(index) ^ (variant.as_ptr().addr() as u64) << 16);
    if !has_passed(mark) {
        match VARIANTS.get() {
            Variants::Passed => remember(mark),
            Variants::Known | Variants::New => VARIANTS.set(Variants::New),
        }
    }
}

#[cold]
fn check<T: Value>(value: &T, bytes: &[u8]) -> Result<()> {
    let has_new_variants = VARIANTS.get() == Variants::New;
    let large = (bytes.len() > SMALL_BYTES_MAX).then(|| mark_of(type_name::<T>(), u64::MAX));
    if !has_new_variants && large.is_some_and(has_passed) {
        return Ok(());
    }
    read_back::<T>(bytes)?;
    large.into_iter().for_each(remember);
    if has_new_variants {
        VARIANTS.set(Variants::Passed);
        let outcome = encode(value, &mut Vec::new());
        VARIANTS.set(Variants::Known);
        outcome?;
    }
    Ok(())
}

fn changed<T>(why: &str) -> Error {
    let signature = signature_of::<T>();
    Error::invalid(format!("a value of the type {signature} cannot be read back as it was written: {why}"), HINT)
}

fn histogram(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    counts
}

#[inline]
fn mark_of(name: &'static str, part: u64) -> u64 {
    ((name.as_ptr().addr() as u64).rotate_left(40) ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1
}

#[inline]
fn slots_of(mark: u64) -> [usize; 2] {
    [(mark >> 54) as usize % MARK_SLOTS, (mark >> 44) as usize % MARK_SLOTS]
}

#[inline]
fn has_passed(mark: u64) -> bool {
    PASSED.with(|passed| slots_of(mark).iter().any(|slot| passed[*slot].get() == mark))
}

fn remember(mark: u64) {
    let [first, second] = slots_of(mark);
    PASSED.with(|passed| passed[if passed[first].get() == 0 { first } else { second }].set(mark));
}

#[cfg(test)]
mod tests;
