//! Detects names that differ in a mesh, but are one name on the local file system.
//!
//! The default file system of macOS ignores case and Unicode normalization, and many USB drives and network shares
//! ignore case. The exact rules vary, so the file system itself is asked whenever two names are similar.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use unicode_normalization::UnicodeNormalization;

use crate::failure::Failure;

/// Finds the earlier name that a directory cannot tell from a new one.
type Probe = fn(dir: &Path, name: &str, earlier: &[String]) -> io::Result<Option<String>>;

/// The names of the files and folders that one command writes. Names that are not similar cost no I/O.
#[derive(Debug)]
pub(crate) struct DistinctNames {
    /// The names by their directory and their [`fold`]ed form.
    spellings: Mutex<HashMap<PathBuf, Vec<String>>>,
    probe: Probe,
    hint: &'static str,
}

impl DistinctNames {
    /// `hint` tells the user how to avoid a collision.
    pub(crate) fn new(hint: &'static str) -> Self {
        Self { spellings: Mutex::default(), probe: probe_file_system, hint }
    }

    /// Records a path below `root`. The folders of the paths that were recorded before must exist.
    ///
    /// # Errors
    /// If the file system confuses one of its components with another name that was recorded.
    pub(crate) fn claim(&self, root: &Path, relative: &str) -> Result<(), Failure> {
        let mut spellings = self.spellings.lock();
        let mut dir = root.to_owned();
        for name in relative.split('/').filter(|name| !matches!(*name, "" | ".")) {
            let similar = spellings.entry(dir.join(fold(name))).or_default();
            if !similar.iter().any(|known| known == name) {
                self.check(&dir, name, similar)?;
                similar.push(name.to_owned());
            }
            dir.push(name);
        }
        Ok(())
    }

    fn check(&self, dir: &Path, name: &str, similar: &[String]) -> Result<(), Failure> {
        if similar.is_empty() {
            return Ok(());
        }
        let found = (self.probe)(dir, name, similar).map_err(|error| Failure::file("write into", dir, &error))?;
        let Some(other) = found else { return Ok(()) };
        let why = if name.nfd().eq(other.nfd()) { ", since they differ only in Unicode normalization" } else { "" };
        Err(Failure::request(format!("'{name}' and '{other}' are the same name on this file system{why}"), self.hint))
    }
}

/// Removes the differences that file systems ignore. FAT also drops the dots and spaces at the end of a name.
fn fold(name: &str) -> String {
    let decomposed: String = name.trim_end_matches(['.', ' ']).nfd().collect();
    decomposed.to_lowercase().to_uppercase().nfd().collect()
}

/// Creates `name` in an empty folder, which has the rules of its parent, and looks the earlier names up there.
fn probe_file_system(dir: &Path, name: &str, earlier: &[String]) -> io::Result<Option<String>> {
    let empty = tempfile::Builder::new().prefix(".shoal-").tempdir_in(dir)?;
    File::create(empty.path().join(name))?;
    for other in earlier {
        if empty.path().join(other).try_exists()? {
            return Ok(Some(other.clone()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIMILAR: [(&str, &str); 7] = [
        ("README", "readme"),
        ("Ärger", "ärger"),
        ("caf\u{e9}", "cafe\u{301}"),
        ("\u{d55c}", "\u{1112}\u{1161}\u{11ab}"),
        ("STRAẞE", "strasse"),
        ("οδος", "οδοσ"),
        ("end", "end."),
    ];

    #[test]
    fn a_file_or_folder_that_would_take_the_place_of_another_is_refused() {
        let names = DistinctNames { probe: |_, _, earlier| Ok(earlier.first().cloned()), ..DistinctNames::new("") };
        let claim = |path: String| names.claim(Path::new("out"), &path).is_ok();
        for (first, second) in SIMILAR {
            assert!(claim(format!("files/{first}")) && !claim(format!("files/{second}")), "{second}");
            assert!(claim(format!("{first}/a")) && !claim(format!("{second}/b")), "{second}");
            assert!(claim(format!("{first}/b")) && !claim(format!("{second}/c")), "{second}");
            assert!(claim(format!("elsewhere/{second}")), "{second}");
        }
    }

    #[test]
    fn the_file_system_decides_and_the_probe_leaves_nothing_behind() {
        for (first, second) in SIMILAR {
            let dir = tempfile::tempdir().unwrap();
            let names = DistinctNames::new("");
            names.claim(dir.path(), first).unwrap();
            File::create(dir.path().join(first)).unwrap();
            assert_eq!(names.claim(dir.path(), second).is_err(), dir.path().join(second).exists(), "{second}");
            assert_eq!(dir.path().read_dir().unwrap().count(), 1);
        }
    }
}
