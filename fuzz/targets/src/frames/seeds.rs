//! Frames as peers send them.

use bytes::Bytes;
use serde::Serialize;
use shoal_messages::{
    AdminRequest, Capabilities, FlowHeader, Gossip, OrdersHeader, ReferencesFrom, RegisterSlot, Request, Response,
    ScanDetail,
};
use shoal_relay::Envelope;
use shoal_types::{
    AppliedRequests, Attributes, Ballot, BucketSettings, ChunkId, ChunkRef, DiskState, Error, Etag, Format, FragmentId,
    InputPin, JobEvent, JobId, JobState, JobSummary, LastScrub, Layout, Manifest, Member, MeshId, NameValue, OutputId,
    PeerCondition, PeerId, PrepareReply, ProgramLog, RecoveryStats, RegisterEntry, RegisterKey, RegisterKind,
    RegisterOp, RegisterPlace, RegisterReply, RegisterSpan, ReplicationFactor, RequestId, ScrubProgress, SliceProof,
    StageId, StageProgress, TaskId, TaskReport, TaskSpec, wire,
};

fn peer(n: u8) -> PeerId {
    PeerId::from_bytes([n; 32])
}

fn output() -> OutputId {
    OutputId { task: TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(2), partition: 3 }, attempt: 4 }
}

fn layout() -> Layout {
    let member = |n| Member {
        id: peer(n),
        name: "minnow".into(),
        zone: "a".into(),
        weight: u32::from(n),
        revision: 0,
        since: 0,
    };
    Layout::first(MeshId::from_bytes([9; 16]), member(1), 3).enter_joint((0..4).map(member).collect())
}

fn manifest() -> Manifest {
    Manifest {
        bytes: 8,
        etag: Etag("e".into()),
        md5: Some("m".into()),
        format: Format::Parquet,
        modified_ms: 1,
        chunks: vec![ChunkRef { id: ChunkId::of(b"x"), bytes: 4 }; 2],
        inline: Some(Bytes::from_static(b"inline")),
        reading: None,
    }
}

fn entry() -> RegisterEntry {
    let value = shoal_stored::encode(&NameValue::object(manifest())).ok();
    RegisterEntry {
        key: RegisterKey::Object("b/k".parse().unwrap()),
        promised: ballot(),
        accepted: Ballot::ZERO,
        value,
    }
}

fn ballot() -> Ballot {
    Ballot { counter: 5 << 32, proposer: peer(2) }
}

fn exhausted() -> Error {
    Error::exhausted("0.1", 4, Error::Unreachable { peer: peer(3), why: "it went away".into() })
}

fn summary() -> JobSummary {
    JobSummary {
        id: JobId::from_bytes([1; 10]),
        coordinator: peer(1),
        title: "select 1".into(),
        state: JobState::Failed(exhausted()),
        submitted_ms: 1,
        elapsed_ms: 2,
        stages: vec![StageProgress { title: "scan".into(), tasks: 1, running: 0, done: 1, reruns: 0 }],
        fingerprint: Some(Default::default()),
        scanned_local_bytes: 1,
        scanned_remote_bytes: 2,
        fetched_bytes: 3,
        counters: [("late".into(), 4)].into(),
        events: vec![
            (1, JobEvent::Planned { stages: 1, tasks: 1 }),
            (2, JobEvent::AttemptFailed { output: output(), peer: peer(2), error: exhausted() }),
            (3, JobEvent::PeerLost { peer: peer(2), running: vec![output()], outputs: vec![] }),
            (4, JobEvent::Ended { state: JobState::Cancelled }),
        ],
    }
}

fn condition() -> PeerCondition {
    let disk = DiskState::Full { free_bytes: 1 << 20, needed_bytes: u64::MAX };
    let last_scrub = Some(LastScrub { copies: 3, bad: 1, mended: 1, ..LastScrub::default() });
    PeerCondition {
        disk,
        bad_copies: 1,
        last_scrub,
        moving: Some(RecoveryStats::default()),
        ..PeerCondition::default()
    }
}

