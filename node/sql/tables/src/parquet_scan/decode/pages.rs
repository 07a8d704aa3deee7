//! Decodes the plain and dictionary pages of a flat column into compact arrays.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, PrimitiveArray, UInt8Array, UInt16Array,
    UInt32Array,
};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::{DataType, UInt8Type, UInt16Type, UInt32Type};
use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::column::page::{Page, PageReader};
use parquet::errors::Result as ParquetResult;
use parquet::file::metadata::ColumnChunkMetaData;
use shoal_arrow::batches::BATCH_ROWS;

use super::damaged;
use super::hybrid::HybridDecoder;
use super::plain::{Storage, TextPage, split_off};
use crate::parquet_scan::compact::CompactArray;

/// Numbers of eight bytes or more keep a dictionary of up to so many entries. A larger one would crowd the processor's
/// cache whenever it is expanded.
const NUMBER_ENTRIES_MAX: usize = 1 << 13;

/// The deprecated encoding `BIT_PACKED`, by its number in the format.
const BARE_BITS: i32 = 4;

pub(super) struct PageDecoder {
    pages: Box<dyn PageReader>,
    storage: Storage,
    data_type: DataType,
    is_nullable: bool,
    dictionary: Option<Dictionary>,
    page: Option<DataPage>,
}

enum Dictionary {
    /// Batches hold keys into these values.
    Kept(ArrayRef),
    /// Batches get the values themselves, before they are tested or cached.
    Applied(Arc<CompactArray>),
}

/// What is left of a data page.
struct DataPage {
    rows: usize,
    /// 1 for a value, 0 for NULL.
    levels: Option<HybridDecoder>,
    values: PageValues,
}

enum PageValues {
    Plain(Bytes),
    Texts(TextPage),
    Keys(HybridDecoder),
}

impl PageDecoder {
    /// Returns how the chunk's values are stored, if this decoder is the one for it.
    pub(super) fn storage(chunk: &ColumnChunkMetaData, data_type: &DataType) -> Option<Storage> {
        let is_keys = |encoding: Encoding| matches!(encoding, Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY);
        let is_plain = |encoding: Encoding| encoding == Encoding::PLAIN;
        let is_levels = |encoding: Encoding| encoding == Encoding::RLE || encoding as i32 == BARE_BITS;
        let has_keys = chunk.encodings().any(is_keys);
        let is_known = (has_keys || chunk.encodings().any(is_plain))
            && chunk.encodings().all(|encoding| is_keys(encoding) || is_plain(encoding) || is_levels(encoding));
        Storage::of(chunk.column_descr(), data_type).filter(|_| is_known)
    }

    pub(super) fn new(pages: Box<dyn PageReader>, storage: Storage, data_type: DataType, is_nullable: bool) -> Self {
        Self { pages, storage, data_type, is_nullable, dictionary: None, page: None }
    }

    /// Decodes the next `rows` rows. Fails if the pages have fewer.
    pub(super) fn read(&mut self, mut rows: usize) -> ParquetResult<CompactArray> {
        let mut parts = Vec::new();
        while rows > 0 {
            let mut page = self.take_page()?;
            let count = page.rows.min(rows);
            parts.push(self.read_from(&mut page, count)?);
            (rows, page.rows) = (rows - count, page.rows - count);
            self.page = (page.rows > 0).then_some(page);
        }
        Ok(CompactArray::concat(&parts)?)
    }

    /// Skips the next `rows` rows. Pages that hold no others are not decompressed.
    pub(super) fn skip(&mut self, mut rows: usize) -> ParquetResult<()> {
        while rows > 0 {
            if self.page.is_none()
                && let Some(next) = self.pages.peek_next_page()?.filter(|next| !next.is_dict)
                && let Some(left) = next.num_levels.and_then(|count| rows.checked_sub(count))
            {
                self.pages.skip_next_page()?;
                rows = left;
                continue;
            }
            let mut page = self.take_page()?;
            if page.rows <= rows {
                rows -= page.rows;
                continue;
            }
            let count = rows.min(BATCH_ROWS);
            self.read_from(&mut page, count)?;
            (rows, page.rows) = (rows - count, page.rows - count);
            self.page = Some(page);
        }
        Ok(())
    }

