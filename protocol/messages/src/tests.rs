use std::fmt::Debug;

use bytes::Bytes;
use ciborium::{Value, cbor};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::wire::named::{VERSION, decode, encode};
use shoal_types::*;

use super::*;

fn peer() -> PeerId {
    PeerId::from_bytes([3; 32])
}

fn output() -> OutputId {
    OutputId { task: TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(2), partition: 3 }, attempt: 4 }
}

fn layout() -> Layout {
    let member = Member { id: peer(), name: "a".into(), zone: "b".into(), weight: 7, revision: 2, since: 1 };
    Layout::first(MeshId::from_bytes([9; 16]), member.clone(), 3).enter_joint(vec![member])
}

fn spec() -> TaskSpec {
    TaskSpec {
        output: output(),
        coordinator: peer(),
        fragment: FragmentId::of(b"plan"),
        buckets: 2,
        inputs: vec![vec![InputPin { output: output(), holder: peer() }], vec![]],
        memory_bytes: u64::MAX,
    }
}

fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    let frame = encode(&value).unwrap();
    assert_eq!(decode::<T>(&frame).unwrap(), value);
    for end in 0..frame.len() {
        assert!(decode::<T>(&frame[..end]).is_err(), "{end} of {} bytes of {value:?}", frame.len());
    }
    let other = [&[VERSION + 1], &frame[1..]].concat();
    assert!(matches!(decode::<T>(&other), Err(Error::BadFrame { what }) if what.contains("version")));
}

