//! Runs the user's command beside the peers of `shoal dev`.

use std::io::IsTerminal;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::signal::unix::SignalKind;

use super::variables::Variables;
use crate::failure::Failure;
use crate::interrupt::Interrupts;

/// Runs the command to its end. A non-zero exit code is passed on as a failure.
pub(super) async fn run(
    program: &str,
    args: &[String],
    variables: &Variables,
    interrupts: &mut Interrupts,
) -> Result<(), Failure> {
    let mut command = Command::new(program);
    for name in &variables.unset {
        command.env_remove(name);
    }
    let mut child = command.args(args).envs(variables.set.clone()).kill_on_drop(true).spawn().map_err(|error| {
        Failure::Message {
            // The exit codes that shells use.
            code: if error.kind() == std::io::ErrorKind::NotFound { 127 } else { 126 },
            message: format!("cannot run '{program}': {error}"),
            hint: String::new(),
        }
    })?;
    loop {
        tokio::select! {
            status = child.wait() => {
                let status = status.map_err(|error| Failure::request(format!("cannot wait for '{program}': {error}"), ""))?;
                return outcome(status);
            }
            signal = interrupts.next() => forward(signal, child.id()),
        }
    }
}

/// Forwards a signal to the command. A Ctrl-C at a terminal is not forwarded: the command is in the
/// foreground process group and got it too.
fn forward(signal: i32, child: Option<u32>) {
    let interrupt = signal == SignalKind::interrupt().as_raw_value();
    if interrupt && std::io::stdin().is_terminal() {
        return;
    }
    let signal = if interrupt { Signal::INT } else { Signal::TERM };
    if let Some(pid) = child.and_then(|pid| Pid::from_raw(pid.cast_signed())) {
        // The process may have just exited.
        let _ = kill_process(pid, signal);
    }
}

fn outcome(status: ExitStatus) -> Result<(), Failure> {
    match (status.code(), status.signal()) {
        (Some(0), _) => Ok(()),
        (Some(code), _) => Err(Failure::Silent(u8::try_from(code).unwrap_or(1))),
        (None, Some(signal)) => Err(Failure::signalled(signal)),
        (None, None) => Err(Failure::Silent(1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run_shell(script: &str) -> Result<(), Failure> {
        let mut interrupts = Interrupts::listen().unwrap();
        let variables = Variables { set: vec![("SHOAL_PEER", "127.0.0.1:1".into())], unset: vec!["HOME"] };
        run("sh", &["-c".to_owned(), script.to_owned()], &variables, &mut interrupts).await
    }

    #[tokio::test]
    async fn the_commands_exit_code_is_passed_on() {
        assert_eq!(run_shell("exit 0").await, Ok(()));
        assert_eq!(run_shell("exit 7").await, Err(Failure::Silent(7)));
        assert_eq!(run_shell("kill -9 $$").await, Err(Failure::Silent(137)));
    }

    #[tokio::test]
    async fn the_command_gets_the_variables() {
        let test = "test \"$SHOAL_PEER,$HOME\" = 127.0.0.1:1,";
        assert_eq!(run_shell(test).await, Ok(()));
    }

    #[tokio::test]
    async fn a_command_that_is_not_there_is_named() {
        let mut interrupts = Interrupts::listen().unwrap();
        let failure = run("no-such-program", &[], &Variables::default(), &mut interrupts).await.unwrap_err();
        let Failure::Message { code: 127, message, .. } = failure else { panic!("{failure:?}") };
        assert!(message.contains("no-such-program"));
    }
}
