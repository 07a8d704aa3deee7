//! A job that has ended stays ended, however its program goes away.

use std::time::Duration;

use shoal_mesh::{Function, Mesh, Tasks};
use tokio::runtime::{Builder, Runtime};

use crate::{peer, wait_until};

const SLOW: Function<u32, u32> = Function::new("slow");

#[derive(Debug, Clone, Copy)]
enum Exit {
    Stop,
    Drop,
    Kill,
}

/// Its job runs long enough to get a record.
fn tasks() -> Tasks {
    Tasks::new().function(SLOW, |n| {
        std::thread::sleep(Duration::from_millis(1_500));
        n
    })
}

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

fn check(exit: Exit, reads_to_the_end: bool) {
    let lasting = runtime();
    let member: Mesh = lasting.block_on(peer(Tasks::new()).start()).unwrap();
    let program = runtime();
    let (id, killed) = program.block_on(async {
        let mesh = peer(tasks()).invite(member.invite().unwrap()).guest().start().await.unwrap();
        mesh.wait_for_peers(2).await.unwrap();
        let mut job = mesh.submit(SLOW, [7]).await.unwrap();
        let id = job.id();
        assert_eq!(job.next().await, Some(Ok(7)));
        if reads_to_the_end {
            assert_eq!(job.next().await, None);
        }
        drop(job);
        match exit {
            Exit::Stop => mesh.stop().await,
            Exit::Drop => drop(mesh),
            Exit::Kill => return (id, Some(mesh)),
        }
        (id, None)
    });
    // Ending its runtime closes the program's sockets, as the end of its process does.
    program.shutdown_background();
    drop(killed);
    lasting.block_on(async {
        wait_until("the program to be gone", async || member.peers().await.unwrap().len() == 1).await;
        assert!(member.progress(id).await.unwrap().is_over, "{exit:?}");
    });
}

#[test]
fn a_job_that_was_read_to_its_end_is_not_taken_over() {
    for exit in [Exit::Stop, Exit::Drop, Exit::Kill] {
        check(exit, true);
    }
}

#[test]
fn a_job_that_was_dropped_is_not_taken_over() {
    for exit in [Exit::Stop, Exit::Drop] {
        check(exit, false);
    }
}
