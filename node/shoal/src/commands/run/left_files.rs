//! Saves the files that a job's processes have left, below the working directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use shoal_cli::failure::Failure;
use shoal_types::ProgramFile;
use tempfile::TempPath;

/// A saved file has these nanoseconds within the millisecond of its modification time, until somebody changes it.
/// The Python package uses the same mark.
const MARK_NS: u32 = 271_800;

/// The files of a job's answer. They wait under hidden names until the job has succeeded.
#[derive(Debug, Default)]
pub(super) struct LeftFiles {
    /// The last file of each path, in the order of the input.
    staged: BTreeMap<String, TempPath>,
    /// The file that is arriving, with its name in the answer.
    open: Option<(String, File)>,
    /// The paths that several processes have written.
    repeated: BTreeSet<String>,
}

impl LeftFiles {
    /// Takes a piece of the answer. Returns false if it is not one of a file.
    pub(super) fn receive(&mut self, name: &str, piece: &[u8]) -> Result<bool, Failure> {
        let Some((_process, path)) = name.strip_prefix('/').and_then(|name| name.split_once('/')) else {
            return Ok(false);
        };
        let failed = |error: io::Error| Failure::file("save", Path::new(path), &error);
        let file = match &mut self.open {
            Some((open, file)) if open == name => file,
            open => {
                let (file, staged) = tempfile::Builder::new()
                    .prefix(".shoal-")
                    .make_in(".", |path| File::create_new(path))
                    .map_err(failed)?
                    .into_parts();
                if self.staged.insert(path.to_owned(), staged).is_some() {
                    self.repeated.insert(path.to_owned());
                }
                &mut open.insert((name.to_owned(), file)).1
            }
        };
        file.write_all(piece).map_err(failed)?;
        Ok(true)
    }

    /// Saves all files, or none if one would replace a file of the user. `command` is the one that has left them.
    pub(super) fn save(self, command: &str) -> Result<(), Failure> {
        // The last file is the local result only if each process overwrites the others'.
        let is_empty = |path: &str| fs::metadata(&self.staged[path]).is_ok_and(|file| file.len() == 0);
        if let Some(path) = self.repeated.iter().find(|path| !redirects(command, ">", path) && !is_empty(path)) {
            return Err(Failure::request(
                format!("each process has its own '{path}', so what they add to it cannot be saved"),
                "print the lines and redirect the output of shoal run, or name a file for each input; \
                 write scratch files to $TMPDIR",
            ));
        }
        let mut moves = Vec::new();
        for (path, staged) in self.staged {
            let failed = |error: io::Error| Failure::file("save", Path::new(&path), &error);
            match inspect(&path, &staged).map_err(failed)? {
                Target::Saved if redirects(command, ">>", &path) || is_database(&staged).map_err(failed)? => {
                    return Err(Failure::request(
                        format!(
                            "a program wrote its own '{path}', which could lose what an earlier run had written there"
                        ),
                        "no file was saved; move or delete that file, or write another name",
                    ));
                }
                Target::Free | Target::Saved => moves.push((staged, PathBuf::from(path))),
                Target::Equal => {}
                Target::Taken => {
                    let what = format!("a program wrote '{path}', which would replace a file or a link of yours");
                    return Err(Failure::request(
                        what,
                        "no file was saved; move or delete yours, or write another name",
                    ));
                }
            }
        }
        moves
            .into_iter()
            .try_for_each(|(staged, path)| put(staged, &path).map_err(|it| Failure::file("save", &path, &it)))
    }
}

/// Whether a command writes to a file with this operator, `>` or `>>`.
fn redirects(command: &str, operator: &str, path: &str) -> bool {
    let is_around = |c: char| c.is_whitespace() || "'\";|&()".contains(c);
    command.match_indices(operator).any(|(at, _)| {
        let rest = &command[at + operator.len()..];
        !command[..at].ends_with('>') && rest.split(is_around).find(|word| !word.is_empty()) == Some(path)
    })
}

/// SQLite and DuckDB update a database that exists.
fn is_database(path: &Path) -> io::Result<bool> {
    let mut header = Vec::new();
    File::open(path)?.take(16).read_to_end(&mut header)?;
    Ok(header == b"SQLite format 3\0" || header.get(8..12) == Some(b"DUCK"))
}

/// What lies where a file is to be saved.
enum Target {
    Free,
    /// A file that Shoal has saved.
    Saved,
    Equal,
    Taken,
}

fn inspect(path: &str, staged: &Path) -> io::Result<Target> {
    if !ProgramFile::fits(path) || path.contains('\\') && cfg!(windows) || path.split('/').any(|it| it.starts_with('.'))
    {
        return Err(io::Error::other("it is no visible file below the working directory"));
    }
    // A link could lead out of the working directory.
    if Path::new(path).ancestors().any(Path::is_symlink) {
        return Ok(Target::Taken);
    }
    let found = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Target::Free),
        found => found?,
    };
    let hash = |path: &Path| Ok::<_, io::Error>(blake3::Hasher::new().update_reader(File::open(path)?)?.finalize());
    Ok(match found.is_file() {
        true if since_epoch(found.modified()?).subsec_nanos() % 1_000_000 == MARK_NS => Target::Saved,
        true if hash(Path::new(path))? == hash(staged)? => Target::Equal,
        _ => Target::Taken,
    })
}

fn put(staged: TempPath, path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let now = since_epoch(SystemTime::now());
    let marked = UNIX_EPOCH + Duration::new(now.as_secs(), now.subsec_millis() * 1_000_000 + MARK_NS);
    File::options().write(true).open(&staged)?.set_modified(marked)?;
    Ok(staged.persist(path)?)
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}
