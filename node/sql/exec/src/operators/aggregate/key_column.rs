//! One column of the keys of groups, compared as integers of its width.
//!
//! A text is a view of 16 bytes. Up to 12 bytes of text are inside the view, so only longer ones are followed to
//! their buffers.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ByteView, UInt32Array, new_empty_array};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow::compute::{cast, concat, take};
use arrow::datatypes::{ArrowNativeType, DataType};
use datafusion::common::{Result as DfResult, internal_err};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::dictionary::Dictionary;
use shoal_arrow::kernels::{PREFETCH_ROWS, exceeds_cache, prefetch};
use xxhash_rust::xxh3::xxh3_64;

use super::direct_index::KeyRange;
use crate::exchange::value_bytes;

/// Keys are stored in arrays of this many groups. They are not copied as the table grows, nor for its output.
pub(super) const CHUNK_GROUPS: usize = BATCH_ROWS;

/// An array of stored texts has at most this many buffers. Each batch adds one, and each copies the list of them.
const BUFFERS_MAX: usize = 64;

fn with_few_buffers(keys: ArrayRef) -> ArrayRef {
    match keys.as_string_view_opt() {
        Some(texts) if texts.data_buffers().len() > BUFFERS_MAX => Arc::new(texts.gc()),
        _ => keys,
    }
}

/// Marks a row whose group is not known yet.
pub(super) const NO_GROUP: usize = usize::MAX;

/// The longest text inside a view.
const INLINE_BYTES_MAX: u32 = 12;

/// The factor of the hash. Its bytes occur in no text, so no view cancels it.
const FACTOR: u64 = 0xf9c1_fec0_fbf6_c1f5;

/// NULL is hashed as this rare value.
const NULL_WORD: i128 = 0x5851_f42d_4c95_7f2d;

/// The stored keys of a column, and the *loaded* keys of the rows whose groups are sought.
pub(super) trait KeyColumn: Send + Sync {
    fn load(&mut self, keys: &ArrayRef) -> DfResult<()>;

    /// Loads stored keys, for a new index.
    fn load_chunk(&mut self, chunk: usize);

    /// Stores the keys of these loaded rows as the next groups, and unloads all rows.
    fn store(&mut self, rows: &UInt32Array) -> DfResult<()>;

    /// Mixes each loaded key into its row's hash. From then on, keys of 128 bits have no bounds.
    fn hash(&mut self, hashes: &mut [u64]);

    /// Sets [`NO_GROUP`] for the rows whose group has another key. Returns whether there were none.
    fn verify(&self, groups: &mut [usize]) -> bool;

    fn equals(&self, row: usize, other: KeyLocation) -> bool;

    /// Returns the bounds of the stored and the loaded keys. Keys of 128 bits count as their numbers in a
    /// dictionary, and have no bounds if they are many or long.
    fn bounds(&mut self) -> Option<KeyBounds>;

    /// Appends the bits of each loaded key to its row's code. Returns whether all keys are in the range.
    fn encode(&mut self, range: KeyRange, codes: &mut [u64]) -> bool;

    fn bytes(&self) -> usize;

    fn into_chunks(self: Box<Self>) -> Vec<ArrayRef>;
}

/// Where the key of a group is: stored, or still in the loaded row that started the group.
#[derive(Clone, Copy)]
pub(super) enum KeyLocation {
    Group(usize),
    Row(usize),
}

/// The least and the greatest key. Without any but NULL, `min` is greater than `max`.
#[derive(Clone, Copy)]
pub(super) struct KeyBounds {
    pub min: i64,
    pub max: i64,
    pub has_null: bool,
}

/// Returns the type in which keys are stored, if equal keys of this type have equal bits.
pub(crate) fn stored_type(of: &DataType) -> Option<DataType> {
    match of {
        DataType::Boolean => Some(DataType::Int8),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Some(DataType::Utf8View),
        DataType::Interval(_) | DataType::Decimal256(..) => None,
        _ => (of.is_integer() || of.is_temporal() || of.is_decimal()).then(|| of.clone()),
    }
}

