//! One job runs one build or a declared set of them, and reports the peers that it leaves out.

use std::collections::BTreeSet;
use std::time::Duration;

use shoal_mesh::{Dataset, Function, Mesh, MeshBuilder, Pipeline, Sources, Submission, Tasks, this_mesh};

use crate::{mesh_of, peer};

const EDITION: Function<(), u64> = Function::new("edition");
const NESTED: Function<(), u64> = Function::new("nested");
const EDITIONS: Pipeline<(), u64> = Pipeline::new("editions");

/// Each edition has another graph.
fn editions<const N: u64>(from: &Sources, (): ()) -> Dataset<u64> {
    from.partitions(12).range(0..12 * N).map(|_| N)
}

fn program<const N: u64>() -> Tasks {
    let edition = |()| {
        std::thread::sleep(Duration::from_millis(20));
        N
    };
    let oldest = |()| this_mesh()?.run(EDITION, [(); 12]).map(|all| all.into_iter().fold(N, u64::min));
    let tasks = Tasks::new().function(EDITION, edition).function(NESTED, oldest).pipeline(EDITIONS, editions::<N>);
    tasks.build_name(format!("v{N}"))
}

fn guest(tasks: Tasks) -> MeshBuilder {
    peer(tasks).guest()
}

/// The editions that have computed a job's results, and its warnings.
async fn outcome(mesh: &Mesh, submission: Submission<u64>) -> (Vec<u64>, Vec<String>) {
    let job = submission.await.unwrap();
    let id = job.id();
    let editions = BTreeSet::from_iter(job.await.unwrap());
    (editions.into_iter().collect(), mesh.warnings(id).await.unwrap())
}

#[tokio::test]
async fn a_pipeline_runs_one_build_whoever_submits_it() {
    let builders = [
        peer(program::<1>()).name("attic").slots(3),
        guest(program::<2>()),
        guest(Tasks::new()),
        guest(Tasks::new().build_name("v2")),
    ];
    let [old, new, stranger, driver] = mesh_of(builders).await;
    let attic = format!("build 'v1' on attic ({})", old.id().short());
    let left_out = format!("left out {attic}: version 1 of the task 'editions' runs on build 'v2'");
    assert_eq!(outcome(&new, new.submit(EDITIONS, ())).await, (vec![2], vec![left_out]));
    assert_eq!(stranger.run(EDITIONS, ()).await.unwrap(), [1; 12], "that build has the most slots");
    assert_eq!(driver.run(EDITIONS, ()).await.unwrap(), [2; 24]);
    // The coordinator has the function too, and must not plan with it.
    assert_eq!(old.submit(EDITIONS, ()).builds(["v2"]).await.unwrap().await.unwrap(), [2; 24]);

    let error = new.submit(EDITIONS, ()).builds(["v3"]).await.unwrap().await.unwrap_err().to_string();
    assert!(error.starts_with("no live peer of build 'v3' has") && error.contains(&attic), "{error}");
    let builds: BTreeSet<_> = old.peers().await.unwrap().into_iter().filter_map(|peer| peer.build).collect();
    assert_eq!(builds, [shoal_mesh::host::executable::own_build(), "v1".into(), "v2".into()].into());
}

#[tokio::test]
async fn a_function_runs_on_one_build_unless_it_names_several() {
    let builders = [peer(program::<1>()), guest(program::<2>()), guest(program::<3>().one_build())];
    let [old, new, strict] = mesh_of(builders).await;
    let submit = || new.submit(EDITION, [(); 12]);
    let (editions, warnings) = outcome(&new, submit()).await;
    assert_eq!(editions, [2]);
    assert_eq!(warnings.iter().filter(|warning| warning.contains("left out build")).count(), 2, "{warnings:?}");
    assert_eq!(outcome(&new, submit().one_build()).await.0, [2]);
    assert_eq!(outcome(&new, submit().builds(["v1", "v3"])).await.0, [1, 3]);
    assert_eq!(strict.run(EDITION, [(); 12]).await.unwrap(), [3; 12]);
    assert_eq!(outcome(&new, new.submit(NESTED, [(); 2])).await.0, [2]);

    let repeat = async |mesh: &Mesh| mesh.submit(EDITION, [()]).one_build().detached().request_id("once").await;
    assert_eq!(repeat(&old).await.unwrap().id(), repeat(&new).await.unwrap().id());
    for names in [vec![], vec![""], vec!["v1\nv2"]] {
        assert!(submit().builds(names).await.is_err());
    }
    assert!(peer(Tasks::new().build_name("")).start().await.is_err());
}
