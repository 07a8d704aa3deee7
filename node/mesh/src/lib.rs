//! Runs your Rust functions on a mesh of machines that has no leader, and needs no service beside it.
//!
//! Each machine starts the same program. The peers find each other, keep objects in replicated chunks, and run
//! tasks where the chunks lie. Any peer takes a job, any peer may die, and the results are the same to the last bit.
//!
//! ```text
//! const WORDS: MapReduce<String, u64> = MapReduce::new("words");
//!
//! let tasks = Tasks::new().map_reduce(WORDS, count_words, |a, b| a + b);
//! let mesh = Mesh::builder().tasks(tasks).invite(line).start().await?;   // on each machine
//! let files = mesh.put("texts/", folder).await?;
//! let counts = mesh.run(WORDS, files).await?;                            // from any peer
//! ```
//!
//! - A task has a typed name: a [`Function`], a [`Map`] or a [`MapReduce`]. [`Tasks`] gives names their functions.
//! - [`Mesh`] is the running peer, started by a [`MeshBuilder`]. It stores objects and submits jobs.
//! - A [`Job`] is a stream of results, and a [`Submission`] has its options.
//! - An [`Actor`] keeps its state under a name, whoever dies. A [`NamedActor`] is its handle.
//! - Inside of a task, [`this_mesh`] runs other tasks and calls actors.
//!
//! It is the peer of `shoal up` without the query engine, and can join a mesh of those. `SimulatedMesh` of the crate
//! `shoal-sim` runs the same tasks under deaths and partitions, from a seed. The manual is `docs/guides/rust/tasks.md`.

mod actors;
mod builder;
#[doc(hidden)]
pub mod host;
mod joining;
mod mesh;
mod objects;
mod task_mesh;
mod threads;

pub use builder::MeshBuilder;
pub use mesh::{Mesh, PeerSummary};
pub use shoal_runtime::NamedActorSummary;
pub use shoal_tasks::{
    Actor, ActorContext, Chunk, Function, Input, Job, Map, MapReduce, NamedActor, ObjectNames, Outcome, Progress,
    StoredState, Submission, Task, Tasks, Value, Values, is_cancelled,
};
pub use shoal_types::{Error, ErrorClass, JobId, PeerId, Result};
pub use task_mesh::{TaskMesh, this_mesh};