fn frames<T: Serialize>(values: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    values.into_iter().map(|value| wire::named::encode(&value).expect("a seed encodes").to_vec()).collect()
}

pub(crate) fn envelopes() -> Vec<Vec<u8>> {
    let envelopes = [
        Envelope::Forward { to: peer(1), limit_ms: 3_000 },
        Envelope::Deliver { from: peer(2) },
        Envelope::Use { peer: peer(1), is_used: true },
        Envelope::Failed(exhausted()),
    ];
    envelopes.iter().map(|envelope| envelope.wrap(b"frame").expect("it is short").to_vec()).collect()
}

pub(crate) fn gossips() -> Vec<Vec<u8>> {
    frames([
        Gossip::Swim(Bytes::from_static(b"packet")),
        Gossip::Dead { incarnation: u64::MAX },
        Gossip::StaleIncarnation { incarnation: 1 },
        Gossip::Leaving { incarnation: 1 },
        Gossip::Layout { mesh: MeshId::from_bytes([1; 16]), version: 3, replicas: 2 },
        Gossip::NotInCluster,
    ])
}

pub(crate) fn requests() -> Vec<Vec<u8>> {
    let key = RegisterKey::Object("bucket/key".parse().unwrap());
    let value = Some(Bytes::from_static(b"value"));
    frames([
        Request::LayoutGet,
        Request::LayoutLearn(layout()),
        Request::RebalanceStatus(layout().id()),
        Request::Register { layout: layout().id(), key: key.clone(), op: RegisterOp::Prepare { ballot: ballot() } },
        Request::Register {
            layout: layout().id(),
            key: key.clone(),
            op: RegisterOp::Accept { ballot: ballot(), value },
        },
        Request::Register { layout: layout().id(), key, op: RegisterOp::Read },
        Request::RegisterScan {
            detail: ScanDetail::Abridged,
            layout: layout().id(),
            span: RegisterSpan::under(RegisterKind::Version, "p"),
            after: Some(RegisterPlace { name: "p/a".into(), version: u64::MAX }),
            limit: 9,
        },
        Request::ChunkHas { chunks: vec![ChunkId::of(b"x"); 3] },
        Request::IsEmpty { replicas: 3 },
        Request::JobRelease { job: JobId::from_bytes([1; 10]) },
        Request::RecoveryStats,
        Request::RenewChunkLease { chunks: vec![ChunkId::of(b"x"); 2], copies: ReplicationFactor::from(1) },
        Request::ListReferencedChunks {
            layout: layout().id(),
            beside: vec![ChunkId::of(b"x")],
            from: ReferencesFrom::Registers(RegisterKind::Bucket, None),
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
        Request::ChunkSums { layout: layout().id(), branch: Some(7), total: u64::MAX },
        Request::RunsPrograms,
        Request::Capabilities,
        Request::ProgramLogs { job: JobId::from_bytes([1; 10]) },
        Request::ProgramReport { job: JobId::from_bytes([1; 10]) },
    ])
}

pub(crate) fn answers() -> Vec<Vec<u8>> {
    let promised = PrepareReply::Promised { accepted: ballot(), value: None };
    frames([
        Ok(Response::Done),
        Ok(Response::Capabilities(Capabilities::stock())),
        Ok(Response::Time { machine_ms: 1, agreed_ms: Some(u64::MAX) }),
        Ok(Response::Layout(Some(layout()))),
        Ok(Response::RebalanceStatus(Some(vec![peer(1), peer(2)]))),
        Ok(Response::Register(RegisterReply::Prepare(promised))),
        Ok(Response::Entries { entries: vec![entry()], more: true }),
        Ok(Response::Has(vec![true, false])),
        Ok(Response::Jobs(vec![summary(); 2])),
        Ok(Response::Jobs(vec![summary()])),
        Ok(Response::RecoveryStats(None)),
        Ok(Response::ReferencedChunks { chunks: vec![0, u64::MAX], next: Some(ReferencesFrom::InUse(None)) }),
        Ok(Response::RecoveryStats(Some(RecoveryStats {
            copies_missing: u64::MAX,
            since_ms: 1,
            ..RecoveryStats::default()
        }))),
        Ok(Response::Condition(condition())),
        Ok(Response::Register(RegisterReply::Forgotten(true))),
        Ok(Response::CleanupStatus(false)),
        Ok(Response::RegisterSums(Some(vec![0, u64::MAX]))),
        Ok(Response::RegisterBallots {
            ballots: vec![(entry().key, ballot()); 2],
            next: Some((RegisterKind::Version, Some(RegisterPlace::of_name("b/k")))),
        }),
        Ok(Response::ChunkSums(Some(vec![0, u64::MAX]))),
        Ok(Response::ChunkSums(None)),
        Ok(Response::ProgramLogs(vec![ProgramLog { program: "map".into(), text: "x".into() }])),
        Ok(Response::ProgramReport(Some(Box::default()))),
        Err(exhausted()),
        Err(Error::OutputLost { output: output(), holder: peer(3) }),
    ])
}

pub(crate) fn flow_headers() -> Vec<Vec<u8>> {
    let pin = |partition, attempt, holder| {
        let task = TaskId { partition, ..output().task };
        InputPin { output: OutputId { task, attempt }, holder: peer(holder) }
    };
    let spec = TaskSpec {
        output: output(),
        coordinator: peer(1),
        fragment: FragmentId::of(b"plan"),
        buckets: 2,
        inputs: vec![vec![pin(0, 0, 1), pin(1, 0, 2), pin(7, 1, 1)], vec![]],
        memory_bytes: u64::MAX,
    };
    frames([
        FlowHeader::ChunkPut { chunk: ChunkId::of(b"x"), bytes: 1, copies: ReplicationFactor::from(7) },
        FlowHeader::ChunkGet { chunk: ChunkId::of(b"x"), range: Some((1, 2)) },
        FlowHeader::FragmentGet { job: JobId::from_bytes([1; 10]), fragment: FragmentId::of(b"f") },
        FlowHeader::Orders(Box::new(OrdersHeader {
            terms: Default::default(),
            job_terms: Default::default(),
            first: spec,
        })),
        FlowHeader::Echo { padding: " ".into() },
        FlowHeader::Admin(AdminRequest::Metrics),
        FlowHeader::NamedActor,
        FlowHeader::OutputParts { parts: vec![(output(), 3)] },
        FlowHeader::Scrub { bytes_per_second: 1 << 20 },
        FlowHeader::ChunkRepair { chunk: ChunkId::of(b"x"), bytes: 1, copies: ReplicationFactor::DEFAULT },
        FlowHeader::ChunkSlice { chunk: ChunkId::of(b"x"), range: (1, 2) },
        FlowHeader::RegisterSlot { key: RegisterKey::Object("b/k".parse().expect("a name")) },
    ])
}

pub(crate) fn flow_answers() -> Vec<Vec<u8>> {
    let report = TaskReport { rows: vec![1, 2], bytes: vec![3], ..TaskReport::default() };
    let mut seeds = frames([Ok(report), Err(exhausted())]);
    seeds.extend(frames([Ok::<u32, Error>(1 << 20)]));
    let scrub = ScrubProgress { copies: 1, copies_held: 2, is_done: true, ..ScrubProgress::default() };
    seeds.extend(frames([Ok::<_, Error>(scrub)]));
    seeds.extend(frames([Ok::<(), Error>(()), Err(Error::Cancelled)]));
    seeds.extend(frames([Ok::<_, Error>(RegisterSlot::Waits), Ok(RegisterSlot::Begins)]));
    seeds.extend(frames([Ok::<_, Error>(SliceProof::of(&vec![7; 5 << 16], (1 << 16, 2 << 16)))]));
    seeds
}

fn stored<T: shoal_stored::Stored>(values: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    values.into_iter().map(|value| shoal_stored::encode(&value).expect("a seed encodes").to_vec()).collect()
}

pub(crate) fn all_kept() -> Vec<Vec<u8>> {
    let mut seeds = stored([layout(), layout().leave_joint()]);
    let requests = AppliedRequests::default().and(RequestId::from_bytes([1; 16])).and(RequestId::from_bytes([2; 16]));
    let attributes =
        Attributes { tags: [("k".into(), "v".into())].into(), part_bytes: vec![1], ..Attributes::default() };
    seeds.extend(stored([
        NameValue::object(Manifest { reading: Some("delim => ';'".into()), ..manifest() }),
        NameValue::version(manifest(), attributes.clone(), u64::MAX),
        NameValue::Object {
            manifest: manifest(),
            attributes: Box::new(attributes),
            requests: requests.clone(),
            replaced_ms: None,
        },
        NameValue::tombstone(7),
        NameValue::Tombstone { nonce: 7, requests, deleted_ms: Some(9) },
    ]));
    // An inline object in version 1.
    seeds.push(b"\x01\x00\x01\x01e\x00\x04\x09\x00\x01\x01x".to_vec());
    seeds.extend(stored([BucketSettings { history_s: 86_400, replicas: Some(1), write_copies: None }]));
    let version = RegisterKey::Version("b/k".parse().unwrap(), 7);
    seeds.extend(frames([RegisterEntry { key: version, ..entry() }]));
    seeds.extend(frames([RegisterEntry { key: RegisterKey::Bucket("b".parse().unwrap()), ..entry() }]));
    seeds.extend(frames([entry()]));
    seeds.extend(stored([LastScrub { ended_ms: 1_800_000_000_000, copies: 7, ..LastScrub::default() }]));
    seeds.extend(frames(["bucket/key"]));
    seeds
}

/// How many bytes come at a time, then frames, each after its length.
pub(crate) fn on_a_stream() -> Vec<Vec<u8>> {
    let framed = |bytes: &[u8]| [&(bytes.len() as u32).to_le_bytes(), bytes].concat();
    let all: Vec<u8> = gossips().iter().flat_map(|frame| framed(frame)).collect();
    let ended = [&[200], &framed(&[7; 5_000])[..], &framed(b""), &[0xff; 4]].concat();
    vec![[&[3], &all[..]].concat(), [&[255], &all[..]].concat(), ended]
}

pub(crate) fn call_heads() -> Vec<Vec<u8>> {
    let head = |bytes: u32, id: u64, status: u8| [&bytes.to_le_bytes()[..], &id.to_le_bytes(), &[status]].concat();
    vec![head(0, 1, 0), head(1 << 20, u64::MAX, 2), [head(5, 2, 1), head(6, 3, 0)].concat()]
}

/// Frames of yamux: version, type, flags, stream, length, all big-endian.
pub(crate) fn streams() -> Vec<Vec<u8>> {
    let [data, window, ping, away] = [0, 1, 2, 3];
    let [syn, fin, reset] = [1, 4, 8];
    let frame = |kind: u8, flags: u16, stream: u32, length: u32, body: &[u8]| {
        [&[0, kind], &flags.to_be_bytes()[..], &stream.to_be_bytes(), &length.to_be_bytes(), body].concat()
    };
    let open = frame(window, syn, 1, 0, b"");
    let talk = frame(data, 0, 1, 5, b"hello");
    let another = frame(data, syn, 3, 2, b"hi");
    let ends = [frame(data, fin, 1, 0, b""), frame(window, reset, 3, 0, b""), frame(away, 0, 0, 0, b"")].concat();
    vec![
        [open.clone(), talk.clone(), another, ends].concat(),
        [open, frame(ping, syn, 0, 7, b""), talk, frame(window, 0, 1, u32::MAX, b"")].concat(),
        (0..400).flat_map(|n| frame(window, syn, n * 2 + 1, 0, b"")).collect(),
    ]
}
