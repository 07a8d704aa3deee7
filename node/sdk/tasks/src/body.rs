//! Calls a user's functions on the input of one task. The types of the values end here.

use std::fmt::Display;
use std::marker::PhantomData;

use bytes::Bytes;
use shoal_types::{Error, Result};

use crate::cancellation::check_cancelled;
use crate::encoding::decode;
use crate::key_ranges::{read_bounds, write_bounds};
use crate::merge::{merge_runs, reduce_sorted};
use crate::output::Output;
pub(crate) use crate::panics::catch_panic;
use crate::panics::{Unwind, catch_unwind, shorten};
use crate::run::{FrameStore, Run, take_record};
use crate::{Chunk, Value, Values};

/// What one task reads.
pub(crate) enum TaskInput {
    /// Records, and the number of the first among those of the job.
    Values(Bytes, u64),
    Chunks(Vec<Chunk>),
    /// Runs that are each sorted by key, the bounds of the output's ranges of keys, and a place for more runs.
    Runs {
        runs: Vec<Run>,
        bounds: Vec<Run>,
        scratch: FrameStore,
    },
    /// Pairs from whose keys the bounds of so many ranges are chosen.
    Sample {
        runs: Vec<Run>,
        ranges: usize,
    },
}

/// The functions of a task.
pub(crate) trait TaskBody: Send + Sync {
    /// Blocks. `name` is the task's, for errors.
    fn run(&self, name: &str, input: TaskInput, output: &mut Output) -> Result<()>;
}

pub(crate) struct CallBody<I, O, F> {
    pub(crate) function: F,
    pub(crate) types: PhantomData<fn(I) -> O>,
}

impl<I: Value, O: Value, F: Fn(I) -> Result<O, String> + Send + Sync> TaskBody for CallBody<I, O, F> {
    fn run(&self, name: &str, input: TaskInput, output: &mut Output) -> Result<()> {
        let TaskInput::Values(records, first) = input else { return Err(wrong_input(name)) };
        let mut records = &records[..];
        for (number, record) in (first..).zip(std::iter::from_fn(|| take_record(&mut records))) {
            check_cancelled()?;
            let value = decode(record)?;
            output
                .push(&call_user(name, &format_args!("on the value at index {number}"), || (self.function)(value))?)?;
        }
        Ok(())
    }
}

pub(crate) struct MapBody<T, R, F> {
    pub(crate) map: F,
    pub(crate) types: PhantomData<fn() -> (T, R)>,
}

impl<T: Value, R: Values<T>, F: Fn(&Chunk) -> R + Send + Sync> TaskBody for MapBody<T, R, F> {
    fn run(&self, name: &str, input: TaskInput, output: &mut Output) -> Result<()> {
        let TaskInput::Chunks(chunks) = input else { return Err(wrong_input(name)) };
        for chunk in chunks {
            let mut values = map_chunk(name, &chunk, &self.map)?;
            match R::IS_ORDERED {
                true => values.try_for_each(|value| output.push(&value))?,
                false => output.push_sorted(values)?,
            }
        }
        Ok(())
    }
}

pub(crate) struct MapReduceBody<K, V, R, M, F> {
    pub(crate) map: M,
    pub(crate) reduce: F,
    pub(crate) types: PhantomData<fn(K, V) -> R>,
}

impl<K, V, R, M, F> TaskBody for MapReduceBody<K, V, R, M, F>
where
    K: Value + Ord,
    V: Value,
    R: Values<(K, V)>,
    M: Fn(&Chunk) -> R + Send + Sync,
    F: Fn(V, V) -> Result<V, String> + Send + Sync,
{
    fn run(&self, name: &str, input: TaskInput, output: &mut Output) -> Result<()> {
        let reduce = |earlier, later| call_user(name, &"in its reduce", || (self.reduce)(earlier, later));
        match input {
            TaskInput::Values(..) => Err(wrong_input(name)),
            TaskInput::Sample { runs, ranges } => write_bounds::<K, V>(runs, ranges, output),
            TaskInput::Runs { runs, bounds, scratch } => {
                merge_runs::<K, V>(runs, &reduce, &read_bounds(bounds)?, &scratch, output)
            }
            TaskInput::Chunks(chunks) => {
                let mut pairs: Vec<(K, V)> = Vec::new();
                for chunk in chunks {
                    let start = pairs.len();
                    pairs.extend(map_chunk(name, &chunk, &self.map)?);
                    if !R::IS_ORDERED {
                        order_equal_keys(&mut pairs[start..]);
                    }
                }
                // The sort is stable: the values of a key stay in the order of their chunks.
                pairs.sort_by(|(one, _), (other, _)| one.cmp(other));
                reduce_sorted(pairs.into_iter().map(Ok), &reduce, |key, value| output.push_pair(key, value))
            }
        }
    }
}

/// Sorts pairs that come in no fixed order. A `HashSet` may have several with one key: their bytes decide.
fn order_equal_keys<K: Ord, V: Value>(pairs: &mut [(K, V)]) {
    pairs.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    for equal in pairs.chunk_by_mut(|(one, _), (other, _)| one == other).filter(|equal| equal.len() > 1) {
        equal.sort_by_cached_key(|(_, value)| {
            let mut bytes = Vec::new();
            // A value that cannot be encoded fails the task when it is written.
            crate::encoding::encode(value, &mut bytes).map(|()| bytes).ok()
        });
    }
}

fn map_chunk<T, R: Values<T>, F: Fn(&Chunk) -> R>(
    name: &str,
    chunk: &Chunk,
    map: &F,
) -> Result<impl Iterator<Item = T> + use<T, R, F>> {
    check_cancelled()?;
    let place = match chunk.is_whole() {
        true => format!("on '{}'", chunk.object()),
        false => format!("on {chunk:?}"),
    };
    call_user(name, &place, || map(chunk).into_values())
}

/// Turns the error or the panic of a user's code into the failure of its task.
pub(crate) fn call_user<T>(name: &str, place: &dyn Display, call: impl FnOnce() -> Result<T, String>) -> Result<T> {
    let (verb, text) = match catch_unwind(call) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(text)) => ("failed", shorten(&text)),
        Err(Unwind::Panic(text)) => ("panicked", text),
        Err(Unwind::Mesh(error)) => return Err(error),
    };
    Err(Error::task_failed(format!("the task '{name}' {verb} {place}: {text}"), ""))
}

fn wrong_input(name: &str) -> Error {
    Error::bug(format!("the task '{name}' was given the input of another kind of task"))
}

#[cfg(test)]
mod tests {
    use shoal_types::ErrorCode;

    use super::*;

    #[test]
    fn the_text_of_a_failure_or_a_panic_does_not_decide_its_code() {
        for text in ["codec not supported", "t has no column x", "x ended with exit code 127"] {
            let failed = call_user::<()>("t", &"here", || Err(text.into()));
            let panicked = call_user::<()>("t", &"here", || panic!("{text}"));
            for error in [failed.unwrap_err(), panicked.unwrap_err()] {
                assert!(error.is(ErrorCode::TaskFailed) && error.to_string().contains(text), "{error:?}");
            }
        }
    }
}
