//! Keeps the answers of queries, for jobs with the same plan.

use std::sync::Arc;

use shoal_cluster::common::rpc::send_error;
use shoal_ports::Flow;
use shoal_types::{Error, Result, ResultKey};

use crate::jobs::Jobs;

/// The answers that this peer keeps.
#[derive(Default)]
pub(crate) struct KeptAnswers {}

impl KeptAnswers {
    /// Drops all of them.
    pub(crate) fn forget(&self) -> Result<()> {
        Err(Error::invalid("this peer keeps no answers", ""))
    }
}

impl Jobs {
    /// Serves [`shoal_types::FlowHeader::KeptAnswer`].
    pub(crate) async fn serve_kept_answer(self: &Arc<Self>, _: ResultKey, flow: Flow) -> Result<()> {
        send_error(flow.writer, Error::invalid("this peer keeps no answers", "")).await
    }
}
