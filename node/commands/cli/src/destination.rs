//! Writes files atomically.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::failure::Failure;

/// Files of at least this size are synced before they are renamed. Smaller ones are not: they come
/// in large numbers, and one sync costs as much as writing a hundred.
const SYNCED_BYTES_MIN: u64 = 1 << 20;

/// An output file that appears complete or not at all.
pub(crate) enum Destination {
    /// A temporary file in the same directory, renamed to `path` on close. Dropping it removes it.
    File { file: NamedTempFile, path: PathBuf },
    /// A device or a pipe, which is written directly and never replaced.
    Special(File),
}

impl Destination {
    /// Opens a path that the user gave, following symbolic links.
    ///
    /// # Errors
    /// Fails here, before any write, if the path is not writable.
    pub(crate) fn at(path: &Path) -> Result<Self, Failure> {
        let fail = |error: &io::Error| Failure::file("write", path, error);
        match std::fs::metadata(path) {
            Ok(meta) if meta.is_dir() => Err(fail(&io::ErrorKind::IsADirectory.into())),
            Ok(meta) if !meta.is_file() => {
                let file = OpenOptions::new().write(true).open(path).map_err(|error| fail(&error))?;
                Ok(Self::Special(file))
            }
            // Write through a link and keep the link.
            Ok(_) => Self::beside(&path.canonicalize().map_err(|error| fail(&error))?),
            Err(_) if path.as_os_str().as_bytes().ends_with(b"/") => {
                Err(Failure::usage(format!("there is no directory '{}'", path.display()), "make it first, with mkdir"))
            }
            Err(_) => Self::beside(path),
        }
    }

    /// Opens exactly this path. A symbolic link there is replaced, not followed.
    pub(crate) fn beside(path: &Path) -> Result<Self, Failure> {
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        // The usual mode of a new file. The umask applies to it.
        let file = tempfile::Builder::new()
            .prefix(".shoal-")
            .permissions(Permissions::from_mode(0o666))
            .tempfile_in(dir)
            .map_err(|error| create_failure(path, dir, error.kind()))?;
        Ok(Self::File { file, path: path.to_owned() })
    }

    /// Renames the file into place. A full disk may show only here.
    pub(crate) fn close(self) -> io::Result<()> {
        match self {
            Self::File { file, path } => {
                if file.as_file().metadata()?.len() >= SYNCED_BYTES_MIN {
                    file.as_file().sync_data()?;
                }
                file.persist(path).map(drop).map_err(|error| error.error)
            }
            Self::Special(mut file) => file.flush(),
        }
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File { file, .. } => file.write(bytes),
            Self::Special(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::File { file, .. } => file.flush(),
            Self::Special(file) => file.flush(),
        }
    }
}

/// Explains why the file cannot be created, without mentioning its temporary name.
fn create_failure(path: &Path, dir: &Path, kind: io::ErrorKind) -> Failure {
    let (file, dir) = (path.display(), dir.display());
    match kind {
        io::ErrorKind::NotFound => Failure::request(
            format!("cannot write '{file}': there is no directory '{dir}'"),
            format!("make it first: mkdir -p '{dir}'"),
        ),
        kind => Failure::file("write", path, &kind.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileTypeExt;

    use super::*;

    fn written(path: &Path) -> Result<(), Failure> {
        let mut destination = Destination::at(path)?;
        destination.write_all(b"new").unwrap();
        destination.close().unwrap();
        Ok(())
    }

    #[test]
    fn a_file_appears_once_it_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        fs::write(&path, "old").unwrap();
        let mut given_up = Destination::at(&path).unwrap();
        given_up.write_all(b"half").unwrap();
        drop(given_up);
        assert_eq!(fs::read(&path).unwrap(), b"old");
        written(&path).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside");
    }

    // Regression: the error named the temporary file and had no hint.
    #[test]
    fn a_directory_that_is_missing_is_told_with_the_path_that_was_asked_for() {
        let path = tempfile::tempdir().unwrap().path().join("gone/f");
        let Err(Failure::Message { code: 1, message, hint }) = Destination::at(&path) else { panic!("not told") };
        let dir = path.parent().unwrap().display();
        assert_eq!(message, format!("cannot write '{dir}/f': there is no directory '{dir}'"));
        assert_eq!(hint, format!("make it first: mkdir -p '{dir}'"));
        let below_a_file = Path::new("/dev/null/f");
        let Err(Failure::Message { message, .. }) = Destination::at(below_a_file) else { panic!("not told") };
        assert_eq!(message, "cannot write '/dev/null/f': not a directory");
    }

    #[test]
    fn a_link_that_a_user_names_is_written_through_and_another_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("f"), dir.path().join("link"));
        fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        written(&link).unwrap();
        assert!(link.is_symlink() && fs::read(&file).unwrap() == b"new");
        let mut replacing = Destination::beside(&link).unwrap();
        replacing.write_all(b"other").unwrap();
        replacing.close().unwrap();
        assert!(!link.is_symlink() && fs::read(&file).unwrap() == b"new");
    }

    #[test]
    fn a_device_stays_one_and_a_directory_that_is_not_there_is_told_at_once() {
        written(Path::new("/dev/null")).unwrap();
        assert!(fs::metadata("/dev/null").unwrap().file_type().is_char_device());
        let dir = tempfile::tempdir().unwrap();
        assert!(written(&dir.path().join("missing/")).is_err());
        assert!(written(dir.path()).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
