//! Builds Arrow columns from JSON values.

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use arrow::array::{
    Array, ArrayRef, BooleanArray, BooleanBufferBuilder, Decimal128Array, Float64Array, Int64Array, ListArray,
    StringArray, StructArray,
};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::error::ArrowError;
use shoal_arrow::value_size::slot_bytes;

use super::kind::float;
use super::text::JsonType;
use super::{InferredType, JsonParser, JsonReadError, usual};

/// At most this many members may become columns after sampling. A file with more is refused.
const NEW_MEMBERS_MAX: usize = 10_000;

/// The names of at most so many members of an object are remembered, if they have at most so many bytes.
const KNOWN_NAMES_MAX: usize = 1 << 10;
const KNOWN_NAME_BYTES_MAX: usize = 1 << 8;

/// Builds a column of one type from JSON values.
///
/// A text column accepts any value as written. Other columns accept only values that they can return unchanged.
struct JsonColumn {
    /// Whether a text that its cast would refuse is a misfit at once, so that its row can be skipped.
    checks_casts: bool,
    /// The validity bitmap: false for null.
    valid: BooleanBufferBuilder,
    values: JsonValues,
    data_type: DataType,
    /// The room that any value takes.
    slot_bytes: u64,
}

enum JsonValues {
    /// No value is expected.
    Nulls,
    Bools(BooleanBufferBuilder),
    Ints(Vec<i64>),
    Decimals(Vec<i128>, i128),
    Floats(Vec<f64>),
    /// The concatenated bytes of the values, and the end of each.
    Text(Vec<u8>, Vec<i32>),
    List(FieldRef, Box<JsonColumn>, Vec<i32>),
    Struct(Fields, MemberColumns),
}

/// Builds one column for each member of an object.
pub(crate) struct MemberColumns {
    names: Vec<String>,
    places: HashMap<String, usize>,
    columns: Vec<JsonColumn>,
    /// The column of the next member, if members come in column order.
    next: usize,
    /// What stood before each value of the last object, such as `,"id":`, and where that value went. Most objects of a
    /// file have the same names in the same order.
    known: Vec<(Vec<u8>, MemberTarget)>,
    others: UnknownMembers,
}

/// The policy for members that have no column.
enum UnknownMembers {
    /// They are skipped, except that wanted ones are recorded in `found`.
    Rows { wanted: NewMembers, found: IndexMap<String, InferredType> },
    /// The object is a misfit, so its column will be widened with the member.
    Misfit,
}

/// Selects the members without a column that a scan reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewMembers {
    #[default]
    None,
    All,
    /// Members with one of these names, ignoring case.
    Named(Vec<String>),
}

impl NewMembers {
    fn has(&self, name: &str) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Named(names) => names.iter().any(|wanted| wanted.to_lowercase() == name.to_lowercase()),
        }
    }
}

/// The destination of a member's value.
#[derive(Clone, Copy)]
enum MemberTarget {
    Column(usize),
    New(usize),
    Nowhere,
    Misfit,
}

impl JsonColumn {
    fn new(data_type: &DataType) -> Self {
        Self::taking(data_type, data_type)
    }

    /// Makes a column that accepts values of type `taken` (none if that is `Null`) and returns them as `data_type`.
    fn taking(taken: &DataType, data_type: &DataType) -> Self {
        let values = match taken {
            DataType::Null => JsonValues::Nulls,
            DataType::Boolean => JsonValues::Bools(BooleanBufferBuilder::new(0)),
            DataType::Int64 => JsonValues::Ints(Vec::new()),
            DataType::Decimal128(digits, 0) => JsonValues::Decimals(Vec::new(), 10i128.pow(u32::from(*digits).min(38))),
            DataType::Float64 => JsonValues::Floats(Vec::new()),
            DataType::List(items) => {
                JsonValues::List(Arc::clone(items), Box::new(Self::new(items.data_type())), vec![0])
            }
            DataType::Struct(fields) => JsonValues::Struct(fields.clone(), MemberColumns::within(fields)),
            // Other types come from the query, and are cast from text.
            _ => JsonValues::Text(Vec::new(), vec![0]),
        };
        Self {
            checks_casts: false,
            valid: BooleanBufferBuilder::new(0),
            values,
            data_type: data_type.clone(),
            slot_bytes: slot_bytes(data_type),
        }
    }

