//! Hash joins. Each slice of a partition builds a table from its smaller side, and streams the other.

use std::rc::Rc;

use shoal_types::Result;

use crate::pipeline::context::TaskContext;
use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{BATCH_KEYS, Input, KeyTable, Side, Slice, read_ahead, split_by_key, table_hash};
use crate::run::Run;
use crate::{Dataset, Key, Rows, Value};

/// A row of a full outer join. At least one side is present.
pub(crate) type Joined<K, V, W> = (K, (Option<V>, Option<W>));

/// The values of one key on the build side. Most keys have one, which then needs no allocation.
struct Matches<B> {
    first: B,
    /// A position in [`HashJoin::others`].
    others: u32,
    is_matched: bool,
}

/// Joins a probe side `P` with a build side `B`.
struct HashJoin<K, P, B> {
    table: KeyTable<K, Matches<B>>,
    /// The further values of keys. All keys that have none share the first list.
    others: Vec<Vec<B>>,
    probes: Rows<(K, P)>,
    /// The prefetched probe rows in reverse order, and the hashes of their keys.
    batch: Vec<(K, P)>,
    hashes: [u32; BATCH_KEYS],
    /// A probe row that has further matches, their list in `others`, and its next match in that list.
    current: Option<((K, P), usize, usize)>,
    keeps_unmatched_builds: bool,
    unmatched_builds: Option<Rows<Joined<K, P, B>>>,
}

impl<K: Key + Clone, V: Value + Clone> Dataset<(K, V)> {
    /// Pairs each row with each row of `other` that has an equal key. The order is reproducible, but not sorted.
    ///
    /// Each side is shuffled, unless it was cached [partitioned by key](Self::partition_by_key). Both may exceed
    /// memory, even for one key. If one side is small, a lookup in a broadcast `HashMap` is faster. Unlike `NULL` in
    /// SQL, a key of `None` matches another.
    #[track_caller]
    pub fn join<W: Value + Clone>(self, other: Dataset<(K, W)>) -> Dataset<(K, (V, W))> {
        self.join_with("join", other, [false, false], Option::zip)
    }

    /// Like [`Dataset::join`], and also keeps the rows of this dataset that have no match.
    #[track_caller]
    pub fn left_join<W: Value + Clone>(self, other: Dataset<(K, W)>) -> Dataset<(K, (V, Option<W>))> {
        self.join_with("left_join", other, [true, false], |left, right| Some((left?, right)))
    }

    /// Like [`Dataset::join`], and also keeps the rows of `other` that have no match.
    #[track_caller]
    pub fn right_join<W: Value + Clone>(self, other: Dataset<(K, W)>) -> Dataset<(K, (Option<V>, W))> {
        self.join_with("right_join", other, [false, true], |left, right| Some((left, right?)))
    }

    /// Like [`Dataset::join`], and also keeps the rows of both sides that have no match.
    #[track_caller]
    pub fn full_join<W: Value + Clone>(self, other: Dataset<(K, W)>) -> Dataset<Joined<K, V, W>> {
        self.join_with("full_join", other, [true, true], |left, right| Some((left, right)))
    }

    /// Keeps the rows whose key occurs in `other`, each once.
    #[track_caller]
    pub fn semi_join<W: 'static>(self, other: Dataset<(K, W)>) -> Self {
        self.join_with("semi_join", other.distinct_keys(), [false, false], |left, right| right.and(left))
    }

    /// Keeps the rows whose key does not occur in `other`.
    #[track_caller]
    pub fn anti_join<W: 'static>(self, other: Dataset<(K, W)>) -> Self {
        self.join_with("anti_join", other.distinct_keys(), [true, false], |left, right| {
            left.filter(|_| right.is_none())
        })
    }

    /// `select` turns a row of the full outer join into a result, or drops it.
    #[track_caller]
    fn join_with<W: Value + Clone, R: 'static>(
        self,
        title: &str,
        other: Dataset<(K, W)>,
        [keeps_left, keeps_right]: [bool; 2],
        select: impl Fn(Option<V>, Option<W>) -> Option<R> + Copy + Send + Sync + 'static,
    ) -> Dataset<(K, R)> {
        let (left, left_stages) = Side::new(self);
        let (right, right_stages) = Side::new(other);
        let finish = move |(key, (left, right)): Joined<K, V, W>| Some((key, select(left, right)?));
        let finish_swapped = move |(key, (right, left))| finish((key, (left, right)));
        Dataset::shuffled(title, [left_stages, right_stages], Partitioning::ByKey, move |task| {
            let build_right = move |left, right, task: &Rc<TaskContext>| {
                Rows::until_stopped(task, HashJoin::new(left, right, keeps_right, task).filter_map(finish))
            };
            let build_left = move |left, right, task: &Rc<TaskContext>| {
                Rows::until_stopped(task, HashJoin::new(right, left, keeps_left, task).filter_map(finish_swapped))
            };
            // If the smaller side fits in memory, the larger one is streamed, and need not be serialized.
            let [left_input, right_input] = Input::take(task)?;
            let sides = if right_input.bytes() <= left_input.bytes() {
                let right = right.read_serialized(right_input, task)?;
                if right.bytes() <= task.working_bytes {
                    return Ok(build_right(left.read(left_input, task)?, right, task));
                }
                [left.read_serialized(left_input, task)?, right]
            } else {
                let left = left.read_serialized(left_input, task)?;
                if left.bytes() <= task.working_bytes {
                    return Ok(build_left(left, right.read(right_input, task)?, task));
                }
                [left, right.read_serialized(right_input, task)?]
            };
            let context = task.clone();
            let join = move |slice: Result<Slice<2>>| {
                Ok(match slice? {
                    Slice::HotKey([left, right]) => Rows::new(cross(left, right, context.clone()).filter_map(finish)),
                    Slice::Small([left, right]) if right.bytes() <= left.bytes() => {
                        build_right(Rows::of_run(&context, left), right, &context)
                    }
                    Slice::Small([left, right]) => build_left(left, Rows::of_run(&context, right), &context),
                })
            };
            Ok(Rows::flattened(task, split_by_key::<K, 2>(sides, task).map(join)))
        })
    }
}

