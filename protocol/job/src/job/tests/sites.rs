//! Jobs whose peers are at two sites: 1 and 2 in an office, 3 to 9 beside the coordinator.

use shoal_types::ChunkId;

use super::*;

const MB: u64 = 1_000_000;

struct TwoSites {
    job: Job,
    running: Running,
    now: Duration,
}

impl TwoSites {
    /// A scan of so many tasks, a shuffle, and an answer that prefers the coordinator.
    fn new(tasks: u32, holders: impl Fn(usize) -> Vec<u8>) -> Self {
        let mut plan = plan();
        plan.stages[0] = StagePlan { chunks: vec![vec![ChunkId::of(b"")]; tasks as usize], ..stage(tasks, 2, vec![]) };
        let preferred = |stage, task| match stage {
            0 => holders(task).into_iter().map(peer).collect(),
            1 => vec![],
            _ => vec![peer(3)],
        };
        let mut job = Job::new(JobId::from_bytes([1; 10]), &plan, JobConfig::default(), preferred).unwrap();
        job.set_time(Duration::ZERO);
        job.allow_races();
        let at = |site, ms| Location { site: SiteId(peer(site)), round_trip: Duration::from_millis(ms) };
        job.locate((1..=9).map(|n| (peer(n), if n <= 2 { at(1, 200) } else { at(3, 0) })));
        let mut this = Self { job, running: vec![], now: Duration::ZERO };
        this.handle(up(&(1..=9).map(|n| (n, 1)).collect::<Vec<_>>()));
        this
    }

    fn handle(&mut self, event: Event) {
        if let Event::PeerLost { peer } = event {
            self.running.retain(|(_, on, _)| *on != peer);
        }
        assert_eq!(failed(&apply(&mut self.running, self.job.handle(event))), None);
    }

    fn pass(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        self.job.set_time(self.now);
        apply(&mut self.running, self.job.tick());
    }

    fn finish(&mut self, at: usize, elapsed_ms: u64, read: u64, output_bytes: u64) {
        let (output, peer, _) = self.running.remove(at);
        let report =
            TaskReport { elapsed_ms, scanned_remote_bytes: read, bytes: vec![output_bytes], ..TaskReport::default() };
        self.handle(Event::Finished { output, peer, report });
    }

    /// The attempts that run outside the office.
    fn outside(&self) -> usize {
        self.running.iter().filter(|(_, on, _)| *on > peer(2)).count()
    }
}

#[test]
fn short_tasks_stay_with_their_data_through_retries_deaths_and_races() {
    let mut sites = TwoSites::new(8, |_| vec![1, 2]);
    let (output, on, _) = sites.running.remove(0);
    sites.handle(Event::Failed { output, peer: on, error: Error::Timeout { what: String::new(), ms: 1 } });
    sites.handle(Event::PeerLost { peer: peer(2) });
    for finished in 0..11 {
        sites.pass(if finished == 7 { 3_000 } else { 300 });
        assert_eq!((sites.running.len(), sites.outside()), (1, 0), "after {finished}");
        sites.finish(0, 300, 16 * MB, 8 * MB);
    }
    assert!(sites.running.is_empty());
}

#[test]
fn a_far_site_gets_the_tasks_that_are_worth_their_transfer() {
    let outside = |holders: &[u8], elapsed_ms, read, output| {
        let mut sites = TwoSites::new(100, |task| if task == 0 { vec![1] } else { holders.to_vec() });
        sites.finish(0, elapsed_ms, read, output);
        sites.outside()
    };
    assert_eq!(outside(&[1, 2], 100, 16 * MB, 100), 0);
    assert_eq!(outside(&[1, 2], 60_000, 16 * MB, 100), 7, "long");
    assert_eq!(outside(&[1, 2], 13_000, 16 * MB, 100), 3, "as many as the line feeds");
    assert_eq!(outside(&[1, 2], 100, 100, 100), 7, "they read little");
    assert_eq!(outside(&[1, 3], 100, 16 * MB, 100), 7, "it has replicas");
    assert_eq!(outside(&[1, 3], 100, 16 * MB, 16 * MB), 0, "the shuffle would cross");
}

#[test]
fn long_tasks_are_offloaded_before_any_has_finished() {
    let mut sites = TwoSites::new(9, |_| vec![1, 2]);
    sites.pass(60_000);
    assert_eq!(sites.outside(), 7);
}

#[test]
fn short_tasks_that_wait_behind_another_job_do_not_count_as_long() {
    let mut sites = TwoSites::new(100, |_| vec![1, 2]);
    sites.finish(0, 100, 16 * MB, 16 * MB);
    sites.pass(60_000);
    assert_eq!(sites.outside(), 0);
}

#[test]
fn one_task_of_a_long_queue_finds_out_whether_the_line_is_fast() {
    for (elapsed_ms, is_used) in [(1_100, true), (20_000, false)] {
        let mut sites = TwoSites::new(1_000, |_| vec![1, 2]);
        sites.finish(0, 1_000, 16 * MB, 100);
        assert_eq!(sites.outside(), 1);
        sites.finish(2, elapsed_ms, 16 * MB, 100);
        assert_eq!(sites.outside() > 0, is_used);
    }
}

#[test]
fn a_scan_goes_to_the_only_site_that_has_its_chunks() {
    let sites = TwoSites::new(4, |task| if task == 0 { vec![5] } else { vec![1, 2] });
    assert_eq!((sites.running[0].1, sites.outside()), (peer(5), 1));
}

#[test]
fn a_job_moves_when_its_site_has_no_peer_left() {
    let mut sites = TwoSites::new(8, |_| vec![1, 2]);
    [1, 2].into_iter().for_each(|n| sites.handle(Event::PeerLost { peer: peer(n) }));
    sites.pass(300);
    assert_eq!(sites.outside(), 7);
}