pub(super) fn rows_without_group(groups: &[usize]) -> BooleanBuffer {
    BooleanBuffer::collect_bool(groups.len(), |row| groups[row] == NO_GROUP)
}

pub(super) fn key_column(of: &DataType) -> DfResult<Box<dyn KeyColumn>> {
    let Some(stored) = stored_type(of) else { return internal_err!("a hash aggregate has a key of type {of}") };
    Ok(match stored.primitive_width() {
        Some(1) => Box::new(TypedKeyColumn::<i8>::new(&stored)),
        Some(2) => Box::new(TypedKeyColumn::<i16>::new(&stored)),
        Some(4) => Box::new(TypedKeyColumn::<i32>::new(&stored)),
        Some(8) => Box::new(TypedKeyColumn::<i64>::new(&stored)),
        _ => Box::new(TypedKeyColumn::<i128>::new(&stored)),
    })
}

/// The bits of a key.
trait KeyBits: ArrowNativeType + Into<i128> + Eq {
    const IS_WIDE: bool = size_of::<Self>() > size_of::<u64>();
}

impl<W: ArrowNativeType + Into<i128> + Eq> KeyBits for W {}

struct TypedKeyColumn<W: KeyBits> {
    loaded: KeyArray<W>,
    empty: KeyArray<W>,
    chunks: Vec<KeyArray<W>>,
    bounds: KeyBounds,
    /// Present while it has all stored keys of 128 bits.
    dictionary: Option<Dictionary>,
    bytes: usize,
}

impl<W: KeyBits> TypedKeyColumn<W> {
    fn new(stored: &DataType) -> Self {
        let empty = KeyArray::new(new_empty_array(stored));
        let bounds = KeyBounds { min: i64::MAX, max: i64::MIN, has_null: false };
        let dictionary = W::IS_WIDE.then(Dictionary::default);
        Self { loaded: empty.clone(), empty, chunks: Vec::new(), bounds, dictionary, bytes: 0 }
    }

    /// Returns the numbers of the loaded keys in the dictionary, or gives it up.
    fn number_loaded(&mut self) -> Option<Vec<u16>> {
        let (mut dictionary, loaded) = (self.dictionary.take()?, &self.loaded);
        let mut numbers = vec![0; loaded.words.len()];
        let mut number_of = |word: W| dictionary.number(word.into());
        if loaded.is_plain() {
            for (number, word) in numbers.iter_mut().zip(loaded.words.iter()) {
                *number = number_of(*word)?;
            }
        } else {
            for (row, word) in loaded.words.iter().enumerate().filter(|(row, _)| !loaded.is_null(*row)) {
                numbers[row] = if loaded.long_text(*word).is_some() { None } else { number_of(*word) }?;
            }
        }
        self.dictionary = Some(dictionary);
        Some(numbers)
    }
}

impl<W: KeyBits> KeyColumn for TypedKeyColumn<W> {
    fn load(&mut self, keys: &ArrayRef) -> DfResult<()> {
        let stored = self.empty.array.data_type();
        self.loaded = KeyArray::new(if keys.data_type() == stored { Arc::clone(keys) } else { cast(keys, stored)? });
        Ok(())
    }

    fn load_chunk(&mut self, chunk: usize) {
        self.loaded = self.chunks[chunk].clone();
    }

    fn store(&mut self, rows: &UInt32Array) -> DfResult<()> {
        let loaded = std::mem::replace(&mut self.loaded, self.empty.clone());
        if rows.is_empty() {
            return Ok(());
        }
        let mut new = take(&loaded.array, rows, None)?;
        if let Some(texts) = new.as_string_view_opt().filter(|texts| !texts.data_buffers().is_empty()) {
            new = Arc::new(texts.gc());
        }
        self.bytes += value_bytes(&new);
        self.bounds = KeyArray::<W>::new(Arc::clone(&new)).widen(self.bounds);
        while !new.is_empty() {
            let open = self.chunks.pop_if(|chunk| chunk.words.len() < CHUNK_GROUPS);
            let count = new.len().min(CHUNK_GROUPS - open.as_ref().map_or(0, |open| open.words.len()));
            let piece = new.slice(0, count);
            self.chunks.push(KeyArray::new(match open {
                Some(open) => with_few_buffers(concat(&[&open.array, &piece])?),
                None => piece,
            }));
            new = new.slice(count, new.len() - count);
        }
        Ok(())
    }

