//! Finds the peer that a command talks to, and the key for it.
//!
//! In this order: `--peer`, `--dir`, `SHOAL_PEER`, `SHOAL_DIR`, the mesh that the user is logged in to, the peer in
//! the default directory.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;
use shoal_gateway::{Client, Login, Trust};
use shoal_types::SecretText;

use crate::failure::Failure;
use crate::home::{DIR_VAR, Home};
use crate::interrupt::say;
use crate::login_file::LoginFile;
use crate::neighbours::Neighbours;

/// The environment variable that names the peer's gateway, or several with commas between them.
const PEER_VAR: &str = "SHOAL_PEER";

/// The environment variable in which `shoal dev` lists its gateways.
const DEV_PEERS_VAR: &str = "SHOAL_DEV_PEERS";

/// The environment variable that holds a key. It takes the place of a login's.
const KEY_VAR: &str = "SHOAL_KEY";

/// The environment variable that names a PEM file of issuers to trust.
const CA_FILE_VAR: &str = "SHOAL_CA_FILE";

/// How most commands are told to work on local files.
pub const ADD_LOCAL: &str = "add --local";

/// The options that select a peer. They read the environment on use, because clap would repeat
/// values from there in every usage message.
#[derive(Debug, Clone, Default, Args)]
pub struct Target {
    /// The peer to ask, on another machine as https://HOST:PORT, or several of one mesh with commas between them;
    /// by default the mesh of 'shoal login', or the peer that runs here. [env: SHOAL_PEER]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Peer")]
    pub peer: Option<String>,

    /// The data directory of the peer that runs here. [env: SHOAL_DIR]
    #[arg(long, value_name = "DIR", help_heading = "Peer")]
    pub dir: Option<PathBuf>,

    // The steps of a command share one client, so a peer that hangs is waited for once.
    #[arg(skip)]
    found: OnceLock<Box<Client>>,
}

impl Target {
    /// Returns a client of the chosen peer, or of the one that runs here. Fails if there is neither.
    pub fn client(&self) -> Result<Client, Failure> {
        if let Some(found) = self.found.get() {
            return Ok(Client::clone(found));
        }
        let client = self.find_client()?;
        Ok(Client::clone(self.found.get_or_init(|| Box::new(client))))
    }

    fn find_client(&self) -> Result<Client, Failure> {
        if let Some(client) = self.chosen_client()? {
            return Ok(client);
        }
        let home = Home::locate(self.dir.as_deref())?;
        refuse_library_peer(&home)?;
        if let Some(peer) = home.read_peer_file() {
            return local_client(&home, &peer.gateway);
        }
        let (what, remedy) = self.missing_peer(&home).unwrap_or_else(|| {
            let remedy = "start one with: shoal up, name one with --peer HOST:PORT, or: shoal login https://HOST:PORT; \
                          for a mesh of Rust programs, start a guest: shoal up -d --guest --invite";
            (format!("no peer runs here: there is no '{}'", home.peer_file().display()), remedy.to_owned())
        });
        Err(Failure::mesh(what, remedy))
    }

    /// Like [`Target::client`], for a command about the peer itself. No other takes its place, except under a login.
    pub fn client_of_peer(&self) -> Result<Client, Failure> {
        self.client().map(stay_at_peer)
    }

    /// Returns a client if a peer is chosen or runs here. A chosen peer is used even if it does not answer.
    pub(crate) fn client_if_any(&self) -> Result<Option<Client>, Failure> {
        if let Some(client) = self.chosen_client()? {
            return Ok(Some(client));
        }
        let Ok(home) = Home::locate(self.dir.as_deref()) else { return Ok(None) };
        home.running_peer().map(|peer| local_client(&home, &peer.gateway)).transpose()
    }

    /// Returns the mesh for a command that can also work on local files. `None` means local files: nothing names a
    /// peer or a directory, and no peer has ever run here. `local_way` says how to ask for local files.
    ///
    /// # Errors
    /// A peer is meant and does not run. Local files of the same names would give another answer.
    pub fn mesh(&self, local_way: &str) -> Result<Option<Client>, Failure> {
        if let Some(client) = self.client_if_any()? {
            return Ok(Some(client));
        }
        let Ok(home) = Home::locate(self.dir.as_deref()) else { return Ok(None) };
        let Some((what, remedy)) = self.missing_peer(&home) else { return Ok(None) };
        Err(Failure::mesh(what, format!("{remedy}; to work on this machine's files instead, {local_way}")))
    }

    /// Says why no peer answers in a directory, and the remedy. `None` if nothing names it, and no peer has run there.
    fn missing_peer(&self, home: &Home) -> Option<(String, String)> {
        let dir = home.dir().display();
        Some(if home.library_peer().is_some() {
            (format!("the peer in '{dir}' is a Rust program, which has no gateway"), home.guest_hint())
        } else if home.has_identity() {
            (format!("the peer in '{dir}' is down"), format!("start it with: shoal up -d{}", home.dir_option()))
        } else if self.dir.is_some() || variable(DIR_VAR).is_some() {
            let source = if self.dir.is_some() { "--dir" } else { DIR_VAR };
            let remedy = format!("check {source}, or start one with: shoal up -d{}", home.dir_option());
            (format!("no peer has run in '{dir}'"), remedy)
        } else {
            return None;
        })
    }

