//! The main loop of a worker process.

use std::io::{self, Write};
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use futures::{FutureExt, StreamExt, future};
use parking_lot::Mutex;
use shoal_chunker::SpoolDir;
use shoal_tasks::worker::{CountedThreads, Link, PeerClient, Setup, Side, VERSION, answer_call};
use shoal_tasks::{TaskCompute, TaskComputeConfig, Tasks};

use crate::host::{OsRng, SystemPorts, cores};
use crate::parts::actor_client;
use crate::task_mesh::{MeshLink, WorkerParts};
use crate::threads::SystemThreads;

/// The descriptor on which a worker inherits the socket to its peer.
const SOCKET: RawFd = 3;

/// The most threads that move frames. The user's functions have threads of their own.
const RUNTIME_THREADS_MAX: usize = 4;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Serves the peer until it closes the socket.
pub(super) fn serve(tasks: fn() -> Tasks) -> ! {
    // A second caller waits here until the process exits.
    static SERVING: Mutex<()> = Mutex::new(());
    let _first_caller = SERVING.lock();
    if let Err(failure) = run(tasks) {
        // The peer puts the end of the standard error into its message.
        let _ = writeln!(io::stderr(), "the worker cannot serve its peer: {failure}");
    }
    std::process::exit(1)
}

/// Returns only if it fails.
fn run(tasks: fn() -> Tasks) -> Result<(), Failure> {
    let socket = inherited_socket()?;
    let tasks = tasks();
    // The caller may be inside a runtime, where no other runtime can start.
    let server = std::thread::Builder::new().name("shoal-worker".into()).spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        runtime.worker_threads(cores().clamp(1, RUNTIME_THREADS_MAX)).enable_all();
        runtime.build()?.block_on(async { tokio::spawn(answer_calls(socket, tasks)).await? })
    })?;
    server.join().map_err(|_| "its main loop has panicked")?
}

/// Takes a copy of the socket that child processes do not inherit, and closes the original.
#[allow(unsafe_code)] // The standard library cannot adopt an inherited descriptor safely.
fn inherited_socket() -> io::Result<UnixStream> {
    /// Scripts and C libraries may write to single-digit descriptors.
    const FIRST_PRIVATE: RawFd = 10;
    // SAFETY: the call fails if the descriptor is not open.
    let copy = unsafe { libc::fcntl(SOCKET, libc::F_DUPFD_CLOEXEC, FIRST_PRIVATE) };
    if copy < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the copy is new. The peer has opened the original for this function, which runs once.
    unsafe {
        libc::close(SOCKET);
        Ok(UnixStream::from_raw_fd(copy))
    }
}

async fn answer_calls(socket: UnixStream, tasks: Tasks) -> Result<(), Failure> {
    let (link, mut calls) = Link::start(Side::Worker, socket.try_clone()?, socket)?;
    let handshake = link.open();
    handshake.send(VERSION.into()).await?;
    let setup = handshake.receive_value().await?;
    let registry = tasks.registry_fingerprint();
    let peer = PeerClient(link);
    let compute = assemble(setup, tasks, &peer)?;
    handshake.send_value(&registry).await?;
    while let Some(channel) = calls.next().await {
        tokio::spawn(answer_call(compute.clone(), peer.clone(), channel));
    }
    std::process::exit(0)
}

fn assemble(setup: Setup, tasks: Tasks, client: &PeerClient) -> Result<TaskCompute, Failure> {
    let Setup { peer, shipment, slots, memory_bytes } = setup;
    let system = SystemPorts::new(peer);
    let actors = actor_client(Box::new(client.clone()), system.clock(), &OsRng::new()?);
    actors.ship(&tasks, move || future::ok(Some(shipment.clone())).boxed());
    let link = MeshLink::of_worker(WorkerParts { peer: client.clone(), actors, clock: system.clock() });
    let compute = TaskCompute::new(TaskComputeConfig {
        peer,
        tasks,
        threads: link.threads(CountedThreads(SystemThreads::new(peer, slots))),
        spawner: system.spawner(),
        clock: system.clock(),
        memory_bytes,
        spill_dir: Some(Arc::new(SpoolDir { path: std::env::temp_dir(), peer })),
        small_chunks: None,
    });
    compute.attach_in_worker(client.clone());
    Ok(compute)
}
