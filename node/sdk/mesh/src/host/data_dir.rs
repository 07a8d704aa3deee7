//! The files of a data directory that every peer has beside its store: its identity and its mesh's secret.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use shoal_store::file_system;
use shoal_types::{Error, Result, SecretText};

use super::OsRng;

/// The size limit of the small files of a data directory, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// The data directory of a peer, be that `shoal up` or a program with tasks.
#[derive(Debug, Clone, Copy)]
pub struct DataDir<'a>(pub &'a Path);

impl DataDir<'_> {
    /// Creates the directory, accessible only to its owner.
    pub fn create(self) -> Result<()> {
        file_system::create_private_dir(self.0).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => Error::invalid(format!("'{}' is no directory", self.0.display()), ""),
            _ => file_error("make the directory", self.0, &error),
        })
    }

    /// Where what does not fit into memory goes.
    pub fn spill(self) -> PathBuf {
        self.0.join("spill")
    }

    pub fn secret_file(self) -> PathBuf {
        self.0.join("secret")
    }

    /// The options that `shoal up` keeps.
    pub fn options_file(self) -> PathBuf {
        self.0.join("options.json")
    }

    /// Reads the peer's key, or generates it at the first start.
    pub fn identity(self) -> Result<[u8; 32]> {
        let path = self.identity_file();
        let Some(bytes) = read_bounded(&path)? else {
            let identity = OsRng::key::<32>()?;
            return write_private(&path, &identity).map(|()| identity);
        };
        <[u8; 32]>::try_from(bytes).map_err(|bytes| {
            Error::invalid(
                format!("'{}' is damaged: it has {} bytes, and an identity has 32", path.display(), bytes.len()),
                "restore it from a copy; or remove it, and the peer comes back as a new one",
            )
        })
    }

    pub fn has_identity(self) -> bool {
        self.identity_file().exists()
    }

    /// Fails if the directory has chunks, but none of the files with their names. A new mesh would delete the chunks.
    pub fn require_registers(self) -> Result<()> {
        let entries = |path: &Path| fs::read_dir(path).into_iter().flatten().flatten();
        let has_registers = entries(self.0).any(|it| it.file_name().to_string_lossy().starts_with("registers."));
        if has_registers || entries(&self.0.join("chunks")).all(|folder| entries(&folder.path()).next().is_none()) {
            return Ok(());
        }
        Err(Error::invalid(
            format!("'{}' is damaged: it has chunks, but the files registers.* are missing", self.0.display()),
            "put those files back, or join the mesh again with shoal up --invite. A mesh of one needs a backup: \
             shoal restore. To start an empty mesh, which deletes the chunks: shoal up --new",
        ))
    }

    pub(super) fn identity_file(self) -> PathBuf {
        self.0.join("identity")
    }

    pub fn stored_secret(self) -> Result<Option<String>> {
        read_secret(&self.secret_file())
    }

    /// Stores the mesh's current secret.
    pub fn store_secret(self, secret: &SecretText) -> Result<()> {
        if self.stored_secret().is_ok_and(|stored| stored.as_deref() == Some(secret.reveal())) {
            return Ok(());
        }
        write_private(&self.secret_file(), format!("{}\n", secret.reveal()).as_bytes())
    }
}

/// Reads a file that holds a secret. `None` if it does not exist, or is empty.
pub fn read_secret(path: &Path) -> Result<Option<String>> {
    let Some(bytes) = read_bounded(path)? else { return Ok(None) };
    let text = String::from_utf8(bytes)
        .map_err(|_| Error::invalid(format!("the secret in '{}' is not text", path.display()), ""))?;
    Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty()))
}

/// Reads a small file. `None` if it does not exist.
pub fn read_bounded(path: &Path) -> Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(file_error("open", path, &error)),
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_err(|error| file_error("read", path, &error))?;
    Ok(Some(bytes))
}

/// Atomically writes a file that only its owner can read.
pub fn write_private(path: &Path, bytes: &[u8]) -> Result<()> {
    let fail = |error: std::io::Error| file_error("write", path, &error);
    let temporary = path.with_extension(format!("{}.tmp", std::process::id()));
    let written = file_system::open_private(&temporary, true).and_then(|mut file| {
        file_system::make_private(&temporary)?;
        file.set_len(0)?;
        file.write_all(bytes)?;
        file.sync_all()
    });
    written.and_then(|()| file_system::rename(&temporary, path)).map_err(|error| {
        let _ = fs::remove_file(&temporary);
        fail(error)
    })?;
    // Sync the directory to make the rename durable. A peer that lost its key in a crash would be a
    // stranger to its mesh.
    match path.parent() {
        Some(dir) => file_system::sync_dir(dir).map_err(fail),
        None => Ok(()),
    }
}

/// An operation on a file or directory failed: `cannot {doing} '{path}'`.
pub(crate) fn file_error(doing: &str, path: &Path, error: &io::Error) -> Error {
    Error::invalid(format!("cannot {doing} '{}': {error}", path.display()), "")
}
