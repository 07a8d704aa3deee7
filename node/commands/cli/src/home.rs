//! A peer's data directory: its identity, the mesh's secret, its store and its addresses.
//!
//! ```text
//!   DIR/identity    the peer's key: 32 bytes, readable by its owner alone
//!   DIR/secret      the mesh's secret, likewise
//!   DIR/authority   the mesh's certificate authority with its key, likewise, if the peer uses TLS
//!   DIR/options.json  the options of its last start
//!   DIR/chunks/ …   the store: chunks, registers, and the lock of the process that uses them
//!   DIR/spill/      what does not fit into memory; emptied at every start
//!   DIR/log         what it logs in the background
//!   DIR/peer.json   while the peer runs: pid, id, gateway, listen, faces
//!   DIR/library     if the peer is a Rust program: its pid and addresses
//!   DIR/neighbours.json  the gateways of its mesh on this machine, if there are several
//! ```

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::Rng;
use serde::{Deserialize, Serialize};
use shoal_mesh::host::LibraryFile;
use shoal_mesh::host::data_dir::{self, DataDir, read_secret};
use shoal_net::Secret;
use shoal_types::{Faces, SecretText};

use crate::failure::Failure;
use crate::invite::Invite;
use crate::random;

/// The environment variable that names the directory.
pub const DIR_VAR: &str = "SHOAL_DIR";
/// The environment variable that holds the mesh's secret.
pub const SECRET_VAR: &str = "SHOAL_SECRET";

/// The environment variable that may hold an invite.
pub const INVITE_VAR: &str = "SHOAL_INVITE";

/// The environment variable that stands for `shoal up --allow-remote`.
pub const ALLOW_REMOTE_VAR: &str = "SHOAL_ALLOW_REMOTE";

/// The environment variable with the default of `shoal up --answer-cache`.
pub const ANSWER_CACHE_VAR: &str = "SHOAL_ANSWER_CACHE";

/// How long a gateway on this machine may take to accept a connection.
const CONNECT_TIME_MAX: Duration = Duration::from_millis(500);

/// The directory of a peer.
#[derive(Debug, Clone)]
pub struct Home {
    dir: PathBuf,
}

/// The content of `peer.json`, by which commands find a running peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerFile {
    pub pid: u32,
    pub id: String,
    pub name: String,
    /// Its gateway, as `HOST:PORT`.
    pub gateway: String,
    /// Where other peers reach it, as `HOST:PORT`.
    pub listen: Vec<String>,
    /// The URLs at which it serves clients beside its gateway, by protocol.
    #[serde(default)]
    pub faces: Faces,
    /// Whether its directory remembered no mesh at this start.
    #[serde(default)]
    pub started_without_mesh: bool,
}

impl Home {
    /// Chooses the directory: `dir`, `$SHOAL_DIR`, `$XDG_DATA_HOME/shoal` or
    /// `~/.local/share/shoal`, in this order.
    pub fn locate(dir: Option<&Path>) -> Result<Self, Failure> {
        let var = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let dir = dir.map(Path::to_path_buf).or_else(|| var(DIR_VAR));
        let dir = dir.or_else(|| var("XDG_DATA_HOME").filter(|dir| dir.is_absolute()).map(|dir| dir.join("shoal")));
        let dir = dir.or_else(|| var("HOME").map(|home| home.join(".local/share/shoal")));
        dir.map(|dir| Self { dir }).ok_or_else(|| {
            Failure::usage("there is no home directory to keep data in", "name one: --dir DIR, or SHOAL_DIR")
        })
    }

