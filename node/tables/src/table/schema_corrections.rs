//! What scans have taught of the types of columns.
//!
//! Types are guessed from samples. A task that meets a value that does not fit
//! fails with [`Error::WrongGuess`], whose notes are a [`Lesson`]; the engine
//! that planned keeps it, and the query is planned again with columns that are
//! wide enough. Any reader that guesses can use it: end the scan of a slice
//! with a `Fault` that says which columns need to be wider.
//!
//! Lessons are kept by query: another one, that does not come across such a
//! value, has the same types whatever was asked before it, here or elsewhere.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use arrow::datatypes::Schema;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_arrow::schema_codec::{schema_bytes, schema_of};
use shoal_types::{Error, QuerySource, Result, wire};

use super::Doubt;
use super::types::merge;

/// Queries of which lessons are kept; the oldest is forgotten.
const QUERIES_MAX: usize = 256;

/// Columns of one file that have to hold more than was guessed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lesson {
    /// The pin's key, which stands for the file's name and content.
    pub file: String,
    columns: Vec<u8>,
    /// Why some of them are text.
    pub doubts: Vec<Doubt>,
}

impl Lesson {
    fn new(file: &str, columns: &Schema, doubts: Vec<Doubt>) -> Result<Self> {
        let columns = schema_bytes(columns).map_err(|error| Error::bug(error.strip_backtrace()))?;
        Ok(Self { file: file.to_owned(), columns, doubts })
    }

    /// A lesson as an error carries it.
    pub(crate) fn notes(file: &str, columns: &Schema, doubts: Vec<Doubt>) -> Result<Bytes> {
        wire::encode(&Self::new(file, columns, doubts)?)
    }

    /// The types that the columns need at least.
    pub fn columns(&self) -> Result<Schema> {
        let schema = schema_of(&self.columns).map_err(|error| Error::bug(error.strip_backtrace()))?;
        Ok(schema.as_ref().clone())
    }
}

/// The lessons of the latest queries.
#[derive(Debug, Default)]
pub struct Lessons {
    queries: Mutex<VecDeque<(blake3::Hash, Vec<Lesson>)>>,
}

impl Lessons {
    /// Takes the notes of an error in.
    pub fn learn(&self, source: &QuerySource, notes: &[u8]) -> Result<()> {
        let query = key_of(source);
        let lesson: Lesson = wire::decode(notes)?;
        let mut queries = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        let known = queries.iter().position(|(known, _)| *known == query).and_then(|at| queries.remove(at));
        let mut lessons = known.map(|(_, lessons)| lessons).unwrap_or_default();
        match lessons.iter_mut().find(|known| known.file == lesson.file) {
            Some(known) => {
                let both = merge([("", &known.columns()?), ("", &lesson.columns()?)], true)?;
                let mut doubts = std::mem::take(&mut known.doubts);
                let is_new = |doubt: &Doubt| doubts.iter().all(|known| known.column != doubt.column);
                let new: Vec<Doubt> = lesson.doubts.into_iter().filter(is_new).collect();
                doubts.extend(new);
                *known = Lesson::new(&lesson.file, &both, doubts)?;
            }
            None => lessons.push(lesson),
        }
        queries.push_back((query, lessons));
        if queries.len() > QUERIES_MAX {
            queries.pop_front();
        }
        Ok(())
    }

    /// Has a query that another one is made into begin with what that has learned.
    pub fn share(&self, from: &QuerySource, to: &QuerySource) {
        let lessons = self.of(from);
        let to = key_of(to);
        let mut queries = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        queries.retain(|(known, _)| *known != to);
        if !lessons.is_empty() {
            queries.push_back((to, lessons));
        }
    }

    pub fn of(&self, source: &QuerySource) -> Vec<Lesson> {
        let query = key_of(source);
        let queries = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        queries.iter().find(|(known, _)| *known == query).map(|(_, lessons)| lessons.clone()).unwrap_or_default()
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
        let lessons = Lessons::default();
        let of = |data_type: DataType| {
            Lesson::notes("file", &Schema::new(vec![Field::new("a", data_type, true)]), Vec::new()).unwrap()
        };
        for (more, all) in [
            (DataType::Float64, DataType::Float64),
            (DataType::Int64, DataType::Float64),
            (DataType::Utf8View, DataType::Utf8View),
        ] {
            lessons.learn(&QuerySource::sql("one"), &of(more)).unwrap();
            assert_eq!(lessons.of(&QuerySource::sql("one"))[0].columns().unwrap().field(0).data_type(), &all);
        }
        assert!(lessons.of(&QuerySource::sql("two")).is_empty());
        (0..QUERIES_MAX).for_each(|n| lessons.learn(&QuerySource::sql(&n.to_string()), &of(DataType::Int64)).unwrap());
        assert!(lessons.of(&QuerySource::sql("one")).is_empty());
    }
}
