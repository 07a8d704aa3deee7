//! Reads the invite by which a machine joins a mesh.

use std::fs::File;
use std::io::Read;
use std::path::Path;

pub use shoal_mesh::host::invite::{Invite, PREFIX, TEXT_BYTES_MAX};

use crate::failure::Failure;

/// Reads the text of an invite from a file.
pub fn read_file(path: &Path) -> Result<String, Failure> {
    let file = File::open(path).map_err(|error| {
        Failure::usage(
            format!("'{}' is neither an invite nor a file that holds one: {error}", path.display()),
            "'shoal invite' prints one where a peer runs",
        )
    })?;
    let mut text = String::new();
    file.take(TEXT_BYTES_MAX as u64 + 1)
        .read_to_string(&mut text)
        .map_err(|error| Failure::file("read", path, &error))?;
    Ok(text)
}
