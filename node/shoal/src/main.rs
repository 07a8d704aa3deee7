//! The `shoal` binary: the tree of commands, and those that need the engine.
//!
//! [`cli`] lists all commands. [`commands`] has those that start a peer or read
//! its answers. The others are in `shoal-cli`, `shoal-bench` and `shoal-sim-cli`.

mod allocator;
mod cli;
mod commands;
mod help;

use std::process::ExitCode;

use shoal_cli::{open_files, telemetry, threads};

fn main() -> ExitCode {
    shoal_listener::install_crypto_provider();
    let cli = cli::Cli::parse_or_exit();
    telemetry::start(cli.command.runs_a_peer());
    if cfg!(target_os = "macos") {
        open_files::raise_limit();
    }
    let outcome = threads::async_runtime().and_then(|runtime| {
        let outcome = runtime.block_on(cli.command.run());
        telemetry::end();
        // Do not wait for threads that still block on a disk or a pipe.
        runtime.shutdown_background();
        outcome
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}
