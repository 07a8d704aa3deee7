//! Turns this process into a worker if a peer has started it as one. See `docs/design/workers.md`.

#[cfg(unix)]
mod serve;

use shoal_tasks::Tasks;
use shoal_tasks::worker::PID_VARIABLE;
use shoal_types::{Error, Result};

/// Runs the peer's calls and then exits, if this process is a worker.
#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has workers"))]
pub(crate) fn serve_if_worker(tasks: fn() -> Tasks) {
    #[cfg(unix)]
    if is_worker() {
        serve::serve(tasks);
    }
}

/// Keeps a worker from starting a peer, which would submit the program's jobs again.
pub(crate) fn refuse_in_worker() -> Result<()> {
    if !is_worker() {
        return Ok(());
    }
    let hint = "call shoal_mesh::ship on the first line of main; a task reaches its mesh through this_mesh()";
    Err(Error::invalid("a worker process cannot start a Mesh", hint))
}

fn is_worker() -> bool {
    std::env::var(PID_VARIABLE).is_ok_and(|pid| pid.parse() == Ok(std::process::id()))
}
