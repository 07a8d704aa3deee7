//! Corrects an inferred schema when a scan meets a value that does not fit.
//!
//! Types are inferred from samples. A task that meets such a value fails with [`Error::WrongGuess`], whose notes are a
//! [`SchemaCorrection`]. The engine that planned the query keeps the correction and plans again with wider columns. Any
//! reader that infers types can take part, by ending the scan of a slice with a `BadRecord` that lists the columns to
//! widen.
//!
//! Corrections are kept per query. A query that does not meet such a value gets the same types whatever ran before it,
//! on this peer or another.

use std::collections::VecDeque;

use arrow::datatypes::Schema;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_types::{Error, QuerySource, Result, wire};

use super::TextFallback;
use super::types::merge;
use crate::spelling::LateValues;

/// Corrections are kept for this many queries. The oldest is evicted.
const QUERIES_MAX: usize = 256;

/// The columns of one file that need wider types than were inferred.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaCorrection {
    /// The snapshot's key, which identifies the file's name and content.
    pub file: String,
    columns: Vec<u8>,
    /// The reasons why some of the columns are text.
    pub text_fallbacks: Vec<TextFallback>,
    /// The texts that did not fit the type of their column.
    pub late_values: Vec<LateValues>,
}

impl SchemaCorrection {
    fn new(file: &str, columns: &Schema, text_fallbacks: Vec<TextFallback>) -> Result<Self> {
        let columns = encode_schema(columns).map_err(|error| Error::bug(error.strip_backtrace()))?;
        Ok(Self { file: file.to_owned(), columns, text_fallbacks, late_values: Vec::new() })
    }

    /// Encodes a correction as the notes of an error.
    pub(crate) fn notes(file: &str, columns: &Schema, text_fallbacks: Vec<TextFallback>) -> Result<Bytes> {
        wire::encode(&Self::new(file, columns, text_fallbacks)?)
    }

    pub(crate) fn notes_of_late_values(file: &str, late_values: Vec<LateValues>) -> Result<Bytes> {
        wire::encode(&Self { late_values, ..Self::new(file, &Schema::empty(), Vec::new())? })
    }

    /// Returns the narrowest types that the columns need.
    pub fn columns(&self) -> Result<Schema> {
        let schema = decode_schema(&self.columns).map_err(|error| Error::bug(error.strip_backtrace()))?;
        Ok(schema.as_ref().clone())
    }
}

/// The schema corrections of the latest queries.
#[derive(Debug, Default)]
pub struct SchemaCorrections {
    queries: Mutex<VecDeque<(blake3::Hash, Vec<SchemaCorrection>)>>,
}

impl SchemaCorrections {
    /// Records the correction in an error's notes.
    pub fn learn(&self, source: &QuerySource, notes: &[u8]) -> Result<()> {
        let query = key_of(source);
        let correction: SchemaCorrection = wire::decode(notes)?;
        let mut queries = self.queries.lock();
        let known = queries.iter().position(|(known, _)| *known == query).and_then(|at| queries.remove(at));
        let mut corrections = known.map(|(_, corrections)| corrections).unwrap_or_default();
        match corrections.iter_mut().find(|known| known.file == correction.file) {
            Some(known) => {
                let both = merge([("", &known.columns()?), ("", &correction.columns()?)], true)?;
                let mut text_fallbacks = std::mem::take(&mut known.text_fallbacks);
                let is_new = |text_fallback: &TextFallback| {
                    text_fallbacks.iter().all(|known| known.column != text_fallback.column)
                };
                let new: Vec<TextFallback> = correction.text_fallbacks.into_iter().filter(is_new).collect();
                text_fallbacks.extend(new);
                let late_values = [std::mem::take(&mut known.late_values), correction.late_values].concat();
                *known =
                    SchemaCorrection { late_values, ..SchemaCorrection::new(&correction.file, &both, text_fallbacks)? };
            }
            None => corrections.push(correction),
        }
        queries.push_back((query, corrections));
        if queries.len() > QUERIES_MAX {
            queries.pop_front();
        }
        Ok(())
    }

    pub fn of(&self, source: &QuerySource) -> Vec<SchemaCorrection> {
        let query = key_of(source);
        let queries = self.queries.lock();
        queries
            .iter()
            .find(|(known, _)| *known == query)
            .map(|(_, corrections)| corrections.clone())
            .unwrap_or_default()
    }
}

fn key_of(source: &QuerySource) -> blake3::Hash {
    blake3::Hasher::new().update(source.front_end.as_bytes()).update(&[0]).update(&source.bytes).finalize()
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};

    use super::*;

    #[test]
    fn lessons_add_up_for_their_query_alone() {
        let corrections = SchemaCorrections::default();
        let of = |data_type: DataType| {
            SchemaCorrection::notes("file", &Schema::new(vec![Field::new("a", data_type, true)]), Vec::new()).unwrap()
        };
        for (more, all) in [
            (DataType::Float64, DataType::Float64),
            (DataType::Int64, DataType::Float64),
            (DataType::Utf8View, DataType::Utf8View),
        ] {
            corrections.learn(&QuerySource::sql("one"), &of(more)).unwrap();
            assert_eq!(corrections.of(&QuerySource::sql("one"))[0].columns().unwrap().field(0).data_type(), &all);
        }
        assert!(corrections.of(&QuerySource::sql("two")).is_empty());
        (0..QUERIES_MAX)
            .for_each(|n| corrections.learn(&QuerySource::sql(&n.to_string()), &of(DataType::Int64)).unwrap());
        assert!(corrections.of(&QuerySource::sql("one")).is_empty());
    }
}
