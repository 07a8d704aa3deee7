//! Describes the process that runs Python functions, and what it is asked.

use serde_json::{Value as Json, json};
use shoal_engine::{Pipe, PipeMode};
use shoal_spark_plan::{PythonFunction, Settings};

/// The class of the errors that `worker.py` reports.
const ERROR_MARK: &str = "[PYTHON_EXCEPTION] ";

/// The script that starts the worker. It points Python at the user's packages, since a program gets another `HOME`.
const START: &str = r#"
[ -z "$VIRTUAL_ENV" ] || unset PEER_PYSPARK_PYTHON PEER_PYTHONPATH
python=${PEER_PYSPARK_PYTHON:-python3}
if ! command -v "$python" >/dev/null; then
    echo "[PYTHON_EXCEPTION] A peer has no $python. Start it with PYSPARK_PYTHON set to a Python with pyspark-client." >&2
    exit 1
fi
export PYTHONPATH="$PEER_PYTHONPATH" PYTHONUSERBASE="${PEER_PYTHONUSERBASE:-$PEER_HOME/.local}" PYTHONHASHSEED=0
exec "$python" -u -c 'import os; exec(compile(os.environ.pop("WORKER"), "<worker>", "exec"))'
"#;

const COMMAND: &str = r#"eval "$SPARK_WORKER""#;

/// The variables of the peer that [`START`] reads.
const INHERITED: [&str; 4] = ["PYSPARK_PYTHON", "PYTHONPATH", "PYTHONUSERBASE", "HOME"];

/// Returns the command and the variables of a program that runs a script in this peer's Python.
pub fn python_command(script: &str) -> (String, Vec<(String, String)>) {
    let inherited = INHERITED.iter().filter_map(|name| Some((format!("PEER_{name}"), std::env::var(name).ok()?)));
    (COMMAND.into(), environment_of(script).into_iter().chain(inherited).collect())
}

fn environment_of(script: &str) -> Vec<(String, String)> {
    vec![("SPARK_WORKER".into(), START.into()), ("WORKER".into(), script.into())]
}

/// Returns the pipe that runs functions over the columns `sent`. Each function comes with where its inputs are.
///
/// The request is a line of JSON, and then the pickle of each function.
pub(super) fn pipe(
    calls: Vec<(&PythonFunction, Json)>,
    sent: Vec<String>,
    mode: PipeMode,
    settings: &Settings,
) -> Pipe {
    let describe = |(function, inputs): &(&PythonFunction, Json)| {
        let PythonFunction { eval_type, python_version, command, .. } = function;
        json!({ "kind": eval_type, "python": python_version, "bytes": command.len(), "inputs": inputs })
    };
    let functions: Vec<_> = calls.iter().map(describe).collect();
    let batch_rows = settings.python_batch_rows;
    let request = json!({ "time_zone": settings.time_zone, "batch_rows": batch_rows, "functions": functions });
    let mut request = format!("{request}\n").into_bytes();
    calls.iter().for_each(|(function, _)| request.extend_from_slice(&function.command));
    let names: Vec<_> = calls.iter().map(|(function, _)| function.name.as_str()).collect();
    // A function can leave anything behind in its process. Only equal commands share one, so each key has its own.
    let caller = settings.key.map_or("the owner".into(), |key| format!("the key {key}"));
    Pipe {
        needs: Default::default(),
        title: format!("the Python function {}", names.join(", ")),
        command: format!("{COMMAND} # for {caller}"),
        environment: environment_of(include_str!("worker.py")),
        inherited: INHERITED.map(Into::into).into(),
        error_mark: ERROR_MARK.into(),
        request: request.into(),
        sent,
        mode,
    }
}
