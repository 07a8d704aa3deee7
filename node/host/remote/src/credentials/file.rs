//! The named credentials of one user, in a file that only the user can read.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use shoal_types::{Credential, Error, Result};

use crate::{Environment, check_credential};

/// A JSON file of credentials, in the order in which they were added.
#[derive(Debug, Clone)]
pub struct CredentialFile(PathBuf);

impl CredentialFile {
    /// `SHOAL_CREDENTIALS_FILE`, or `~/.config/shoal/credentials.json`; `None` without a home.
    pub fn locate(environment: &Environment) -> Option<Self> {
        let path = match environment.get(&["SHOAL_CREDENTIALS_FILE"]) {
            Some(path) => std::path::absolute(path).ok()?,
            None => environment.path("XDG_CONFIG_HOME", ".config")?.join("shoal/credentials.json"),
        };
        Some(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn all(&self) -> Result<Vec<Credential>> {
        let bytes = match fs::read(&self.0) {
            Ok(bytes) => bytes,
            // A service may run with a home that it cannot enter.
            Err(error) if error.kind() == ErrorKind::NotFound || !self.0.exists() => return Ok(Vec::new()),
            Err(error) => return Err(self.failed("read", &error)),
        };
        if bytes.is_empty() {
            return Ok(Vec::new());
        }
        // The parser's message may quote a secret.
        serde_json::from_slice(&bytes).map_err(|error| {
            let what = format!("'{}' is no file of credentials: see line {}", self.0.display(), error.line());
            Error::invalid(what, "correct it, or remove it and add the credentials again")
        })
    }

    /// Adds a credential. One of the same name is an error, unless it `replaces` that.
    pub fn add(&self, credential: Credential, replaces: bool) -> Result<()> {
        check_credential(&credential)?;
        self.change(|all| {
            let name = &credential.name;
            if !replaces && all.iter().any(|other| other.name == *name) {
                return Err(Error::invalid(format!("there is a credential '{name}' already"), "--replace replaces it"));
            }
            all.retain(|other| other.name != *name);
            all.push(credential);
            Ok(())
        })
    }

    pub fn remove(&self, name: &str) -> Result<()> {
        self.change(|all| match all.iter().position(|credential| credential.name == name) {
            Some(at) => {
                all.remove(at);
                Ok(())
            }
            None => Err(Error::not_found(
                format!("there is no credential '{name}' in '{}'", self.0.display()),
                "list them with: shoal credentials ls",
            )),
        })
    }

    fn change(&self, change: impl FnOnce(&mut Vec<Credential>) -> Result<()>) -> Result<()> {
        let dir = self.0.parent().unwrap_or(Path::new("/"));
        // The file is replaced by a rename, so the lock is on its directory.
        let lock = || -> io::Result<File> {
            fs::create_dir_all(dir)?;
            let lock = File::open(dir)?;
            lock.lock().map(|()| lock)
        };
        let lock = lock().map_err(|error| self.failed("write", &error))?;
        let mut all = self.all()?;
        change(&mut all)?;
        let write = || -> io::Result<()> {
            // A temporary file has the mode 0600.
            let mut file = tempfile::NamedTempFile::new_in(dir)?;
            file.write_all(&serde_json::to_vec_pretty(&all)?)?;
            file.as_file().sync_all()?;
            file.persist(&self.0)?;
            lock.sync_all()
        };
        write().map_err(|error| self.failed("write", &error))
    }

    fn failed(&self, verb: &str, error: &io::Error) -> Error {
        Error::invalid(format!("cannot {verb} '{}': {error}", self.0.display()), "SHOAL_CREDENTIALS_FILE names another")
    }
}
