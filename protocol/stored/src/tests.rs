//! `tests/v1.txt` has values as release 0.6.0 encodes them. Each line has a kind, a name and the bytes in hex.

use std::collections::BTreeMap;

use ciborium::Value;
use proptest::prelude::*;
use serde::Deserialize;
use shoal_actor::{Head, Holds, ReplyArchive};
use shoal_types::*;

use super::*;

/// The fields of a job's record whose types are public.
#[derive(Serialize, Deserialize)]
struct JobRecord {
    options: JobOptions,
    progress: JobProgress,
    caller: Caller,
    terms: JobTerms,
    is_remembered: bool,
    is_abandoned: bool,
    is_cancelled: bool,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

#[derive(Serialize, Deserialize)]
enum JobProgress {
    Planning { work: JobWork, tries: u32, began_ms: u64 },
    Running { work: JobWork, plan: JobPlan, number: u32, version: String },
    Ended { details: Box<JobDetails>, report: ProgramReport, failure: Option<Error>, answer: Value },
}

impl Stored for JobRecord {
    const KIND: Kind = Kind::JobRecord;
}

fn samples() -> impl Iterator<Item = (Kind, &'static str, Vec<u8>)> {
    include_str!("tests/v1.txt").lines().map(|line| {
        let [kind, name, hex] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let kind = *Kind::ALL.iter().find(|known| format!("{known:?}") == kind).unwrap();
        (kind, name, data_encoding::HEXLOWER.decode(hex.as_bytes()).unwrap())
    })
}

fn sample_bytes(wanted: &str) -> Vec<u8> {
    samples().find(|(_, name, _)| *name == wanted).unwrap().2
}

fn sample<T: Stored>(name: &str) -> T {
    decode(&sample_bytes(name)).unwrap()
}

/// Asserts that everything in `old` is also in `new`, which may have further fields.
fn assert_kept(old: &Value, new: &Value, path: &str) {
    match (old, new) {
        (Value::Map(old), Value::Map(new)) => old.iter().for_each(|(key, value)| {
            let path = format!("{path}/{key:?}");
            let (_, kept) = new.iter().find(|(other, _)| other == key).unwrap_or_else(|| panic!("{path} is lost"));
            assert_kept(value, kept, &path);
        }),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            old.iter().zip(new).for_each(|(old, new)| assert_kept(old, new, path));
        }
        _ => assert_eq!(old, new, "{path}"),
    }
}

