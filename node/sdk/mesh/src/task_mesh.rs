//! The mesh as a running task uses it.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use shoal_ports::Clock;
use shoal_tasks::worker::PeerClient;
use shoal_tasks::{
    Actor, ActorClient, Function, Input, Submission, Task, TaskRequest, TaskThreads, Value, task_depth, wait_for,
};
use shoal_types::{Error, Result};
use tokio::sync::SetOnce;

use crate::parts::{MeshParts, retry};

/// Tasks within tasks go so deep.
const DEPTH_MAX: u8 = 32;

thread_local! {
    static CURRENT: RefCell<Option<LinkedThreads>> = const { RefCell::new(None) };
}

/// Leads from the threads of tasks to their mesh, which is made after them.
#[derive(Clone, Default)]
pub struct MeshLink(Arc<SetOnce<Access<Weak<MeshParts>>>>);

/// How a task reaches its peer.
#[derive(Clone)]
#[cfg_attr(not(unix), allow(dead_code, reason = "only Unix has workers"))]
enum Access<Parts> {
    InProcess(Parts),
    FromWorker(WorkerParts),
}

/// What the tasks of a worker process have in place of [`MeshParts`].
#[derive(Clone)]
pub(crate) struct WorkerParts {
    pub(crate) peer: PeerClient,
    pub(crate) actors: Arc<ActorClient>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl MeshLink {
    #[cfg(unix)]
    pub(crate) fn of_worker(parts: WorkerParts) -> Self {
        Self(Arc::new(SetOnce::from(Access::FromWorker(parts))))
    }

    /// Wraps threads so that [`this_mesh`] works on them.
    pub fn threads(&self, threads: impl TaskThreads + 'static) -> Arc<dyn TaskThreads> {
        Arc::new(LinkedThreads { link: self.clone(), threads: Arc::new(threads) })
    }

    /// Names the mesh, once its peer has started. Only the first call counts.
    pub fn connect(&self, parts: &Arc<MeshParts>) {
        _ = self.0.set(Access::InProcess(Arc::downgrade(parts)));
    }
}

#[derive(Clone)]
struct LinkedThreads {
    link: MeshLink,
    threads: Arc<dyn TaskThreads>,
}

impl TaskThreads for LinkedThreads {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let linked = self.clone();
        self.threads.start(Box::new(move || {
            CURRENT.set(Some(linked));
            work();
            CURRENT.set(None);
        }))
    }

    fn block_on(&self, work: BoxFuture<'static, ()>) {
        self.threads.block_on(work);
    }

    fn enter_runtime(&self, poll: &mut dyn FnMut()) {
        self.threads.enter_runtime(poll);
    }
}

/// The mesh inside of a task. Its methods block, and the task gives up its slot while it waits for others.
pub struct TaskMesh {
    access: Access<Arc<MeshParts>>,
    threads: Arc<dyn TaskThreads>,
    depth: u8,
    /// Only the task's own thread knows of its cancellation.
    thread: PhantomData<*const ()>,
}

/// Lets the function of a task run tasks, read objects and call actors.
///
/// # Errors
/// On any other thread, and in an actor.
pub fn this_mesh() -> Result<TaskMesh> {
    let (Some(LinkedThreads { link, threads }), Some(depth)) = (CURRENT.with_borrow(Clone::clone), task_depth()) else {
        let what = "this_mesh() is for the thread of a task";
        return Err(Error::invalid(what, "a program uses its Mesh, and an actor ActorContext::send"));
    };
    let access = match link.0.get().cloned() {
        Some(access) => access,
        None => wait_for(&threads, async move { Ok(link.0.wait().await.clone()) })?,
    };
    let access = match access {
        Access::InProcess(parts) => Access::InProcess(parts.upgrade().ok_or(Error::Cancelled)?),
        Access::FromWorker(parts) => Access::FromWorker(parts),
    };
    Ok(TaskMesh { access, threads, depth, thread: PhantomData })
}

impl TaskMesh {
    /// Like [`Mesh::run`](crate::Mesh::run). The values of one call run side by side.
    pub fn run<T: Task>(&self, task: T, input: impl Input<T>) -> Result<Vec<T::Item>> {
        if self.depth >= DEPTH_MAX {
            let what = format!("tasks within tasks go {DEPTH_MAX} deep at most");
            return Err(Error::invalid(what, "compute small cases in place"));
        }
        let request = TaskRequest::new(task, input)?.within(self.depth);
        // Deeper tasks come first, so that few wait at a time.
        let priority = i32::from(self.depth) + 1;
        let access = self.access.clone();
        wait_for(&self.threads, async move {
            match access {
                Access::InProcess(parts) => {
                    let peer = parts.waiting_peer()?;
                    let submit = || Submission::new(&peer, Ok(request.clone())).priority(priority);
                    parts.retry(|| async { submit().await?.await }).await
                }
                Access::FromWorker(parts) => retry(&parts.clock, || parts.peer.run_job(&request)).await,
            }
        })
    }

    /// Like [`Mesh::call`](crate::Mesh::call).
    pub fn call<I: Value, O: Value>(&self, function: Function<I, O>, value: I) -> Result<O> {
        self.run(function, [value])?.pop().ok_or_else(|| Error::bug("a call gave no result"))
    }

    /// Like [`NamedActor::call`](crate::NamedActor::call). A task that runs twice calls twice.
    pub fn call_actor<A: Actor>(&self, name: &str, message: A::Message) -> Result<A::Reply> {
        let actor = match &self.access {
            Access::InProcess(parts) => parts.actors.handle::<A>(name)?,
            Access::FromWorker(parts) => parts.actors.handle::<A>(name)?,
        };
        wait_for(&self.threads, async move { actor.call(message).await })
    }

    /// Like [`Mesh::get`](crate::Mesh::get). The task keeps its slot meanwhile.
    ///
    /// Each call reads the object as it is then. A task may run twice, so do not replace the object during the job.
    pub fn get(&self, name: &str) -> Result<Vec<u8>> {
        let access = self.access.clone();
        let name = name.to_owned();
        wait_for(&self.threads, async move {
            match access {
                Access::InProcess(parts) => parts.get(&name).await,
                Access::FromWorker(parts) => retry(&parts.clock, || parts.peer.get_object(&name)).await,
            }
        })
    }
}
