//! Each of serde's attributes either keeps a value, or has its type refused by name.

use std::fmt::Debug;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::*;
use crate::encoding::decode;

fn send<T: Value>(values: impl IntoIterator<Item = T>) -> Result<Vec<T>> {
    let mut encoder = CheckedEncoder::default();
    let send_one = |value| {
        let mut bytes = Vec::new();
        encoder.encode(&value, &mut bytes)?;
        Ok(decode(&bytes).expect("a value that was accepted can be read"))
    };
    values.into_iter().map(send_one).collect()
}

fn assert_kept<T: Value + Clone + Debug + PartialEq>(value: T) {
    assert_eq!(send([value.clone()]), Ok(vec![value]));
}

fn assert_refused<T: Value + Debug>(values: impl IntoIterator<Item = T>) {
    let error = send(values).unwrap_err();
    assert!(error.to_string().contains(&signature_of::<T>()) && !error.hint().contains("version"), "{error:?}");
}

fn halve<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    u8::deserialize(deserializer).map(|number| number / 2)
}

fn double<S: Serializer>(number: &u8, serializer: S) -> Result<S::Ok, S::Error> {
    (2 * number).serialize(serializer)
}

macro_rules! values {
    ($($item:item)+) => {$(#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)] $item)+};
}

values! {
    #[serde(rename = "Other", rename_all = "UPPERCASE", deny_unknown_fields)]
    struct Named { #[serde(rename = "x", alias = "y", default)] a: u8, #[serde(skip)] b: u8 }
    #[serde(transparent)]
    struct Transparent(u8);
    struct Paired(#[serde(serialize_with = "double", deserialize_with = "halve")] u8);
    #[serde(rename_all = "snake_case")]
    enum SkipsLast { A, B(u8), #[serde(skip)] Skipped }
    enum Open { A, #[serde(other)] Other }

    enum Shifted { Open, #[serde(skip)] Checking, Paid, Refunded }
    enum ShiftedWithFields { Open, #[serde(skip_deserializing)] Checking, Paid { cents: u8 }, Refunded { cents: u8 } }
    struct Read(#[serde(deserialize_with = "halve")] u8);
    struct Written(#[serde(serialize_with = "double")] u8);
    struct Swapped { #[serde(skip_serializing)] a: u8, #[serde(skip_deserializing)] b: u8 }
    struct Unwritten { a: u8, #[serde(skip_serializing)] b: u8 }
    struct Unread { a: u8, #[serde(skip_deserializing)] b: u8 }
    struct Sparse { #[serde(skip_serializing_if = "Option::is_none")] a: Option<u8> }
    #[serde(from = "u8")]
    struct Converted(u8);
    struct Flat { #[serde(flatten)] inner: Unread }
    #[serde(untagged)]
    enum Untagged { A(u8) }
    #[serde(tag = "type")]
    enum Tagged { A { a: u8 } }
}

impl From<u8> for Converted {
    fn from(number: u8) -> Self {
        Self(number + 1)
    }
}

#[test]
fn attributes_that_undo_each_other_keep_a_value() {
    assert_kept(Transparent(7));
    assert_kept(Paired(7));
    assert_kept(vec![SkipsLast::A, SkipsLast::B(7)]);
    assert_kept([Open::A, Open::Other]);
    assert_eq!(send([Named { a: 1, b: 2 }]), Ok(vec![Named { a: 1, b: 0 }]));
}

#[test]
fn other_attributes_have_their_type_refused() {
    assert_refused([Shifted::Paid]);
    assert_refused([Shifted::Refunded]);
    assert_refused([Shifted::Checking]);
    assert_refused([SkipsLast::Skipped]);
    assert_refused([ShiftedWithFields::Checking]);
    assert_refused([Read(8)]);
    assert_refused([Written(8)]);
    assert_refused([Swapped { a: 1, b: 2 }]);
    assert_refused([Unwritten { a: 1, b: 2 }]);
    assert_refused([Unread { a: 1, b: 2 }]);
    assert_refused([Sparse { a: None }]);
    assert_refused([Converted(1)]);
    assert_refused([Flat { inner: Unread { a: 1, b: 0 } }]);
    assert_refused([Untagged::A(1)]);
    assert_refused([Tagged::A { a: 1 }]);
}

#[test]
fn a_variant_is_checked_wherever_it_first_comes() {
    for _ in 0..2 {
        assert_refused((0..101).map(|at| (at, Some(if at < 100 { Shifted::Open } else { Shifted::Paid }))));
        let last = ShiftedWithFields::Paid { cents: 1 };
        assert_refused(std::iter::repeat_n(ShiftedWithFields::Open, 100).chain([last]));
    }
    assert_refused((0..1_000).map(|at| Read(if at < 100 { 0 } else { 8 })));
}

#[test]
fn few_values_are_decoded() {
    thread_local!(static DECODED: Cell<u32> = const { Cell::new(0) });

    #[derive(Serialize)]
    struct Counted(SkipsLast, Vec<u8>);

    impl<'de> Deserialize<'de> for Counted {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            DECODED.set(DECODED.get() + 1);
            Deserialize::deserialize(deserializer).map(|(variant, bytes)| Self(variant, bytes))
        }
    }

    for (rows, bytes, most) in [(25_500, 0, 116), (100, 5_000, 1)] {
        let mut encoder = CheckedEncoder::default();
        for _ in 0..rows {
            encoder.encode(&Counted(SkipsLast::A, vec![0; bytes]), &mut Vec::new()).unwrap();
        }
        assert_eq!(DECODED.take(), most);
    }
}
