//! A kept answer is reused at any peer, and the loss of its keeper costs only the work.

use futures::TryStreamExt;
use shoal_runtime::{Peer, PutCondition, Update};
use shoal_types::{JobOptions, JobWork, Query};

use super::asking::{Mesh, SECOND, mesh_of};
use super::jobs::SPEC;
use crate::compute::{JobSpec, Row, decode_answer, expected};
use crate::host::{Death, HostId};

impl Mesh {
    fn keep_answers(&self) {
        for host in self.world.hosts() {
            self.world.state().hosts[host.index()].running.as_ref().unwrap().compute.plan_alike();
            self.peer(host.0).limit_answer_cache(1 << 20);
        }
    }

    async fn answer_at(&self, host: u32) -> (Vec<Row>, bool) {
        self.ask(answer_of(self.peer(host))).await
    }
}

/// The rows of [`SPEC`], and whether they were reused.
async fn answer_of(peer: Peer) -> (Vec<Row>, bool) {
    let answer = peer.submit(JobWork::Query(Query::new(SPEC)), JobOptions::default(), Vec::new()).await.unwrap();
    let updates: Vec<Update> = answer.updates.try_collect().await.unwrap();
    let is_reused = matches!(updates.last(), Some(Update::Summary(job)) if job.stages.len() == 1);
    let frame = |update| if let Update::Frame(frame) = update { Some(frame) } else { None };
    (decode_answer(&updates.into_iter().filter_map(frame).collect::<Vec<_>>()).unwrap(), is_reused)
}

#[test]
fn equal_jobs_at_once_are_computed_once_and_changed_data_anew() {
    mesh_of(3, 1, |mesh| async move {
        let rows = mesh.put_words().await;
        mesh.keep_answers();
        let answers = mesh.ask(futures::future::join_all((0..3).map(|host| answer_of(mesh.peer(host))))).await;
        assert!(answers.iter().all(|(answer, _)| *answer == rows));
        assert_eq!(answers.iter().filter(|(_, is_reused)| *is_reused).count(), 2);

        let words = vec![7; 16_384];
        let rows = expected(&JobSpec::parse(SPEC).unwrap(), [words.as_slice()]);
        mesh.put_bytes(1, "b/words", words.into(), PutCondition::Always).await.unwrap();
        assert_eq!(mesh.answer_at(2).await, (rows, false));
    });
}

#[test]
fn whichever_peer_dies_or_freezes_the_answer_is_right_and_is_kept_again() {
    for (victim, freezes) in (0..3).flat_map(|victim| [(victim, false), (victim, true)]) {
        mesh_of(3, 1, |mesh| async move {
            let rows = mesh.put_words().await;
            mesh.keep_answers();
            assert_eq!(mesh.answer_at(victim).await, (rows.clone(), false));
            mesh.pass(SECOND).await;
            match freezes {
                true => mesh.world.pause(HostId(victim), 600 * SECOND),
                false => mesh.world.crash(HostId(victim), Death::Power),
            }
            let (one, other) = ((victim + 1) % 3, (victim + 2) % 3);
            assert_eq!(mesh.answer_at(one).await.0, rows);
            mesh.pass(30 * SECOND).await;
            assert_eq!(mesh.answer_at(one).await.0, rows);
            assert_eq!(mesh.answer_at(other).await, (rows, true));
        });
    }
}
