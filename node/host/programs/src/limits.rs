//! Ends programs that want more than they may have.

use std::time::Duration;

use shoal_ports::Program;
use shoal_types::{Error, ErrorCode};
use tokio::time::Instant;

use crate::family::Family;
use crate::messages::{describe, size};
use crate::{memory, shared_limit};

/// How often a program's use is measured.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The pause after a slow measurement is this many times as long as it took, up to a bound.
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// More processes than this at a time are taken for a program that forks without end.
const PROCESSES_MAX: usize = 1024;

/// What a program has too much of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    Memory,
    /// It is the largest program of a peer whose control group is nearly full.
    SharedMemory,
    Processes,
}

/// Waits until a program's processes have used more than they may; gives the error that says so.
pub(crate) async fn exceeded(program: &Program, family: Family) -> Error {
    let limits = program.limits;
    let excess = wait_for_excess(family, limits.memory_bytes);
    match tokio::time::timeout(Duration::from_secs(limits.seconds), excess).await {
        Err(_) => Error::invalid(
            format!("{} ran for longer than {} s and was ended", describe(program), limits.seconds),
            "if it needs longer: --timeout SECONDS",
        ),
        Ok(Excess::Memory) => Error::invalid(
            format!("{} used more than {} of memory and was ended", describe(program), size(limits.memory_bytes)),
            "if it needs more: --memory SIZE",
        )
        .with_code(ErrorCode::MemoryLimit),
        Ok(Excess::SharedMemory) => Error::invalid(
            format!(
                "{} was ended because the peer and its programs were about to exceed the memory of their container",
                describe(program)
            ),
            "give the container more memory, or the peer fewer --slots",
        )
        .with_code(ErrorCode::MemoryLimit),
        Ok(Excess::Processes) => Error::invalid(
            format!("{} started more than {PROCESSES_MAX} processes and was ended", describe(program)),
            "look for a loop that starts processes and does not wait for them",
        ),
    }
}

/// Measures a program's processes periodically, until they exceed a limit.
pub(crate) async fn wait_for_excess(family: Family, memory_bytes: u64) -> Excess {
    tokio::select! {
        excess = wait_for_own_excess(family.clone(), memory_bytes) => excess,
        () = wait_until_chosen(&family) => Excess::SharedMemory,
    }
}

/// Returns once a program must end for the sake of its peer.
async fn wait_until_chosen(family: &Family) {
    let Some(limit) = &family.shared_limit else { return std::future::pending().await };
    let _watch = limit.watch(family.mark);
    loop {
        tokio::time::sleep(shared_limit::LOOK_EVERY).await;
        let (limit, census) = (limit.clone(), family.census.clone());
        if tokio::task::spawn_blocking(move || limit.victim(&census)).await.is_ok_and(|it| it == Some(family.mark)) {
            return;
        }
    }
}

async fn wait_for_own_excess(family: Family, memory_bytes: u64) -> Excess {
    let mut pause = LOOK_EVERY;
    loop {
        tokio::time::sleep(pause).await;
        let family = family.clone();
        let began = Instant::now();
        match tokio::task::spawn_blocking(move || excess(&family, memory_bytes)).await {
            Ok(Some(excess)) => return excess,
            // An error means that the peer is ending, and this with it.
            Ok(None) | Err(_) => pause = (began.elapsed() * PAUSE_FACTOR).clamp(LOOK_EVERY, PAUSE_MAX),
        }
    }
}

/// Measures a program's processes against its limits. Blocks.
pub(crate) fn excess(family: &Family, memory_bytes: u64) -> Option<Excess> {
    let members = family.members();
    if members.len() > PROCESSES_MAX {
        return Some(Excess::Processes);
    }
    memory::exceeds(&members, memory_bytes).then_some(Excess::Memory)
}

/// The error of a program that writes more than it may.
pub(crate) fn endless(program: &Program) -> Error {
    let most = size(program.limits.output_bytes);
    Error::invalid(
        format!("{} wrote more than {most} and was ended", describe(program)),
        "if that is right: --max-output SIZE",
    )
    .with_code(ErrorCode::OutputLimit)
}
