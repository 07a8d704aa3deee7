use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use arrow::array::{
    ArrayRef, BooleanArray, BooleanBufferBuilder, Decimal128Array, Float64Array, Int64Array, ListArray, StringArray,
    StructArray,
};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::error::ArrowError;

use super::kind::float;
use super::text::Peek;
use super::{Kind, Text, Trouble};

/// Members that may get a column after the sample. With more, the file is refused.
const NEW_MEMBERS_MAX: usize = 10_000;

/// Values of one type, as they come.
///
/// A text column takes any value, as it is written; every other one only such
/// as it can give back unchanged.
struct Column {
    /// For each value, whether it is one or null.
    valid: BooleanBufferBuilder,
    values: Values,
    data_type: DataType,
}

enum Values {
    /// No value is expected.
    Nulls,
    Bools(BooleanBufferBuilder),
    Ints(Vec<i64>),
    Decimals(Vec<i128>, i128),
    Floats(Vec<f64>),
    /// The bytes of all, and where each ends.
    Text(Vec<u8>, Vec<i32>),
    List(FieldRef, Box<Column>, Vec<i32>),
    Struct(Fields, Members),
}

/// The columns of an object's members.
pub(crate) struct Members {
    names: Vec<String>,
    places: HashMap<String, usize>,
    columns: Vec<Column>,
    /// Where the next name is if it comes in the order of the columns.
    next: usize,
    others: Others,
}

/// What becomes of members that have no column.
enum Others {
    /// They are passed over, but for those that are wanted.
    Rows { wanted: NewMembers, found: IndexMap<String, Kind> },
    /// The object does not fit, and its column gets the member.
    Misfit,
}

/// Which members a scan tells of that no column was made for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewMembers {
    #[default]
    None,
    All,
    /// Those of one of these names, whatever their capitals.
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

/// Where the value of a member goes.
#[derive(Clone, Copy)]
enum Place {
    Column(usize),
    New(usize),
    Nowhere,
    Misfit,
}

impl Column {
    fn new(data_type: &DataType) -> Self {
        Self::taking(data_type, data_type)
    }

    /// One that takes values of one type, or none, and gives them as another.
    fn taking(taken: &DataType, data_type: &DataType) -> Self {
        let values = match taken {
            DataType::Null => Values::Nulls,
            DataType::Boolean => Values::Bools(BooleanBufferBuilder::new(0)),
            DataType::Int64 => Values::Ints(Vec::new()),
            DataType::Decimal128(digits, 0) => Values::Decimals(Vec::new(), 10i128.pow(u32::from(*digits).min(38))),
            DataType::Float64 => Values::Floats(Vec::new()),
            DataType::List(items) => Values::List(Arc::clone(items), Box::new(Self::new(items.data_type())), vec![0]),
            DataType::Struct(fields) => Values::Struct(fields.clone(), Members::within(fields)),
            // What a user asked for is made of the text.
            _ => Values::Text(Vec::new(), vec![0]),
        };
        Self { valid: BooleanBufferBuilder::new(0), values, data_type: data_type.clone() }
    }

    fn len(&self) -> usize {
        self.valid.len()
    }

    fn push_null(&mut self) {
        match &mut self.values {
            Values::Nulls => {}
            Values::Bools(values) => values.append(false),
            Values::Ints(values) => values.push(0),
            Values::Decimals(values, _) => values.push(0),
            Values::Floats(values) => values.push(0.0),
            Values::Text(_, ends) | Values::List(_, _, ends) => ends.push(ends.last().copied().unwrap_or_default()),
            Values::Struct(_, members) => members.columns.iter_mut().for_each(Self::push_null),
        }
        self.valid.append(false);
    }

    /// Forgets all values behind the first `len`.
    fn truncate(&mut self, len: usize) {
        self.valid.truncate(len);
        match &mut self.values {
            Values::Nulls => {}
            Values::Bools(values) => values.truncate(len),
            Values::Ints(values) => values.truncate(len),
            Values::Decimals(values, _) => values.truncate(len),
            Values::Floats(values) => values.truncate(len),
            Values::Text(bytes, ends) => {
                ends.truncate(len + 1);
                bytes.truncate(ends[len] as usize);
            }
            Values::List(_, items, ends) => {
                ends.truncate(len + 1);
                items.truncate(ends[len] as usize);
            }
            Values::Struct(_, members) => members.truncate(len),
        }
    }

