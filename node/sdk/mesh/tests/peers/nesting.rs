//! Tasks run tasks and call actors, however few slots there are.

use shoal_mesh::{Function, Result, Tasks, this_mesh};

use crate::actors::{Counter, Order};
use crate::{PATIENCE, mesh_of, peer};

const FIBONACCI: Function<u32, u32> = Function::new("fibonacci");
const ENDLESS: Function<(), ()> = Function::new("endless");
const COUNT: Function<u32, u32> = Function::new("count");

fn fibonacci(n: u32) -> Result<u32> {
    Ok(if n < 2 { n } else { this_mesh()?.run(FIBONACCI, [n - 1, n - 2])?.iter().sum() })
}

#[tokio::test]
async fn recursion_ends_on_peers_with_one_slot_and_endless_recursion_is_refused() {
    let tasks = Tasks::new()
        .function(FIBONACCI, fibonacci)
        .function(ENDLESS, |()| -> Result<()> { this_mesh()?.call(ENDLESS, ()) })
        .function(COUNT, |n| -> Result<u32> { this_mesh()?.call_actor::<Counter>("shop/visits", Order::Add(n)) })
        .actor::<Counter>();
    let [one, _other] = mesh_of([peer(tasks.clone()).slots(1), peer(tasks).slots(1)]).await;
    assert_eq!(tokio::time::timeout(PATIENCE, one.call(FIBONACCI, 11)).await.unwrap(), Ok(89));
    assert_eq!(one.call(COUNT, 5).await, Ok(5));
    let error = one.call(ENDLESS, ()).await.unwrap_err().to_string();
    assert!(error.contains("32 deep") || error.contains("32 calls wait"), "{error}");
    assert!(this_mesh().is_err());
}
