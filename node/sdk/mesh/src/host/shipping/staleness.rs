//! Detects an executable for another platform that was not rebuilt after an edit.

use std::fs;
use std::path::Path;

use shoal_types::{Error, Result};

/// Refuses a file that may have other code than this program.
///
/// Cargo lists the sources of a file in a `.d` file beside it. Without them, the program must have a `build_name`.
pub(super) fn check_up_to_date(executable: &Path, build_name: Option<&str>) -> Result<()> {
    let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    let rule = fs::read_to_string(executable.with_extension("d")).unwrap_or_default();
    // A space within a path is escaped.
    let sources = rule.split_once(": ").map_or("", |(_, sources)| sources).replace("\\ ", "\0");
    let sources: Vec<_> = sources.split_ascii_whitespace().map(|source| source.replace('\0', " ")).collect();
    let Some(built) = modified(executable).filter(|_| sources.iter().any(|source| Path::new(source).is_file())) else {
        return check_name(executable, build_name);
    };
    // A build script may watch folders and Git's files, which change without any edit.
    let is_source = |path: &Path| path.is_file() && !path.iter().any(|part| part == ".git");
    match sources.iter().find(|source| is_source(Path::new(source)) && modified(Path::new(source)) > Some(built)) {
        Some(source) => Err(Error::invalid(
            format!("'{}' is older than its source '{source}', so some peers would run old code", executable.display()),
            "build it again with the same cargo command",
        )),
        None => Ok(()),
    }
}

/// A name that is compiled into this program must also be in the file.
fn check_name(executable: &Path, build_name: Option<&str>) -> Result<()> {
    let shown = executable.display();
    let Some(name) = build_name else {
        return Err(Error::invalid(
            format!("the sources of '{shown}' cannot be checked, so some peers might run old code"),
            "ship it from Cargo's target folder, or build both programs with one Tasks::build_name, such as their commit",
        ));
    };
    let has_name =
        |path: &Path| fs::read(path).is_ok_and(|file| memchr::memmem::find(&file, name.as_bytes()).is_some());
    if !has_name(executable) && std::env::current_exe().is_ok_and(|own| has_name(&own)) {
        let what = format!("'{shown}' lacks the build name '{name}', so some peers would run other code");
        return Err(Error::invalid(what, "build it again from the sources of this program"));
    }
    Ok(())
}