    /// Like [`Target::mesh`], for a command with the option `--local`.
    pub fn mesh_unless_local(&self, is_local: bool) -> Result<Option<Client>, Failure> {
        if is_local { Ok(None) } else { self.mesh(ADD_LOCAL) }
    }

    /// A client of the peer that is named, or of the mesh that the user is logged in to.
    fn chosen_client(&self) -> Result<Option<Client>, Failure> {
        if let Some(peer) = self.peer.clone().or_else(|| std::env::var(PEER_VAR).ok().filter(|_| self.dir.is_none())) {
            // An empty name asks for the peer that runs here.
            return Some(peer.trim().to_owned()).filter(|peer| !peer.is_empty()).map(named_client).transpose();
        }
        // A peer that is down is still meant: the login may be to another mesh.
        let has_peer = || Home::locate(None).is_ok_and(|home| home.has_identity() || home.read_peer_file().is_some());
        if self.dir.is_some() || (variable(DIR_VAR).is_some() && has_peer()) {
            return Ok(None);
        }
        let Some(file) = LoginFile::locate() else { return Ok(None) };
        let Some(login) = file.read()? else { return Ok(None) };
        let client = open(login.clone())?;
        Ok(Some(file.follow(login, client)))
    }
}

/// Pins a client, unless it has several peers, as that of a login has.
pub(crate) fn stay_at_peer(client: Client) -> Client {
    if client.addresses().len() > 1 { client } else { client.pinned() }
}

fn refuse_library_peer(home: &Home) -> Result<(), Failure> {
    if home.library_peer().is_none() {
        return Ok(());
    }
    let what = format!("the peer in '{}' is a Rust program, which has no gateway", home.dir().display());
    Err(Failure::mesh(what, home.guest_hint()))
}

fn local_client(home: &Home, gateway: &str) -> Result<Client, Failure> {
    let Neighbours { mesh, gateways } = Neighbours::read(home);
    Ok(open(Login::at(gateway))?.with_standbys(mesh, gateways))
}

/// The key of a login goes only to the peers that are stored with it, and to those that prove to be of their mesh.
fn named_client(named: String) -> Result<Client, Failure> {
    let peers = Login::at_any(&named).map_err(|error| Failure::usage(&error, error.hint()))?.peers;
    let peer = peers.first().unwrap_or(&named);
    let stored = LoginFile::locate().and_then(|file| file.read().ok()?);
    let login = match stored.filter(|login| Client::check_address(peer).is_ok_and(|it| login.peers.contains(&it))) {
        Some(login) => login,
        None if peer.starts_with("https://") => Login { trust: named_trust(None)?, ..Login::default() },
        None => Login::default(),
    };
    let client = open(Login { peers, ..login.clone() })?;
    let of_dev = variable(DEV_PEERS_VAR).unwrap_or_default().split(',').map(str::to_owned).collect();
    let lists = [
        Neighbours { mesh: None, gateways: login.peers },
        Home::locate(None).map(|home| Neighbours::read(&home)).unwrap_or_default(),
        Neighbours { mesh: None, gateways: of_dev },
    ];
    let list = lists.into_iter().find(|list| list.gateways.iter().any(|gateway| gateway == client.address()));
    let Neighbours { mesh, gateways } = list.unwrap_or_default();
    Ok(client.with_standbys(mesh, gateways))
}

fn open(login: Login) -> Result<Client, Failure> {
    let key = key_from_environment().or(login.key);
    let client = Client::open(&Login { key, ..login }).map_err(|error| Failure::usage(&error, error.hint()))?;
    Ok(client.on_failover(|cause, other| say(format_args!("{cause}; asking the one at {other}"))))
}

pub(crate) fn peer_from_environment() -> Option<String> {
    variable(PEER_VAR)
}

pub(crate) fn key_from_environment() -> Option<SecretText> {
    variable(KEY_VAR).map(SecretText::new)
}

/// The issuers in `file` or in the one that the environment names, or else the system's.
pub(crate) fn named_trust(file: Option<&Path>) -> Result<Trust, Failure> {
    match file.map(Path::to_path_buf).or_else(|| variable(CA_FILE_VAR).map(PathBuf::from)) {
        Some(file) => {
            std::fs::read_to_string(&file).map(Trust::Issuer).map_err(|error| Failure::file("read", &file, &error))
        }
        None => Ok(Trust::System),
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_named_peer_is_asked_before_the_one_that_runs_here() {
        let target = Target { peer: Some("127.0.0.1:9".into()), dir: Some("/no/such/dir".into()), ..Target::default() };
        assert_eq!(target.client().unwrap().address(), "127.0.0.1:9");
        assert_eq!(target.client_if_any().unwrap().unwrap().address(), "127.0.0.1:9");
    }

    #[test]
    fn no_peer_anywhere_is_a_trouble_of_the_mesh_with_a_way_out() {
        let target = Target { peer: None, dir: Some("/no/such/dir".into()), ..Target::default() };
        let Err(Failure::Message { code: 3, hint, .. }) = target.client() else { panic!("not told") };
        assert!(hint.contains("shoal up -d --dir /no/such/dir"), "{hint}");
        assert!(target.client_if_any().unwrap().is_none());
    }
}
