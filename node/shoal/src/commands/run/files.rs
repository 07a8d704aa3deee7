//! The files that go along with a program.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use shoal_cli::failure::Failure;
use shoal_exec::programs::CommandTemplate;
use shoal_gateway::view::RunFile;
use shoal_types::{Error, ProgramFile};
use tokio::io::AsyncReadExt;
use tokio_util::io::ReaderStream;

/// Bytes that are read at a time.
const PIECE_BYTES: usize = 256 << 10;

/// More files than this are taken for a folder that was not meant.
const FILES_MAX: usize = 10_000;

/// A larger file is not searched for the variables that it reads.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;

/// Linux reads so much of a `#!` line.
const SHEBANG_BYTES_MAX: usize = 256;

/// A file of this machine, and what it is called in the working directory of processes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LocalFile {
    pub(super) name: String,
    pub(super) is_executable: bool,
    path: PathBuf,
    bytes: u64,
}

impl LocalFile {
    fn new(name: String, path: PathBuf) -> Result<Self, Failure> {
        let meta = fs::metadata(&path).map_err(|error| Failure::file("read", &path, &error))?;
        Ok(Self { name, is_executable: meta.permissions().mode() & 0o111 != 0, path, bytes: meta.len() })
    }

    /// The content, if it is text and small enough for a script.
    pub(super) fn script(&self) -> Option<String> {
        fs::read_to_string((self.bytes <= SCRIPT_BYTES_MAX).then_some(&self.path)?).ok()
    }

    pub(super) fn view(&self) -> RunFile {
        RunFile { name: self.name.clone(), bytes: self.bytes, executable: self.is_executable, replaceable: false }
    }
}

/// The files that commands name and that are here, and those that are given.
pub(super) fn going_along(commands: &[&str], given: &[PathBuf]) -> Result<Vec<LocalFile>, Failure> {
    let mut files = BTreeMap::new();
    let named: BTreeSet<&str> =
        commands.iter().flat_map(|command| words(command).chain(quoted_names(command))).collect();
    for &name in &named {
        if Path::new(name).is_file() {
            files.insert(name.to_owned(), PathBuf::from(name));
        }
    }
    for path in given {
        let text = path.to_string_lossy();
        let relative = text.trim_start_matches("./").trim_end_matches('/');
        let name = match path.file_name() {
            _ if ProgramFile::fits(relative) => relative.to_owned(),
            Some(name) => name.to_string_lossy().into_owned(),
            None => return Err(Failure::usage(format!("--file {text} has no name"), "name a file or a folder")),
        };
        // Hadoop puts `-file scripts/mapper.py` into the working directory itself.
        let bare = name.rsplit('/').next().filter(|bare| named.contains(bare) && path.is_file());
        if let Some(bare) = bare {
            files.entry(bare.to_owned()).or_insert_with(|| path.clone());
        }
        add(&mut files, name, path)?;
    }
    for pattern in commands.iter().flat_map(|command| patterns(command)) {
        let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
        let mut matches = glob::glob_with(&pattern, options).into_iter().flatten().flatten();
        if let Some(path) = matches.find(|path| path.is_file() && !files.contains_key(&*path.to_string_lossy())) {
            let what =
                format!("the command's pattern {pattern} matches your {}, which is not uploaded", path.display());
            let hint = "add the files or their folder with --file, or run the command in another folder";
            return Err(Failure::request(what, hint));
        }
    }
    let local = |(name, path): (String, PathBuf)| {
        let is_script = named.contains(name.as_str()) && has_shebang(&path);
        LocalFile::new(name, path).map(|file| LocalFile { is_executable: file.is_executable || is_script, ..file })
    };
    files.into_iter().map(local).collect()
}

/// Refuses a command that tests for a file of a line, as in `test -e {}.done`, if only this machine has that file.
pub(super) fn refuse_tests_of_local_files(command: &str, lines: &[String], files: &[LocalFile]) -> Result<(), Failure> {
    let uploaded: BTreeSet<&Path> = files.iter().flat_map(|file| Path::new(&file.name).ancestors()).collect();
    for word in tested_words(command) {
        for (number, line) in (1..).zip(lines) {
            let name = CommandTemplate::fill_word(&word, line.as_bytes(), number);
            let name = String::from_utf8_lossy(&name);
            let name = name.trim_start_matches("./");
            if ProgramFile::fits(name) && Path::new(name).exists() && !uploaded.contains(Path::new(name)) {
                return Err(Failure::request(
                    format!("the command tests for {word}, and would not find your {name}, which is not uploaded"),
                    "skip finished lines with --output and --resume, or add the files with --file",
                ));
            }
        }
    }
    Ok(())
}

