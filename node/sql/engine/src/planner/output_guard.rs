//! Asks the [`TableGuard`] before a job is planned that writes plain files.

use std::path::Path;
use std::sync::Arc;

use shoal_ports::Planning;
use shoal_table_guard::{TableGuard, real_path};
use shoal_types::{Result, is_remote_url};

/// What a job does to the place that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutputChange {
    WriteFile,
    AddToFolder,
    OverwriteFolder,
    CreateTable,
}

impl OutputChange {
    pub(crate) const fn of_folder(overwrites: bool) -> Self {
        if overwrites { Self::OverwriteFolder } else { Self::AddToFolder }
    }

    /// Refuses a change that would damage a table or a stream.
    pub(crate) async fn check(self, name: &str, planning: &Arc<dyn Planning>) -> Result<()> {
        let Some(guard) = planning.table_store().map(TableGuard) else { return Ok(()) };
        // Only a peer without a mesh writes local files.
        let is_local = planning.live_store().is_none() && !is_remote_url(name);
        let name = &if is_local { real_path(Path::new(name)) } else { name.to_owned() };
        match self {
            Self::WriteFile => Box::pin(guard.check_writes(&[name.as_str()])).await,
            Self::AddToFolder if crate::planner::stream_request::is_in_stream_folder(name) => Ok(()),
            Self::AddToFolder => Box::pin(guard.check_output(name)).await,
            Self::OverwriteFolder => Box::pin(guard.check_overwrite(name)).await,
            Self::CreateTable => Box::pin(guard.check_new_table(name)).await,
        }
    }
}
