use std::fmt::Debug;

use proptest::prelude::*;

use super::*;
use crate::{
    Ballot, ChunkId, ChunkRef, Etag, Format, LastScrub, Layout, Manifest, Member, MeshId, ObjectName, PeerId, PeerInfo,
    RegisterEntry, RegisterKey, ScrubProgress, TaskReport,
};

fn peer() -> PeerId {
    PeerId::from_bytes([3; 32])
}

fn layout() -> Layout {
    let member = Member { id: peer(), name: "a".into(), zone: "b".into(), weight: 7, revision: 2, since: 1 };
    Layout::first(MeshId::from_bytes([9; 16]), member.clone(), 3).enter_joint(vec![member])
}

fn manifest() -> Manifest {
    Manifest {
        bytes: 1 << 40,
        etag: Etag("e".into()),
        md5: Some("m".into()),
        format: Format::Parquet,
        modified_ms: 1,
        chunks: vec![ChunkRef { id: ChunkId::of(b"x"), bytes: 1 }],
        inline: Some(Bytes::from_static(b"inline")),
        reading: None,
    }
}

fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    let frame = encode(&value).unwrap();
    assert_eq!(decode::<T>(&frame).unwrap(), value);
    // Whatever is cut off or hung on is noticed.
    for end in 0..frame.len() {
        assert!(decode::<T>(&frame[..end]).is_err(), "{end} of {} bytes of {value:?}", frame.len());
    }
    let longer = [&frame[..], &[0]].concat();
    assert!(decode::<T>(&longer).is_err());
    let other = [&[VERSION + 1], &frame[1..]].concat();
    assert!(matches!(decode::<T>(&other), Err(Error::BadFrame { what }) if what.contains("version")));
}

#[test]
fn every_kind_of_value_reads_back_as_it_was_written_and_only_whole() {
    let ballot = Ballot { counter: 5, proposer: peer() };
    let key = RegisterKey::Object("bucket/key".parse().unwrap());
    let value = Some(Bytes::from_static(b"value"));
    check(layout());
    check(manifest());
    check(ObjectName::new("bucket/key").unwrap());
    check(RegisterEntry { key, promised: ballot, accepted: Ballot::ZERO, value });
    let scrub = ScrubProgress { copies: 1, bytes_held: u64::MAX, is_done: true, ..ScrubProgress::default() };
    check::<Result<ScrubProgress, Error>>(Ok(scrub));
    check::<Result<TaskReport, Error>>(Ok(TaskReport { rows: vec![1, 2], bytes: vec![3], ..TaskReport::default() }));
}

/// Bytes from anybody: an error perhaps, a panic or much memory never.
fn survives(bytes: &[u8]) {
    let _ = decode::<Result<TaskReport, Error>>(bytes);
    let _ = decode::<Result<ScrubProgress, Error>>(bytes);
    let _ = decode::<LastScrub>(bytes);
    let _ = decode::<Layout>(bytes);
    let _ = decode::<Manifest>(bytes);
    let _ = decode::<RegisterEntry>(bytes);
    let _ = decode::<PeerInfo>(bytes);
}

proptest! {
    #[test]
    fn garbage_is_survived(mut bytes in proptest::collection::vec(any::<u8>(), 0..2000)) {
        survives(&bytes);
        if let Some(first) = bytes.first_mut() {
            *first = VERSION;
        }
        survives(&bytes);
    }

    #[test]
    fn a_changed_frame_is_survived(at in 0usize..400, byte in any::<u8>()) {
        for frame in [
            encode(&layout()).unwrap(),
            encode(&manifest()).unwrap(),
        ] {
            let mut frame = frame.to_vec();
            let at = at % frame.len();
            frame[at] = byte;
            survives(&frame);
        }
    }
}

#[test]
fn a_register_of_what_is_no_name_is_not_read() {
    let read = |name: &str| decode::<RegisterKey>(&encode(&(1u32, name)).unwrap());
    assert_eq!(read("b/k").unwrap(), RegisterKey::Object("b/k".parse().unwrap()));
    for name in ["", "b", "b/", "/k", "b/../k", "b/\0", &format!("b/{}", "k".repeat(2_000))] {
        assert!(read(name).is_err(), "{name}");
    }
}