/// The words with a placeholder that follow a file operator of `test`.
fn tested_words(command: &str) -> Vec<String> {
    let unquoted = command.replace(['"', '\''], "");
    let words: Vec<&str> = unquoted.split(is_between_words).filter(|word| !word.is_empty() && *word != "!").collect();
    let is_test = |[program, operator, word]: &&[&str; 3]| {
        ["test", "[", "[["].contains(program)
            && ["-e", "-f", "-d", "-s", "-r", "-x"].contains(operator)
            && word.contains('{')
    };
    words.array_windows().filter(is_test).map(|[.., word]| (*word).to_owned()).collect()
}

/// A hash of the files that commands name by an absolute path, and that therefore do not go along.
///
/// Leaves out the system's files and the targets of redirections. Empty if no file is left.
pub(super) fn hash_staying_behind(commands: &[&str]) -> Result<String, Failure> {
    let is_own = |word: &str| !["/bin/", "/dev/", "/proc/", "/usr/"].iter().any(|system| word.starts_with(system));
    let mut read = BTreeSet::new();
    for (index, part) in commands.iter().flat_map(|command| command.split('>').enumerate()) {
        let words = part.split(is_between_words).filter(|word| !word.is_empty()).skip(usize::from(index > 0));
        read.extend(words.filter(|word| word.starts_with('/') && is_own(word) && Path::new(word).is_file()));
    }
    let mut all = blake3::Hasher::new();
    for path in &read {
        let hash = fs::File::open(path).and_then(|file| Ok(blake3::Hasher::new().update_reader(file)?.finalize()));
        let hash = hash.map_err(|error| {
            Failure::usage(
                format!("--reuse cannot see whether '{path}' has changed: {error}"),
                "give a --reuse-version",
            )
        })?;
        all.update(hash.as_bytes());
    }
    Ok(if read.is_empty() { String::new() } else { all.finalize().to_string() })
}

/// Whether a file begins with `#!`. Hadoop runs such a mapper whatever its mode.
fn has_shebang(path: &Path) -> bool {
    let mut start = [0; 2];
    fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"#!"
}

/// The script that a failure is about, if a carriage return has become part of its interpreter's name.
pub(super) fn failed_crlf_script(failure: &str) -> Option<&str> {
    let (_, stderr) = failure.split_once('\n')?;
    // The shell names the script, and `env` the interpreter.
    let suspects = if stderr.contains("\\r") { failure } else { stderr };
    words(suspects).find(|name| Path::new(name).is_file() && has_crlf_shebang(Path::new(name)))
}

fn has_crlf_shebang(path: &Path) -> bool {
    let mut start = [0; SHEBANG_BYTES_MAX];
    let bytes = fs::File::open(path).and_then(|mut file| file.read(&mut start)).unwrap_or(0);
    let line = start[..bytes].split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.starts_with(b"#!") && line.ends_with(b"\r")
}

/// Adds a file, or all that are in a folder.
fn add(files: &mut BTreeMap<String, PathBuf>, name: String, path: &Path) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::file("read", path, &error);
    if !fs::metadata(path).map_err(failed)?.is_dir() {
        files.insert(name, path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let below = format!("{name}/{}", entry.file_name().to_string_lossy());
        match add(files, below, &entry.path()) {
            // A link that leads nowhere.
            Err(_) if fs::metadata(entry.path()).is_err_and(|error| error.kind() == ErrorKind::NotFound) => {}
            added => added?,
        }
        if files.len() > FILES_MAX {
            let what = format!("'{}' has more than {FILES_MAX} files", path.display());
            return Err(Failure::usage(what, "pack them: tar czf lib.tar.gz lib/, and unpack them in the command"));
        }
    }
    Ok(())
}

/// Words of a command that may be names of files below the working directory.
fn words(command: &str) -> impl Iterator<Item = &str> {
    command.split(is_between_words).map(|word| word.trim_start_matches("./")).filter(|word| ProgramFile::fits(word))
}