    fn check_casts(&mut self) {
        match &mut self.values {
            JsonValues::List(_, items, _) => items.check_casts(),
            JsonValues::Struct(_, members) => members.check_casts(),
            _ => self.checks_casts = !self.data_type.is_string(),
        }
    }

    fn len(&self) -> usize {
        self.valid.len()
    }

    fn push_null(&mut self) {
        match &mut self.values {
            JsonValues::Nulls => {}
            JsonValues::Bools(values) => values.append(false),
            JsonValues::Ints(values) => values.push(0),
            JsonValues::Decimals(values, _) => values.push(0),
            JsonValues::Floats(values) => values.push(0.0),
            JsonValues::Text(_, ends) | JsonValues::List(_, _, ends) => {
                ends.push(ends.last().copied().unwrap_or_default())
            }
            JsonValues::Struct(_, members) => members.columns.iter_mut().for_each(Self::push_null),
        }
        self.valid.append(false);
    }

    /// Drops all values after the first `len`.
    fn truncate(&mut self, len: usize) {
        self.valid.truncate(len);
        match &mut self.values {
            JsonValues::Nulls => {}
            JsonValues::Bools(values) => values.truncate(len),
            JsonValues::Ints(values) => values.truncate(len),
            JsonValues::Decimals(values, _) => values.truncate(len),
            JsonValues::Floats(values) => values.truncate(len),
            JsonValues::Text(bytes, ends) => {
                ends.truncate(len + 1);
                bytes.truncate(ends[len] as usize);
            }
            JsonValues::List(_, items, ends) => {
                ends.truncate(len + 1);
                items.truncate(ends[len] as usize);
            }
            JsonValues::Struct(_, members) => members.truncate(len),
        }
    }

    /// Appends the next value of `text`. After an error the column may hold part of it, so truncate the column.
    #[inline]
    fn push(&mut self, text: &mut JsonParser<'_>) -> Result<(), JsonReadError> {
        if let JsonValues::Ints(values) = &mut self.values
            && let Some(value) = text.usual(usual::integer)
        {
            values.push(value);
        } else if let JsonValues::Text(bytes, ends) = &mut self.values
            && !self.checks_casts
            && let Some(value) = text.usual(usual::text)
        {
            bytes.extend_from_slice(value);
            ends.push(end(bytes.len())?);
        } else {
            let peek = text.peek()?;
            return self.push_at(text, peek);
        }
        self.valid.append(true);
        Ok(())
    }

    fn push_at(&mut self, text: &mut JsonParser<'_>, peek: JsonType) -> Result<(), JsonReadError> {
        if peek == JsonType::Null {
            text.null()?;
            self.push_null();
            return Ok(());
        }
        match (&mut self.values, peek) {
            (JsonValues::Bools(values), JsonType::Bool) => values.append(text.bool()?),
            (JsonValues::Ints(values), JsonType::Number) => {
                let number = text.number()?;
                values.push(number.parse().map_err(|_| misfit(number))?);
            }
            (JsonValues::Decimals(values, end), JsonType::Number) => {
                let number = text.number()?;
                let value: i128 = number.parse().map_err(|_| misfit(number))?;
                values.push(Some(value).filter(|value| value.abs() < *end).ok_or_else(|| misfit(number))?);
            }
            (JsonValues::Floats(values), JsonType::Number) => {
                let number = text.number()?;
                values.push(float(number).ok_or_else(|| misfit(number))?);
            }
            (JsonValues::Text(bytes, ends), _) => {
                let start = bytes.len();
                if peek == JsonType::String {
                    bytes.extend_from_slice(text.string()?.as_bytes());
                } else {
                    bytes.extend_from_slice(text.raw()?.as_bytes());
                }
                if self.checks_casts {
                    let value = String::from_utf8_lossy(&bytes[start..]);
                    if cast(&StringArray::from(vec![&*value]), &self.data_type).is_ok_and(|it| it.is_null(0)) {
                        return Err(misfit(&value));
                    }
                }
                ends.push(end(bytes.len())?);
            }
            (JsonValues::List(_, items, ends), JsonType::Array) => {
                let mut next = text.array()?;
                while let Some(peek) = next {
                    text.count_item(items.slot_bytes)?;
                    items.push_at(text, peek)?;
                    next = text.next_item()?;
                }
                ends.push(end(items.len())?);
            }
            (JsonValues::Struct(_, members), JsonType::Object) => members.push(text, self.valid.len())?,
            _ => return Err(misfit(text.raw()?)),
        }
        self.valid.append(true);
        Ok(())
    }

