//! The process that runs a function of `foreachBatch`: a program of the peer, served on a loopback port of its own.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use serde_json::json;
use shoal_listener::{Listener, Protocol, Serving};
use shoal_ports::{FrameStream, Program, Programs, TaskIo};
use shoal_runtime::Peer;
use shoal_spark_resolver::python_command;
use shoal_types::{ChunkId, Error, InputPin, JobId, ProgramLimits, Result};
use tokio::task::JoinSet;
use uuid::Uuid;

use super::console::print;
use crate::messages::streaming::PickledFunction;
use crate::streaming::context::StreamContext;
use crate::streaming::handle::QueryHandle;

const ELSEWHERE: &str = "with Shoal's Python package, your program runs the function itself";

/// Dropping it ends the process, and all that it has started.
pub(super) struct Worker {
    printing: JoinSet<Result<()>>,
    _serving: Serving,
}

/// Admits a worker with the rights of its query.
#[derive(Clone)]
pub(crate) struct WorkerAccess {
    token_hash: blake3::Hash,
    peer: Peer,
}

/// The process belongs to no task, and has no files.
struct NoInputs;

/// Returns what runs programs here, if the peer's owner and the caller's key allow that.
pub(super) fn allowed_programs(context: &StreamContext) -> Result<&Arc<dyn Programs>> {
    context.runner.peer.check_exec()?;
    context.host.service.stream_ports.programs.as_ref().ok_or_else(|| {
        let hint = format!("start it with --allow-exec; {ELSEWHERE}");
        Error::invalid("this peer runs no programs, and so no function of foreachBatch", hint)
    })
}

impl Worker {
    pub(super) async fn start(
        context: &StreamContext,
        query: &QueryHandle,
        function: &PickledFunction,
    ) -> Result<Self> {
        let listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), None).await;
        let listener = listener.map_err(|why| Error::invalid(format!("no port for foreachBatch: {why}"), ELSEWHERE))?;
        let token = Uuid::new_v4().to_string();
        let remote = format!("sc://{}/;x-shoal={token};session_id={}", listener.address(), context.runner.session.id);
        let access = WorkerAccess { token_hash: blake3::hash(token.as_bytes()), peer: context.runner.peer.clone() };
        let router = Router::new().fallback(crate::service::handle).layer(Extension(access));
        let serving = listener.serve_over(
            Protocol::Http2,
            router.with_state(context.host.service.clone()),
            crate::limits(),
            context.runner.peer.client_budget(),
        );
        let request = json!({
            "remote": remote, "user": context.host.user, "id": query.id.id, "run_id": query.id.run_id,
            "python": function.python_version,
        });
        let input = stream::iter([Ok(format!("{request}\n").into()), Ok(function.command.clone())]).boxed();
        let mut printing = JoinSet::new();
        printing.spawn(allowed_programs(context)?.run(program(), Arc::new(NoInputs), input).try_for_each(print));
        Ok(Self { printing, _serving: serving })
    }

    /// Waits until the process has ended, or has had the time for one batch.
    pub(super) async fn failure(&mut self) -> Error {
        let seconds = ProgramLimits::default().seconds;
        let what = match tokio::time::timeout(Duration::from_secs(seconds), self.printing.join_next()).await {
            // Its hint names options of `shoal run`.
            Ok(Some(Ok(Err(error @ Error::Invalid { .. })))) => return error.with_hint(ELSEWHERE),
            Ok(Some(Ok(Err(error)))) => return error,
            Ok(_) => "the function of foreachBatch has ended its process".into(),
            Err(_) => format!("the function of foreachBatch took longer than {seconds} s for a batch"),
        };
        Error::task_failed(what, ELSEWHERE)
    }
}

fn program() -> Program {
    let (command, environment) = python_command(include_str!("worker.py"));
    Program {
        job: JobId::from_bytes(std::array::from_fn(|_| Uuid::new_v4().as_bytes()[0])),
        command,
        files: Vec::new(),
        // It lasts as long as its query, and its output is not kept.
        limits: ProgramLimits { seconds: u64::MAX, output_bytes: u64::MAX, ..ProgramLimits::default() },
        environment,
        role: "the Python process of foreachBatch".into(),
        reads: String::new(),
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

impl TaskIo for NoInputs {
    fn read_chunk(&self, chunk: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        future::err(Error::ChunkLost { chunk }).boxed()
    }

    fn fetch(&self, pin: InputPin, _: u32) -> BoxFuture<'static, Result<FrameStream>> {
        future::err(Error::OutputLost { output: pin.output, holder: pin.holder }).boxed()
    }

    fn is_local(&self, _: &InputPin) -> bool {
        false
    }
}