#[test]
fn every_kind_of_message_reads_back_as_it_was_written_and_only_whole() {
    let ballot = Ballot { counter: 5, proposer: peer() };
    let key = RegisterKey::Object("bucket/key".parse().unwrap());
    let value = Some(Bytes::from_static(b"value"));
    let info = PeerInfo {
        id: peer(),
        name: "n".into(),
        zone: "z".into(),
        weight: 1,
        addresses: vec!["h:1".into()],
        version: "0".into(),
        incarnation: u64::MAX,
        machine: 1,
        pid: 1,
        slots: 1,
        gateway: Some("127.0.0.1:1".into()),
        leaves: true,
        revision: 3,
        mesh: None,
        replicas: None,
        is_guest: false,
    };
    for gossip in [
        Gossip::Swim(Bytes::from_static(b"packet")),
        Gossip::Dead { incarnation: 1 },
        Gossip::StaleIncarnation { incarnation: 1 },
        Gossip::Leaving { incarnation: 1 },
        Gossip::Layout { mesh: MeshId::from_bytes([1; 16]), version: 3, replicas: 2 },
        Gossip::Info(info.into()),
        Gossip::NotInCluster,
    ] {
        check(gossip);
    }
    for request in [
        Request::LayoutGet,
        Request::Examine { addresses: vec!["h:1".into()] },
        Request::SecretsLearn(Secrets::first(SecretText::new("x"))),
        Request::RoleChange(RoleChange { zone: Some("z".into()), weight: None, leaves: Some(true) }),
        Request::LayoutLearn(layout()),
        Request::RebalanceStatus(layout().id()),
        Request::Register {
            layout: layout().id(),
            key: key.clone(),
            op: RegisterOp::Accept { ballot, value: value.clone() },
        },
        Request::Register { layout: layout().id(), key: key.clone(), op: RegisterOp::Read },
        Request::Register { layout: layout().id(), key, op: RegisterOp::Forget { ballot } },
        Request::RegisterScan {
            layout: layout().id(),
            span: RegisterSpan::under(RegisterKind::Version, "p"),
            after: Some(RegisterPlace { name: "p/a".into(), version: u64::MAX }),
            limit: 9,
            detail: ScanDetail::Abridged,
        },
        Request::ChunkHas { chunks: vec![ChunkId::of(b"x"); 3] },
        Request::EnsureReplication { chunks: vec![(ChunkId::of(b"x"), ReplicationFactor::from(5)); 3] },
        Request::JobList,
        Request::Prefetch { outputs: spec().inputs.concat(), buckets: 1..3, bucket_bytes: 9 },
        Request::ActorJob {
            caller: Caller::Owner,
            source: QuerySource::sql("SELECT 1"),
            title: "t".into(),
            options: JobOptions::default(),
        },
        Request::RunsPrograms,
        Request::ProgramLogs { job: JobId::from_bytes([1; 10]) },
        Request::ProgramReport { job: JobId::from_bytes([1; 10]) },
        Request::JobRelease { job: JobId::from_bytes([1; 10]) },
        Request::JobDetails { job: JobId::from_bytes([1; 10]) },
        Request::JobStanding { job: JobId::from_bytes([1; 10]) },
        Request::WaitingTasks { job: JobId::from_bytes([1; 10]) },
        Request::JobStandBy(StandbyNote {
            job: JobId::from_bytes([1; 10]),
            epoch: 2,
            sequence: 3,
            incarnation: 4,
            suspects: Vec::new(),
            running_here: vec![Suspect { task: output().task, peer: peer(), ran_ms: 5, ago_ms: 0 }],
        }),
        Request::IsEmpty { replicas: 3 },
        Request::RecoveryStats,
        Request::RenewChunkLease { chunks: vec![ChunkId::of(b"x"); 2], copies: ReplicationFactor::from(1) },
        Request::ListReferencedChunks {
            layout: layout().id(),
            beside: vec![ChunkId::of(b"x")],
            from: ReferencesFrom::Registers(RegisterKind::Object, Some(RegisterPlace::of_name("b/k"))),
        },
        Request::Condition,
        Request::ReuseChunk { chunk: ChunkId::of(b"x"), copies: ReplicationFactor::DEFAULT },
        Request::CleanupStatus(layout().id()),
        Request::RegisterSums { layout: layout().id(), branch: Some(7) },
        Request::RegisterBallots {
            layout: layout().id(),
            leaves: vec![0, u16::MAX],
            kind: RegisterKind::Version,
            after: Some(RegisterPlace::of_name("b/k")),
        },
        Request::ChunkSums { layout: layout().id(), branch: None, total: u64::MAX },
    ] {
        check(request);
    }
    check::<Result<Response, Error>>(Ok(Response::Register(RegisterReply::Prepare(PrepareReply::Promised {
        accepted: ballot,
        value,
    }))));
    check::<Result<Response, Error>>(Ok(Response::Register(RegisterReply::Forgotten(true))));
    check::<Result<Response, Error>>(Ok(Response::CleanupStatus(true)));
    check::<Result<Response, Error>>(Ok(Response::RegisterSums(Some(vec![0, u64::MAX]))));
    check::<Result<Response, Error>>(Ok(Response::ChunkSums(Some(vec![0, u64::MAX]))));
    let ballots = vec![(RegisterKey::Version("b/k".parse().unwrap(), 7), ballot)];
    let next = Some((RegisterKind::Bucket, None));
    check::<Result<Response, Error>>(Ok(Response::RegisterBallots { ballots, next }));
    let next = Some(ReferencesFrom::InUse(Some(ChunkId::of(b"x"))));
    check::<Result<Response, Error>>(Ok(Response::ReferencedChunks { chunks: vec![0, u64::MAX], next }));
    let moving = RecoveryStats { names_settled: 1, bytes_missing: u64::MAX, since_ms: 300, ..RecoveryStats::default() };
    check::<Result<Response, Error>>(Ok(Response::RecoveryStats(Some(moving))));
    let full = DiskState::Full { free_bytes: 1, needed_bytes: u64::MAX };
    let for_names = DiskState::FullForNames { free_bytes: 1, needed_bytes: u64::MAX };
    let [failed, gone] = [DiskState::Failed { why: "w".into() }, DiskState::Gone { why: "w".into() }];
    for disk in [DiskState::Fine, full, failed, gone, for_names] {
        let last_scrub = Some(LastScrub { ended_ms: 1, bad: 2, ..LastScrub::default() });
        let condition = PeerCondition { disk, chunks: 3, last_scrub, moving: Some(moving), ..PeerCondition::default() };
        check::<Result<Response, Error>>(Ok(Response::Condition(condition)));
    }
    check::<Result<Response, Error>>(Err(Error::OutputLost { output: output(), holder: peer() }));
    for header in [
        FlowHeader::ChunkPut { chunk: ChunkId::of(b"x"), bytes: 1, copies: ReplicationFactor::from(7) },
        FlowHeader::ChunkGet { chunk: ChunkId::of(b"x"), range: Some((1, 2)) },
        FlowHeader::FragmentGet { job: JobId::from_bytes([1; 10]), fragment: FragmentId::of(b"f") },
        FlowHeader::Orders(Box::new(OrdersHeader {
            terms: TaskTerms::default(),
            job_terms: JobTerms::default(),
            first: spec(),
        })),
        FlowHeader::OutputParts { parts: vec![(output(), 3)] },
        FlowHeader::Admin(AdminRequest::Metrics),
        FlowHeader::TaskAwait { output: output(), epoch: 1 },
        FlowHeader::JobAdopt { job: JobId::from_bytes([1; 10]), epoch: 1, plan: 32 },
        FlowHeader::JobFollow { job: JobId::from_bytes([1; 10]), is_submitter: true },
        FlowHeader::Scrub { bytes_per_second: 1 },
        FlowHeader::CollectGarbage { is_dry_run: true },
        FlowHeader::RewriteRegisters,
        FlowHeader::Engine,
        FlowHeader::Transfer(Transfer { from: "s3://b/k".parse().unwrap(), to: "b/k".parse().unwrap() }),
        FlowHeader::ChunkRepair { chunk: ChunkId::of(b"x"), bytes: 1, copies: ReplicationFactor::DEFAULT },
        FlowHeader::ChunkSlice { chunk: ChunkId::of(b"x"), range: (1, 2) },
        FlowHeader::RegisterSlot { key: RegisterKey::Object("b/k".parse().unwrap()) },
        FlowHeader::OutputsGet { outputs: vec![output(), output()], bucket: 1 },
    ] {
        check(header);
    }
    check::<Result<RegisterSlot, Error>>(Ok(RegisterSlot::Waits));
}