impl<K: Key, W: 'static> Dataset<(K, W)> {
    #[track_caller]
    fn distinct_keys(self) -> Dataset<(K, ())> {
        self.map_values(drop).reduce_by_key(|(), ()| ())
    }
}

/// Joins the rows of one key by reading the right side again for each row of the left.
fn cross<K: Key, V: Value + Clone, W: Value>(
    left: Run,
    right: Run,
    task: Rc<TaskContext>,
) -> impl Iterator<Item = Joined<K, V, W>> {
    Rows::<(K, V)>::of_run(&task, left).flat_map(move |(_, left)| {
        Rows::of_run(&task, right.clone()).map(move |(key, right)| (key, (Some(left.clone()), Some(right))))
    })
}

impl<K: Key + Clone, P: Value + Clone, B: Value + Clone> HashJoin<K, P, B> {
    fn new(probes: Rows<(K, P)>, builds: Run, keeps_unmatched_builds: bool, task: &Rc<TaskContext>) -> Self {
        let mut table = KeyTable::default();
        let mut others = vec![Vec::new()];
        for (key, value) in Rows::of_run(task, builds) {
            match table.find(table_hash(&key), &key) {
                Err(vacancy) => table.insert(vacancy, key, Matches { first: value, others: 0, is_matched: false }),
                Ok(entry) if table[entry].others == 0 => {
                    table[entry].others = others.len() as u32;
                    others.push(vec![value]);
                }
                Ok(entry) => others[table[entry].others as usize].push(value),
            }
        }
        Self {
            table,
            others,
            probes,
            batch: Vec::new(),
            hashes: [0; BATCH_KEYS],
            current: None,
            keeps_unmatched_builds,
            unmatched_builds: None,
        }
    }

    /// Returns the next probe row, after the hash of its key.
    #[inline]
    fn next_probe(&mut self) -> Option<(u32, (K, P))> {
        if self.batch.is_empty() {
            read_ahead(&mut self.probes, &mut self.batch, BATCH_KEYS);
            self.batch.reverse();
            self.table.prefetch(&self.batch, &mut self.hashes, |matches| matches.is_matched);
        }
        let pair = self.batch.pop()?;
        Some((self.hashes[self.batch.len()], pair))
    }

    fn next_unmatched_build(&mut self) -> Option<Joined<K, P, B>> {
        let remaining = || {
            let mut lists = std::mem::take(&mut self.others);
            let unmatched = std::mem::take(&mut self.table).into_entries().filter(|(_, matches)| !matches.is_matched);
            Rows::new(unmatched.flat_map(move |(key, Matches { first, others, .. })| {
                let others = std::mem::take(&mut lists[others as usize]);
                std::iter::once(first).chain(others).map(move |value| (key.clone(), (None, Some(value))))
            }))
        };
        self.unmatched_builds.get_or_insert_with(remaining).next()
    }
}

impl<K: Key + Clone, P: Value + Clone, B: Value + Clone> Iterator for HashJoin<K, P, B> {
    type Item = Joined<K, P, B>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if let Some(((key, probe), list, position)) = &mut self.current {
            if let Some(build) = self.others[*list].get(*position) {
                *position += 1;
                return Some((key.clone(), (Some(probe.clone()), Some(build.clone()))));
            }
            self.current = None;
        }
        let Some((hash, (key, probe))) = self.next_probe() else {
            return if self.keeps_unmatched_builds { self.next_unmatched_build() } else { None };
        };
        let Ok(entry) = self.table.find(hash, &key) else { return Some((key, (Some(probe), None))) };
        let matches = &mut self.table[entry];
        matches.is_matched = true;
        if matches.others != 0 {
            self.current = Some(((key.clone(), probe.clone()), matches.others as usize, 0));
        }
        Some((key, (Some(probe), Some(matches.first.clone()))))
    }
}
