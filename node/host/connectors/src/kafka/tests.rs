//! Record batches of every shape, and the known answers of SCRAM and of the partitioner.

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::COMPRESSIONS;
use super::batches::{self, AbortedTransaction, CommittedRecords};
use super::compression::decompress;
use super::sasl::Scram;
use super::writer::murmur2;

/// A record whose value is its offset.
fn plain(offset: i64) -> Record {
    Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: 0,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset,
        sequence: offset as i32,
        timestamp: 1_700_000_000_000 + offset * 1000,
        key: Some("key".into()),
        value: Some(offset.to_string().into()),
        headers: [("header".into(), Some("value".into()))].into(),
    }
}

fn by(producer_id: i64, offset: i64) -> Record {
    Record { transactional: true, producer_id, ..plain(offset) }
}

fn marker(producer_id: i64, offset: i64) -> Record {
    Record { control: true, ..by(producer_id, offset) }
}

fn log(batches: &[&[Record]], compression: Compression) -> Bytes {
    let mut bytes = BytesMut::new();
    for records in batches {
        RecordBatchEncoder::encode(&mut bytes, *records, &RecordEncodeOptions { version: 2, compression }).unwrap();
    }
    bytes.freeze()
}

/// The offsets of the records that have a value, and where to read on.
fn read(log: &Bytes, from: u64, aborted: &[(i64, i64)], mut budget: usize) -> (Vec<u64>, u64) {
    let aborted =
        aborted.iter().map(|&(producer, first_offset)| AbortedTransaction { producer, first_offset }).collect();
    let CommittedRecords { mut records, envelopes, next, lost, .. } =
        batches::read(log.clone(), from, aborted, &mut budget).unwrap();
    assert_eq!((lost, envelopes.len()), (None, records.len()));
    let mut envelopes = envelopes.iter();
    records.retain(|_| !envelopes.next().unwrap().is_tombstone);
    assert!(records.iter().all(|record| record.payload == record.offset.to_string()));
    (records.iter().map(|record| record.offset).collect(), next)
}

#[test]
fn only_committed_records_are_shown_in_every_compression() {
    for (_, compression) in COMPRESSIONS {
        let batches: [&[Record]; 11] = [
            &[by(7, 0)],
            &[marker(7, 1)],
            &[by(7, 2), by(7, 3)],
            &[by(8, 4)],
            &[plain(5)],
            &[by(7, 6)],
            &[marker(7, 7)],
            &[by(7, 8)],
            &[marker(8, 9)],
            &[marker(7, 10)],
            &[by(9, 11), marker(9, 12)],
        ];
        let aborted = [(9, 11), (7, 2)];
        assert_eq!(read(&log(&batches, compression), 0, &aborted, usize::MAX), (vec![0, 4, 5, 8], 13));
        // The transaction began before the offset that is asked for.
        assert_eq!(read(&log(&batches[5..], compression), 6, &aborted, usize::MAX), (vec![8], 13));
    }
}

#[test]
fn gaps_tombstones_and_a_batch_that_is_cut_short_are_passed() {
    let tombstone = Record { value: None, ..plain(9) };
    let whole = log(&[&[plain(2), plain(5), plain(6), tombstone], &[plain(40)]], Compression::Zstd);
    assert_eq!(read(&whole, 3, &[], usize::MAX), (vec![5, 6, 40], 41));
    assert_eq!(read(&whole.slice(..whole.len() - 1), 3, &[], usize::MAX), (vec![5, 6], 10));
    assert_eq!(read(&whole, 0, &[], 1), (vec![2, 5, 6], 10));
    assert_eq!(read(&whole, 0, &[], 0), (vec![], 0));
}

#[test]
fn a_batch_that_cannot_be_decompressed_is_told_and_passed() {
    let mut bytes = BytesMut::new();
    let garble = |_: &mut BytesMut, out: &mut BytesMut, _: Compression| {
        out.extend_from_slice(b"no gzip");
        Ok(())
    };
    let options = RecordEncodeOptions { version: 2, compression: Compression::Gzip };
    RecordBatchEncoder::encode_with_custom_compression(&mut bytes, &[plain(3), plain(4)], &options, Some(garble))
        .unwrap();
    let found = batches::read(bytes.freeze(), 3, Vec::new(), &mut 100).unwrap();
    assert_eq!((found.records.len(), found.next), (0, 5));
    assert!(found.lost.unwrap().starts_with("offsets 3 to 4 cannot be read"));
}

#[test]
fn snappy_is_read_without_frames_and_within_a_bound() {
    let raw = snap::raw::Encoder::new().compress_vec(b"records").unwrap();
    assert_eq!(decompress(raw.into(), Compression::Snappy).unwrap(), "records");
    let claims_a_gigabyte = Bytes::from_static(&[0x80, 0x80, 0x80, 0x80, 0x04]);
    assert!(decompress(claims_a_gigabyte, Compression::Snappy).unwrap_err().to_string().contains("64 MiB"));
}

#[test]
fn scram_gives_the_example_of_rfc_7677() {
    let scram = Scram::new("SCRAM-SHA-256", "user", "rOprNGfwEbeRWgbNEkqO".into());
    assert_eq!(scram.first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let (proof, verifier) = scram.prove("pencil", &format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")).unwrap();
    assert_eq!(proof, format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
    assert_eq!(verifier, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(scram.prove("pencil", "r=another,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"), None);
}

#[test]
fn keys_hash_as_in_java() {
    for (key, hash) in [("21", -973_932_308), ("foobar", -790_332_482), ("abc", 479_470_107)] {
        assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(39),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// The checksum is right, so the bytes reach the decompressors and the parser of records.
    #[test]
    fn any_bytes_as_records_move_the_offset_and_do_not_panic(body: Vec<u8>, kind in 0..5_usize) {
        let replace = |_: &mut BytesMut, out: &mut BytesMut, _: Compression| {
            out.extend_from_slice(&body);
            Ok(())
        };
        let (mut bytes, options) = (BytesMut::new(), RecordEncodeOptions { version: 2, compression: COMPRESSIONS[kind].1 });
        RecordBatchEncoder::encode_with_custom_compression(&mut bytes, &[plain(0)], &options, Some(replace)).unwrap();
        prop_assert_eq!(batches::read(bytes.freeze(), 0, Vec::new(), &mut 100).unwrap().next, 1);
        let _ = batches::read(body.into(), 0, Vec::new(), &mut 100);
    }
}
