//! Describes the process that runs Python functions, and what it is asked. `worker.py` is its program.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use arrow::ipc::writer::StreamWriter;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::LogicalPlan;
use serde_json::json;
use shoal_exec::operators::plain_schema;
use shoal_exec::programs::{Pipe, PipeMode, PythonWorker};
use shoal_sql::PythonFunction;

use crate::session::pipe::pipe_through;

const WORKER: PythonWorker = PythonWorker {
    script: include_str!("worker.py"),
    interpreter_variable: "SHOAL_PYTHON",
    package: "pyarrow",
    error_mark: "Python error: ",
};

/// A call, with the names of the columns that it reads.
pub(super) struct Call {
    pub function: Arc<PythonFunction>,
    pub guard: String,
    pub arguments: Vec<String>,
    pub result: Field,
}

impl Call {
    pub(super) fn shares_process_with(&self, other: &PythonFunction) -> bool {
        self.function.needs == other.needs && self.function.interpreter == other.interpreter
    }
}

/// Adds the results of calls that share a process to the columns of `input`.
pub(super) fn pipe_calls(input: LogicalPlan, calls: &[Call]) -> DfResult<LogicalPlan> {
    let Some(Call { function: first, .. }) = calls.first() else { return Ok(input) };
    let mut functions: Vec<&PythonFunction> = Vec::new();
    for call in calls {
        if !functions.contains(&call.function.as_ref()) {
            functions.push(&call.function);
        }
    }
    functions.sort_by(|left, right| left.name.cmp(&right.name));
    let describe = |call: &Call| {
        let function = functions.iter().position(|it| *it == call.function.as_ref());
        json!({ "function": function, "guard": call.guard, "arguments": call.arguments })
    };
    let (definitions, described) = (json!(functions).to_string(), calls.iter().map(describe).collect::<Vec<_>>());
    let answer = Arc::new(Schema::new(calls.iter().map(|call| call.result.clone()).collect::<Vec<_>>()));
    let lines = format!("{definitions}\n{}\n", json!(described)).into_bytes();
    let request = StreamWriter::try_new(lines, &plain_schema(&answer, true))?.into_inner()?;
    let names: BTreeSet<_> = functions.iter().map(|function| function.name.as_str()).collect();
    let pipe = Pipe {
        title: format!("the Python function {}", Vec::from_iter(names).join(", ")),
        // Only equal commands share a process. So nothing that a function leaves behind meets other definitions.
        command: WORKER.command(&blake3::hash(definitions.as_bytes()).to_hex()),
        environment: WORKER.environment(first.interpreter.as_deref()),
        inherited: WORKER.inherited(),
        error_mark: WORKER.error_mark.into(),
        request: request.into(),
        sent: calls.iter().flat_map(|call| call.arguments.iter().chain([&call.guard])).cloned().collect(),
        mode: PipeMode::Columns,
        needs: first.needs.clone(),
    };
    pipe_through(input, pipe, answer)
}