/// The words that the shell would expand to files below the working directory.
fn patterns(command: &str) -> Vec<String> {
    let (mut unquoted, mut quote, mut letters) = (String::new(), None, command.chars());
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None | Some('"'), '\\') => unquoted.extend(letters.next().map(|_| '_')),
            (None, '"' | '\'') => quote = Some(letter),
            (Some(open), _) => quote = Some(open).filter(|open| *open != letter),
            (None, _) => unquoted.push(letter),
        }
    }
    // A lone sign is more often an operator, a parameter or a default case.
    let is_pattern = |word: &&str| word.contains(['*', '?']) && word.contains(char::is_alphanumeric);
    words(&unquoted).filter(is_pattern).map(str::to_owned).collect()
}

fn is_between_words(c: char) -> bool {
    c.is_whitespace() || "'\"`;|&()<>=:,$".contains(c)
}

/// Texts between quotes, which may be names with blanks in them.
fn quoted_names(command: &str) -> impl Iterator<Item = &str> {
    let texts = ['"', '\''].into_iter().flat_map(|quote| command.split(quote).skip(1));
    texts.map(|text| text.trim_start_matches("./")).filter(|text| ProgramFile::fits(text))
}

/// The bytes of files, one behind the other.
pub(super) fn contents(files: Vec<LocalFile>) -> impl Stream<Item = Result<Bytes, Error>> + Send + 'static {
    let pieces = stream::iter(files).map(Ok::<_, Error>).and_then(|file| async move {
        let what = file.path.display().to_string();
        let failed = move |error: std::io::Error| Error::invalid(format!("cannot read '{what}': {error}"), "");
        let opened = tokio::fs::File::open(&file.path).await.map_err(&failed)?;
        Ok(ReaderStream::with_capacity(opened.take(file.bytes), PIECE_BYTES).map_err(failed))
    });
    pieces.try_flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_names_files_in_many_ways() {
        let found = |command| words(command).collect::<Vec<_>>();
        assert_eq!(found("python3 lib/mapper.py --x=a.txt"), ["python3", "lib/mapper.py", "--x", "a.txt"]);
        assert_eq!(
            found("java -cp 'app.jar:more.jar' Main | ./f.sh"),
            ["java", "-cp", "app.jar", "more.jar", "Main", "f.sh"]
        );
        assert_eq!(found("/usr/bin/env ../a"), [""; 0]);
        assert_eq!(patterns(r#"grep 'a*' "b\"*" c\* ./data/*.csv; echo $((2 * $?))"#), ["data/*.csv"]);
        assert!(quoted_names(r#"python3 "./it's mine.py""#).any(|name| name == "it's mine.py"));
    }

    #[test]
    fn a_test_for_the_file_of_a_line_is_refused_if_that_stays_behind() {
        let check = |command, line: &str, files| refuse_tests_of_local_files(command, &[line.into()], files).is_ok();
        let uploaded = going_along(&["cat src/main.rs"], &[]).unwrap();
        for command in ["test -e {.}.rs || run {}", "if [ ! -f './{//}/main.rs' ]; then run; fi", "[[ -d {//} ]]"] {
            assert!(!check(command, "src/main.c", &[]), "{command}");
            assert!(check(command, "src/main.c", &uploaded), "{command}");
            assert!(check(command, "other/main.c", &[]), "{command}");
        }
        assert!(check("grep -e {}", "src", &[]));
    }

    #[tokio::test]
    async fn files_and_folders_go_along_under_their_names() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("lib/deep")).unwrap();
        for (name, text) in [("lib/a", "A"), ("lib/deep/b", "BB"), ("one", "1")] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        fs::set_permissions(dir.path().join("one"), fs::Permissions::from_mode(0o755)).unwrap();
        let files = going_along(&[], &[dir.path().join("lib"), dir.path().join("one")]).unwrap();
        let found: Vec<_> = files.iter().map(|file| (file.name.as_str(), file.is_executable, file.bytes)).collect();
        assert_eq!(found, [("lib/a", false, 1), ("lib/deep/b", false, 2), ("one", true, 1)]);
        let bytes: Vec<Bytes> = contents(files).try_collect().await.unwrap();
        assert_eq!(bytes.concat(), b"ABB1");
        assert!(going_along(&[], &[dir.path().join("none")]).is_err());
    }
}