    /// Returns all values as an array and empties the column.
    fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let len = self.len();
        let valid = NullBuffer::new(self.valid.finish());
        let nulls = (valid.null_count() > 0).then_some(valid);
        let array: ArrayRef = match &mut self.values {
            JsonValues::Nulls => return Ok(arrow::array::new_null_array(&self.data_type, len)),
            JsonValues::Bools(values) => Arc::new(BooleanArray::new(values.finish(), nulls)),
            JsonValues::Ints(values) => Arc::new(Int64Array::new(std::mem::take(values).into(), nulls)),
            JsonValues::Decimals(values, _) => Arc::new(
                Decimal128Array::new(std::mem::take(values).into(), nulls).with_data_type(self.data_type.clone()),
            ),
            JsonValues::Floats(values) => Arc::new(Float64Array::new(std::mem::take(values).into(), nulls)),
            JsonValues::Text(bytes, ends) => {
                let ends = OffsetBuffer::new(std::mem::replace(ends, vec![0]).into());
                let text = StringArray::try_new(ends, Buffer::from_vec(std::mem::take(bytes)), nulls)?;
                return cast_with_options(&text, &self.data_type, &CastOptions { safe: false, ..Default::default() });
            }
            JsonValues::List(field, items, ends) => {
                let ends = OffsetBuffer::new(std::mem::replace(ends, vec![0]).into());
                Arc::new(ListArray::try_new(Arc::clone(field), ends, items.finish()?, nulls)?)
            }
            JsonValues::Struct(fields, members) => {
                Arc::new(StructArray::try_new_with_length(fields.clone(), members.finish()?, nulls, len)?)
            }
        };
        Ok(array)
    }
}

impl MemberColumns {
    /// Makes a value that is not of a given type a misfit of its row. Otherwise it fails its whole batch, which is faster.
    pub(crate) fn check_casts(&mut self) {
        self.columns.iter_mut().for_each(JsonColumn::check_casts);
    }

    /// Makes the top-level columns. Those for which `is_unseen` is true accept only nulls.
    pub(crate) fn of_rows(fields: &Fields, wanted: &NewMembers, is_unseen: impl Fn(&str) -> bool) -> Self {
        Self::with(fields, UnknownMembers::Rows { wanted: wanted.clone(), found: IndexMap::new() }, is_unseen)
    }

    /// Makes the fields of a nested object.
    fn within(fields: &Fields) -> Self {
        Self::with(fields, UnknownMembers::Misfit, |_| false)
    }

    fn with(fields: &Fields, others: UnknownMembers, is_unseen: impl Fn(&str) -> bool) -> Self {
        let names: Vec<String> = fields.iter().map(|field| field.name().clone()).collect();
        let places = names.iter().enumerate().map(|(at, name)| (name.clone(), at)).collect();
        let column = |field: &FieldRef| match is_unseen(field.name()) {
            true => JsonColumn::taking(&DataType::Null, field.data_type()),
            false => JsonColumn::new(field.data_type()),
        };
        Self { names, places, columns: fields.iter().map(column).collect(), next: 0, known: Vec::new(), others }
    }

    /// Returns the room that any row takes, without its texts and arrays.
    pub(crate) fn row_bytes(&self) -> u64 {
        self.columns.iter().map(|column| column.slot_bytes).sum()
    }

    /// Returns the wanted members that were seen and have no column.
    pub(crate) fn found(&self) -> impl Iterator<Item = (&str, &InferredType)> {
        let found = match &self.others {
            UnknownMembers::Rows { found, .. } => Some(found),
            UnknownMembers::Misfit => None,
        };
        found.into_iter().flatten().map(|(name, kind)| (name.as_str(), kind))
    }

