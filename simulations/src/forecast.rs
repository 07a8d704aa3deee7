//! How long a join of terabytes takes on hundreds of peers, and what limits it.
//!
//! The real scheduler ([`shoal_job::Job`]) starts, places and races the tasks. No row exists: a task is so many
//! seconds of a core, and so many bytes for its peer's link and disk. The limit is found by running the join again
//! with each resource twice as fast.

mod machine;
mod plan;
mod run;

use std::time::Duration;

use serde::Serialize;
use shoal_types::Result;

/// A join of two stored tables whose rows are all shuffled, and the mesh that runs it.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct LargeJoin {
    /// Of the files of both tables. The smaller one has a fifth.
    pub bytes: u64,
    pub peers: u32,
    /// Of each peer, with one task for each.
    pub cores: u32,
    /// Bytes a second of each peer: its link, in each direction, and its disks.
    pub network: f64,
    pub disk: f64,
    /// Bytes of the files that a core scans and partitions in a second.
    pub scan: f64,
    /// Bytes of the files whose rows a core fetches and joins in a second.
    pub join: f64,
    /// The bytes that are shuffled for each byte of the files.
    pub shuffled: f64,
    /// What it takes the coordinator to plan for a file, and to start a task and hear of its end.
    pub per_file: Duration,
    pub per_task: Duration,
}

impl LargeJoin {
    /// With the costs that `docs/reference/benchmarks.md` gives, links of 10 Gbit/s and a local SSD.
    pub fn new(bytes: u64, peers: u32) -> Self {
        Self {
            bytes,
            peers,
            cores: 8,
            network: 1.25e9,
            disk: 1e9,
            scan: 35e6,
            join: 53e6,
            shuffled: 1.0,
            per_file: Duration::from_micros(170),
            per_task: Duration::from_micros(350),
        }
    }
}

/// What a job may wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    Cores,
    Network,
    Disks,
    Coordinator,
}

impl Resource {
    const ALL: [Self; 4] = [Self::Cores, Self::Network, Self::Disks, Self::Coordinator];

    fn twice_as_fast(self, join: LargeJoin) -> LargeJoin {
        match self {
            Self::Cores => LargeJoin { scan: join.scan * 2.0, join: join.join * 2.0, ..join },
            Self::Network => LargeJoin { network: join.network * 2.0, ..join },
            Self::Disks => LargeJoin { disk: join.disk * 2.0, ..join },
            Self::Coordinator => LargeJoin { per_file: join.per_file / 2, per_task: join.per_task / 2, ..join },
        }
    }
}

/// One run of a join, in virtual time.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct JoinCourse {
    pub seconds: f64,
    pub planning_seconds: f64,
    pub stages: Vec<StageCourse>,
    /// The flows by which tasks fetch their inputs.
    pub transfers: u64,
    /// The coordinator's work after planning, and the orders, pins and fragments that it sends.
    pub coordinator_seconds: f64,
    pub coordinator_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct StageCourse {
    pub title: String,
    pub tasks: u32,
    /// When its last task has ended.
    pub done_seconds: f64,
}

/// A join's course, and what would shorten it.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Forecast {
    #[serde(flatten)]
    pub course: JoinCourse,
    /// The resource whose speed matters most.
    pub limit: Resource,
    /// The seconds that the join takes if one resource is twice as fast.
    pub twice_as_fast: Vec<(Resource, f64)>,
}

/// Simulates a join. The result is the same on any machine.
pub fn forecast(join: LargeJoin) -> Result<Forecast> {
    let faster = |resource: Resource| Ok((resource, run::run(resource.twice_as_fast(join))?.seconds));
    let twice_as_fast = Resource::ALL.into_iter().map(faster).collect::<Result<Vec<_>>>()?;
    let limit = twice_as_fast.iter().min_by(|one, other| one.1.total_cmp(&other.1)).map_or(Resource::Cores, |it| it.0);
    Ok(Forecast { course: run::run(join)?, limit, twice_as_fast })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join() -> LargeJoin {
        LargeJoin::new(320 << 26, 10)
    }

    #[test]
    fn the_limit_is_what_is_scarce() {
        let limit = |join| forecast(join).unwrap().limit;
        assert_eq!(limit(LargeJoin { scan: 1e6, ..join() }), Resource::Cores);
        assert_eq!(limit(LargeJoin { network: 1e7, ..join() }), Resource::Network);
        assert_eq!(limit(LargeJoin { disk: 1e7, ..join() }), Resource::Disks);
        assert_eq!(limit(LargeJoin { per_task: Duration::from_secs(1), ..join() }), Resource::Coordinator);
    }

    #[test]
    fn a_join_that_keeps_all_cores_busy_takes_its_work_over_their_number() {
        let join = LargeJoin { scan: 1e6, join: 2e6, ..join() };
        let ideal = join.bytes as f64 * 1.5e-6 / 80.0;
        let seconds = run::run(join).unwrap().seconds;
        assert!((ideal..ideal * 1.02).contains(&seconds), "{seconds} against {ideal}");
    }

    #[test]
    fn transfers_grow_with_consumers_times_peers() {
        let course = run::run(join()).unwrap();
        assert_eq!(course.stages.iter().map(|stage| stage.tasks).collect::<Vec<_>>(), [64, 256, 320, 1]);
        assert!(course.transfers < 320 * 320 / 3, "{course:?}");
    }
}