    /// Takes the next value of a text. After an error the column may hold a
    /// part of it: truncate it.
    fn push(&mut self, text: &mut Text<'_>) -> Result<(), Trouble> {
        let peek = text.peek()?;
        self.push_at(text, peek)
    }

    fn push_at(&mut self, text: &mut Text<'_>, peek: Peek) -> Result<(), Trouble> {
        if peek == Peek::Null {
            text.null()?;
            self.push_null();
            return Ok(());
        }
        match (&mut self.values, peek) {
            (Values::Bools(values), Peek::Bool) => values.append(text.bool()?),
            (Values::Ints(values), Peek::Number) => {
                let number = text.number()?;
                values.push(number.parse().map_err(|_| misfit(number))?);
            }
            (Values::Decimals(values, end), Peek::Number) => {
                let number = text.number()?;
                let value: i128 = number.parse().map_err(|_| misfit(number))?;
                values.push(Some(value).filter(|value| value.abs() < *end).ok_or_else(|| misfit(number))?);
            }
            (Values::Floats(values), Peek::Number) => {
                let number = text.number()?;
                values.push(float(number).ok_or_else(|| misfit(number))?);
            }
            (Values::Text(bytes, ends), _) => {
                if peek == Peek::String {
                    bytes.extend_from_slice(text.string()?.as_bytes());
                } else {
                    bytes.extend_from_slice(text.raw()?.as_bytes());
                }
                ends.push(end(bytes.len())?);
            }
            (Values::List(_, items, ends), Peek::Array) => {
                let mut next = text.array()?;
                while let Some(peek) = next {
                    items.push_at(text, peek)?;
                    next = text.next_item()?;
                }
                ends.push(end(items.len())?);
            }
            (Values::Struct(_, members), Peek::Object) => members.push(text, self.valid.len())?,
            _ => return Err(misfit(text.raw()?)),
        }
        self.valid.append(true);
        Ok(())
    }

    /// All values, in the column's type; it is empty then.
    fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let len = self.len();
        let valid = NullBuffer::new(self.valid.finish());
        let nulls = (valid.null_count() > 0).then_some(valid);
        let array: ArrayRef = match &mut self.values {
            Values::Nulls => return Ok(arrow::array::new_null_array(&self.data_type, len)),
            Values::Bools(values) => Arc::new(BooleanArray::new(values.finish(), nulls)),
            Values::Ints(values) => Arc::new(Int64Array::new(std::mem::take(values).into(), nulls)),
            Values::Decimals(values, _) => Arc::new(
                Decimal128Array::new(std::mem::take(values).into(), nulls).with_data_type(self.data_type.clone()),
            ),
            Values::Floats(values) => Arc::new(Float64Array::new(std::mem::take(values).into(), nulls)),
            Values::Text(bytes, ends) => {
                let ends = OffsetBuffer::new(std::mem::replace(ends, vec![0]).into());
                let text = StringArray::try_new(ends, Buffer::from_vec(std::mem::take(bytes)), nulls)?;
                return cast_with_options(&text, &self.data_type, &CastOptions { safe: false, ..Default::default() });
            }
            Values::List(field, items, ends) => {
                let ends = OffsetBuffer::new(std::mem::replace(ends, vec![0]).into());
                Arc::new(ListArray::try_new(Arc::clone(field), ends, items.finish()?, nulls)?)
            }
            Values::Struct(fields, members) => {
                Arc::new(StructArray::try_new_with_length(fields.clone(), members.finish()?, nulls, len)?)
            }
        };
        Ok(array)
    }
}

impl Members {
    /// The columns of rows, of which some, whose names are given, expect no value.
    pub(crate) fn of_rows(fields: &Fields, wanted: &NewMembers, is_unseen: impl Fn(&str) -> bool) -> Self {
        Self::with(fields, Others::Rows { wanted: wanted.clone(), found: IndexMap::new() }, is_unseen)
    }

