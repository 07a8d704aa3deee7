//! Answers the requests of workers.

use std::sync::Arc;

use shoal_mesh::host::MeshParts;
use shoal_runtime::TemporaryStore;
use shoal_tasks::worker::{Callback, Channel, run_nested_job};
use shoal_types::{Error, Result};

use crate::worker::WorkerState;

/// What workers use of a running peer.
#[derive(Clone)]
pub(crate) struct Callbacks {
    pub(crate) mesh: Arc<MeshParts>,
    pub(crate) chunks: TemporaryStore,
}

impl Callbacks {
    pub(crate) async fn answer(self, worker: Arc<WorkerState>, channel: Channel) {
        let channel = Arc::new(channel);
        channel.answer_with(Box::pin(self.dispatch(&worker, &channel))).await;
    }

    async fn dispatch(&self, worker: &WorkerState, channel: &Arc<Channel>) -> Result<()> {
        let Self { mesh, chunks: store } = self;
        match channel.receive_value().await? {
            Callback::Task { call, request } => {
                worker.attempt_of_call(call).ok_or(Error::Cancelled)?.answer(request, channel).await
            }
            Callback::PutTemporary => {
                let held = store.put(channel.receive().await?).await?;
                channel.send_value(&held.chunks).await?;
                channel.closed().await;
                Ok(())
            }
            Callback::GetChunk { chunk, is_temporary: true } => channel.send(store.get(chunk).await?).await,
            Callback::GetChunk { chunk, is_temporary: false } => channel.send(store.get_plain(chunk).await?).await,
            Callback::IsDeleted(chunk) => channel.send_value(&store.is_deleted(chunk).await?).await,
            Callback::Unheld(chunks) => channel.send_value(&store.unheld(chunks).await?).await,
            Callback::KeepForJob { job, chunks } => {
                worker.attempt_of_job(job).ok_or(Error::Cancelled)?.keep_for_job(store.hold(chunks)?)?;
                channel.send_value(&()).await
            }
            Callback::GetObject(name) => channel.send_all(mesh.get_stream(&name).await?).await,
            Callback::RunJob(work) => run_nested_job(&mesh.waiting_peer()?, *work, channel).await,
            Callback::AskActor(request) => channel.send_value(&mesh.peer().ask_named_actor(*request).await?).await,
        }
    }
}
