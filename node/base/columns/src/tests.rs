use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use chrono::{DateTime, NaiveDate, Utc};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::Result;

use super::*;

fn write<T: Serialize + DeserializeOwned>(rows: &[T]) -> Result<Vec<u8>> {
    let (mut writer, mut bytes) = (BlockWriter::new::<T>()?, Vec::new());
    rows.iter().try_for_each(|row| writer.push(row, &mut bytes))?;
    writer.flush(&mut bytes).map(|()| bytes)
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>> {
    let rows_of = |block: Column| BlockRows::new(block, 0..usize::MAX);
    Column::decode_all(bytes)?.into_iter().flat_map(rows_of).collect()
}

fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(rows: &[T], columns: &str) {
    assert_eq!(read::<T>(&write(rows).unwrap()).unwrap(), rows);
    assert_eq!(describe(&BlockWriter::new::<T>().unwrap().columns()), format!("Struct({columns})"));
}

fn describe(column: &Column) -> String {
    let children: Vec<_> =
        column.children.iter().map(|it| format!("{} {}", it.name, describe(it)).trim().to_owned()).collect();
    match column.kind {
        Kind::List | Kind::Map | Kind::Struct => format!("{:?}({})", column.kind, children.join(", ")),
        kind => format!("{kind:?}"),
    }
}

fn refusal<T: Debug>(outcome: Result<T>) -> String {
    outcome.unwrap_err().to_string()
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Paid,
    Other(u8),
}

#[test]
fn the_columns_follow_from_the_type() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Order {
        /// It accepts no made-up value.
        from: IpAddr,
        #[serde(rename = "when", alias = "at", alias = "zeit")]
        time: DateTime<Utc>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        place: Option<(NaiveDate, f32)>,
        state: State,
        hash: [u8; 2],
        gaps: Vec<Option<u8>>,
        tags: BTreeMap<i128, Vec<char>>,
    }
    let order = |place| Order {
        from: [10, 0, 0, 1].into(),
        time: DateTime::from_timestamp_micros(-1).unwrap(),
        place,
        state: State::Paid,
        hash: [0, 255],
        gaps: vec![None, Some(1)],
        tags: [(1 - 10_i128.pow(38), vec!['é']), (0, vec![])].into(),
    };
    check(
        &[order(None), order(Some((NaiveDate::default(), 0.1))), order(None)],
        "from Text, when TimestampUtc, place Struct(column_1 Date, column_2 F32), state Text, hash Binary, \
         gaps List(U8), tags Map(key Decimal { scale: 0 }, value List(Text))",
    );
    check(&[(1_u64, true)], "key U64, value Bool");
    check(&[vec![1_u8], vec![]], "value Binary");
    check(&[[1_i8]], "value List(I8)");
    check(&[(vec![1_i8],)], "column_1 List(I8)");
    check(&[Some((1_i16, 2_u16)), None], "value Struct(column_1 I16, column_2 U16)");
}

#[test]
fn what_a_table_would_change_is_refused_by_name() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Tree {
        children: Vec<Tree>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }
    assert!(refusal(write::<Tree>(&[])).contains("recursive"));
    assert!(refusal(write::<Flat>(&[])).contains("flatten"));
    assert!(refusal(write::<(u8, serde_json::Value)>(&[])).contains("'column_2': serde_json::value::Value"));
    assert!(refusal(write::<Option<Option<u8>>>(&[])).contains("Some(None)"));
    assert!(refusal(write(&[State::Other(1)])).contains("State::other has data"));
    assert!(refusal(write(&[DateTime::from_timestamp_nanos(1)])).contains("more than 6 decimal places"));
    assert!(refusal(write(&["2016-12-31T23:59:60Z".parse::<DateTime<Utc>>().unwrap()])).contains("leap second"));
    assert!(refusal(write(&[i128::MAX])).contains("too large for DECIMAL(38, 0)"));
    assert!(refusal(read::<f32>(&write(&[1e300]).unwrap())).contains("too large for an f32"));
}

#[test]
fn a_reader_converts_only_what_it_can_hold() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Written {
        user_id: i64,
        price: String,
        note: Option<String>,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Wanted<N> {
        price: N,
        user_id: String,
        absent: Option<u8>,
    }
    let bytes = write(&[Written { user_id: -7, price: "300.00".into(), note: None }]).unwrap();
    assert_eq!(read(&bytes), Ok(vec![Wanted { price: 300_u16, user_id: "-7".into(), absent: None }]));
    assert_eq!(read(&bytes), Ok(vec![(-7.0, 300.0, None::<u8>)]));
    assert!(refusal(read::<Wanted<u8>>(&bytes)).contains("column 'price': invalid value: integer `300`"));
    assert!(refusal(read::<(i8, String, String)>(&bytes)).contains("column 'note': it is NULL"));
    assert!(refusal(read::<(i8, String)>(&bytes)).contains("1 more"));
    assert!(refusal(read::<i8>(&bytes)).contains("one column"));
}

type Generated = (Option<Vec<Option<(String, Vec<u8>)>>>, BTreeMap<i32, Option<u64>>, bool);

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::with_cases(12) })]

    #[test]
    fn rows_survive_and_damaged_blocks_never_panic(rows: [Generated; 3], flips: [(usize, u8); 8]) {
        let mut bytes = write(&rows).unwrap();
        prop_assert!(read::<Generated>(&bytes).unwrap() == rows);
        for (at, byte) in flips {
            let at = at % bytes.len();
            bytes[at] = byte;
            drop(read::<Generated>(&bytes));
        }
    }
}
