use std::collections::{BTreeMap, HashMap, VecDeque};

use serde::Deserialize;
use shoal_actor::{ActorClass, ActorCode, State};
use shoal_runtime::TurnInput;

use super::*;
use crate::actor::bytes_of;
use crate::actor::runner::run_turn;
use crate::{ActorContext, StoredState, Value};

#[derive(Default, Serialize, Deserialize)]
struct Holder<T, const VERSION: u32 = 1>(T);

impl<T: Value + Default, const VERSION: u32> Actor for Holder<T, VERSION> {
    const CLASS: &'static str = "Holder";
    const VERSION: u32 = VERSION;
    type Message = ();
    type Reply = ();

    fn handle(&mut self, (): (), _: &mut ActorContext) {}

    fn upgrade(stored: StoredState<'_>) -> Result<Self> {
        stored.read()
    }
}

macro_rules! types {
    ($($item:item)+) => { $(#[derive(Default, Serialize, Deserialize)] $item)+ };
}

types! {
    struct Account { paid: u64, due: u64 }
    struct Renamed { settled: u64, due: u64 }
    struct Swapped { due: u64, paid: u64 }
    struct Shifted { due: u64, late: u64 }
    struct Signed { paid: i64, due: u64 }
    struct Cents(u64);
    enum Status { #[default] Open, Paid(u64) }
    enum Appended { #[default] Open, Paid(u64), Void }
    enum Inserted { #[default] Open, Held(u64), Paid(u64) }
}

fn load<A: Actor>(state: State) -> Result<State> {
    let class = ActorClass { name: A::CLASS.into(), code: ActorCode::Rust { version: 1 } };
    let turn = TurnInput { name: "bank/a".parse().unwrap(), class, state: Some(state), now_ms: 0, calls: Vec::new() };
    run_turn::<A>(turn, &|| true).map(|output| output.state)
}

/// Stores a value, starting from a state without a layout, and returns whether `New` opens it.
fn opens<New: Value + Default, Old: Value + Default>(value: Old) -> bool {
    let stored = load::<Holder<Old>>(bytes_of(&value).unwrap().into()).unwrap();
    assert_eq!(load::<Holder<Old>>(stored.clone()).as_ref(), Ok(&stored));
    assert!(load::<Holder<New, 2>>(stored.clone()).is_ok(), "the bytes alone can be misread");
    load::<Holder<New>>(stored).inspect_err(|error| assert!(error.hint().contains("VERSION"), "{error}")).is_ok()
}

fn account() -> Account {
    Account { paid: 101, due: 7 }
}

#[test]
fn renamed_fields_appended_variants_and_equivalent_containers_open() {
    assert!(opens::<Renamed, _>(account()));
    assert!(opens::<(Cents, u64), _>(account()));
    assert!(opens::<VecDeque<Appended>, _>(vec![Status::Open, Status::Paid(5)]));
    assert!(opens::<BTreeMap<u8, Option<Renamed>>, _>(HashMap::from([(1u8, None), (2, Some(account()))])));
    assert!(opens::<Vec<i64>, _>(Vec::<u64>::new()));
}

#[test]
fn other_types_and_moved_fields_or_variants_are_refused_at_any_depth() {
    assert!(!opens::<i64, _>(101u64));
    assert!(!opens::<Signed, _>(account()));
    assert!(!opens::<Swapped, _>(account()));
    assert!(!opens::<Shifted, _>(account()));
    assert!(!opens::<Inserted, _>(Status::Paid(5)));
    assert!(!opens::<Option<u64>, _>(vec![5u64]));
    assert!(!opens::<(u64, (u64, u64)), _>((account(), 1u64)));
    assert!(!opens::<BTreeMap<u8, Vec<Option<Swapped>>>, _>(HashMap::from([(1u8, vec![None, Some(account())])])));
}

#[test]
fn a_layout_does_not_grow_with_its_collections_and_keeps_its_hashes() {
    let layout = |count| layout_of(&Holder::<_>((0..count).map(|_| account()).collect::<Vec<_>>())).unwrap();
    assert_eq!((layout(1).len(), layout(1_000)), (6 * FACT_BYTES, layout(1)));
    assert_eq!(xxhash_rust::xxh3::xxh3_64(&layout(1)), 8_628_865_853_375_380_138);
}