    /// The fields of an object within a row.
    fn within(fields: &Fields) -> Self {
        Self::with(fields, Others::Misfit, |_| false)
    }

    fn with(fields: &Fields, others: Others, is_unseen: impl Fn(&str) -> bool) -> Self {
        let names: Vec<String> = fields.iter().map(|field| field.name().clone()).collect();
        let places = names.iter().enumerate().map(|(at, name)| (name.clone(), at)).collect();
        let column = |field: &FieldRef| match is_unseen(field.name()) {
            true => Column::taking(&DataType::Null, field.data_type()),
            false => Column::new(field.data_type()),
        };
        Self { names, places, columns: fields.iter().map(column).collect(), next: 0, others }
    }

    /// Members that were met and are wanted, though they have no column.
    pub(crate) fn found(&self) -> impl Iterator<Item = (&str, &Kind)> {
        let found = match &self.others {
            Others::Rows { found, .. } => Some(found),
            Others::Misfit => None,
        };
        found.into_iter().flatten().map(|(name, kind)| (name.as_str(), kind))
    }

    fn place(&mut self, name: &str) -> Place {
        let at = if self.names.get(self.next).is_some_and(|next| next == name) {
            self.next
        } else if let Some(at) = self.places.get(name) {
            *at
        } else {
            return match &mut self.others {
                Others::Misfit => Place::Misfit,
                Others::Rows { found, wanted } => match found.get_index_of(name) {
                    Some(at) => Place::New(at),
                    None if wanted.has(name) => Place::New(found.insert_full(name.to_owned(), Kind::Null).0),
                    None => Place::Nowhere,
                },
            };
        };
        self.next = at + 1;
        Place::Column(at)
    }

    /// Takes the members of the next object, where each column has `row`
    /// values so far. Of two members of one name the last one counts. After an
    /// error, truncate them.
    pub(crate) fn push(&mut self, text: &mut Text<'_>, row: usize) -> Result<(), Trouble> {
        self.next = 0;
        let mut next = text.object()?.map(|name| self.place(name));
        while let Some(place) = next {
            match place {
                Place::Column(at) => {
                    let column = &mut self.columns[at];
                    if column.len() > row {
                        column.truncate(row);
                    }
                    let start = text.at();
                    column.push(text).map_err(|trouble| match trouble {
                        Trouble::Misfit { value, .. } => Trouble::Misfit { value, column: at, at: start },
                        syntax @ Trouble::Syntax { .. } => syntax,
                    })?;
                }
                Place::New(at) => self.see_new(at, text)?,
                Place::Nowhere => text.skip()?,
                Place::Misfit => return Err(misfit(text.raw()?)),
            }
            next = text.next_name()?.map(|name| self.place(name));
        }
        self.columns.iter_mut().filter(|column| column.len() == row).for_each(Column::push_null);
        Ok(())
    }

    fn see_new(&mut self, at: usize, text: &mut Text<'_>) -> Result<(), Trouble> {
        let Others::Rows { found, .. } = &mut self.others else { return text.skip() };
        if at >= NEW_MEMBERS_MAX {
            let what = format!(
                "its objects have more than {NEW_MEMBERS_MAX} different names; \
                 say which are columns: read_json('…', columns => {{'id': 'BIGINT'}})"
            );
            return Err(Trouble::Syntax { what, at: text.at() });
        }
        found[at].see(text)
    }

    /// Forgets what is behind the first `rows` values of each.
    pub(crate) fn truncate(&mut self, rows: usize) {
        self.columns.iter_mut().for_each(|column| column.truncate(rows));
    }

    /// The values of all columns, which are empty then.
    pub(crate) fn finish(&mut self) -> Result<Vec<ArrayRef>, ArrowError> {
        self.columns.iter_mut().map(Column::finish).collect()
    }
}

fn misfit(value: &str) -> Trouble {
    Trouble::Misfit { value: value.into(), column: 0, at: 0 }
}

fn end(at: usize) -> Result<i32, Trouble> {
    i32::try_from(at).map_err(|_| Trouble::Syntax { what: "a batch of rows has more than 2 GiB".into(), at: 0 })
}
