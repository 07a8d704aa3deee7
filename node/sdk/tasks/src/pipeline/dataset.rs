//! The typed description of a distributed collection. Its public methods are in `operators`.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::Location;
use std::rc::Rc;
use std::sync::Arc;

use shoal_types::Result;

use super::context::TaskContext;
use super::graph::{Origin, Partitioning, Stage, StageRole};
use super::rows::Rows;
use crate::compute::Finished;

/// The longest chain of operators. Running or dropping a chain takes stack space for each of them.
const DEPTH_MAX: usize = 1_000;

/// The most datasets in one union. Each is a stage of the job.
const BRANCHES_MAX: usize = 900;

/// A lazy, partitioned collection of rows of type `T`.
///
/// A pipeline's function starts from [`Sources`](crate::Sources), applies operators as it would to an iterator, and
/// returns the last dataset. Operators between two shuffles run fused in one task, one row at a time.
///
/// Closures may capture anything that is `Send` and `Sync`, because each peer builds its own from the arguments. They
/// must be deterministic, since lost or slow work runs again. The results, their order and the grouping of every
/// reduction then depend on the input alone, and not on the peers, their memory or their failures.
///
/// Cloning is cheap. Clones share the shuffles before them, and each repeats the operators after the last shuffle,
/// unless [`Dataset::shared`] comes first.
#[must_use = "a dataset does nothing unless the pipeline returns it, or one that is derived from it"]
pub struct Dataset<T> {
    /// There are several after a union.
    branches: Vec<Branch<T>>,
}

/// Opens the rows of a branch, given the description of a part of its origin.
pub(super) type Open<T> = dyn Fn(&Rc<TaskContext>, &[u8]) -> Result<Rows<T>> + Send + Sync;

type Operator<T, F, U> = fn(Rows<T>, Arc<F>, &Rc<TaskContext>) -> Rows<U>;

/// A source or a shuffle, with the operators that follow it.
struct Branch<T> {
    origin: Arc<Origin<Arc<Stage>>>,
    title: String,
    caller: &'static Location<'static>,
    depth: usize,
    /// Whether every operator leaves the keys of pairs as they are.
    keeps_keys: bool,
    /// The folders to which its operators divert bad records.
    diverts_to: BTreeSet<String>,
    open: Arc<Open<T>>,
}

impl<T: 'static> Dataset<T> {
    /// The rows of this dataset, followed by those of `other`. Duplicates are kept, and nothing is shuffled.
    #[track_caller]
    pub fn union(mut self, other: Self) -> Self {
        self.branches.extend(other.branches);
        assert!(
            self.branches.len() <= BRANCHES_MAX,
            "a union has at most {BRANCHES_MAX} datasets; give one source a list of names instead"
        );
        self
    }

    #[track_caller]
    pub(super) fn new(
        title: &str,
        origin: Origin<Arc<Stage>>,
        open: impl Fn(&Rc<TaskContext>) -> Result<Rows<T>> + Send + Sync + 'static,
    ) -> Self {
        Self::of_parts(title, origin, Arc::new(move |task, _| open(task)))
    }

    /// A dataset that reads whichever part it is given, so that the tasks of a later stage can open it too.
    #[track_caller]
    pub(super) fn of_parts(title: &str, origin: Origin<Arc<Stage>>, open: Arc<Open<T>>) -> Self {
        let depth = deeper(origin.inputs().map(|stage| stage.depth).max().unwrap_or(0));
        Self {
            branches: vec![Branch {
                origin: Arc::new(origin),
                title: title.into(),
                caller: Location::caller(),
                depth,
                keeps_keys: true,
                diverts_to: BTreeSet::new(),
                open,
            }],
        }
    }

    /// A dataset whose tasks each read one bucket of the given stages.
    #[track_caller]
    pub(super) fn shuffled<const N: usize>(
        title: &str,
        sides: [Vec<Stage>; N],
        partitioning: Partitioning,
        open: impl Fn(&Rc<TaskContext>) -> Result<Rows<T>> + Send + Sync + 'static,
    ) -> Self {
        let sides = sides.map(|side| side.into_iter().map(Arc::new).collect()).into();
        Self::new(title, Origin::Shuffle { sides, partitioning }, open)
    }

    /// Appends an operator to each partition. `apply` gets its own reference to the user's `function`.
    pub(super) fn then<U: 'static, F: Send + Sync + 'static>(
        self,
        title: &str,
        function: F,
        apply: Operator<T, F, U>,
    ) -> Dataset<U> {
        let mut dataset = self.then_keeping_keys(title, function, apply);
        dataset.branches.iter_mut().for_each(|branch| branch.keeps_keys = false);
        dataset
    }

    /// Like [`Dataset::then`], for an operator after which pairs are still partitioned by key if they were before.
    pub(super) fn then_keeping_keys<U: 'static, F: Send + Sync + 'static>(
        self,
        title: &str,
        function: F,
        apply: Operator<T, F, U>,
    ) -> Dataset<U> {
        let function = Arc::new(function);
        let extend = |Branch { origin, title: before, caller, depth, keeps_keys, diverts_to, open }: Branch<T>| {
            let function = function.clone();
            let open: Arc<Open<U>> = Arc::new(move |task, part| Ok(apply(open(task, part)?, function.clone(), task)));
            Branch {
                origin,
                title: format!("{before}, {title}"),
                caller,
                depth: deeper(depth),
                keeps_keys,
                diverts_to,
                open,
            }
        };
        Dataset { branches: self.branches.into_iter().map(extend).collect() }
    }

    /// Declares that an operator writes bad records to a folder.
    pub(super) fn diverting_to(mut self, folder: Option<&String>) -> Self {
        self.branches.iter_mut().for_each(|branch| branch.diverts_to.extend(folder.cloned()));
        self
    }

    /// Takes a union apart.
    pub(super) fn into_branches(self) -> impl Iterator<Item = Self> {
        self.branches.into_iter().map(|branch| Self { branches: vec![branch] })
    }

    pub(super) fn first_branch(&self) -> Arc<Open<T>> {
        self.branches[0].open.clone()
    }

    /// Ends each branch as a stage, whose tasks pass their rows to `write`.
    pub(super) fn into_stages(
        self,
        write: impl Fn(Rows<T>, &Rc<TaskContext>) -> Result<Finished> + Send + Sync + 'static,
    ) -> Vec<Stage> {
        let write = Arc::new(write);
        let end = |Branch { origin, title, caller, depth, keeps_keys, diverts_to, open }: Branch<T>| {
            let write = write.clone();
            Stage {
                origin,
                title,
                caller,
                depth,
                keeps_keys,
                splitters: None,
                diverts_to,
                role: StageRole::Complete,
                run: Box::new(move |task| write(open(task, &task.part)?, task)),
            }
        };
        self.branches.into_iter().map(end).collect()
    }
}

fn deeper(depth: usize) -> usize {
    assert!(depth < DEPTH_MAX, "a pipeline chains at most {DEPTH_MAX} operators; run one job for each round of a loop");
    depth + 1
}

impl<T> Clone for Dataset<T> {
    fn clone(&self) -> Self {
        let copy = |Branch { origin, title, caller, depth, keeps_keys, diverts_to, open }: &Branch<T>| Branch {
            origin: origin.clone(),
            title: title.clone(),
            caller,
            depth: *depth,
            keeps_keys: *keeps_keys,
            diverts_to: diverts_to.clone(),
            open: open.clone(),
        };
        Self { branches: self.branches.iter().map(copy).collect() }
    }
}

impl<T> fmt::Debug for Dataset<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.branches.iter().map(|branch| &branch.title)).finish()
    }
}
