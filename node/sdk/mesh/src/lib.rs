//! Runs your Rust functions on a mesh of machines that has no leader, and needs no service beside it.
//!
//! Each machine starts the same program. The peers find each other, keep objects in replicated chunks, and run
//! tasks where the chunks lie. Any peer takes a job, any peer may die, and the results are the same to the last bit.
//!
//! ```
//! use shoal_mesh::{Dataset, Mesh, Pipeline, Result, Sources, Tasks};
//!
//! const WORDS: Pipeline<usize, (String, u64)> = Pipeline::new("words");
//!
//! fn frequent_words(from: &Sources, count: usize) -> Dataset<(String, u64)> {
//!     from.lines("texts/")
//!         .flat_map(|line| line.split_whitespace().map(|word| (word.to_owned(), 1)).collect::<Vec<_>>())
//!         .reduce_by_key(|a, b| a + b)
//!         .top_k_by_key(count, |(_, occurrences)| *occurrences)
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//!     // Other machines join this peer with `MeshBuilder::invite`.
//!     let tasks = Tasks::new().pipeline(WORDS, frequent_words);
//!     let mesh = Mesh::builder().tasks(tasks).temporary().listen(([127, 0, 0, 1], 0)).start().await?;
//!     mesh.put_bytes("texts/a.txt", "one fish two fish").await?;
//!     assert_eq!(mesh.run(WORDS, 1).await?, [("fish".to_owned(), 2)]);
//!     mesh.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! - A [`Pipeline`] builds a [`Dataset`] from [`Sources`]. [`Broadcast`] and [`Cached`] keep data between jobs.
//! - Simpler tasks are a [`Function`], a [`Map`] or a [`MapReduce`]. [`Tasks`] registers the code of all kinds.
//! - [`Mesh`] is the running peer, started by a [`MeshBuilder`]. It stores objects and submits jobs.
//! - A [`Job`] is a stream of results, and a [`Submission`] has its options.
//! - An [`Actor`] keeps its state under a name, whoever dies. A [`NamedActor`] is its handle.
//! - With [`ship`], the program runs on one machine, and the peers of `shoal up` run its tasks.
//! - Inside of a task, [`this_mesh`] runs other tasks and calls actors.
//!
//! It is the peer of `shoal up` without the query engine, and can join a mesh of those. `SimulatedMesh` of the crate
//! `shoal-sim` runs the same tasks under deaths and partitions, from a seed. The manual is in `docs/guides/rust`.

mod actors;
mod builder;
#[cfg(doctest)]
mod guides;
mod handles;
#[doc(hidden)]
pub mod host;
mod joining;
mod leaving;
mod logs;
mod mesh;
mod objects;
mod parts;
mod shipping;
mod sql;
mod task_mesh;
mod threads;
mod worker;

pub use builder::MeshBuilder;
pub use logs::TaskLog;
pub use mesh::{Mesh, PeerSummary};
pub use shipping::ship;
pub use shoal_runtime::{DeadLetterList, DeadLetterSummary, NamedActorSummary};
pub use shoal_tasks::{
    Actor, ActorContext, Broadcast, BroadcastObject, Cached, Chunk, Counter, Counters, CsvOptions, Dataset, FromObject,
    Function, Handle, Input, InputFile, Job, JobOutcome, Key, Map, MapReduce, NamedActor, ObjectNames, Outcome,
    Pipeline, Progress, Rows, Sources, StoredState, Submission, TableWrite, Task, Tasks, TextOptions, Value, Values,
    Written, gpus, is_cancelled,
};
pub use shoal_types::{Error, ErrorClass, ErrorCode, JobId, PeerId, Result};
pub use sql::Changes;
pub use task_mesh::{TaskMesh, this_mesh};
