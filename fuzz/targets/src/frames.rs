//! Frames, by what they carry, and the streams on which they come.

mod seeds;

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_messages::{Call, Capabilities, Reply};
use shoal_placement::{PlacementKey, layout_owners};
use shoal_relay::Envelope;
use shoal_stored::Stored;
use shoal_types::{
    AppliedRequests, BucketSettings, ChunkId, Error, Gossip, JobState, LastScrub, Layout, Manifest, NameValue,
    ObjectName, RegisterEntry, Request, RequestId, Response, ScrubProgress, SliceProof, TaskReport, wire,
};

use crate::memory;
pub(crate) use seeds::{
    all_kept, answers, call_heads, envelopes, flow_answers, flow_headers, gossips, on_a_stream, requests, streams,
};

/// Copies of each chunk, as peers have it by default.
const REPLICAS: usize = 3;

/// The value in a frame, having been told from every other.
pub(crate) fn decoded<T: Serialize + DeserializeOwned + PartialEq + Debug>(frame: &[u8]) -> Option<T> {
    match memory::in_bounds(frame.len(), || wire::decode::<T>(frame)) {
        Ok(value) => {
            let again = wire::encode(&value).expect("what was decoded encodes");
            assert_eq!(wire::decode::<T>(&again).expect("what was encoded decodes"), value);
            Some(value)
        }
        Err(error) => {
            assert!(matches!(error, Error::BadFrame { .. }), "{error}");
            assert!(error.to_string().len() < 1_000);
            None
        }
    }
}

pub(crate) fn envelope(bytes: &[u8]) {
    let frame = bytes.to_vec().into();
    if let Some((envelope, content)) = memory::in_bounds(bytes.len(), || Envelope::open(&frame))
        && let Ok(again) = envelope.wrap(&content)
    {
        assert_eq!(Envelope::open(&again), Some((envelope, content)));
    }
}

pub(crate) fn gossip(bytes: &[u8]) {
    decoded::<Gossip>(bytes);
}

pub(crate) fn request(bytes: &[u8]) {
    match decoded::<Request>(bytes) {
        Some(Request::LayoutLearn(layout)) => told(&layout),
        Some(Request::Register { key, .. }) => drop(key.to_string()),
        Some(_) | None => {}
    }
}

/// A call of the family that can grow, or its reply.
pub(crate) fn call(bytes: &[u8]) {
    if let Ok(call) = memory::in_bounds(bytes.len(), || Call::decode(bytes)) {
        assert_eq!(call.encode().and_then(|again| Call::decode(&again)), Ok(call));
    }
    if let Ok(reply) = memory::in_bounds(bytes.len(), || Reply::decode(bytes)) {
        assert_eq!(reply.encode().and_then(|again| Reply::decode(&again)), Ok(reply));
    }
}

pub(crate) fn calls() -> Vec<Vec<u8>> {
    let reply = Reply::Capabilities { capabilities: Capabilities::stock() };
    let time = Reply::Time { machine_ms: 1, agreed_ms: Some(u64::MAX) };
    [Call::Capabilities.encode(), reply.encode(), time.encode()].into_iter().flatten().map(Vec::from).collect()
}

/// The answer to a call.
pub(crate) fn answer(bytes: &[u8]) {
    match decoded::<Result<Response, Error>>(bytes) {
        Some(Ok(Response::Layout(Some(layout)))) => told(&layout),
        Some(Ok(Response::Jobs(jobs))) => {
            for job in jobs {
                if let JobState::Failed(error) = job.state {
                    complains(&error);
                }
            }
        }
        Some(Ok(_)) | None => {}
        Some(Err(error)) => complains(&error),
    }
}

/// The first frame that comes back on a flow.
pub(crate) fn flow_answer(bytes: &[u8]) {
    decoded::<Result<(), Error>>(bytes);
    decoded::<Result<u32, Error>>(bytes);
    if let Some(Ok(proof)) = decoded::<Result<SliceProof, Error>>(bytes) {
        // Whatever it says, a part of nothing is none of this chunk's.
        let part = vec![0; proof.end.saturating_sub(proof.start).min(1 << 20) as usize];
        assert!(!proof.is_of(ChunkId::of(b"another"), &part));
        let _ = proof.within((proof.start, proof.end));
    }
    if let Some(Ok(scrub)) = decoded::<Result<ScrubProgress, Error>>(bytes) {
        let _ = scrub.bytes_per_second();
    }
    if let Some(Err(error)) = decoded::<Result<TaskReport, Error>>(bytes) {
        complains(&error);
    }
}

/// What comes back from the disk, and what registers hold.
pub(crate) fn kept(bytes: &[u8]) {
    stored::<LastScrub>(bytes);
    decoded::<ObjectName>(bytes);
    if let Some(layout) = stored::<Layout>(bytes) {
        told(&layout);
    }
    if let Some(entry) = decoded::<RegisterEntry>(bytes) {
        drop(entry.key.to_string());
    }
    match stored::<NameValue>(bytes) {
        Some(NameValue::Object { manifest, requests, .. }) => {
            laid_out(&manifest);
            remembered(&requests);
        }
        Some(NameValue::Tombstone { requests, .. }) => remembered(&requests),
        Some(NameValue::Stream { live, .. }) => drop(live.stand_in()),
        None => {}
    }
    if let Some(settings) = stored::<BucketSettings>(bytes) {
        drop(settings.checked());
    }
}

/// Decodes a stored value of any version, and checks that it survives being stored again.
fn stored<T: Stored + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let value: T = memory::in_bounds(bytes.len(), || shoal_stored::decode(bytes)).ok()?;
    let again = shoal_stored::encode(&value).expect("what was decoded encodes");
    assert_eq!(shoal_stored::decode::<T>(&again).expect("what was encoded decodes"), value);
    Some(value)
}

/// Of requests one more is remembered.
fn remembered(appends: &AppliedRequests) {
    let id = RequestId::from_bytes([7; 16]);
    assert!(appends.and(id).contains(id));
}

/// A layout is what everything is looked up in, and changed again.
fn told(layout: &Layout) {
    let everyone = layout.everyone();
    assert!(everyone.iter().all(|peer| layout.involves(*peer)));
    assert!(layout.members.iter().all(|member| layout.member(member.id) == Some(member)));
    let owners = layout_owners(PlacementKey::of_name("b/k"), layout, REPLICAS);
    assert!(owners.all().iter().all(|owner| layout.involves(*owner)));
    for next in [layout.leave_joint(), layout.enter_joint(layout.members.clone())] {
        assert!(next.version > layout.version);
    }
}

fn laid_out(manifest: &Manifest) {
    assert!(manifest.offsets().is_sorted_by_key(|(at, _)| at));
}

/// An error is told to people, and acted upon.
fn complains(error: &Error) {
    let _ = (error.to_string(), error.hint(), error.class());
}
