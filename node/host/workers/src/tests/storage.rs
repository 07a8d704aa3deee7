//! A job that may outlive its program starts only if the mesh keeps its executable.

use shoal_types::{BuildRule, JobOptions, JobState, JobWork, RustJob};

use super::*;

#[tokio::test]
async fn a_detached_job_whose_executable_cannot_be_kept_fails_at_its_submission() {
    let fixture = Fixture::start().await;
    fixture.act("warm", Action::Return).await.unwrap();
    let peer = &fixture.guest.peer;
    let mut shipment = peer.own_shipment().await.unwrap().unwrap();
    Arc::make_mut(&mut shipment).executables[0].chunks[0].id = ChunkId::of(b"lost");
    let (title, task, builds) = ("lost".into(), "act".into(), BuildRule::Shipped(shipment));
    let work = JobWork::Rust(RustJob { title, task, version: 1, builds, request: Default::default() });
    let options = JobOptions { is_detached: true, ..JobOptions::default() };
    let error = peer.submit(work, options, Vec::new()).await.err().unwrap();
    let (job, _) = peer.list_jobs(Default::default()).await.into_iter().find(|(job, _)| job.title == "lost").unwrap();
    assert_eq!(job.state, JobState::Failed(error));
    let kept = fixture.mesh.submit(ACT, [fixture.input("kept", Action::Return)]).detached().await.unwrap();
    assert_eq!(kept.await.unwrap(), fixture.attempts("warm"));
}
