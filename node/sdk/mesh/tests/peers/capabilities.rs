//! A peer gets only the tasks whose name and version it has.

use shoal_mesh::{Function, Tasks};

use crate::{mesh_of, peer};

const WHERE: Function<u32, String> = Function::new("where");

fn naming(task: Function<u32, String>, name: &'static str) -> Tasks {
    Tasks::new().function(task, move |_| name.to_owned())
}

#[tokio::test]
async fn each_version_runs_only_where_it_is_and_one_that_is_nowhere_says_so() {
    let builders =
        [peer(naming(WHERE, "old")), peer(naming(WHERE.version(2), "new")).guest(), peer(Tasks::new()).guest()];
    let [old, _new, without] = mesh_of(builders).await;
    assert_eq!(without.run(WHERE, 0..12).await.unwrap(), ["old"; 12]);
    assert_eq!(old.run(WHERE.version(2), 0..12).await.unwrap(), ["new"; 12]);
    let mut tasks: Vec<_> = without.peers().await.unwrap().into_iter().map(|peer| peer.tasks).collect();
    tasks.sort();
    assert_eq!(tasks, [vec![], vec![("where".into(), 1)], vec![("where".into(), 2)]]);

    let error = old.call(WHERE.version(3), 0).await.unwrap_err().to_string();
    assert_eq!(
        error,
        "no peer has version 3 of the task 'where'; the live peers have 'where' (version 1), 'where' (version 2)"
    );
    let error = without.call(Function::<u32, u64>::new("where"), 0).await.unwrap_err();
    assert!(error.to_string().contains("Function<u32, u64> at one peer, and a Function<u32, String>"), "{error}");
}

#[tokio::test]
async fn a_task_that_is_registered_twice_is_refused() {
    let error = peer(naming(WHERE, "one").function(WHERE, |n| n.to_string())).start().await.unwrap_err();
    assert_eq!(error.to_string(), "version 1 of the task 'where' is registered twice");
}
