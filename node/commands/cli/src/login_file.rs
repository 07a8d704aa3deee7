//! The file in which `shoal login` keeps how to reach a mesh. The Python package reads it too.

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use shoal_gateway::{Client, Login};

use crate::failure::Failure;
use crate::home::{read_bounded, write_private};

/// The environment variable that names the file.
const FILE_VAR: &str = "SHOAL_LOGIN_FILE";

/// The most peers that are remembered. When one is lost, all others are tried at once.
const PEERS_MAX: usize = 16;

#[derive(Debug, Clone)]
pub struct LoginFile(PathBuf);

impl LoginFile {
    /// `$SHOAL_LOGIN_FILE`, or else `shoal/login.json` in `$XDG_CONFIG_HOME` or `~/.config`.
    pub fn locate() -> Option<Self> {
        let var = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let config = var("XDG_CONFIG_HOME").filter(|dir| dir.is_absolute());
        let config = config.or_else(|| Some(var("HOME")?.join(".config")));
        var(FILE_VAR).or_else(|| Some(config?.join("shoal/login.json"))).map(Self)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// `None` if the user is not logged in.
    pub fn read(&self) -> Result<Option<Login>, Failure> {
        // An account that runs with the home directory of another has no login there.
        if !self.0.exists() {
            return Ok(None);
        }
        let Some(bytes) = read_bounded(&self.0)? else { return Ok(None) };
        // The parser's message may quote the key.
        let login = serde_json::from_slice::<Login>(&bytes).ok().filter(|login| !login.peers.is_empty());
        let damaged = || Failure::request(format!("'{}' holds no login", self.0.display()), "remove it: shoal logout");
        login.map(Some).ok_or_else(damaged)
    }

    /// Stores a login for the user's eyes only, with its first [`PEERS_MAX`] distinct peers.
    pub(crate) fn write(&self, login: &Login) -> Result<(), Failure> {
        let path = std::path::absolute(&self.0).map_err(|error| Failure::file("find", &self.0, &error))?;
        if let Some(dir) = path.parent() {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
            made.map_err(|error| Failure::file("make the directory", dir, &error))?;
        }
        let text = serde_json::to_vec_pretty(&Login { peers: distinct(&login.peers), ..login.clone() })
            .map_err(|error| Failure::request(format!("cannot write the login: {error}"), ""))?;
        write_private(&path, &text)
    }

    /// Returns whether there was one.
    pub(crate) fn remove(&self) -> Result<bool, Failure> {
        match std::fs::remove_file(&self.0) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Failure::file("remove", &self.0, &error)),
        }
    }

    /// Has `client` keep the peers of `login` current, so that the next command begins at one that answers.
    pub(crate) fn follow(self, login: Login, client: Client) -> Client {
        let writing = Mutex::new(());
        client.on_addresses(move |mut peers| {
            let _writing = writing.lock();
            // The user may have logged out or in meanwhile.
            let Ok(Some(stored)) = self.read() else { return };
            peers.extend(stored.peers.iter().cloned());
            if (&stored.key, &stored.trust) == (&login.key, &login.trust) && distinct(&peers) != stored.peers {
                // A file that cannot be written only costs the next command some time.
                let _ = self.write(&Login { peers, ..stored });
            }
        })
    }
}

fn distinct(peers: &[String]) -> Vec<String> {
    let is_first = |(at, peer): &(usize, &String)| !peers[..*at].contains(peer);
    peers.iter().enumerate().filter(is_first).take(PEERS_MAX).map(|(_, peer)| peer.clone()).collect()
}