    /// Creates the directory, accessible only to its owner.
    pub fn create(&self) -> Result<(), Failure> {
        let hint = "a peer keeps its data there; name another directory with --dir DIR, or SHOAL_DIR";
        DataDir(&self.dir).create().map_err(|error| Failure::from(error).hinting(hint))
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The option that points a command here: ` --dir DIR`, or nothing for the default directory.
    pub fn dir_option(&self) -> String {
        match Self::locate(None).is_ok_and(|home| home.dir == self.dir) {
            true => String::new(),
            false => format!(" --dir {}", self.dir.display()),
        }
    }

    pub fn spill(&self) -> PathBuf {
        DataDir(&self.dir).spill()
    }

    /// The directory in which programs run.
    pub fn programs(&self) -> PathBuf {
        self.dir.join("programs")
    }

    pub fn secret_file(&self) -> PathBuf {
        DataDir(&self.dir).secret_file()
    }

    pub fn log_file(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// Makes the invite for the peer that runs here. `None` if it has no address or no secret.
    pub fn invite(&self, peer: &PeerFile) -> Result<Option<String>, Failure> {
        self.invite_at(&peer.listen)
    }

    pub(crate) fn invite_at(&self, addresses: &[String]) -> Result<Option<String>, Failure> {
        let Some(secret) = self.stored_secret()?.filter(|_| !addresses.is_empty()) else { return Ok(None) };
        let invite = Invite { addresses: addresses.to_vec(), secret };
        invite.to_text().map(Some).map_err(|error| Failure::request(error, ""))
    }

    /// Describes the peer of this directory if it is a Rust program, which has no gateway.
    pub(crate) fn library_peer(&self) -> Option<LibraryFile> {
        LibraryFile::read(&self.dir)
    }

    /// Explains how to operate the mesh of a [library peer](Self::library_peer).
    pub(crate) fn guest_hint(&self) -> String {
        format!(
            "while it runs, start a guest and give commands --dir GUEST_DIR: \
             shoal invite --dir {} | shoal up -d --guest --invite - --dir GUEST_DIR",
            self.dir.display()
        )
    }

    /// Reads the peer's key, or generates it at the first start.
    pub fn identity(&self) -> Result<[u8; 32], Failure> {
        Ok(DataDir(&self.dir).identity()?)
    }

    /// Whether a peer was ever started in this directory.
    pub fn has_identity(&self) -> bool {
        DataDir(&self.dir).has_identity()
    }

    /// Reads the stored secret, if there is one.
    pub fn stored_secret(&self) -> Result<Option<String>, Failure> {
        Ok(DataDir(&self.dir).stored_secret()?)
    }

    /// Returns the `given` secret, or else the directory's.
    ///
    /// The secret is stored for the next start. If there is none, a new one is generated, unless
    /// the peer `joins` an existing mesh.
    pub fn secret(&self, given: Option<String>, joins: bool) -> Result<String, Failure> {
        let kept = self.stored_secret()?;
        let secret = match (given, &kept) {
            (Some(given), _) => given,
            (None, Some(kept)) => return Ok(kept.clone()),
            (None, None) if joins => {
                return Err(Failure::usage(
                    "to join a mesh, its secret is needed",
                    "run 'shoal invite' where a peer of it runs, and here: shoal up --invite",
                ));
            }
            (None, None) => {
                let mut generator = random::generator()?;
                Secret::generate(&mut |bytes| generator.fill_bytes(bytes))
            }
        };
        // Do not store an invalid secret.
        Secret::from_text(&secret)?;
        if kept.as_ref() != Some(&secret) {
            write_private(&self.secret_file(), format!("{secret}\n").as_bytes())?;
        }
        Ok(secret)
    }

    /// Reads the secret in the file that an option names.
    pub fn secret_in(file: &Path) -> Result<String, Failure> {
        read_secret(file)?.ok_or_else(|| {
            Failure::usage(format!("there is no secret in '{}'", file.display()), "shoal secret prints a peer's own")
        })
    }

    /// Reads the secret in the environment.
    pub fn exported_secret() -> Option<String> {
        std::env::var(SECRET_VAR).ok().map(|secret| secret.trim().to_owned()).filter(|secret| !secret.is_empty())
    }

    /// Deletes the stored secret, so that the next start is given one or generates one.
    pub fn forget_secret(&self) {
        // If this fails, the mesh that rejects the stale secret will report it.
        let _ = fs::remove_file(self.secret_file());
    }

    /// Stores the mesh's current secret.
    pub fn store_secret(&self, secret: &SecretText) -> Result<(), Failure> {
        Ok(DataDir(&self.dir).store_secret(secret)?)
    }

    /// Reads this peer's copy of the mesh's certificate authority.
    pub fn stored_authority(&self) -> Option<SecretText> {
        let bytes = read_bounded(&self.dir.join("authority")).ok()??;
        String::from_utf8(bytes).ok().map(SecretText::new)
    }

    pub fn store_authority(&self, authority: &SecretText) -> Result<(), Failure> {
        write_private(&self.dir.join("authority"), authority.reveal().as_bytes())
    }

    pub fn options_file(&self) -> PathBuf {
        DataDir(&self.dir).options_file()
    }

    /// Reads the options that `shoal up` keeps.
    pub fn stored_options(&self) -> Result<Option<Vec<u8>>, Failure> {
        if self.dir.is_dir() { read_bounded(&self.options_file()) } else { Ok(None) }
    }

    pub fn store_options(&self, options: &[u8]) -> Result<(), Failure> {
        write_private(&self.options_file(), options)
    }

    /// Writes `peer.json`, so that commands can find the running peer.
    pub fn write_peer_file(&self, peer: &PeerFile) -> Result<(), Failure> {
        let text = serde_json::to_vec_pretty(peer)
            .map_err(|error| Failure::request(format!("cannot write peer.json: {error}"), ""))?;
        LibraryFile::remove(&self.dir);
        write_private(&self.peer_file(), &text)
    }

    /// Removes `peer.json` if this process wrote it.
    pub fn remove_peer_file(&self) {
        if self.read_peer_file().is_some_and(|peer| peer.pid == std::process::id()) {
            // A leftover file is harmless: it names a dead process.
            let _ = fs::remove_file(self.peer_file());
        }
    }

    /// Reads `peer.json`. The peer may have exited since it wrote the file.
    pub fn read_peer_file(&self) -> Option<PeerFile> {
        let bytes = read_bounded(&self.peer_file()).ok()??;
        serde_json::from_slice(&bytes).ok()
    }

    /// Reads `peer.json` and checks that the peer's gateway accepts connections.
    pub fn running_peer(&self) -> Option<PeerFile> {
        let peer = self.read_peer_file()?;
        let address: SocketAddr = peer.gateway.parse().ok()?;
        TcpStream::connect_timeout(&address, CONNECT_TIME_MAX).ok().map(|_| peer)
    }

    pub fn peer_file(&self) -> PathBuf {
        self.dir.join("peer.json")
    }
}

/// Reads a small file. `None` if it does not exist.
pub(crate) fn read_bounded(path: &Path) -> Result<Option<Vec<u8>>, Failure> {
    Ok(data_dir::read_bounded(path)?)
}

/// Atomically writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    Ok(data_dir::write_private(path, bytes)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn home() -> (tempfile::TempDir, Home) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::locate(Some(&dir.path().join("peer"))).unwrap();
        home.create().unwrap();
        (dir, home)
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn identity_and_secret_are_the_same_at_every_start_and_the_owners_alone() {
        let (_guard, home) = home();
        let identity = home.identity().unwrap();
        assert_eq!(home.identity().unwrap(), identity);
        let secret = home.secret(None, false).unwrap();
        assert!(secret.len() >= 32, "{} characters", secret.len());
        assert_eq!(home.secret(None, true).unwrap(), secret);
        assert_eq!(mode(&home.secret_file()), 0o600);
        assert_eq!(mode(&home.dir().join("identity")), 0o600);
        assert_eq!(mode(home.dir()), 0o700);
    }

    #[test]
    fn joining_without_a_secret_is_refused_rather_than_given_a_new_one() {
        let (_guard, home) = home();
        assert!(matches!(home.secret(None, true), Err(Failure::Message { code: 2, .. })));
        assert_eq!(home.stored_secret().unwrap(), None);
    }

    #[test]
    fn a_secret_from_a_file_is_kept() {
        let (guard, home) = home();
        let file = guard.path().join("given");
        fs::write(&file, "  a secret of a mesh \n").unwrap();
        assert_eq!(home.secret(Some(Home::secret_in(&file).unwrap()), true).unwrap(), "a secret of a mesh");
        assert_eq!(home.stored_secret().unwrap().as_deref(), Some("a secret of a mesh"));
    }

    #[test]
    fn a_torn_identity_is_told_and_not_replaced() {
        let (_guard, home) = home();
        fs::write(home.dir().join("identity"), b"short").unwrap();
        assert!(home.identity().is_err());
        assert_eq!(fs::read(home.dir().join("identity")).unwrap(), b"short");
    }

    #[test]
    fn a_peer_that_is_gone_is_not_taken_for_a_live_one() {
        let (_guard, home) = home();
        assert!(home.running_peer().is_none());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let peer = PeerFile {
            started_without_mesh: false,
            pid: std::process::id(),
            id: "x".into(),
            name: "n".into(),
            gateway: listener.local_addr().unwrap().to_string(),
            listen: vec![],
            faces: Faces::new(),
        };
        home.write_peer_file(&peer).unwrap();
        assert_eq!(home.running_peer(), Some(peer));
        drop(listener);
        assert!(home.running_peer().is_none());
        home.remove_peer_file();
        assert!(home.read_peer_file().is_none());
    }
}
