use bytes::Bytes;
use shoal_types::{ErrorClass, PeerId};

use super::*;

fn budget() -> ClientBudget {
    let budget = ClientBudget::new(PeerId::from_bytes([1; 32]));
    budget.limit(800);
    budget
}

/// Charges one byte at a time, for as long as that is granted.
fn fill(account: &Account) -> Vec<Charge> {
    std::iter::from_fn(|| account.try_charge(1)).collect()
}

#[test]
fn each_account_leaves_room_for_the_next_and_all_leave_room_for_connections() {
    let budget = budget();
    let purposes = [Purpose::Downloads, Purpose::Answers, Purpose::ReadAhead, Purpose::Connections];
    let held = purposes.map(|purpose| fill(&budget.account(Client::Owner, purpose)));
    assert_eq!(held.each_ref().map(Vec::len), [350, 175, 58, 192]);
    assert_eq!(fill(&budget.account(Client::OtherPeers, Purpose::Connections)).len(), 22);
    drop(held);
    assert_eq!((budget.bytes(), budget.refusals()), (0, 0));
}

#[test]
fn a_refusal_names_its_cause_and_is_retryable_only_if_a_retry_can_succeed() {
    let budget = budget();
    let account = budget.account(Client::Owner, Purpose::Answers);
    let mut charge = account.charge(350).unwrap();
    let (for_now, for_good) = (account.charge(1).err().unwrap(), charge.resize(351).unwrap_err());
    assert_eq!([for_now.class(), for_good.class()], [ErrorClass::Retry, ErrorClass::User]);
    assert!(for_now.to_string().contains("unread answers"), "{for_now}");
    assert_eq!((charge.bytes(), budget.refusals()), (350, 1));
}

#[test]
fn an_overdrawn_account_can_only_shrink() {
    let account = budget().account(Client::Owner, Purpose::Sessions);
    let mut charge = account.empty();
    charge.force(1_000);
    assert!(account.try_charge(1).is_none() && account.try_charge(0).is_some());
    assert!(charge.try_resize(900) && !charge.try_resize(901));
}

#[test]
fn bytes_keep_their_charge_until_their_last_slice_is_dropped() {
    let budget = budget();
    let charge = budget.account(Client::Owner, Purpose::ReadAhead).charge(5).unwrap();
    let slice = charge.attach(Bytes::from("chunk")).slice(1..3);
    assert_eq!((&slice[..], budget.bytes()), (&b"hu"[..], 5));
    drop(slice);
    assert_eq!(budget.bytes(), 0);
}