    /// Whether all rows have been read.
    pub(super) fn has_ended(&mut self) -> ParquetResult<bool> {
        Ok(self.page.is_none() && self.next_page()?.is_none())
    }

    fn take_page(&mut self) -> ParquetResult<DataPage> {
        match self.page.take() {
            Some(page) => Ok(page),
            None => self.next_page()?.ok_or_else(|| damaged("is missing")),
        }
    }

    fn read_from(&self, page: &mut DataPage, rows: usize) -> ParquetResult<CompactArray> {
        let places = page.levels.as_mut().map(|levels| places(levels, rows)).transpose()?.flatten();
        let count = rows - places.as_ref().map_or(0, Array::null_count);
        let values = match (&mut page.values, &self.dictionary) {
            (PageValues::Plain(bytes), _) => self.storage.read(bytes, count, &self.data_type)?,
            (PageValues::Texts(texts), _) => CompactArray::Plain(texts.read(count)?),
            (PageValues::Keys(keys), Some(dictionary)) => dictionary.with_keys(keys, count)?,
            (PageValues::Keys(_), None) if count == 0 => self.storage.read(&mut Bytes::new(), 0, &self.data_type)?,
            (PageValues::Keys(_), None) => return Err(damaged("has keys and no dictionary")),
        };
        Ok(match places {
            Some(places) if self.storage == Storage::Text => spread_texts(&values, &places)?,
            Some(places) => values.take(&places)?,
            None => values,
        })
    }

    /// Returns the next data page that has rows.
    fn next_page(&mut self) -> ParquetResult<Option<DataPage>> {
        while let Some(page) = self.pages.get_next_page()? {
            let (rows, encoding, mut bytes) = (page.num_values() as usize, page.encoding(), page.buffer().clone());
            let levels = match page {
                Page::DictionaryPage { .. } => {
                    self.dictionary = Some(self.dictionary(bytes, rows, encoding)?);
                    continue;
                }
                _ if rows == 0 => continue,
                Page::DataPage { .. } if !self.is_nullable => None,
                Page::DataPage { def_level_encoding: Encoding::RLE, .. } => {
                    let length = bytes::Buf::get_u32_le(&mut split_off(&mut bytes, 1, 4)?);
                    Some(HybridDecoder::new(split_off(&mut bytes, length as usize, 1)?, 1)?)
                }
                Page::DataPage { def_level_encoding, .. } if def_level_encoding as i32 == BARE_BITS => {
                    Some(HybridDecoder::of_bits(split_off(&mut bytes, rows.div_ceil(8), 1)?))
                }
                Page::DataPage { .. } => return Err(damaged("has NULLs in an unknown encoding")),
                Page::DataPageV2 { rep_levels_byte_len, def_levels_byte_len, .. } => {
                    split_off(&mut bytes, rep_levels_byte_len as usize, 1)?;
                    let levels = HybridDecoder::new(split_off(&mut bytes, def_levels_byte_len as usize, 1)?, 1)?;
                    self.is_nullable.then_some(levels)
                }
            };
            let values = match encoding {
                Encoding::PLAIN if self.storage == Storage::Text => PageValues::Texts(TextPage::new(bytes)),
                Encoding::PLAIN => PageValues::Plain(bytes),
                Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY => {
                    // A page of NULLs may lack even the width of its keys.
                    let width = bytes::Buf::try_get_u8(&mut bytes).unwrap_or(0);
                    PageValues::Keys(HybridDecoder::new(bytes, width)?)
                }
                _ => return Err(damaged("has an encoding that the footer does not list")),
            };
            return Ok(Some(DataPage { rows, levels, values }));
        }
        Ok(None)
    }