/// Adds a field to every struct in a message. The map of a variant has one entry, with a capital letter.
fn add_fields(value: &mut Value) {
    match value {
        Value::Map(entries) => {
            entries.iter_mut().for_each(|(_, value)| add_fields(value));
            if entries.iter().all(|(key, _)| key.as_text().is_some_and(|key| key.starts_with(char::is_lowercase))) {
                entries.insert(0, ("later".into(), cbor!({ "list" => [1, 2], "text" => "x" }).unwrap()));
            }
        }
        Value::Array(items) => items.iter_mut().for_each(add_fields),
        _ => {}
    }
}

#[test]
fn the_fields_of_a_later_release_are_skipped_at_every_level() {
    fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(message: T) {
        let frame = encode(&message).unwrap();
        let mut later: Value = decode(&frame).unwrap();
        add_fields(&mut later);
        let later = encode(&later).unwrap();
        assert!(later.len() > frame.len(), "{message:?}");
        assert_eq!(decode::<T>(&later).unwrap(), message);
    }
    check(Request::LayoutLearn(layout()));
    check(Request::Register {
        layout: layout().id(),
        key: RegisterKey::Object("b/k".parse().unwrap()),
        op: RegisterOp::Read,
    });
    check(Ok::<_, Error>(Response::Condition(PeerCondition::default())));
    check(Err::<Response, _>(Error::Busy { peer: peer(), retry_after_ms: 5 }));
    check(FlowHeader::ChunkGet { chunk: ChunkId::of(b"x"), range: None });
    check(Gossip::Dead { incarnation: 1 });
    let with_fields = encode(&cbor!({ "Capabilities" => { "since" => 7 } }).unwrap()).unwrap();
    assert_eq!(Request::decode(&with_fields), Ok(Request::Capabilities));
}

#[test]
fn a_message_of_a_later_release_is_unknown() {
    for later in [cbor!("Later"), cbor!({ "Later" => { "name" => "a", "list" => [1] } })] {
        let frame = encode(&later.unwrap()).unwrap();
        assert_eq!(Request::decode(&frame), Ok(Request::Unknown));
        assert_eq!(FlowHeader::decode(&frame), Ok(FlowHeader::Unknown));
        assert_eq!(Gossip::decode(&frame), Ok(Gossip::Unknown));
    }
}

/// Without a bound, the acceptor of the peer that put an object of 500 GiB kept a value
/// that fits no frame. The name was unreadable from then on, and no layout change could
/// finish.
#[test]
fn the_longest_value_fits_into_every_frame() {
    let name = ObjectName::new(format!("{}/{}", "b".repeat(63), "k".repeat(ObjectName::KEY_BYTES_MAX))).unwrap();
    let ballot = Ballot { counter: u64::MAX, proposer: PeerId::from_bytes([255; 32]) };
    let layout = LayoutId { mesh: MeshId::from_bytes([255; 16]), version: u64::MAX };
    let value = Some(Bytes::from(vec![0; RegisterOp::VALUE_BYTES_MAX]));
    let key = RegisterKey::Version(name, u64::MAX);
    let op = RegisterOp::Accept { ballot, value: value.clone() };
    let promised = PrepareReply::Promised { accepted: ballot, value: value.clone() };
    let entry = RegisterEntry { key: key.clone(), promised: ballot, accepted: ballot, value: value.clone() };
    let answer = |response| Response::encode(&Ok(response)).unwrap();
    for frame in [
        Request::Register { layout, key, op }.encode().unwrap(),
        answer(Response::Register(RegisterReply::Prepare(promised))),
        answer(Response::Register(RegisterReply::Read { accepted: ballot, value })),
        answer(Response::Entries { entries: vec![entry], more: true }),
    ] {
        assert!(frame.len() <= wire::FRAME_BYTES_MAX, "{}", frame.len());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_changed_frame_is_a_message_or_a_bad_frame(at: usize, byte: u8) {
        let mut frame = Request::LayoutLearn(layout()).encode().unwrap().to_vec();
        let at = at % frame.len();
        frame[at] = byte;
        let is_bad_frame = |error| matches!(error, Error::BadFrame { .. });
        prop_assert!(Request::decode(&frame).err().is_none_or(is_bad_frame));
    }
}
