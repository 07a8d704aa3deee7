//! Lists the files below a local directory, following links.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// The deepest nesting of directories.
pub(crate) const DEPTH_MAX: usize = 64;

/// A file and its length, or why it cannot be read.
pub(crate) type WalkEntry = Result<(PathBuf, u64), Failure>;

/// Lists the files below `root`, in no order. It stops once it has more than `most`.
///
/// # Errors
/// Fails if `root` itself cannot be read.
pub(crate) fn files_below(root: &Path, most: usize) -> Result<Vec<WalkEntry>, Failure> {
    let meta = std::fs::metadata(root).map_err(|error| Failure::file("read", root, &error))?;
    let mut found = Vec::new();
    // Each directory comes with the identities of its ancestors and itself, outermost first.
    let mut waiting = vec![(root.to_path_buf(), vec![identity(&meta)])];
    while let Some((dir, around)) = waiting.pop() {
        let unreadable = |error: &std::io::Error| Failure::file("read", &dir, error);
        let entries = match std::fs::read_dir(&dir) {
            Ok(entries) => entries,
            Err(error) if around.len() == 1 => return Err(unreadable(&error)),
            Err(error) => {
                found.push(Err(unreadable(&error)));
                continue;
            }
        };
        for entry in entries {
            let path = entry.map_err(|error| unreadable(&error))?.path();
            match std::fs::metadata(&path) {
                Ok(meta) if meta.is_dir() => match enter(&path, &meta, &around) {
                    Ok(within) => waiting.push((path, within)),
                    Err(failure) => found.push(Err(failure)),
                },
                Ok(meta) if meta.is_file() => found.push(Ok((path, meta.len()))),
                Ok(_) => eprintln!("warning: '{}' is not a file and is left out", path.display()),
                Err(error) => found.push(Err(Failure::file("read", &path, &error))),
            }
            if found.len() > most {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

/// A path as text, for a name or a URL.
pub(crate) fn utf8(path: &Path) -> Result<&str, Failure> {
    path.to_str().ok_or_else(|| {
        Failure::request(format!("the file name '{}' is not UTF-8, as names must be", path.display()), "rename it")
    })
}

/// Adds a directory to its chain of ancestors. Refuses a cycle of links and nesting beyond [`DEPTH_MAX`].
fn enter(path: &Path, meta: &Metadata, around: &[Identity]) -> Result<Vec<Identity>, Failure> {
    let this = identity(meta);
    if let Some(at) = around.iter().rev().position(|dir| *dir == this) {
        let back = path.ancestors().nth(at + 1).unwrap_or(path);
        return Err(Failure::request(
            format!("'{}' links back to '{}', in which it is", path.display(), back.display()),
            "take the link away; all else that is there is put",
        ));
    }
    if around.len() > DEPTH_MAX {
        return Err(Failure::request(
            format!("'{}' is more than {DEPTH_MAX} directories deep", path.display()),
            "put it by itself",
        ));
    }
    Ok(around.iter().copied().chain([this]).collect())
}

/// A directory's device and inode.
type Identity = (u64, u64);

fn identity(meta: &Metadata) -> Identity {
    (meta.dev(), meta.ino())
}
