//! Starts a script in a peer's Python, which need not have the package `shoal`.
//!
//! The script travels in a variable, and can import the main loop in `python/shoal_worker_loop.py`.

/// The shell script that starts Python. It points Python at the user's packages, since a program gets another `HOME`.
const START: &str = r#"
[ -z "$VIRTUAL_ENV" ] || unset "PEER_$INTERPRETER_VARIABLE" PEER_PYTHONPATH
eval "python=\${INTERPRETER:-\${PEER_$INTERPRETER_VARIABLE:-python3}}"
if ! command -v "$python" >/dev/null; then
    remedy="start it with $INTERPRETER_VARIABLE set to a Python that has $WORKER_PACKAGE"
    echo "${WORKER_ERROR_MARK}a peer has no $python; $remedy" >&2
    exit 1
fi
export PYTHONPATH="${PYTHONPATH:-$PEER_PYTHONPATH}" PYTHONUSERBASE="${PEER_PYTHONUSERBASE:-$PEER_HOME/.local}"
export PYTHONHASHSEED=0
exec "$python" -u -c '
import os, sys
sys.modules["shoal_worker_loop"] = type(sys)("shoal_worker_loop")
exec(compile(os.environ.pop("WORKER_LOOP"), "<worker>", "exec"), vars(sys.modules["shoal_worker_loop"]))
exec(compile(os.environ.pop("WORKER"), "<worker>", "exec"))'
"#;

/// A Python script that runs users' functions.
#[derive(Debug, Clone, Copy)]
pub struct PythonWorker {
    pub script: &'static str,
    /// The variable of the peer that names its Python.
    pub interpreter_variable: &'static str,
    /// The package that the script needs, for the message of a peer without Python.
    pub package: &'static str,
    /// The text with which its errors begin.
    pub error_mark: &'static str,
}

impl PythonWorker {
    /// Returns the command line. Only tasks with the same `sharing_key`, which is one line, share a process.
    pub fn command(&self, sharing_key: &str) -> String {
        format!("eval \"$START\" # {sharing_key}")
    }

    /// Returns the variables of the command. An `interpreter` replaces the peer's Python.
    pub fn environment(&self, interpreter: Option<&str>) -> Vec<(String, String)> {
        let variables = [
            ("START", START),
            ("WORKER_LOOP", include_str!("python/shoal_worker_loop.py")),
            ("WORKER", self.script),
            ("INTERPRETER", interpreter.unwrap_or_default()),
            ("INTERPRETER_VARIABLE", self.interpreter_variable),
            ("WORKER_PACKAGE", self.package),
            ("WORKER_ERROR_MARK", self.error_mark),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// Returns the variables of the peer that the command needs, for [`super::Pipe::inherited`].
    pub fn inherited(&self) -> Vec<String> {
        [self.interpreter_variable, "PYTHONPATH", "PYTHONUSERBASE", "HOME"].map(String::from).into()
    }
}
