//! `foreachBatch`: Python fetches each batch as a DataFrame of the session, and reports when it is done.
//!
//! That is a thread of the program if it uses Shoal's package. Otherwise it is a process that the peer starts, and
//! serves on a loopback port of its own.

use std::net::Ipv4Addr;
use std::process::Stdio;

use axum::{Extension, Router};
use http::HeaderMap;
use serde_json::json;
use shoal_listener::{Listener, Protocol, Serving};
use shoal_runtime::Peer;
use shoal_spark_plan::{Plan, RelationId, RelationKind, unsupported};
use shoal_types::{Error, Result};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use uuid::Uuid;

use crate::messages::streaming::{ForeachFunction, PickledFunction};
use crate::session::Session;
use crate::streaming::context::StreamContext;
use crate::streaming::handle::QueryHandle;

/// No other variable of the peer reaches the process.
const INHERITED: [&str; 5] = ["PATH", "HOME", "LANG", "PYTHONPATH", "PYTHONUSERBASE"];

pub(in crate::streaming) struct ForeachBatchSink {
    /// `None` if the program runs it.
    function: Option<PickledFunction>,
    worker: Option<Worker>,
}

struct Worker {
    process: Child,
    /// The process ends when this is closed, also by the peer's death.
    _input: Option<ChildStdin>,
    _serving: Serving,
}

/// Admits a worker with the rights of its query.
#[derive(Clone)]
pub(crate) struct WorkerAccess {
    token_hash: blake3::Hash,
    peer: Peer,
}

/// The DataFrame of a batch, which the session has until this is dropped.
struct BatchFrame<'a> {
    session: &'a Session,
    id: String,
}

impl ForeachBatchSink {
    pub(super) fn new(function: ForeachFunction, is_in_client: bool) -> Result<Self> {
        let no_jvm = || unsupported("foreachBatch in Java or Scala", "no JVM runs on the peers: use Python");
        Ok(Self { function: Some(function.python.ok_or_else(no_jvm)?).filter(|_| !is_in_client), worker: None })
    }

    pub(super) fn is_in_client(&self) -> bool {
        self.function.is_none()
    }

    pub(super) async fn check_allowed(&self, context: &StreamContext) -> Result<()> {
        if self.is_in_client() {
            return Ok(());
        }
        let peer = &context.runner.peer;
        peer.check_exec()?;
        if peer.program_peers().await.contains(&peer.id()) {
            return Ok(());
        }
        let hint = "start it with --allow-exec, or let Shoal's Python package run the function in your program";
        Err(Error::invalid("this peer runs no programs, and so no function of foreachBatch", hint))
    }

    pub(super) async fn add_batch(
        &mut self,
        context: &StreamContext,
        query: &QueryHandle,
        batch: u64,
        plan: Plan,
        root: RelationId,
    ) -> Result<()> {
        let session = &*context.runner.session;
        let bytes = context.query(&plan, root).to_source()?.bytes.len();
        let rows = session.hold(RelationKind::View { name: Vec::new(), plan: plan.into(), root }, bytes)?;
        let frame = BatchFrame { session, id: Uuid::new_v4().to_string() };
        session.state().checkpoints.insert(frame.id.clone(), rows);
        let done = query.hand_over(json!({ "id": frame.id, "batch": batch }));
        let Some(function) = &self.function else { return done.await };
        let failed = |how: String| {
            let hint = "the peer needs pyspark-client in PYSPARK_PYTHON, or else in python3; see its standard error";
            Error::invalid(format!("the Python process of foreachBatch has failed: {how}"), hint)
        };
        let worker = match &mut self.worker {
            Some(worker) => worker,
            none => none.insert(Worker::start(context, query, function).await.map_err(|it| failed(it.to_string()))?),
        };
        tokio::select! {
            biased;
            outcome = done => outcome,
            status = worker.process.wait() => Err(failed(status.map_or_else(|it| it.to_string(), |it| it.to_string()))),
        }
    }
}

impl Worker {
    async fn start(context: &StreamContext, query: &QueryHandle, function: &PickledFunction) -> std::io::Result<Self> {
        let (listener, token) =
            (Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), None).await?, Uuid::new_v4().to_string());
        let remote = format!("sc://{}/;x-shoal={token};session_id={}", listener.address(), context.runner.session.id);
        let access = WorkerAccess { token_hash: blake3::hash(token.as_bytes()), peer: context.runner.peer.clone() };
        let router = Router::new().fallback(crate::service::handle).layer(Extension(access));
        let serving =
            listener.serve_over(Protocol::Http2, router.with_state(context.host.service.clone()), crate::limits());
        let mut process = Command::new(std::env::var_os("PYSPARK_PYTHON").unwrap_or_else(|| "python3".into()))
            // PySpark takes a program without a file for one of its doctests.
            .args(["-u", "-c", "import sys; __file__ = '<worker>'; exec(sys.argv.pop())"])
            .arg(include_str!("foreach_batch.py"))
            .env_clear()
            .envs(INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?))))
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let request = json!({
            "remote": remote, "user": context.host.user, "id": query.id.id, "run_id": query.id.run_id,
            "python": function.python_version, "bytes": function.command.len(),
        });
        let mut input = process.stdin.take();
        if let Some(input) = &mut input {
            input.write_all(&[format!("{request}\n").as_bytes(), &function.command].concat()).await?;
        }
        Ok(Self { process, _input: input, _serving: serving })
    }
}

impl WorkerAccess {
    pub(crate) async fn admit(self, headers: &HeaderMap) -> Result<Peer> {
        if headers.get("x-shoal").is_none_or(|token| blake3::hash(token.as_bytes()) != self.token_hash) {
            return Err(Error::unauthenticated("this port serves one function of foreachBatch", ""));
        }
        self.peer.check_key_is_valid().await.map(|()| self.peer)
    }
}

impl Drop for BatchFrame<'_> {
    fn drop(&mut self) {
        self.session.state().checkpoints.remove(&self.id);
    }
}
