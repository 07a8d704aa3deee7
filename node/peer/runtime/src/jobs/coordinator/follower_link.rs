//! The line between a follower and a coordinator: a channel on one peer, a flow between two.

use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::future::{Either, select};
use ractor::ActorRef;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_messages::FlowHeader;
use shoal_ports::Flow;
use shoal_types::{InputPin, JobEvent, JobId, PeerId, Result};

use crate::flow_messages;
use crate::jobs::Jobs;
use crate::jobs::answer::{AnswerEncoding, AnswerPart};
use crate::jobs::coordinator::CoordinatorMsg;
use crate::jobs::record::JobEnding;

/// What a coordinator tells a follower.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum CoordinatorNote {
    /// Wall-clock ms, and the event.
    Event(u64, JobEvent),
    /// The outputs of the last stage, in their order. It comes again if some were made again.
    Answer {
        outputs: Vec<InputPin>,
        encoding: AnswerEncoding,
        runs_programs: bool,
    },
    /// A later submitter gets the answer.
    Displaced,
    Ended(Arc<JobEnding>),
    /// The next outputs of a streamed answer. After a failed read they begin at the same partition again.
    Part(AnswerPart),
}

/// What a follower tells a coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FollowerReply {
    /// The answer, or its part, was read to its end, or could not be.
    Read(Result<()>),
    /// The submitter has gone away.
    Cancel,
    /// The follower has gone away, and its client may come back through another peer.
    Left,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FollowerId(u64);

/// The coordinator's end.
pub(crate) struct FollowerHandle {
    pub(crate) id: FollowerId,
    pub(crate) is_submitter: bool,
    pub(crate) notes: UnboundedSender<CoordinatorNote>,
}

/// The follower's end. The notes end when the coordinator does, or cannot be reached.
pub(crate) struct CoordinatorLink {
    pub(crate) notes: UnboundedReceiver<CoordinatorNote>,
    pub(crate) reply: Box<dyn Fn(FollowerReply) + Send + Sync>,
}

impl CoordinatorLink {
    pub(crate) fn to_actor(
        actor: ActorRef<CoordinatorMsg>,
        id: FollowerId,
        notes: UnboundedReceiver<CoordinatorNote>,
    ) -> Self {
        // The coordinator may have ended.
        Self { notes, reply: Box::new(move |reply| _ = actor.cast(CoordinatorMsg::Heard(id, reply))) }
    }
}

impl Jobs {
    pub(crate) fn new_seat(
        &self,
        is_submitter: bool,
    ) -> (FollowerId, FollowerHandle, UnboundedReceiver<CoordinatorNote>) {
        let (id, (notes, receiver)) = (FollowerId(self.next_number()), mpsc::unbounded());
        (id, FollowerHandle { id, is_submitter, notes }, receiver)
    }

    /// Serves a follower on another peer.
    pub(crate) async fn serve_follower(&self, job: JobId, is_submitter: bool, flow: Flow) -> Result<()> {
        let CoordinatorLink { notes, reply } = self.link_here(job, is_submitter)?;
        let result = self.bridge(flow, notes, &reply).await;
        reply(FollowerReply::Left);
        result
    }

    pub(crate) async fn link_to(
        self: &Arc<Self>,
        peer: PeerId,
        job: JobId,
        is_submitter: bool,
    ) -> Result<CoordinatorLink> {
        if peer == self.me {
            return self.link_here(job, is_submitter);
        }
        let open = self.ports.transport.open(peer, FlowHeader::JobFollow { job, is_submitter }.encode()?);
        let flow = self.timeout("following a job", self.config.timing.call, open).await?;
        let ((note, notes), (reply, replies)) = (mpsc::unbounded::<CoordinatorNote>(), mpsc::unbounded());
        let jobs = self.clone();
        // A send fails once the other end is gone, and then the bridge or the follower ends by itself.
        self.spawn("job follow", async move {
            if let Err(error) = jobs.bridge(flow, replies, &move |it| _ = note.unbounded_send(it)).await {
                tracing::debug!(%error, %job, "lost the coordinator of a job");
            }
        });
        Ok(CoordinatorLink { notes, reply: Box::new(move |it| _ = reply.unbounded_send(it)) })
    }

    fn link_here(&self, job: JobId, is_submitter: bool) -> Result<CoordinatorLink> {
        let gone = || self.not_ready("it does not coordinate the job");
        let (actor, (id, seat, notes)) = (self.coordinator_of(job).ok_or_else(gone)?, self.new_seat(is_submitter));
        actor.cast(CoordinatorMsg::Follow(seat)).map_err(|_| gone())?;
        Ok(CoordinatorLink::to_actor(actor, id, notes))
    }

    /// Carries messages both ways until either side has no more.
    async fn bridge<Out: Serialize + Send + Sync, In: DeserializeOwned>(
        &self,
        flow: Flow,
        mut outgoing: UnboundedReceiver<Out>,
        incoming: &(impl Fn(In) + Sync),
    ) -> Result<()> {
        let Flow { mut writer, mut reader } = flow;
        let send = pin!(async move {
            while let Some(message) = outgoing.next().await {
                flow_messages::send(&mut writer, &message).await?;
            }
            writer.finish().await
        });
        let receive = pin!(async move {
            while let Some(message) = flow_messages::receive(&mut reader).await? {
                incoming(message);
            }
            Ok(())
        });
        match select(send, receive).await {
            // Dropped earlier, the flow would be reset, and the last message might be lost.
            Either::Left((_, receive)) => self.timeout("the end of a flow", self.config.timing.call, receive).await,
            Either::Right((received, _)) => received,
        }
    }
}
