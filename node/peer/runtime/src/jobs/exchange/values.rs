//! Reads and releases the values that programs have left on peers. Their client knows where each is.

use std::pin::pin;
use std::sync::Arc;

use futures::future::{join_all, select};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use shoal_cluster::common::rpc;
use shoal_messages::{Capability, FlowHeader, ValueRequest};
use shoal_ports::{ByteStream, Flow, FlowReader};
use shoal_types::{Error, ErrorCode, PeerId, RequestId, Result, wire};

use crate::flow_messages;
use crate::jobs::Jobs;

impl Jobs {
    /// The stream may end early without an error, so the reader must know the length.
    pub(crate) async fn read_value(
        self: &Arc<Self>,
        holder: PeerId,
        owner: RequestId,
        value: RequestId,
    ) -> Result<ByteStream> {
        let request = ValueRequest::Read { owner, value };
        if holder == self.me {
            return self.answer_for_value(request).await;
        }
        let (reader, jobs) = (self.ask_for_value(holder, request).await?, self.clone());
        let frames = stream::try_unfold(reader, async |mut reader| Ok(reader.next().await?.map(|it| (it, reader))));
        Ok(frames.take_until(jobs.until_parted(holder)).boxed())
    }

    /// Tells all peers, since each may have a copy. One that does not hear it drops the values with the client's last.
    pub(crate) async fn release_values(self: &Arc<Self>, owner: RequestId, released: Option<Vec<RequestId>>) {
        let request = &ValueRequest::Release { owner, released };
        let tell = |peer| async move {
            match peer == self.me {
                true => _ = self.answer_for_value(request.clone()).await,
                false => _ = self.ask_for_value(peer, request.clone()).await,
            }
        };
        join_all(self.capabilities.peers_with(&Capability::engine()).into_keys().map(tell)).await;
    }

    async fn ask_for_value(self: &Arc<Self>, peer: PeerId, request: ValueRequest) -> Result<Box<dyn FlowReader>> {
        if !self.is_live(peer) {
            return Err(Error::Unreachable { peer, why: "it is not alive".into() });
        }
        let ask = pin!(async {
            let open = self.ports.transport.open(peer, FlowHeader::Value.encode()?);
            let Flow { mut writer, mut reader } =
                self.timeout("reaching a value", self.config.timing.call, open).await?;
            flow_messages::send(&mut writer, &request).await?;
            writer.finish().await?;
            rpc::first_frame::<()>(&mut reader, peer).await.map(|()| reader)
        });
        select(ask, pin!(self.clone().until_parted(peer).map(Err))).await.factor_first().0
    }

    pub(crate) async fn serve_value(self: &Arc<Self>, Flow { mut writer, mut reader }: Flow) -> Result<()> {
        let request =
            self.timeout("a request for a value", self.config.timing.chunk, flow_messages::receive(&mut reader));
        let answer = self.answer_for_value(request.await?.ok_or(Error::Cancelled)?).await;
        writer.send(wire::named::encode(&answer.as_ref().map(drop))?).await?;
        if let Ok(mut pieces) = answer {
            while let Some(piece) = pieces.try_next().await? {
                rpc::send_frames(&mut writer, piece).await?;
            }
        }
        writer.finish().await?;
        self.drain(reader).await;
        Ok(())
    }

    async fn answer_for_value(&self, request: ValueRequest) -> Result<ByteStream> {
        let programs = self
            .ports
            .compute
            .programs()
            .ok_or_else(|| Error::not_found("it runs no programs", "").with_code(ErrorCode::RunsNoPrograms))?;
        match request {
            ValueRequest::Read { owner, value } => {
                let mut pieces = programs.read_value(owner, value);
                Ok(stream::iter(pieces.try_next().await?.map(Ok)).chain(pieces).boxed())
            }
            ValueRequest::Release { owner, released } => {
                programs.release_values(owner, released).await;
                Ok(stream::empty().boxed())
            }
        }
    }
}
