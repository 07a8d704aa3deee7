//! Finds the files that a process has left in its working directory.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use shoal_ports::Launch;
use shoal_types::{Error, ErrorCode, ProgramFile, Result};

use crate::copies::SentFile;
use crate::messages::{describe, size};

/// The most files that are collected from one process.
const COLLECTED_MAX: usize = 10_000;

/// The most dropped files that are counted for one process.
const DROPPED_MAX: usize = 1_000;

/// The files that a process has made or written to.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LeftFiles {
    /// Those that are collected or returned: the name below it, and the path.
    pub(crate) collected: Vec<(String, PathBuf)>,
    /// The others, by their names below the working directory.
    pub(crate) dropped: Vec<String>,
}

impl LeftFiles {
    /// Looks through the working directory of a process that has ended. Blocks.
    ///
    /// # Errors
    /// The files to collect cannot be read, or exceed a limit.
    pub(crate) fn find(launch: &Launch, dir: &Path, sent: &BTreeMap<PathBuf, SentFile>) -> Result<Self> {
        let is_as_sent = |path: &Path| sent.get(path).is_some_and(|file| file.is_unwritten(path));
        let collect = launch.collect.as_ref().map(|folder| dir.join(folder));
        let mut left = Self::default();
        if collect.is_none() && launch.returns_files {
            let is_input = |path: &Path| sent.get(path).is_some_and(|file| !file.is_changed(path));
            let is_plain = |path: &Path| fs::symlink_metadata(path).is_ok_and(|it| it.is_file() || it.is_dir());
            left.collected = collected(launch, dir, &|path| is_input(path) || is_scratch(path) || !is_plain(path))?;
            return Ok(left);
        }
        if let Some(root) = &collect {
            // The working directory is also HOME; a folder in it is the user's alone.
            let is_skipped = |path: &Path| is_as_sent(path) || root == dir && is_scratch(path);
            left.collected = collected(launch, root, &is_skipped)?;
        }
        if collect.as_deref() != Some(dir) {
            // A file that went along is a result only if it was overwritten.
            let is_input = |path: &Path| sent.get(path).is_some_and(|file| !file.is_overwritten(path));
            let is_skipped = |path: &Path| is_input(path) || is_scratch(path) || collect.as_deref() == Some(path);
            let files = files_below(dir, &is_skipped).take(DROPPED_MAX).flatten();
            left.dropped = files.map(|path| name_below(dir, &path).to_string_lossy().into_owned()).collect();
        }
        Ok(left)
    }
}

fn collected(launch: &Launch, root: &Path, is_skipped: &dyn Fn(&Path) -> bool) -> Result<Vec<(String, PathBuf)>> {
    let refuse = |what: String, hint: &str| Error::invalid(format!("{} {what}", describe(&launch.program)), hint);
    let unreadable = |error: io::Error| refuse(format!("left files that cannot be collected: {error}"), "");
    let (mut files, mut bytes) = (Vec::new(), 0);
    for path in files_below(root, is_skipped) {
        let path = path.map_err(unreadable)?;
        let meta = fs::metadata(&path).map_err(unreadable)?;
        let name = name_below(root, &path);
        let Some(name) = name.to_str().filter(|name| meta.is_file() && ProgramFile::fits(name)) else {
            let hint = "only files with names in UTF-8, and links to files, can be collected";
            return Err(refuse(format!("left '{}', which cannot be an object", name.display()), hint));
        };
        bytes += meta.len();
        files.push((name.to_owned(), path));
        if files.len() > COLLECTED_MAX {
            return Err(refuse(format!("left more than {COLLECTED_MAX} files"), "pack them in the command, with tar"));
        }
    }
    let most = launch.program.limits.output_bytes;
    if bytes > most {
        return Err(refuse(format!("left more than {} in files", size(most)), "if that is right: --max-output SIZE")
            .with_code(ErrorCode::OutputLimit));
    }
    files.sort();
    Ok(files)
}

/// All that is not a directory below `root`. Links to directories are not followed.
fn files_below(root: &Path, is_skipped: &dyn Fn(&Path) -> bool) -> impl Iterator<Item = io::Result<PathBuf>> {
    let mut waiting = vec![(root.to_owned(), true)];
    std::iter::from_fn(move || {
        loop {
            let (path, is_dir) = waiting.pop()?;
            if !is_dir {
                return Some(Ok(path));
            }
            let listed = fs::read_dir(&path).and_then(|mut entries| {
                entries.try_for_each(|entry| {
                    let entry = entry?;
                    if !is_skipped(&entry.path()) {
                        waiting.push((entry.path(), entry.file_type()?.is_dir()));
                    }
                    Ok(())
                })
            });
            if let Err(error) = listed {
                return Some(Err(error));
            }
        }
    })
}

fn name_below<'a>(root: &Path, path: &'a Path) -> &'a Path {
    path.strip_prefix(root).unwrap_or(path)
}

/// Whether tools make such a file for themselves, as they do with settings and caches.
fn is_scratch(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with('.') || name == "__pycache__"
}
