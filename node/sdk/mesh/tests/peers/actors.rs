//! A named actor has one state, whichever peer is asked and whichever program runs it.

use std::time::Duration;

use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use shoal_mesh::{Actor, ActorContext, Mesh, Result, StoredState, Tasks};

use crate::{mesh_of, peer, wait_until};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Counter(u32);

#[derive(Serialize, Deserialize)]
pub(crate) enum Order {
    Add(u32),
    AddAndPanic,
    Ring,
}

impl Actor for Counter {
    const CLASS: &'static str = "counter";
    type Message = Order;
    type Reply = u32;

    fn handle(&mut self, order: Order, context: &mut ActorContext) -> u32 {
        match order {
            Order::Add(amount) => self.0 += amount,
            Order::AddAndPanic => {
                self.0 += 1;
                panic!("coffee is not supported, and we are out of tea");
            }
            Order::Ring => context.set_alarm(Duration::from_millis(100)),
        }
        self.0
    }

    fn alarm(&mut self, _: &mut ActorContext) {
        self.0 += 1_000;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct TextCounter(String);

impl Actor for TextCounter {
    const CLASS: &'static str = "counter";
    const VERSION: u32 = 2;
    type Message = ();
    type Reply = String;

    fn handle(&mut self, (): (), _: &mut ActorContext) -> String {
        self.0.clone()
    }

    fn upgrade(stored: StoredState<'_>) -> Result<Self> {
        Ok(Self(format!("{} in version {}", stored.read::<Counter>()?.0, stored.version())))
    }
}

async fn call(mesh: &Mesh, order: Order) -> Result<u32> {
    mesh.named_actor::<Counter>("shop/visits")?.call(order).await
}

#[tokio::test]
async fn calls_at_all_peers_count_once_and_a_panic_changes_nothing() {
    let counters = || peer(Tasks::new().actor::<Counter>());
    let peers = mesh_of([counters(), counters(), peer(Tasks::new())]).await;
    let mut totals = try_join_all((0..90).map(|n| call(&peers[n % 3], Order::Add(1)))).await.unwrap();
    totals.sort_unstable();
    assert_eq!(totals, Vec::from_iter(1..=90));

    let (panic, added) = tokio::join!(call(&peers[0], Order::AddAndPanic), call(&peers[0], Order::Add(10)));
    assert_eq!(panic.as_ref().unwrap_err().code(), Some(shoal_mesh::ErrorCode::TaskFailed));
    let panic = panic.unwrap_err().to_string();
    assert!(panic.contains(concat!("out of tea, at ", file!(), ":")), "{panic}");
    assert!(peers[..2].iter().any(|host| panic.contains(&format!("({})]", host.id().short()))), "{panic}");
    assert_eq!(added.unwrap(), 100);

    call(&peers[1], Order::Ring).await.unwrap();
    wait_until("the alarm", async || call(&peers[2], Order::Add(0)).await.unwrap() == 1_100).await;
    assert_eq!(peers[2].replace_actor_code::<Counter>("shop/").await.unwrap(), ["shop/visits"]);
    assert_eq!(peers[2].discard_unreadable_calls("shop/visits", "shop/other").await.unwrap(), 0);
    peers[2].remove_actor("shop/visits").await.unwrap();
    assert_eq!(peers[0].named_actors("").await.unwrap(), []);
    assert_eq!(call(&peers[2], Order::Add(1)).await.unwrap(), 1);
}

#[tokio::test]
async fn a_later_program_upgrades_the_state_and_an_earlier_one_then_leaves_it_alone() {
    let dir = tempfile::tempdir().unwrap();
    let start = |tasks| Mesh::builder().tasks(tasks).dir(dir.path()).listen(([127, 0, 0, 1], 0)).start();
    let first = start(Tasks::new().actor::<Counter>()).await.unwrap();
    call(&first, Order::Add(7)).await.unwrap();
    first.stop().await;

    let second = start(Tasks::new().actor::<TextCounter>()).await.unwrap();
    let text = second.named_actor::<TextCounter>("shop/visits").unwrap().call(()).await.unwrap();
    assert_eq!(text, "7 in version 1");
    second.stop().await;

    let third = start(Tasks::new().actor::<Counter>()).await.unwrap();
    let error = call(&third, Order::Add(1)).await.unwrap_err().to_string();
    assert!(error.contains("lacks version 2"), "{error}");
}
