//! The mesh as a running task uses it.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use shoal_runtime::Peer;
use shoal_tasks::{
    Actor, ActorClient, Function, Input, Submission, Task, TaskRequest, Value, is_cancelled, task_depth,
};
use shoal_types::{Error, JobTerms, RequestId, Result};
use tokio::runtime::Handle;

use crate::mesh::retry;

/// Tasks within tasks go so deep.
const DEPTH_MAX: u8 = 32;

/// How often a task that waits looks whether it is cancelled.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// What a [`Mesh`](crate::Mesh) shares with its tasks. They must not keep it alive.
pub(crate) struct MeshParts {
    pub(crate) peer: Peer,
    pub(crate) actors: Arc<ActorClient>,
    pub(crate) runtime: Handle,
}

/// Set as soon as the peer has started.
pub(crate) type MeshLink = Arc<OnceLock<Weak<MeshParts>>>;

thread_local! {
    pub(crate) static LINK: RefCell<Option<MeshLink>> = const { RefCell::new(None) };
}

/// The mesh inside of a task. Its methods block, and the task gives up its slot while it waits for others.
pub struct TaskMesh {
    parts: Arc<MeshParts>,
    depth: u8,
    /// Only the task's own thread knows of its cancellation.
    thread: PhantomData<*const ()>,
}

/// Lets the function of a task run tasks and call actors.
///
/// # Errors
/// On any other thread, in an actor, and in the simulator.
pub fn this_mesh() -> Result<TaskMesh> {
    let (Some(link), Some(depth)) = (LINK.with_borrow(Clone::clone), task_depth()) else {
        let what = "this_mesh() is for the thread of a task on a real peer";
        return Err(Error::invalid(what, "a program uses its Mesh, and an actor ActorContext::send"));
    };
    Ok(TaskMesh { parts: link.wait().upgrade().ok_or(Error::Cancelled)?, depth, thread: PhantomData })
}

impl TaskMesh {
    /// Like [`Mesh::run`](crate::Mesh::run). The values of one call run side by side.
    pub fn run<T: Task>(&self, task: T, input: impl Input<T>) -> Result<Vec<T::Item>> {
        static WAITERS: AtomicU64 = AtomicU64::new(0);
        if self.depth >= DEPTH_MAX {
            let what = format!("tasks within tasks go {DEPTH_MAX} deep at most");
            return Err(Error::invalid(what, "compute small cases in place"));
        }
        let mut terms = JobTerms::default();
        terms.waiter = Some(RequestId::from_bytes(u128::from(WAITERS.fetch_add(1, Relaxed)).to_le_bytes()));
        let (peer, request) = (self.parts.peer.with_terms(terms), TaskRequest::new(task, input)?.within(self.depth));
        peer.check_waiter()?;
        // Deeper tasks come first, so that few wait at a time.
        let submit = || Submission::new(&peer, Ok(request.clone())).priority(i32::from(self.depth) + 1);
        self.wait_for(retry(|| async { submit().await?.await }))
    }

    /// Like [`Mesh::call`](crate::Mesh::call).
    pub fn call<I: Value, O: Value>(&self, function: Function<I, O>, value: I) -> Result<O> {
        self.run(function, [value])?.pop().ok_or_else(|| Error::bug("a call gave no result"))
    }

    /// Like [`NamedActor::call`](crate::NamedActor::call). A task that runs twice calls twice.
    pub fn call_actor<A: Actor>(&self, name: &str, message: A::Message) -> Result<A::Reply> {
        self.wait_for(self.parts.actors.handle::<A>(name)?.call(message))
    }

    fn wait_for<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.parts.runtime.block_on(async {
            let mut work = std::pin::pin!(work);
            while !is_cancelled() {
                if let Ok(outcome) = tokio::time::timeout(LOOK_EVERY, &mut work).await {
                    return outcome;
                }
            }
            Err(Error::Cancelled)
        })
    }
}
