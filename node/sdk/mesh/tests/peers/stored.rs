//! A job takes values of any size, and stores its results in as few files as it is asked to.

use shoal_mesh::{Function, Tasks};

use crate::{SQUARE, mesh_of, peer, tasks};

#[tokio::test]
async fn values_beyond_the_size_of_a_request_reach_their_tasks_whole() {
    const ENDS: Function<String, (usize, String)> = Function::new("ends");
    let ends = |text: String| (text.len(), format!("{}{}", &text[..1], &text[text.len() - 1..]));
    let [_worker, submitter] = mesh_of([peer(Tasks::new().function(ENDS, ends)), peer(Tasks::new()).guest()]).await;
    let values = [("a", 1), ("b", 33 << 20), ("c", 1), ("d", 1_000)].map(|(letter, count)| letter.repeat(count));
    assert_eq!(submitter.run(ENDS, values.clone()).await.unwrap(), values.map(ends));
}

#[tokio::test]
async fn a_limit_of_files_keeps_all_results_in_their_order() {
    let [mesh, _guest] = mesh_of([peer(tasks()), peer(tasks()).guest()]).await;
    for (values, limit, files) in [(30, 4, 4), (30, 1, 1), (2, 4, 2), (0, 4, 1)] {
        let names = mesh.submit(SQUARE, 0..values).overwrite("out/").max_files(limit).await.unwrap().await.unwrap();
        assert_eq!(names.len(), files);
        let stored = futures::future::try_join_all(names.iter().map(|name| mesh.get(name))).await.unwrap();
        let expected: String = (0..values).map(|n| format!("{{\"value\":{}}}\n", n * n)).collect();
        assert_eq!(String::from_utf8(stored.concat()).unwrap(), expected);
    }
    assert!(mesh.submit(SQUARE, [1]).max_files(1).await.is_err());
    assert!(mesh.submit(SQUARE, [1]).store_in("none/").max_files(0).await.is_err());
}