    fn hash(&mut self, hashes: &mut [u64]) {
        self.dictionary = None;
        let loaded = &self.loaded;
        if loaded.is_plain() {
            return hashes.iter_mut().zip(loaded.words.iter()).for_each(|(hash, word)| mix::<W>(hash, (*word).into()));
        }
        for (row, (hash, word)) in hashes.iter_mut().zip(loaded.words.iter()).enumerate() {
            loaded.prefetch_text(row + PREFETCH_ROWS / 2);
            match loaded.is_null(row) {
                true => mix::<W>(hash, NULL_WORD),
                false => mix::<W>(hash, loaded.long_text(*word).map_or((*word).into(), |text| xxh3_64(text).into())),
            }
        }
    }

    fn verify(&self, groups: &mut [usize]) -> bool {
        let (loaded, words) = (&self.loaded, &self.loaded.words[..]);
        let far_chunks = if exceeds_cache(self.bytes) { &self.chunks[..] } else { &[] };
        let stored = move |later: &[usize], ahead: usize| {
            later.get(ahead).and_then(|group| Some((far_chunks.get(group / CHUNK_GROUPS)?, group % CHUNK_GROUPS)))
        };
        let prefetch_word = move |later: &[usize]| {
            if let Some((chunk, at)) = stored(later, PREFETCH_ROWS) {
                prefetch(&chunk.words, at);
            }
        };
        // A text's address is in its view, which has arrived by then.
        let prefetch_key = move |later: &[usize]| {
            prefetch_word(later);
            if let Some((chunk, at)) = stored(later, PREFETCH_ROWS / 2) {
                chunk.prefetch_text(at);
            }
        };
        match &self.chunks[..] {
            chunks if !loaded.is_plain() || self.bounds.has_null => {
                reject(words, groups, prefetch_key, |row, _, group| {
                    let chunk = chunks.get(group / CHUNK_GROUPS);
                    chunk.is_some_and(|chunk| !loaded.equals(row, chunk, group % CHUNK_GROUPS))
                })
            }
            [chunk] => {
                let stored = &chunk.words[..];
                reject(words, groups, |_| (), |_, word, group| stored.get(group).is_some_and(|stored| *stored != word))
            }
            chunks => reject(words, groups, prefetch_word, |_, word, group| {
                chunks.get(group / CHUNK_GROUPS).is_some_and(|chunk| chunk.words[group % CHUNK_GROUPS] != word)
            }),
        }
    }

    fn equals(&self, row: usize, other: KeyLocation) -> bool {
        match other {
            KeyLocation::Group(group) => {
                self.loaded.equals(row, &self.chunks[group / CHUNK_GROUPS], group % CHUNK_GROUPS)
            }
            KeyLocation::Row(other) => self.loaded.equals(row, &self.loaded, other),
        }
    }

    fn bounds(&mut self) -> Option<KeyBounds> {
        let bounds = self.loaded.widen(self.bounds);
        if !W::IS_WIDE {
            return Some(bounds);
        }
        self.number_loaded()?;
        Some(KeyBounds { min: 0, max: self.dictionary.as_ref()?.word_count() as i64 - 1, ..bounds })
    }

    fn encode(&mut self, range: KeyRange, codes: &mut [u64]) -> bool {
        if !W::IS_WIDE {
            return range.encode(self.loaded.words.iter().map(|word| narrow(*word)), self.loaded.nulls.as_ref(), codes);
        }
        let Some(numbers) = self.number_loaded() else { return false };
        range.encode(numbers.iter().map(|number| i64::from(*number)), self.loaded.nulls.as_ref(), codes)
    }

    fn bytes(&self) -> usize {
        self.bytes + self.dictionary.as_ref().map_or(0, Dictionary::bytes)
    }

