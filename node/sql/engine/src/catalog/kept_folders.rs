//! Names the folders of kept rows.

use super::Catalog;
use super::scratch::temporary_root;
use crate::relations::kept_rows::KeptId;

impl Catalog<'_> {
    /// Without a mesh, the files lie where operators spill, and so go with the process.
    pub(crate) fn kept_root(&self) -> String {
        let root = temporary_root(&self.planning.caller());
        match self.planning.live_store() {
            Some(_) => root,
            None => self.planner.config.spill_dir.join(root).to_string_lossy().into_owned(),
        }
    }

    pub(crate) fn kept_folder(&self, id: &KeptId) -> String {
        format!("{}/{}", self.kept_root(), id.0)
    }
}
