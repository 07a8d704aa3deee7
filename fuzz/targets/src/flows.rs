//! The headers of all kinds of flows, and the messages that follow them.

use shoal_actor::{Batch, Creation, Delivery, Replies};
use shoal_messages::{FlowHeader, TaskOrder, ValueRequest};
use shoal_types::{FragmentId, JobId, OutputId, PeerId, RequestId, StageId, TaskId, TaskSpec, wire};

use crate::actor_head;
use crate::frames::{decoded, named};

pub(crate) fn header(bytes: &[u8]) {
    let _ = named::<FlowHeader>(bytes).map(|header| header.class());
}

/// Decodes orders of tasks, requests for values, and the parts of an actor's requests and answers.
pub(crate) fn message(bytes: &[u8]) {
    decoded::<Vec<TaskOrder>>(bytes);
    decoded::<ValueRequest>(bytes);
    decoded::<Creation>(bytes);
    decoded::<Batch>(bytes);
    decoded::<Delivery>(bytes);
    decoded::<Replies>(bytes);
}

pub(crate) fn messages() -> Vec<Vec<u8>> {
    let owner = RequestId::from_bytes([7; 16]);
    let replies: Replies = vec![Ok("reply".into())];
    let frames = [
        wire::encode(&vec![TaskOrder::Start(Box::new(task())), TaskOrder::Cancel(task().output)]),
        wire::encode(&ValueRequest::Read { owner, value: owner }),
        wire::encode(&ValueRequest::Release { owner, released: Some(vec![owner]) }),
        wire::encode(&Creation { class: actor_head::class(), arguments: "arguments".into() }),
        wire::encode(&Batch { messages: vec!["message".into()], ..Batch::default() }),
        wire::encode(&Delivery { sender: (actor_head::name(), 1), messages: vec![(1, "letter".into())] }),
        wire::encode(&replies),
    ];
    frames.into_iter().map(|frame| frame.expect("a message").into()).collect()
}

fn task() -> TaskSpec {
    let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(1), partition: 2 };
    TaskSpec {
        output: OutputId { task, attempt: 0 },
        coordinator: PeerId::from_bytes([1; 32]),
        fragment: FragmentId::of(b"plan"),
        buckets: 2,
        inputs: vec![vec![]],
        memory_bytes: 1 << 20,
    }
}