    fn place(&mut self, name: &str) -> MemberTarget {
        let at = if self.names.get(self.next).is_some_and(|next| next == name) {
            self.next
        } else if let Some(at) = self.places.get(name) {
            *at
        } else {
            return match &mut self.others {
                UnknownMembers::Misfit => MemberTarget::Misfit,
                UnknownMembers::Rows { found, wanted } => match found.get_index_of(name) {
                    Some(at) => MemberTarget::New(at),
                    None if wanted.has(name) => {
                        MemberTarget::New(found.insert_full(name.to_owned(), InferredType::Null).0)
                    }
                    None => MemberTarget::Nowhere,
                },
            };
        };
        self.next = at + 1;
        MemberTarget::Column(at)
    }

    /// Reads up to the value of the object's member number `member`. Returns `None` at the end of the object.
    #[inline]
    fn next_place(&mut self, text: &mut JsonParser<'_>, member: usize) -> Result<Option<MemberTarget>, JsonReadError> {
        if let Some((written, place)) = self.known.get(member)
            && text.skip_known(written)
        {
            if let MemberTarget::Column(at) = place {
                self.next = at + 1;
            }
            return Ok(Some(*place));
        }
        let start = text.at();
        let Some(name) = (if member == 0 { text.object()? } else { text.next_name()? }) else { return Ok(None) };
        let place = self.place(name);
        let written = text.since(start);
        if member < KNOWN_NAMES_MAX && written.len() <= KNOWN_NAME_BYTES_MAX {
            if let Some(known) = self.known.get_mut(member) {
                written.clone_into(&mut known.0);
                known.1 = place;
            } else if member == self.known.len() {
                self.known.push((written.to_vec(), place));
            }
        }
        Ok(Some(place))
    }

    /// Appends the next object as row `row`. Of two members with the same name, the last wins. After an error, truncate
    /// the columns.
    pub(crate) fn push(&mut self, text: &mut JsonParser<'_>, row: usize) -> Result<(), JsonReadError> {
        self.next = 0;
        let mut member = 0;
        while let Some(place) = self.next_place(text, member)? {
            match place {
                MemberTarget::Column(at) => {
                    let column = &mut self.columns[at];
                    if column.len() > row {
                        column.truncate(row);
                    }
                    let start = text.at();
                    column.push(text).map_err(|read_error| match read_error {
                        JsonReadError::Misfit { value, .. } => JsonReadError::Misfit { value, column: at, at: start },
                        syntax @ JsonReadError::Syntax { .. } => syntax,
                    })?;
                }
                MemberTarget::New(at) => self.see_new(at, text)?,
                MemberTarget::Nowhere => text.skip()?,
                MemberTarget::Misfit => return Err(misfit(text.raw()?)),
            }
            member += 1;
        }
        self.columns.iter_mut().filter(|column| column.len() == row).for_each(JsonColumn::push_null);
        Ok(())
    }

    fn see_new(&mut self, at: usize, text: &mut JsonParser<'_>) -> Result<(), JsonReadError> {
        let UnknownMembers::Rows { found, .. } = &mut self.others else { return text.skip() };
        if at >= NEW_MEMBERS_MAX {
            let what = format!(
                "its objects have more than {NEW_MEMBERS_MAX} different names; \
                 say which are columns: read_json('…', columns => {{'id': 'BIGINT'}})"
            );
            return Err(JsonReadError::Syntax { what, at: text.at() });
        }
        found[at].see(text)
    }

    /// Truncates each column to `rows` values.
    pub(crate) fn truncate(&mut self, rows: usize) {
        self.columns.iter_mut().for_each(|column| column.truncate(rows));
    }

    /// Returns all columns as arrays and empties them.
    pub(crate) fn finish(&mut self) -> Result<Vec<ArrayRef>, ArrowError> {
        self.columns.iter_mut().map(JsonColumn::finish).collect()
    }
}

fn misfit(value: &str) -> JsonReadError {
    JsonReadError::Misfit { value: value.into(), column: 0, at: 0 }
}

fn end(at: usize) -> Result<i32, JsonReadError> {
    i32::try_from(at).map_err(|_| JsonReadError::Syntax { what: "a batch of rows has more than 2 GiB".into(), at: 0 })
}