    fn dictionary(&self, mut bytes: Bytes, entries: usize, encoding: Encoding) -> ParquetResult<Dictionary> {
        if !matches!(encoding, Encoding::PLAIN | Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY) {
            return Err(damaged("has a dictionary in an unknown encoding"));
        }
        let values = self.storage.read(&mut bytes, entries, &self.data_type)?;
        // Keys pay if they take at most a quarter of the room of their values.
        let entries_max = match self.data_type.primitive_width() {
            None => usize::MAX,
            Some(8..) => NUMBER_ENTRIES_MAX,
            Some(_) => 1 << 8,
        };
        Ok(if entries <= entries_max {
            Dictionary::Kept(values.expand()?)
        } else {
            Dictionary::Applied(Arc::new(values))
        })
    }
}

impl Dictionary {
    /// Returns the rows of the next `count` keys.
    fn with_keys(&self, keys: &mut HybridDecoder, count: usize) -> ParquetResult<CompactArray> {
        let values = match self {
            Self::Kept(values) => Arc::clone(values),
            Self::Applied(values) => {
                let keys = Arc::new(UInt32Array::from(keys.read_keys::<u32>(count, values.rows().len())?));
                return Ok(CompactArray::Unapplied { keys, values: Arc::clone(values) });
            }
        };
        // Texts need one more key, for NULL.
        let entries = values.len();
        let keys: ArrayRef = match entries + usize::from(values.data_type().is_string()) {
            ..=0x100 => Arc::new(UInt8Array::from(keys.read_keys::<u8>(count, entries)?)),
            0x101..=0x1_0000 => Arc::new(UInt16Array::from(keys.read_keys::<u16>(count, entries)?)),
            _ => Arc::new(UInt32Array::from(keys.read_keys::<u32>(count, entries)?)),
        };
        Ok(CompactArray::Dictionary { keys, values })
    }
}

/// Puts texts in their places, with an empty one behind each NULL: any other would be counted and copied with the rows.
fn spread_texts(texts: &CompactArray, places: &UInt32Array) -> ParquetResult<CompactArray> {
    // For a NULL whose index is out of range, Arrow takes an empty value.
    fn out_of_range<K: ArrowPrimitiveType>(indices: &dyn Array) -> ArrayRef {
        let mut values = indices.as_primitive::<K>().values().to_vec();
        if let Some(nulls) = indices.nulls() {
            (!nulls.inner()).set_indices().for_each(|row| values[row] = K::Native::MAX_TOTAL_ORDER);
        }
        Arc::new(PrimitiveArray::<K>::new(values.into(), indices.nulls().cloned()))
    }
    let CompactArray::Dictionary { values, .. } = texts else {
        return Ok(texts.take(&out_of_range::<UInt32Type>(places))?);
    };
    let spread = texts.take(places)?;
    Ok(spread.with_rows(match spread.rows().data_type() {
        _ if values.as_string_view().data_buffers().is_empty() => return Ok(spread),
        DataType::UInt8 => out_of_range::<UInt8Type>(spread.rows()),
        DataType::UInt16 => out_of_range::<UInt16Type>(spread.rows()),
        _ => out_of_range::<UInt32Type>(spread.rows()),
    }))
}

/// Returns for each of the next rows its place among the stored values, or NULL. Returns `None` if no row is NULL.
fn places(levels: &mut HybridDecoder, rows: usize) -> ParquetResult<Option<UInt32Array>> {
    if levels.skip_run(1, rows)? {
        return Ok(None);
    }
    let mut places = levels.read(rows)?;
    let nulls = NullBuffer::new(BooleanBuffer::collect_bool(rows, |row| places[row] == 1));
    if nulls.null_count() == 0 {
        return Ok(None);
    }
    let mut next = 0;
    for place in &mut places {
        (*place, next) = (next, next + u32::from(*place == 1));
    }
    Ok(Some(UInt32Array::new(places.into(), Some(nulls))))
}
