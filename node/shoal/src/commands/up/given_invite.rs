//! Reads the invite of `shoal up`, keeps it out of the process list, and finds its mesh.

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, Read};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::Command;

use shoal_cli::failure::Failure;
use shoal_cli::home::{Home, INVITE_VAR, SECRET_VAR};
use shoal_cli::invite::{self, Invite};
use shoal_mesh::host::{Invitation, Patience, PeerStore};
use shoal_types::Error;

use super::UpArgs;

impl UpArgs {
    /// Reads the invite of `--invite`, or else that of the environment, which `--new` overrides.
    ///
    /// An invite on the command line is visible to all users in the process list, so the process
    /// restarts without it.
    pub(super) fn read_invite(&self) -> Result<Option<Invite>, Failure> {
        if let Some(text) = self.invite.as_deref().filter(|text| text.starts_with(invite::PREFIX)) {
            return Err(self.restart_without_invite(text));
        }
        let exported = std::env::var(INVITE_VAR).ok().filter(|text| !self.new && !text.trim().is_empty());
        self.invite.clone().or(exported).as_deref().map(parse_invite).transpose()
    }

    /// Returns the secret that is given for this start. Options override the environment.
    pub(super) fn given_secret(&self, invite: Option<&Invite>) -> Result<Option<String>, Failure> {
        if let Some(file) = &self.secret_file {
            return Home::secret_in(file).map(Some);
        }
        let exported = Home::exported_secret().filter(|_| self.invite.is_none());
        Ok(exported.or_else(|| invite.map(|invite| invite.secret.clone())))
    }

    /// Passes the invite to another process of this command in its environment, where it keeps its precedence.
    pub(super) fn pass_invite(&self, command: &mut Command, invite: &str) {
        command.env(INVITE_VAR, invite);
        if self.invite.is_some() {
            command.env_remove(SECRET_VAR);
        }
    }

    /// Replaces this process by one that has the invite in its environment. Returns only on failure.
    fn restart_without_invite(&self, invite: &str) -> Failure {
        let error = std::env::current_exe().map_or_else(std::convert::identity, |program| {
            let mut command = Command::new(program);
            command.args(without_invite(std::env::args_os().skip(1).collect(), invite));
            self.pass_invite(&mut command, invite);
            command.exec()
        });
        Failure::request(
            format!("cannot start without the invite in the list of processes: {error}"),
            "give the invite by SHOAL_INVITE, or paste it when asked",
        )
    }

    /// Makes the store ready for the invite's mesh. Also returns whether the peer is new there.
    pub(super) async fn accept_invite(
        &self,
        given: &Invite,
        own: PeerStore,
        listen: &[SocketAddr],
    ) -> Result<(PeerStore, bool), Failure> {
        let secret = self.given_secret(Some(given))?.unwrap_or_default();
        let is_overridden = secret != given.secret;
        let invitation = Invitation {
            invite: Invite { addresses: given.addresses.iter().chain(&self.join).cloned().collect(), secret },
            own_ports: listen.iter().map(SocketAddr::port).collect(),
            patience: if self.detached { Patience::Bounded } else { Patience::Endless },
        };
        match invitation.accept(own).await {
            Ok((own, returns)) => Ok((own, !returns)),
            Err(error) if is_overridden => {
                let source = if self.secret_file.is_some() { "--secret-file" } else { SECRET_VAR };
                Err(not_joined(error).hinting(format!("{source} goes before the invite's secret, and differs from it")))
            }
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

/// Parses an invite that is given as itself, as a file, or as `-` for stdin.
fn parse_invite(given: &str) -> Result<Invite, Failure> {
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

/// Removes the invite from a command's arguments.
pub(super) fn without_invite(arguments: Vec<OsString>, invite: &str) -> Vec<OsString> {
    let is_invite = |argument: &OsString| {
        let text = argument.to_string_lossy();
        text == invite || text == "--invite" || text.strip_prefix("--invite=") == Some(invite)
    };
    arguments.into_iter().filter(|argument| !is_invite(argument)).collect()
}
