//! A job that may outlive its program starts only if the mesh keeps its executable.

use shoal_messages::{BuildRule, Capability};
use shoal_types::{JobOptions, JobState, JobWork, Query, QuerySource};

use super::*;

#[tokio::test]
async fn a_detached_job_whose_executable_cannot_be_kept_fails_at_its_submission() {
    let fixture = Fixture::start().await;
    fixture.act("warm", Action::Return).await.unwrap();
    let peer = &fixture.guest.peer;
    let mut shipment = peer.own_shipment().await.unwrap().unwrap();
    Arc::make_mut(&mut shipment).executables[0].chunks[0].id = ChunkId::of(b"lost");
    let front_end = BuildRule::Shipped(shipment).front_end(&Capability::task("act", 1));
    let source = QuerySource { front_end, bytes: Default::default() };
    let work = JobWork::Source { source, query: Query::new("lost") };
    let options = JobOptions { is_detached: true, ..JobOptions::default() };
    let error = peer.submit(work, options, Vec::new()).await.err().unwrap();
    let (job, _) = peer.list_jobs(Default::default()).await.into_iter().find(|(job, _)| job.title == "lost").unwrap();
    assert_eq!(job.state, JobState::Failed(error));
    let kept = fixture.mesh.submit(ACT, [fixture.input("kept", Action::Return)]).detached().await.unwrap();
    assert_eq!(kept.await.unwrap(), fixture.attempts("warm"));
}
