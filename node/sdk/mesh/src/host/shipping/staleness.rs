//! Detects an executable for another platform that was not rebuilt after an edit.

use std::fs;
use std::path::Path;

use shoal_types::{Error, Result};

/// Refuses a file that is older than one of its sources. Cargo lists those in a `.d` file beside it.
///
/// A file without that list, or whose sources are on another machine, is accepted. The first gets a warning.
pub(super) fn check_up_to_date(executable: &Path) -> Result<()> {
    let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    let Ok(rule) = fs::read_to_string(executable.with_extension("d")) else {
        tracing::warn!(
            executable = %executable.display(),
            "cannot check that the executable is built from the current sources, since it is not in Cargo's target folder"
        );
        return Ok(());
    };
    let Some(((_, sources), built)) = rule.split_once(": ").zip(modified(executable)) else { return Ok(()) };
    // A space within a path is escaped.
    let sources = sources.replace("\\ ", "\0");
    let mut sources = sources.split_ascii_whitespace().map(|source| source.replace('\0', " "));
    // A build script may watch folders and Git's files, which change without any edit.
    let is_source = |path: &Path| path.is_file() && !path.iter().any(|part| part == ".git");
    match sources.find(|source| is_source(Path::new(source)) && modified(Path::new(source)) > Some(built)) {
        Some(source) => Err(Error::invalid(
            format!("'{}' is older than its source '{source}', so some peers would run old code", executable.display()),
            "build it again with the same cargo command",
        )),
        None => Ok(()),
    }
}
