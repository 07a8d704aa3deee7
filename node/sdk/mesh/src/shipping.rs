//! Lets a program send its executable to the peers of `shoal up`.

use shoal_tasks::Tasks;

/// Has the peers of `shoal up --allow-exec` run these tasks and actors. Call it on the first line of `main`.
///
/// Each peer starts this program's executable as a worker process. There, this function serves the tasks and never
/// returns. In your own process it returns them for [`MeshBuilder::tasks`](crate::MeshBuilder::tasks).
///
/// A worker has neither your arguments nor your environment, and does not run the rest of `main`. A task must
/// therefore get all values through its input. Closures that capture a value are refused when the mesh starts, and
/// [`std::env::args`] panics in a worker. [`Tasks::env`] sets a variable in the workers. Reads of other variables and of
/// statics are not detected.
///
/// In a mesh without any peer of `shoal up`, the tasks run in the peers of this program.
///
/// ```no_run
/// use shoal_mesh::{Function, Mesh, Result, Tasks};
///
/// const SQUARE: Function<u64, u64> = Function::new("square");
///
/// #[tokio::main]
/// async fn main() -> Result<()> {
///     let tasks = shoal_mesh::ship(|| Tasks::new().function(SQUARE, |n| n * n));
///     let invite = std::env::var("SHOAL_INVITE").expect("the output of: shoal invite");
///     let mesh = Mesh::builder().invite(invite).guest().tasks(tasks).start().await?;
///     println!("{:?}", mesh.run(SQUARE, 0..10).await?);
///     mesh.stop().await;
///     Ok(())
/// }
/// ```
#[must_use = "give the tasks to MeshBuilder::tasks"]
pub fn ship(tasks: fn() -> Tasks) -> Tasks {
    crate::worker::serve_if_worker(tasks);
    tasks().into_shipped()
}
