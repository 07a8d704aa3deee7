use futures::FutureExt;
use futures::executor::block_on;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::worker::{Call, Callback};

/// Returns both ends of two channels of one link.
fn channels() -> [(Channel, Channel); 2] {
    let (worker_input, peer_output) = io::pipe().unwrap();
    let (peer_input, worker_output) = io::pipe().unwrap();
    let (peer, _) = Link::start(Side::Peer, peer_input, peer_output).unwrap();
    let (_, mut incoming) = Link::start(Side::Worker, worker_input, worker_output).unwrap();
    [(); 2].map(|()| (peer.open(), block_on(incoming.next()).unwrap()))
}

#[test]
fn an_unread_channel_stops_its_sender_and_no_other_channel() {
    let [(sender, receiver), (other_sender, other_receiver)] = channels();
    let message = Bytes::from(vec![0; WINDOW_BYTES as usize / 4]);
    assert_eq!((0..9).filter_map(|_| sender.send(message.clone()).now_or_never()).count(), 4);
    block_on(async {
        other_sender.send_value(&7).await.unwrap();
        assert_eq!(other_receiver.receive_value().await, Ok(7));
        let rest = sender.send_all(stream::repeat(Ok(message)).take(20).boxed());
        assert_eq!(futures::join!(rest, Arc::new(receiver).into_stream().count()), (Ok(()), 24));
    });
}

#[test]
fn a_message_may_be_longer_than_a_frame() {
    let [(sender, receiver), _] = channels();
    let message = Bytes::from(b"abc".repeat(PAYLOAD_BYTES_MAX / 3 + 1));
    let (sent, received) = block_on(futures::future::join(sender.send(message.clone()), receiver.receive()));
    assert!(sent.is_ok() && received == Ok(message));
}

#[test]
fn a_sequence_that_is_cut_off_fails_and_a_blocked_sender_learns_the_cause() {
    let [(sender, receiver), (uploader, refuser)] = channels();
    block_on(async {
        sender.send(Bytes::new()).await.unwrap();
        drop(sender);
        assert_eq!([receiver.next().await, receiver.next().await], [Ok(Some(Bytes::new())), Err(Error::Cancelled)]);
        let cause = Error::invalid("no room", "");
        refuser.answer_with(async { Err(cause.clone()) }).await;
        drop(refuser);
        assert_eq!(uploader.send_all(stream::repeat(Ok(vec![0; 1 << 16].into())).boxed()).await, Err(cause));
    });
}

#[test]
fn a_sender_that_ignores_the_window_is_refused() {
    let frame = Frame { kind: Kind::Message, channel: 1, payload: vec![0; WINDOW_BYTES as usize].into() };
    let mut channel = ChannelState::default();
    assert_eq!([channel.receive(frame.clone()), channel.receive(frame)], [Some(()), None]);
}

fn frames() -> impl Strategy<Value = Vec<Frame>> {
    let kind = prop_oneof![Just(Kind::Message), prop::sample::select(&Kind::ALL[..])];
    let frame = (kind, 1..4_u64, prop::collection::vec(prop_oneof![0..12_u8, any::<u8>()], 0..80));
    let frame = frame.prop_map(|(kind, channel, body)| Frame {
        kind,
        channel,
        payload: [vec![wire::VERSION], body].concat().into(),
    });
    prop::collection::vec(frame, 1..12)
}

fn encode(frames: &[Frame]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frames.iter().for_each(|frame| frame.write(&mut bytes).unwrap());
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn a_truncated_stream_gives_exactly_its_complete_frames(frames in frames(), cut: prop::sample::Index) {
        let bytes = encode(&frames);
        let length = cut.index(bytes.len() + 1);
        let mut input = &bytes[..length];
        let read: Vec<_> = std::iter::from_fn(|| Frame::read(&mut input).ok()).collect();
        let complete = (1..=frames.len()).filter(|count| encode(&frames[..*count]).len() <= length).count();
        prop_assert_eq!(&read[..], &frames[..complete]);
    }

    #[test]
    fn damaged_input_causes_no_panic_and_leaves_no_reader_waiting(
        frames in frames(),
        damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3),
    ) {
        let mut bytes = encode(&frames);
        damage.into_iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = byte);
        let (link, _outgoing) = Link::new(Side::Peer);
        let (accepted, incoming) = unbounded();
        accepted.unbounded_send(link.open()).unwrap();
        link.read_frames(&bytes[..], &accepted);
        drop(accepted);
        for channel in block_on(incoming.collect::<Vec<_>>()) {
            while let Ok(message) = channel.next().now_or_never().unwrap() {
                let message = message.unwrap_or_default();
                drop((wire::decode::<Call>(&message), wire::decode::<Callback>(&message)));
            }
        }
        prop_assert!(link.is_closed() && link.0.lock().channels.is_empty());
    }
}
