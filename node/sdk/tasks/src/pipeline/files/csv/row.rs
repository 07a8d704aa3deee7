//! Deserializes a CSV record as a struct, a map, a tuple, a sequence or a single value.

use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use shoal_text::csv::TextRecords;

use super::field::{Field, RowError, Spelling};
use super::{Columns, Shape};

pub(super) struct Row<'a> {
    texts: &'a TextRecords<'a>,
    record: usize,
    columns: &'a Columns,
    spelling: &'a Spelling,
    next_column: usize,
}

impl<'a> Row<'a> {
    #[inline]
    pub(super) fn new(texts: &'a TextRecords<'a>, record: usize, columns: &'a Columns, spelling: &'a Spelling) -> Self {
        Self { texts, record, columns, spelling, next_column: 0 }
    }

    pub(super) fn read<T: DeserializeOwned>(mut self) -> Result<T, RowError> {
        let is_one_value = match self.columns.shape {
            Shape::Scalar => true,
            Shape::Sequence => self.columns.names.len() == 1 && self.field(0).is_list(),
            Shape::Struct(_) | Shape::Map | Shape::Tuple(_) => false,
        };
        if is_one_value { self.next_value() } else { T::deserialize(self) }
    }

    #[inline]
    fn field(&self, at: usize) -> Field<'a> {
        let (mut text, is_quoted) = self.texts.field_and_quoting(self.record, at);
        if self.spelling.is_spaced && at > 0 && !is_quoted {
            text = text.strip_prefix(' ').unwrap_or(text);
        }
        Field { text, is_quoted, spelling: self.spelling }
    }
}

impl<'de> Deserializer<'de> for Row<'de> {
    type Error = RowError;

    fn deserialize_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, RowError> {
        match self.columns.shape {
            Shape::Map => visitor.visit_map(self),
            Shape::Struct(_) if self.columns.has_header => visitor.visit_map(self),
            _ => {
                let row = visitor.visit_seq(&mut self)?;
                if (self.next_column..self.columns.names.len()).all(|at| self.field(at).text.is_empty()) {
                    return Ok(row);
                }
                let what = format!("the Rust type takes only {} columns", self.next_column);
                Err(RowError::new(what, "without a header, give it a field for each column"))
            }
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, RowError> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple
        tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de> MapAccess<'de> for Row<'de> {
    type Error = RowError;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, RowError> {
        self.columns
            .names
            .get(self.next_column)
            .map(|name| seed.deserialize(name.as_str().into_deserializer()))
            .transpose()
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, RowError> {
        let at = self.next_column;
        self.next_column += 1;
        seed.deserialize(self.field(at)).map_err(|error| error.in_column(at))
    }
}

impl<'de> SeqAccess<'de> for Row<'de> {
    type Error = RowError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, RowError> {
        (self.next_column < self.columns.names.len()).then(|| self.next_value_seed(seed)).transpose()
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.columns.names.len().saturating_sub(self.next_column))
    }
}
