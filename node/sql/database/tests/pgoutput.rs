//! The messages of logical replication.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use shoal_database::internals::{Message, RowChange, Value, decode, decode_row};

fn tuples() -> impl Strategy<Value = Vec<Value<'static>>> {
    vec(select(&[Value::Null, Value::Unchanged, Value::Text(""), Value::Text("N"), Value::Text("é\n")][..]), 0..6)
}

fn framed(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&b"w"[..], &[0; 24], &[kind], rest].concat()
}

fn encode(tag: u8, tuple: Option<&[Value<'_>]>) -> Vec<u8> {
    let Some(tuple) = tuple else { return Vec::new() };
    let values = tuple.iter().flat_map(|value| match value {
        Value::Null => vec![b'n'],
        Value::Unchanged => vec![b'u'],
        Value::Text(text) => [&[b't', 0, 0, 0, text.len() as u8], text.as_bytes()].concat(),
    });
    [tag, 0, tuple.len() as u8].into_iter().chain(values).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_change_is_decoded_whole_or_not_at_all(
        (kind, tag) in (select(&b"IUD"[..]), select(&b"KO"[..])),
        (oid, has_old, old, new) in (any::<u32>(), any::<bool>(), tuples(), tuples()),
    ) {
        let (old, new) = ((kind == b'D' || kind == b'U' && has_old).then_some(old), (kind != b'D').then_some(new));
        let parts = [oid.to_be_bytes().to_vec(), encode(tag, old.as_deref()), encode(b'N', new.as_deref())];
        let body = framed(kind, &parts.concat());
        let change = RowChange { oid: oid.into(), is_insert: kind == b'I', old, new };
        prop_assert_eq!(decode(&body), Some(Message::Row(change)));
        prop_assert!((0..body.len()).all(|length| decode(&body[..length]).is_none()));
    }

    #[test]
    fn no_count_is_believed(kind in select(&b"BCRIUDT"[..]), rest in vec(select(&b"\0\0\0\x01\xffNtn"[..]), 0..40)) {
        let count = match decode(&framed(kind, &rest)) {
            Some(Message::Relation { columns, .. }) => columns.len(),
            Some(Message::Truncate { oids }) => oids.len(),
            _ => decode_row(&rest).map_or(0, |row| row.len()),
        };
        prop_assert!(count <= rest.len());
    }
}
