//! A peer serves the messages of a later release as far as it knows them.

use bytes::Bytes;
use serde::Serialize;
use shoal_messages::Response;
use shoal_ports::Flow;
use shoal_types::wire::named;
use shoal_types::{ChunkId, ErrorCode, Result};

use super::asking::mesh_of;
use super::*;

/// Requests and headers as a later release might extend them.
#[derive(Serialize)]
enum LaterMessage {
    ChunkHas { urgency: u8, chunks: Vec<ChunkId> },
    Echo { padding: Bytes, urgency: u8 },
    WakeActor { name: &'static str },
}

impl LaterMessage {
    fn frame(&self) -> Bytes {
        named::encode(self).unwrap()
    }
}

async fn first_frame(Flow { writer, mut reader }: Flow) -> Bytes {
    writer.finish().await.unwrap();
    reader.next().await.unwrap().unwrap()
}

#[test]
fn an_unknown_field_is_skipped_and_an_unknown_request_is_refused() {
    mesh_of(2, 7, |mesh| async move {
        let (world, to) = (mesh.world.clone(), mesh.peer(1).id());
        let incarnation = world.state().hosts[0].running.as_ref().unwrap().incarnation.number;
        mesh.ask(async move {
            let (from, at) = (HostId(0), HostId(1));
            let later = LaterMessage::WakeActor { name: "a" }.frame();
            let answer = world.call(from, at, to, later.clone()).await.unwrap();
            assert_eq!(Response::decode(&answer).unwrap_err().code(), Some(ErrorCode::NotSupported));
            let answer = first_frame(world.open(from, at, incarnation, later).await.unwrap()).await;
            assert_eq!(
                named::decode::<Result<()>>(&answer).unwrap().unwrap_err().code(),
                Some(ErrorCode::NotSupported)
            );

            let request = LaterMessage::ChunkHas { urgency: 1, chunks: vec![ChunkId::of(b"absent")] }.frame();
            let answer = world.call(from, at, to, request).await.unwrap();
            assert_eq!(Response::decode(&answer), Ok(Response::Has(vec![false])));
            let header = LaterMessage::Echo { padding: "x".into(), urgency: 1 }.frame();
            assert_eq!(first_frame(world.open(from, at, incarnation, header).await.unwrap()).await, "x");
        })
        .await;
    });
}
