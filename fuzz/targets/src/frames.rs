//! Frames, by what they carry, and the streams on which they come.

mod seeds;

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_messages::{Gossip, Request, Response};
use shoal_placement::{PlacementKey, layout_owners};
use shoal_relay::Envelope;
use shoal_stored::Stored;
use shoal_types::{
    AppliedRequests, BucketSettings, ChunkId, Error, JobState, LastScrub, Layout, Manifest, NameValue, ObjectName,
    RegisterEntry, RequestId, ScrubProgress, SliceProof, TaskReport, wire,
};

use crate::memory;
pub(crate) use seeds::{
    all_kept, answers, call_heads, envelopes, flow_answers, flow_headers, gossips, on_a_stream, requests, streams,
};

/// Copies of each chunk, as peers have it by default.
const REPLICAS: usize = 3;

/// Decodes a compact frame, and checks that its value survives being encoded again.
pub(crate) fn decoded<T: Serialize + DeserializeOwned + PartialEq + Debug>(frame: &[u8]) -> Option<T> {
    decoded_by(frame, wire::decode, wire::encode)
}

/// Like [`decoded`], for a frame with names.
pub(crate) fn named<T: Serialize + DeserializeOwned + PartialEq + Debug>(frame: &[u8]) -> Option<T> {
    decoded_by(frame, wire::named::decode, wire::named::encode)
}

fn decoded_by<T: PartialEq + Debug>(
    frame: &[u8],
    decode: fn(&[u8]) -> Result<T, Error>,
    encode: fn(&T) -> Result<bytes::Bytes, Error>,
) -> Option<T> {
    match memory::in_bounds(frame.len(), || decode(frame)) {
        Ok(value) => {
            let again = encode(&value).expect("what was decoded encodes");
            assert_eq!(decode(&again).expect("what was encoded decodes"), value);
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
    named::<Gossip>(bytes);
}

pub(crate) fn request(bytes: &[u8]) {
    match named::<Request>(bytes) {
        Some(Request::LayoutLearn(layout)) => told(&layout),
        Some(Request::Register { key, .. }) => drop(key.to_string()),
        Some(_) | None => {}
    }
}

/// The answer to a call.
pub(crate) fn answer(bytes: &[u8]) {
    match named::<Result<Response, Error>>(bytes) {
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
    named::<Result<(), Error>>(bytes);
    named::<Result<u32, Error>>(bytes);
    if let Some(Ok(proof)) = named::<Result<SliceProof, Error>>(bytes) {
        // Whatever it says, a part of nothing is none of this chunk's.
        let part = vec![0; proof.end.saturating_sub(proof.start).min(1 << 20) as usize];
        assert!(!proof.is_of(ChunkId::of(b"another"), &part));
        let _ = proof.within((proof.start, proof.end));
    }
    if let Some(Ok(scrub)) = named::<Result<ScrubProgress, Error>>(bytes) {
        let _ = scrub.bytes_per_second();
    }
    if let Some(Err(error)) = named::<Result<TaskReport, Error>>(bytes) {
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
