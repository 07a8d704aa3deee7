//! Delta encoding: a value as the ranges that it shares with the one before it, and the bytes between those.
//!
//! The register of a stream lists all its segments, and an append changes a few hundred of those bytes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The lengths of the values that are patched. A shorter one takes a page of the disk either way.
const VALUE_BYTES: std::ops::RangeInclusive<usize> = 2 << 10..=4 << 20;

/// The old value is indexed in blocks of this length, so a shared range of twice as much is found.
const BLOCK_BYTES: usize = 32;

#[derive(Serialize, Deserialize)]
struct Patch {
    pieces: Vec<Piece>,
    /// The beginning of the new value's hash.
    check: [u8; 8],
}

/// New bytes, and then a range of the old value.
#[derive(Serialize, Deserialize)]
struct Piece {
    literal: Bytes,
    start: usize,
    length: usize,
}

/// The patch from `old` to `new`; `None` unless it saves half. Its time is linear in their lengths.
pub(super) fn encode(old: &[u8], new: &Bytes) -> Option<Bytes> {
    if !VALUE_BYTES.contains(&old.len()) || !VALUE_BYTES.contains(&new.len()) {
        return None;
    }
    let mut starts = vec![0; 2 * old.len() / BLOCK_BYTES];
    let slots = starts.len();
    for (number, block) in old.as_chunks::<BLOCK_BYTES>().0.iter().enumerate() {
        starts[slot(block, slots)] = number * BLOCK_BYTES;
    }
    let (mut pieces, mut done, mut at) = (Vec::new(), 0, 0);
    while let Some(block) = new.get(at..at + BLOCK_BYTES) {
        let start = starts[slot(block, slots)];
        if !old[start..].starts_with(block) {
            at += 1;
            continue;
        }
        let before = old[..start].iter().rev().zip(new[done..at].iter().rev()).take_while(|(a, b)| a == b).count();
        let behind = shared_prefix(&old[start..], &new[at..]);
        pieces.push(Piece { literal: new.slice(done..at - before), start: start - before, length: before + behind });
        at += behind;
        done = at;
    }
    pieces.push(Piece { literal: new.slice(done..), start: 0, length: 0 });
    super::row::encode(&Patch { pieces, check: check(new) }).ok().filter(|patch| patch.len() <= new.len() / 2)
}

/// The new value; `None` if this is no patch of `old`.
pub(super) fn apply(old: &[u8], patch: &[u8]) -> Option<Bytes> {
    let patch: Patch = super::row::decode(patch).ok().filter(|_| VALUE_BYTES.contains(&old.len()))?;
    let mut new = Vec::with_capacity(old.len());
    for Piece { literal, start, length } in patch.pieces {
        new.extend_from_slice(&literal);
        new.extend_from_slice(old.get(start..)?.get(..length)?);
        if new.len() > *VALUE_BYTES.end() {
            return None;
        }
    }
    (check(&new) == patch.check).then(|| new.into())
}

fn slot(block: &[u8], slots: usize) -> usize {
    let mut hash = 0u64;
    for word in block.as_chunks().0 {
        hash = (hash.rotate_left(29) ^ u64::from_le_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    (hash >> 32) as usize % slots
}

fn shared_prefix(one: &[u8], other: &[u8]) -> usize {
    let blocks = one.as_chunks::<BLOCK_BYTES>().0.iter().zip(other.as_chunks::<BLOCK_BYTES>().0);
    let whole = blocks.take_while(|(a, b)| a == b).count() * BLOCK_BYTES;
    whole + one[whole..].iter().zip(&other[whole..]).take_while(|(a, b)| a == b).count()
}

fn check(value: &[u8]) -> [u8; 8] {
    let mut check = [0; 8];
    check.copy_from_slice(&blake3::hash(value).as_bytes()[..8]);
    check
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_gives_the_new_value_or_none_and_is_about_as_long_as_the_change() {
        let mut state = 7u64;
        let mut below = |bound: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % bound
        };
        for letters in [1, 2, 256] {
            let mut old: Bytes = (0..12_000).map(|_| below(letters) as u8).collect();
            for _ in 0..100 {
                let mut new = old.to_vec();
                for _ in 0..below(5) {
                    let start = [0, new.len(), below(new.len())][below(3)];
                    let end = new.len().min(start + below(100));
                    new.splice(start..end, (0..below(100)).map(|_| below(letters) as u8));
                }
                let new = Bytes::from(new);
                let mut patch = encode(&old, &new).unwrap().to_vec();
                assert_eq!(apply(&old, &patch).as_ref(), Some(&new));
                assert!(letters == 1 || patch.len() < 800, "{}", patch.len());
                let broken = below(patch.len());
                patch[broken] ^= 1 << below(8);
                assert!(apply(&old, &patch).is_none_or(|value| value == new));
                old = new;
            }
        }
    }
}
