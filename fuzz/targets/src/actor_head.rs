//! The stored record of a named actor.

use shoal_actor::{
    ActorClass, ActorCode, Alarm, Batch, Effects, Head, JobRequest, JobSpec, Letter, Marker, Outcome, PendingJob,
    QueuedLetter, Schedule, Turn,
};
use shoal_types::{Caller, ObjectName};

use crate::memory;

pub(crate) fn run(bytes: &[u8]) {
    let Ok(head) = memory::in_bounds(bytes.len(), || shoal_stored::decode::<Head>(bytes)) else { return };
    if let Some(first) = head.outbox.front() {
        let (delivery, _) = head.delivery(&name(), &first.letter.to).expect("a queued letter is delivered");
        assert_eq!(delivery.messages[0].0, first.number);
    }
    assert!(head.surplus_senders(3).len() <= 3);
    assert_eq!(shoal_stored::encode(&head).and_then(|again| shoal_stored::decode::<Head>(&again)), Ok(head));
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let new = Head::new(1, class(), Caller::Owner, 1);
    let batch = Batch { number: 1, since: new.version, messages: vec!["message".into()], ..Batch::default() };
    let mut turn = Turn::new(&name(), &new, 2);
    turn.add_batch(&batch, &Caller::Owner);
    let outcome = Outcome::succeeded("reply".into(), Effects::default());
    let mut busy = turn.finish("state".into(), vec![outcome]).next.expect("a changed head");
    let letter = Letter { to: name(), class: class(), arguments: None, message: "letter".into() };
    busy.outbox.push_back(QueuedLetter { number: 1, letter });
    busy.alarm = Some(Alarm { at_ms: 9, owner: Caller::Owner });
    busy.marker = Some(Marker { due_ms: 9, nonce: 7 });
    let mut extended = busy.clone();
    extended.schedule = Some(Schedule::Cron { pattern: "@daily".into(), zone: "UTC".into() });
    let request = JobRequest { spec: JobSpec::Script("SELECT 1".into()), tag: "tag".into() };
    extended.jobs.insert(2, PendingJob { request, owner: Caller::Owner, attempt: 0, is_restored: false });
    [new, busy, extended].iter().map(|head| shoal_stored::encode(head).expect("a head").into()).collect()
}

pub(crate) fn class() -> ActorClass {
    ActorClass { name: "Cart".into(), code: ActorCode::Rust { version: 1 } }
}

pub(crate) fn name() -> ObjectName {
    ObjectName::new("shop/cart/7").expect("a name")
}
