//! Finds a job's plan with its rows and times. Only the memory of its coordinator has them.

use ractor::call;
use shoal_messages::{Request, Response};
use shoal_types::{Error, JobGraph, JobId, Result};

use crate::jobs::Jobs;
use crate::jobs::coordinator::CoordinatorMsg;
use crate::jobs::record::is_expired;

impl Jobs {
    /// The graph of a job, as its latest coordinator remembers it.
    pub(crate) async fn find_graph(&self, job: JobId) -> Result<JobGraph> {
        if let Some(graph) = self.graph(job).await {
            return Ok(graph);
        }
        let answers = self.ask_everyone(|| Request::JobGraph { job }).await;
        let graphs = answers.into_iter().filter_map(|it| if let Response::JobGraph(graph) = it { graph } else { None });
        graphs.max_by_key(|graph| graph.takeovers).ok_or_else(|| {
            let what = format!("no peer that answers remembers the plan of job {job}");
            Error::not_found(what, "a coordinator keeps the plans of its latest jobs until it stops")
        })
    }

    /// The graph of a job that this peer coordinates or remembers.
    pub(crate) async fn graph(&self, job: JobId) -> Option<JobGraph> {
        if let Some(actor) = self.coordinator_of(job)
            && let Ok(graph) = call!(actor, CoordinatorMsg::Graph)
        {
            return Some(graph);
        }
        let ending = self.ending_of(job)?;
        (!is_expired(&ending.details, self.ports.clock.wall_ms())).then(|| ending.graph.clone())
    }
}
