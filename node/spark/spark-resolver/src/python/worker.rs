//! Describes the process that runs Python functions, and what it is asked.

use serde_json::{Value as Json, json};
use shoal_engine::{Pipe, PipeMode, PythonWorker};
use shoal_spark_plan::{PythonFunction, Settings};

const WORKER: PythonWorker = PythonWorker {
    script: include_str!("worker.py"),
    interpreter_variable: "PYSPARK_PYTHON",
    package: "pyspark-client",
    error_mark: "[PYTHON_EXCEPTION] ",
};

/// Returns the command and the variables of a program that runs a script in this peer's Python.
pub fn python_command(script: &'static str) -> (String, Vec<(String, String)>) {
    let worker = PythonWorker { script, ..WORKER };
    let inherit = |name: String| Some((format!("PEER_{name}"), std::env::var(name).ok()?));
    let inherited = worker.inherited().into_iter().filter_map(inherit);
    (worker.command(""), worker.environment(None).into_iter().chain(inherited).collect())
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
        command: WORKER.command(&format!("Spark, for {caller}")),
        environment: WORKER.environment(None),
        inherited: WORKER.inherited(),
        error_mark: WORKER.error_mark.into(),
        request: request.into(),
        sent,
        mode,
    }
}