    fn into_chunks(self: Box<Self>) -> Vec<ArrayRef> {
        self.chunks.into_iter().map(|chunk| chunk.array).collect()
    }
}

/// An array of keys, taken apart for quick access.
#[derive(Clone)]
struct KeyArray<W: KeyBits> {
    words: ScalarBuffer<W>,
    /// Present only if a key is NULL.
    nulls: Option<NullBuffer>,
    /// Present only if a text is too long for its view.
    texts: Option<Arc<[Buffer]>>,
    array: ArrayRef,
}

impl<W: KeyBits> KeyArray<W> {
    fn new(array: ArrayRef) -> Self {
        let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0).cloned();
        let Some(views) = array.as_string_view_opt() else {
            let data = array.to_data();
            let words = ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len());
            return Self { words, nulls, texts: None, array };
        };
        let is_long = |view: &u128| *view as u32 > INLINE_BYTES_MAX;
        let has_long = !views.data_buffers().is_empty() && views.views().iter().any(is_long);
        let texts = has_long.then(|| Arc::clone(views.data_buffers()));
        Self { words: views.views().inner().clone().into(), nulls, texts, array }
    }

    /// Whether the words alone tell the keys.
    fn is_plain(&self) -> bool {
        self.nulls.is_none() && self.texts.is_none()
    }

    #[inline]
    fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    #[inline]
    fn long_text(&self, word: W) -> Option<&[u8]> {
        let view = ByteView::from(word.into() as u128);
        let texts = self.texts.as_ref().filter(|_| W::IS_WIDE && view.length > INLINE_BYTES_MAX)?;
        Some(&texts[view.buffer_index as usize][view.offset as usize..][..view.length as usize])
    }

    #[inline]
    fn prefetch_text(&self, row: usize) {
        if let Some(text) = self.words.get(row).filter(|_| !self.is_null(row)).and_then(|word| self.long_text(*word)) {
            [0, text.len() / 2, text.len() - 1].into_iter().for_each(|at| prefetch(text, at));
        }
    }

    #[inline]
    fn equals(&self, row: usize, other: &Self, other_row: usize) -> bool {
        let (is_null, is_other_null) = (self.is_null(row), other.is_null(other_row));
        if is_null || is_other_null {
            return is_null == is_other_null;
        }
        let (word, other_word) = (self.words[row], other.words[other_row]);
        match self.long_text(word) {
            Some(text) => other.long_text(other_word) == Some(text),
            None => word == other_word,
        }
    }

    /// Extends bounds to these keys.
    fn widen(&self, mut bounds: KeyBounds) -> KeyBounds {
        bounds.has_null |= self.nulls.is_some();
        for (_, word) in self.words.iter().enumerate().filter(|(row, _)| !W::IS_WIDE && !self.is_null(*row)) {
            (bounds.min, bounds.max) = (bounds.min.min(narrow(*word)), bounds.max.max(narrow(*word)));
        }
        bounds
    }
}

/// Sets [`NO_GROUP`] where a row, its word and its group `differ`. Returns whether none did. `look_ahead` gets the
/// groups from each row on.
#[inline]
fn reject<W: KeyBits>(
    words: &[W],
    groups: &mut [usize],
    look_ahead: impl Fn(&[usize]),
    differ: impl Fn(usize, W, usize) -> bool,
) -> bool {
    let (groups, mut are_equal) = (&mut groups[..words.len()], true);
    for (row, word) in words.iter().enumerate() {
        look_ahead(&groups[row..]);
        if differ(row, *word, groups[row]) {
            (groups[row], are_equal) = (NO_GROUP, false);
        }
    }
    are_equal
}

#[inline]
fn narrow<W: KeyBits>(word: W) -> i64 {
    word.into() as i64
}

/// Mixes a word into a hash by a folded multiplication, as wyhash does.
#[inline]
fn mix<W: KeyBits>(hash: &mut u64, word: i128) {
    let high = if W::IS_WIDE { (word >> 64) as u64 } else { 0 };
    let product = u128::from(*hash ^ word as u64) * u128::from(FACTOR ^ high);
    *hash = product as u64 ^ (product >> 64) as u64;
}
