//! Reads the invite of `shoal up`, and keeps it out of the process list.

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, Read};

use shoal_cli::failure::Failure;
use shoal_cli::invite::{self, Invite};

use super::restart;

/// The environment variable that may hold an invite.
pub(super) const INVITE_VAR: &str = "SHOAL_INVITE";

/// Reads the invite from the argument, a file or stdin.
///
/// An invite on the command line is visible to all users in the process list, so the process
/// restarts without it.
pub(super) fn read_invite(given: &str) -> Result<Invite, Failure> {
    let on_command_line = std::env::var_os(INVITE_VAR).is_none() && given.starts_with(invite::PREFIX);
    if on_command_line {
        return Err(restart_without_invite(given));
    }
    let text = match given {
        text if text.starts_with(invite::PREFIX) => text.to_owned(),
        "-" => read_line()?,
        file => invite::read_file(file.as_ref())?,
    };
    text.parse().map_err(|error| Failure::usage(format!("that is no invite: {error}"), ""))
}

/// Reads one line from stdin, with a prompt on a terminal.
fn read_line() -> Result<String, Failure> {
    if std::io::stdin().is_terminal() {
        eprint!("the line that 'shoal invite' printed: ");
    }
    let mut line = String::new();
    let bytes = std::io::stdin().take(invite::TEXT_BYTES_MAX as u64 + 1);
    std::io::BufReader::new(bytes)
        .read_line(&mut line)
        .map_err(|error| Failure::request(format!("cannot read the invite: {error}"), ""))?;
    Ok(line)
}

/// Restarts the command with the invite in its environment. Returns only on failure.
fn restart_without_invite(invite: &str) -> Failure {
    let arguments = without_invite(std::env::args_os().skip(1).collect(), invite);
    let error = restart(arguments, INVITE_VAR, invite);
    Failure::request(
        format!("cannot start without the invite in the list of processes: {error}"),
        "give the invite by SHOAL_INVITE, or paste it when asked",
    )
}

/// Removes the invite from a command's arguments.
pub(super) fn without_invite(arguments: Vec<OsString>, invite: &str) -> Vec<OsString> {
    let is_invite = |argument: &OsString| {
        let text = argument.to_string_lossy();
        text == invite || text == "--invite" || text.strip_prefix("--invite=") == Some(invite)
    };
    arguments.into_iter().filter(|argument| !is_invite(argument)).collect()
}
