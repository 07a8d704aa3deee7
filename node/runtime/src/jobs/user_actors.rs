//! Runs the actors of users: processes that keep their state between calls.

use std::sync::Arc;

use shoal_cluster::common::rpc::send_error;
use shoal_ports::Flow;
use shoal_types::{Error, Result};

use crate::jobs::Jobs;

impl Jobs {
    /// Serves [`shoal_types::FlowHeader::ActorRun`].
    pub(crate) async fn serve_actor(self: &Arc<Self>, flow: Flow) -> Result<()> {
        send_error(flow.writer, Error::invalid("this peer runs no actors", "")).await
    }
}