/// This also fails if a stored field or variant is renamed.
#[test]
fn every_field_of_version_1_reaches_the_current_type() {
    fn through<T: Serialize + DeserializeOwned>(kind: Kind, upgraded: &[u8]) -> Result<Vec<u8>> {
        to_current(kind, &from_cbor::<T>(kind, &upgraded[1..])?)
    }
    for (kind, name, bytes) in samples() {
        let through = match kind {
            Kind::Name => through::<NameValue>,
            Kind::Layout => through::<Layout>,
            Kind::Recovery => through::<RecoveryRecord>,
            Kind::MeshSettings => through::<MeshSettings>,
            Kind::BucketSettings => through::<BucketSettings>,
            Kind::BucketLimits => through::<BucketLimits>,
            Kind::LastScrub => through::<LastScrub>,
            Kind::JobRecord => through::<JobRecord>,
            Kind::ActorHead => through::<Head>,
            Kind::ActorReplies => through::<ReplyArchive>,
            Kind::ActorHolds => through::<Holds>,
            other => panic!("no type for {other}"),
        };
        let upgraded = v1::upgrade(kind, &bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        let stored_again = through(kind, &upgraded).unwrap_or_else(|error| panic!("{name}: {error}"));
        let [old, new] = [upgraded, stored_again].map(|bytes| from_cbor::<Value>(kind, &bytes[1..]).unwrap());
        assert_kept(&old, &new, name);
    }
}

#[test]
fn the_five_forms_of_an_object_become_one() {
    let (options, chunks) = (Some("delim => ';'"), [ChunkRef { id: ChunkId::from_bytes([4; 32]), bytes: 300 }]);
    for (name, expected) in [
        ("object", (None, false, false, None)),
        ("appended", (None, false, true, None)),
        ("version", (None, false, false, Some(8))),
        ("options", (options, false, true, None)),
        ("options-version", (options, false, false, Some(8))),
        ("attributes", (options, true, true, None)),
        ("attributes-version", (None, true, false, Some(8))),
    ] {
        let NameValue::Object { manifest, attributes, requests, replaced_ms } = sample(name) else { panic!("{name}") };
        let found = (manifest.reading.as_deref(), !attributes.is_empty(), !requests.is_empty(), replaced_ms);
        assert_eq!((found, &manifest.chunks[..]), (expected, &chunks[..]), "{name}");
    }
}

#[test]
fn only_a_delete_marker_has_the_time_of_its_removal() {
    let times = ["tombstone", "removed", "delete-marker"].map(|name| match sample(name) {
        NameValue::Tombstone { deleted_ms, .. } => deleted_ms,
        other => panic!("{other:?}"),
    });
    assert_eq!(times, [None, None, Some(9)]);
}

#[test]
fn a_view_keeps_the_planning_rules_of_its_release() {
    use PlannerVersion::*;
    for (name, version) in [
        ("view-0.3.0", Initial),
        ("view-0.4.0", DecimalLiterals),
        ("view-0.5.0", ExactArithmetic),
        ("view-0.6.0", FractionalRanks),
    ] {
        let NameValue::Stream { live, .. } = sample(name) else { panic!("{name}") };
        assert_eq!((live.definition.planner_version, live.definition.engine[0]), (version, b'{'));
    }
}

#[test]
fn the_placement_rule_of_each_group_becomes_a_field() {
    use PlacementRule::{Balanced, Legacy};
    for (name, rules) in [
        ("legacy", &[Legacy][..]),
        ("switching", &[Balanced, Legacy]),
        ("balanced", &[Balanced]),
        ("reverting", &[Legacy, Balanced]),
    ] {
        let layout: Layout = sample(name);
        assert!(layout.groups_with_rules().map(|(_, rule)| rule).eq(rules.iter().copied()), "{name}");
        assert_eq!(layout.replicas, 3);
        assert!(layout.groups().flatten().all(|member| member.revision == 3));
    }
}

#[test]
fn a_job_record_gets_the_facts_from_around_it_as_fields() {
    let facts = |name| {
        let record: JobRecord = sample(name);
        (record.caller.key().is_some(), !record.others["repeats"].is_null(), record.terms.verifies)
    };
    assert_eq!(facts("planning"), (false, false, false));
    assert_eq!(facts("with-key"), (true, false, false));
    assert_eq!(facts("repeating"), (true, true, false));
    assert_eq!([facts("with-terms"), facts("with-build-rule")], [(false, false, true); 2]);

    let flags = |bytes: &[u8], etag: &str| {
        let record: JobRecord = decode_job_record(bytes, &Etag(etag.into())).unwrap();
        [record.is_remembered, record.is_abandoned, record.is_cancelled]
    };
    let old = sample_bytes("ended");
    assert_eq!(flags(&old, "ab-remembered-cancelled-until-5"), [true, false, true]);
    assert_eq!(flags(&old, "ab-abandoned-until-5"), [false, true, false]);
    assert_eq!(flags(&encode(&sample::<JobRecord>("ended")).unwrap(), "ab-abandoned"), [false; 3]);
}

#[test]
fn an_error_of_version_1_gets_the_code_that_its_message_had() {
    use ErrorCode::*;
    let JobProgress::Ended { details, .. } = sample::<JobRecord>("ended").progress else { panic!("it runs") };
    let code = |wait: &JobWait| if let JobWait::Retry { error, .. } = wait { error.code() } else { None };
    let codes: Vec<_> = details.waits.iter().filter_map(code).collect();
    assert_eq!(codes, [DivisionByZero, UndefinedTable, LostSightOf, KilledProcess, UnknownOutcome, DivisionByZero]);
}

#[test]
fn a_later_version_is_refused_with_the_remedy_and_damage_is_not_taken_for_one() {
    let mut bytes = encode(&NameValue::tombstone(1)).unwrap().to_vec();
    assert!(name::is_tombstone(&bytes));
    for damaged in [&[][..], &bytes[..bytes.len() - 1], &[&bytes[..], &[0]].concat(), &[0, 1], &[1, 99]] {
        assert!(matches!(decode::<NameValue>(damaged), Err(Error::BadData { .. })), "{damaged:?}");
    }
    bytes[0] = VERSION + 1;
    assert!(decode::<NameValue>(&bytes).unwrap_err().to_string().ends_with("upgrade this peer"));
    assert!(!name::is_tombstone(&bytes));
}

#[test]
fn an_unknown_field_is_ignored() {
    let later = BTreeMap::from([("history_s", 5), ("added_later", 1)]);
    let settings: BucketSettings = decode(&to_current(Kind::BucketSettings, &later).unwrap()).unwrap();
    assert_eq!(settings, BucketSettings { history_s: 5, ..BucketSettings::default() });
}

#[test]
fn field_names_add_a_fixed_size_to_a_small_object() {
    let old = sample_bytes("inline");
    assert_eq!(encode(&decode::<NameValue>(&old).unwrap()).unwrap().len() - old.len(), 79);
}

#[test]
fn the_largest_object_fits_into_its_register() {
    let requests = (0..200).fold(AppliedRequests::default(), |all, n| all.and(RequestId::from_bytes([n; 16])));
    let requests = (0..200).fold(requests, |all, n| all.put_by(Some(RequestId::drawn(n))));
    let manifest = Manifest {
        bytes: u64::MAX,
        etag: Etag::of_append(&Etag("a".repeat(64)), &[1; 32], u64::MAX),
        md5: Some("a".repeat(32)),
        format: Format::Parquet,
        modified_ms: u64::MAX,
        chunks: vec![ChunkRef { id: ChunkId::from_bytes([255; 32]), bytes: u32::MAX }; Manifest::CHUNKS_MAX],
        inline: None,
        reading: Some("x".repeat(Manifest::READING_BYTES_MAX)),
    };
    let text = BTreeMap::from([(String::new(), "x".repeat(Attributes::TEXT_BYTES_MAX))]);
    let attributes = Box::new(Attributes { user: text.clone(), tags: text, ..Attributes::default() });
    let value = NameValue::Object { manifest, attributes, requests, replaced_ms: Some(u64::MAX) };
    let bytes = encode(&value).unwrap();
    assert!(bytes.len() <= RegisterOp::VALUE_BYTES_MAX, "{}", bytes.len());
    assert_eq!(decode(&bytes), Ok(value));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_changed_byte_makes_a_decoder_panic(which in any::<prop::sample::Index>(), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let (kind, _, old) = which.get(&samples().collect::<Vec<_>>()).clone();
        for mut bytes in [v1::upgrade(kind, &old).unwrap(), old] {
            *at.get_mut(&mut bytes) = byte;
            Kind::ALL.iter().for_each(|kind| drop(v1::upgrade(*kind, &bytes)));
            drop((decode::<NameValue>(&bytes), decode::<Layout>(&bytes), decode::<JobRecord>(&bytes)));
        }
    }
}
