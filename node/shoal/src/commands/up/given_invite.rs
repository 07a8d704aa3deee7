//! Reads the invite of `shoal up`, keeps it out of the process list, and finds its mesh.

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, Read};
use std::net::SocketAddr;

use shoal_cli::failure::Failure;
use shoal_cli::home::{Home, SECRET_VAR};
use shoal_cli::invite::{self, Invite};
use shoal_mesh::host::{Invitation, Patience, PeerStore};
use shoal_types::Error;

use super::{UpArgs, restart};

/// The environment variable that may hold an invite.
pub(super) const INVITE_VAR: &str = "SHOAL_INVITE";

impl UpArgs {
    /// Makes the store ready for the invite's mesh. Also returns whether the peer is new there.
    pub(super) async fn accept_invite(
        &self,
        given: &Invite,
        own: PeerStore,
        listen: &[SocketAddr],
    ) -> Result<(PeerStore, bool), Failure> {
        let secret = Home::given_secret(self.secret_file.as_deref(), Some(given))?.unwrap_or_default();
        let is_overridden = secret != given.secret;
        let invitation = Invitation {
            invite: Invite { addresses: given.addresses.iter().chain(&self.join).cloned().collect(), secret },
            own_ports: listen.iter().map(SocketAddr::port).collect(),
            patience: if self.detached { Patience::Bounded } else { Patience::Endless },
        };
        match invitation.accept(own).await {
            Ok((own, returns)) => Ok((own, !returns)),
            Err(error) if is_overridden => Err(not_joined(error).hinting(format!(
                "{SECRET_VAR} or --secret-file goes before the invite's secret, and differs from it"
            ))),
            Err(error) => Err(not_joined(error)),
        }
    }
}

/// Gives a start that ends outside the invite's mesh the exit code for that.
pub(super) fn not_joined(error: Error) -> Failure {
    match error {
        Error::Invalid { what, hint, .. } => Failure::mesh(what, hint),
        other => other.into(),
    }
}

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
