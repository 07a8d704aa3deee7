//! Stores the token by which a gateway recognizes its owner where the kernel cannot name accounts.
//!
//! The file is named after the gateway's address, so a client finds it whichever way it has learnt of the peer. Each
//! start has a new token, so one that is sent to the next user of the port is worthless.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;

use shoal_types::SecretText;

/// The header in which clients send the token. `Authorization` stays free for the key that they act for.
pub(crate) const TOKEN_HEADER: &str = "x-shoal-token";

/// The environment variable that names the folder of tokens.
pub const TOKENS_VAR: &str = "SHOAL_TOKENS";

/// Returns this account's folder of tokens. By default it is in the default data directory.
pub fn tokens_folder() -> Option<PathBuf> {
    let var = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let data = || var("XDG_DATA_HOME").or_else(|| Some(var("HOME")?.join(".local/share")));
    var(TOKENS_VAR).or_else(|| Some(data()?.join("shoal/tokens")))
}

/// Reads the token of the gateway at `address`, if this account has one.
pub fn read_token(address: SocketAddr) -> Option<SecretText> {
    let folder = tokens_folder().filter(|_| address.ip().is_loopback())?;
    fs::read_to_string(folder.join(address.to_string())).ok().map(SecretText::new)
}

/// A stored token. Dropping it removes the file.
pub(crate) struct TokenFile {
    path: PathBuf,
    token: SecretText,
}

impl TokenFile {
    pub(crate) fn create(address: SocketAddr, token: &SecretText) -> io::Result<Self> {
        let folder = tokens_folder().ok_or_else(|| io::Error::other("there is no home directory"))?;
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let path = folder.join(address.to_string());
        // A killed peer leaves its file behind.
        let _ = fs::remove_file(&path);
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?
            .write_all(token.reveal().as_bytes())?;
        Ok(Self { path, token: token.clone() })
    }
}

impl Drop for TokenFile {
    fn drop(&mut self) {
        // Another peer may have the address by now.
        if fs::read_to_string(&self.path).is_ok_and(|stored| stored == self.token.reveal()) {
            let _ = fs::remove_file(&self.path);
        }
    }
}
