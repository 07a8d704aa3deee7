//! Gives a command the Python package that makes programs for classic Spark run.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use shoal_cli::failure::Failure;
use tempfile::TempDir;

/// The variable that names the Python of the peers' workers.
pub(super) const PYTHON_VAR: &str = "PYSPARK_PYTHON";

/// The paths and texts of `python/src/shoal/spark`.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/classic_spark.rs"));

/// A copy of the package, which is deleted when this is dropped.
pub(super) struct ClassicPackage(TempDir);

impl ClassicPackage {
    pub(super) fn unpack() -> Result<Self, Failure> {
        let write = || -> io::Result<Self> {
            let dir = tempfile::Builder::new().prefix("shoal-spark-").tempdir()?;
            for (name, text) in FILES {
                let path = dir.path().join(name);
                fs::create_dir_all(path.parent().unwrap_or(dir.path()))?;
                fs::write(path, text)?;
            }
            Ok(Self(dir))
        };
        write().map_err(|error| {
            Failure::request(format!("cannot write temporary files: {error}"), "name a directory with room in TMPDIR")
        })
    }

    /// Returns the variable by which Python loads the package at its start, and finds `libraries`.
    pub(super) fn python_path(&self, libraries: Vec<String>) -> (&'static str, String) {
        let mut paths = vec![self.0.path().join("_site").display().to_string()];
        paths.extend(libraries);
        paths.extend(env::var("PYTHONPATH").ok().filter(|given| !given.is_empty()));
        ("PYTHONPATH", paths.join(":"))
    }
}

/// Makes the workers use the Python of `program`, unless the user has named one.
pub(super) fn share_python(program: &str) -> Result<(), Failure> {
    python_of(program).filter(|_| env::var_os(PYTHON_VAR).is_none()).map_or(Ok(()), |python| use_python(&python))
}

/// Makes the workers use this Python. A process with threads cannot safely set its variables, so this one starts anew.
pub(super) fn use_python(python: &Path) -> Result<(), Failure> {
    if env::var_os(PYTHON_VAR).is_some_and(|named| named == python) {
        return Ok(());
    }
    let restart = |binary| Command::new(binary).args(env::args_os().skip(1)).env(PYTHON_VAR, python).exec();
    let error = env::current_exe().map_or_else(|error| error, restart);
    Err(Failure::request(format!("cannot start again: {error}"), format!("set {PYTHON_VAR}={}", python.display())))
}

/// Returns the program if it is a Python, or else the Python of the virtual environment that it is in.
fn python_of(program: &str) -> Option<PathBuf> {
    let path = match program.contains('/') {
        true => PathBuf::from(program),
        false => env::split_paths(&env::var_os("PATH")?).map(|dir| dir.join(program)).find(|it| it.is_file())?,
    };
    let path = std::path::absolute(path).ok()?;
    let version = path.file_name()?.to_str()?.strip_prefix("python");
    if version.is_some_and(|version| version.chars().all(|it| it.is_ascii_digit() || it == '.')) {
        return Some(path);
    }
    path.parent().and_then(Path::parent)?.join("pyvenv.cfg").exists().then(|| path.with_file_name("python"))
}
